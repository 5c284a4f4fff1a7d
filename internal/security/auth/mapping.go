package auth

// Map returns the user and group that a process counts as under the rule. A mapped user has no other groups. If root is
// mapped, so is group 0 of other users, as in NFS. A nil rule maps no user.
func (r *Rule) Map(uid, gid uint32) (as User, mapped bool) {
	switch {
	case r == nil:
	case r.MapRoot != nil && uid == 0:
		return *r.MapRoot, true
	case r.MapAll != nil:
		return *r.MapAll, true
	case r.MapRoot != nil && gid == 0:
		gid = r.MapRoot.Gid
	}
	return User{uid, gid}, false
}

// Remap is Map for a user who may have been mapped already. If the rule has both MapRoot and MapAll, these two users
// map to themselves.
func (r *Rule) Remap(uid, gid uint32) (as User, mapped bool) {
	if r != nil && r.MapRoot != nil && r.MapAll != nil {
		for _, u := range []User{*r.MapRoot, *r.MapAll} {
			if u == (User{uid, gid}) {
				return u, true
			}
		}
	}
	return r.Map(uid, gid)
}

// Bound returns an Actor with all permissions that any process can have under the rule, for checks that do not know the
// calling process. It returns false if the rule is nil, or allows all that root can do.
func (r *Rule) Bound() (Actor, bool) {
	root, mapped := r.Map(0, 0)
	a := Actor{User: root, Bound: true, Anybody: mapped && (r.MapAll == nil || *r.MapAll != root)}
	if mapped && r.MapAll != nil { // there may be two mapped users, for whom Anybody stands
		if r.MapAll.Gid == 0 {
			a.Gid = 0
		}
		return a, root.Uid != 0 && r.MapAll.Uid != 0
	}
	return a, root.Uid != 0
}

// Towards returns the rule that a mount follows while next is about to replace r. The master accepts under r all that
// the mount does under the result.
func (r *Rule) Towards(next *Rule) *Rule {
	between := *r
	between.ReadOnly, between.Limits = r.ReadOnly || next.ReadOnly, r.Limits.and(next.Limits)
	was, limited := r.Bound()
	switch will, limits := next.Bound(); {
	case !limits:
	case !limited || was.Anybody && will.Gid != 0:
		between.MapRoot, between.MapAll = next.MapRoot, next.MapAll
	case will.User != was.User && !(will.Anybody && was.Gid != 0): // neither allows all that the other does
		between.ReadOnly = true
	}
	return &between
}

// Actor is the identity for which a rule's requests are checked: one mapped user, or the result of Rule.Bound. Package
// access decides what it may do.
type Actor struct {
	User
	Bound, Anybody bool // as in access.Actor
}
