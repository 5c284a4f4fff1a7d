package auth

import (
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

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
	a := Actor{User: root, bound: true, anybody: mapped && (r.MapAll == nil || *r.MapAll != root)}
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
	case !limited || was.anybody && will.Gid != 0:
		between.MapRoot, between.MapAll = next.MapRoot, next.MapAll
	case will.User != was.User && !(will.anybody && was.Gid != 0): // neither allows all that the other does
		between.ReadOnly = true
	}
	return &between
}

// Inode is what permissions depend on.
type Inode struct {
	inode.Attr
	ACL inode.ACL
}

// Actor is whom a request is judged for. Its methods that return an error return nil, or the status.Code of the system
// call. What flags forbid to everybody is not their concern.
//
// Actor{User: u} is a process of a user other than root, by the rules of Linux. A Bound allows all that such processes
// can reach in any number of steps: an owner may do everything, since he could change the mode. So a bound does not
// depend on the order in which the changes of a mount arrive, nor refuses a write to a file that was created 0444.
type Actor struct {
	User
	bound   bool
	anybody bool // every user but root, in every group
}

// unknown stands for a user or group that is not known.
const unknown = inode.ACLNoID

const (
	setUID    = 0o4000
	setGID    = 0o2000
	sticky    = 0o1000
	groupExec = 0o010
)

// Unborn stands for an inode whose creation by the same mount has not been applied yet. It is the actor's own, in a
// group that he may not be in.
func (a *Actor) Unborn() Inode {
	n := Inode{Attr: inode.Attr{Kind: inode.File, Mode: 0o777, Uid: a.Uid, Gid: unknown}}
	if a.anybody {
		n.Uid = unknown
	}
	return n
}

func (a *Actor) owns(n *Inode) bool {
	return n.Uid == a.Uid || a.anybody && n.Uid != 0 || n.Extra&inode.NoOwner != 0
}

func (a *Actor) in(gid uint32) bool { return gid == a.Gid || a.anybody && gid != 0 && gid != unknown }

// Permits says whether mode and access list grant need, made of inode.MayRead, MayWrite and MayExec.
func (a *Actor) Permits(n *Inode, need uint32) bool {
	switch {
	case a.bound && a.owns(n):
		return true
	case a.anybody: // the bits of the group are the mask of a list
		return n.Mode>>3&need == need || n.Mode&need == need
	}
	return n.May(&inode.Cred{Uid: a.Uid, Gid: a.Gid}, need, n.ACL)
}

// May is Permits with an error.
func (a *Actor) May(n *Inode, need uint32) error {
	if !a.Permits(n, need) {
		return status.Access
	}
	return nil
}

// MayFetch checks that the bytes of a file may reach the host: to be read, or to be executed.
func (a *Actor) MayFetch(n *Inode) error {
	if a.Permits(n, inode.MayExec) {
		return nil
	}
	return a.May(n, inode.MayRead)
}

// MayAdd checks that a name can be made in a directory.
func (a *Actor) MayAdd(dir *Inode) error { return a.May(dir, inode.MayWrite|inode.MayExec) }

// MayMake checks the creation of an inode with this kind, mode and owners.
func (a *Actor) MayMake(dir *Inode, n *inode.Attr) error {
	if err := a.MayAdd(dir); err != nil {
		return err
	}
	owner := n.Uid == a.Uid || a.anybody && n.Uid != 0
	device := n.Kind == inode.CharDev || n.Kind == inode.BlockDev
	if !owner || !a.in(n.Gid) || device || a.Created(dir, n.Kind, n.Mode) != n.Mode {
		return status.Perm
	}
	return nil
}

// Created is the mode that a new inode may have: no sgid for a group that it inherits, and that the actor is not in.
func (a *Actor) Created(dir *Inode, kind inode.Kind, mode uint32) uint32 {
	if kind != inode.Dir && (dir.Mode&setGID != 0 || dir.Gid == unknown) && !a.in(dir.Gid) {
		return mode &^ setGID
	}
	return mode
}

// KeepsSgid says whether sgid stays when the actor sets the mode or the access list of an inode of this group.
func (a *Actor) KeepsSgid(gid uint32) bool { return a.in(gid) }

// MayRemove checks that a name of victim can be removed, replaced or moved away.
func (a *Actor) MayRemove(dir, victim *Inode) error {
	err := a.MayAdd(dir)
	if err == nil && dir.Mode&sticky != 0 && !a.owns(dir) && !a.owns(victim) {
		err = status.Perm
	}
	return err
}

// MayLink checks that an inode can get another name, as with the sysctl fs.protected_hardlinks.
func (a *Actor) MayLink(dir, n *Inode) error {
	harmless := n.Kind == inode.File && n.Mode&setUID == 0 && n.Mode&(setGID|groupExec) != setGID|groupExec
	if !a.owns(n) && (!harmless || !a.Permits(n, inode.MayRead|inode.MayWrite)) {
		return status.Perm
	}
	return a.MayAdd(dir)
}

// MaySet checks a change of attributes; sets are inode.SetMode and so on.
func (a *Actor) MaySet(n *Inode, sets uint32, to *inode.Attr) error {
	if sets&inode.SetSize != 0 && !a.Permits(n, inode.MayWrite) {
		return status.Access
	}
	if !a.mayGive(n, sets, to) || sets&inode.SetMode != 0 && !a.mayChmod(n, sets, to) {
		return status.Perm
	}
	const given, now = inode.SetAtime | inode.SetMtime, inode.SetAtimeNow | inode.SetMtimeNow
	switch {
	case a.owns(n):
		return nil
	case sets&(inode.SetGoal|inode.SetTrash) != 0:
		return status.Perm
	case !a.bound && sets&inode.SetSize == 0 && sets&(given|now) != 0 && sets&(given|now) != now:
		return status.Perm // a bound cannot tell: a mount replaces "now" by the time
	case sets&(given|now) != 0:
		return a.May(n, inode.MayWrite)
	case sets&(inode.SetKill|inode.SetUid|inode.SetGid) != 0 && !a.Permits(n, inode.MayWrite):
		killed := n.Attr
		if killed.Kill(true); killed != n.Attr {
			return status.Perm
		}
	}
	return nil
}

// mayGive checks a change of owner and group. The owner stays, and may give the inode to his group.
func (a *Actor) mayGive(n *Inode, sets uint32, to *inode.Attr) bool {
	user := sets&inode.SetUid != 0 && to.Uid != n.Uid && (n.Uid != unknown || to.Uid == 0)
	group := sets&inode.SetGid != 0 && to.Gid != n.Gid
	switch {
	case user, group && !a.in(to.Gid):
		return false
	case group, !a.bound && sets&(inode.SetUid|inode.SetGid) != 0:
		return a.owns(n)
	}
	return true
}

// mayChmod checks a change of mode. Who may write takes suid and sgid away by it.
func (a *Actor) mayChmod(n *Inode, sets uint32, to *inode.Attr) bool {
	mode, gid := to.Mode&0o7777, n.Gid
	if !a.owns(n) {
		kills := mode&^n.Mode == 0 && (n.Mode&^mode)&^(setUID|setGID) == 0
		return kills && (a.bound || mode != n.Mode) && a.Permits(n, inode.MayWrite)
	}
	if sets&inode.SetGid != 0 {
		gid = to.Gid
	}
	return n.Kind == inode.Dir || mode&^n.Mode&setGID == 0 || a.in(gid)
}

// MayGetXattr checks that an extended attribute can be read.
func (a *Actor) MayGetXattr(n *Inode, name string) error {
	switch {
	case strings.HasPrefix(name, "trusted."):
		return status.NoAttr
	case strings.HasPrefix(name, "user."):
		return a.May(n, inode.MayRead)
	}
	return nil
}

// MaySetXattr checks that an extended attribute can be set, or removed. Who may write takes file capabilities away.
func (a *Actor) MaySetXattr(n *Inode, name string, remove bool) error {
	user := strings.HasPrefix(name, "user.")
	switch {
	case inode.IsACL(name) && a.owns(n),
		name == inode.XattrCaps && remove && (a.owns(n) || a.Permits(n, inode.MayWrite)):
		return nil
	case !user, n.Kind == inode.Dir && n.Mode&sticky != 0 && !a.owns(n):
		return status.Perm
	}
	return a.May(n, inode.MayWrite)
}
