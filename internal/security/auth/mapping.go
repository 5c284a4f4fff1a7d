package auth

// Map says whom a process counts as. A user who is mapped has no other groups. Where root is mapped, so is group 0 of
// other users, as NFS does it. A nil rule maps nobody.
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

// Remap is Map for a user who may have been mapped already: where root and the others count as two users, each stays.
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

// Bound is the most that processes can do under the rule, for those who do not know the caller. False: all that root
// can, or the rule is nil.
func (r *Rule) Bound() (Actor, bool) {
	root, mapped := r.Map(0, 0)
	a := Actor{User: root, Bound: true, Anybody: mapped && (r.MapAll == nil || *r.MapAll != root)}
	if mapped && r.MapAll != nil { // there may be two users, for whom "anybody" stands
		if r.MapAll.Gid == 0 {
			a.Gid = 0
		}
		return a, root.Uid != 0 && r.MapAll.Uid != 0
	}
	return a, root.Uid != 0
}

// Towards is the rule by which a mount goes while next is about to take r's place: what it does by that, the master
// takes under r.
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

// Actor is whom a rule has requests judged for: one mapped user, or its Bound. Package access decides what he may do.
type Actor struct {
	User
	Bound, Anybody bool // as in access.Actor
}
