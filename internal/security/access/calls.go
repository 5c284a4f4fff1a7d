package access

import (
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// May returns status.Access unless mode and ACL grant the actor need.
func (a *Actor) May(n *Inode, need uint32) error {
	if !a.Permits(n, need) {
		return status.Access
	}
	return nil
}

// ToOpen returns which of inode.MayRead and MayWrite an open(2) with these flags needs.
func ToOpen(flags uint32) (need uint32) {
	const writeOnly, accessMode, truncate = 1, 3, 0o1000
	if flags&accessMode != writeOnly {
		need = inode.MayRead
	}
	if flags&(accessMode|truncate) != 0 {
		need |= inode.MayWrite
	}
	return need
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
	if !a.MayGiveUser(n.Uid) || !a.MayGiveGroup(n.Gid) || a.Created(dir, n.Kind, n.Mode) != n.Mode {
		return status.Perm
	}
	return a.Make(n.Kind)
}

// Make checks that the actor may create an inode of this kind anywhere: devices need a capability.
func (a *Actor) Make(kind inode.Kind) error {
	if (kind == inode.CharDev || kind == inode.BlockDev) && !a.Capable(CapMknod) {
		return status.Perm
	}
	return nil
}

// Created returns the mode that a new inode in dir may have: without sgid if it is no directory, and inherits a group
// that the actor is not in.
func (a *Actor) Created(dir *Inode, kind inode.Kind, mode uint32) uint32 {
	if kind != inode.Dir && (dir.Mode&setGID != 0 || dir.Gid == unknown) && !a.MayKeepSgid(dir.Gid) {
		return mode &^ setGID
	}
	return mode
}

// MayRemove checks that a name of victim can be removed, replaced or moved away.
func (a *Actor) MayRemove(dir, victim *Inode) error {
	err := a.MayAdd(dir)
	if err == nil && a.sticks(&dir.Attr, &victim.Attr) {
		err = status.Perm
	}
	return err
}

// MayReparent checks that an inode can move to another directory. That changes the ".." of a directory.
func (a *Actor) MayReparent(n *Inode) error {
	if n.Kind != inode.Dir {
		return nil
	}
	return a.May(n, inode.MayWrite)
}

// MayLink checks that an inode can get another name, as with the sysctl fs.protected_hardlinks.
func (a *Actor) MayLink(dir, n *Inode) error {
	harmless := n.Kind == inode.File && n.Mode&setUID == 0 && n.Mode&(setGID|groupExec) != setGID|groupExec
	if !a.Owns(&n.Attr) && (!harmless || !a.Permits(n, inode.MayRead|inode.MayWrite)) {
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
	case a.Owns(&n.Attr):
		return nil
	case sets&(inode.SetGoal|inode.SetTrash) != 0:
		return status.Perm
	case !a.Bound && sets&inode.SetSize == 0 && sets&(given|now) != 0 && sets&(given|now) != now:
		return status.Perm // not for a Bound: a mount sends "now" as an explicit time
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

// mayGive checks a change of owner and group. Without CAP_CHOWN the owner must stay, and may only choose one of the
// actor's groups.
func (a *Actor) mayGive(n *Inode, sets uint32, to *inode.Attr) bool {
	user := sets&inode.SetUid != 0 && to.Uid != n.Uid && (n.Uid != unknown || to.Uid == 0)
	group := sets&inode.SetGid != 0 && to.Gid != n.Gid
	switch {
	case a.Capable(CapChown):
	case user, group && !a.in(to.Gid):
		return false
	case group, !a.Bound && sets&(inode.SetUid|inode.SetGid) != 0:
		return a.Owns(&n.Attr)
	}
	return true
}

// Chmod checks a chmod(2), and returns the mode that is set. MaySet is laxer, since it cannot distinguish chmod from a
// write that clears suid or sgid.
func (a *Actor) Chmod(n *Inode, mode uint32) (uint32, error) {
	if !a.Owns(&n.Attr) {
		return 0, status.Perm
	}
	if !a.MayKeepSgid(n.Gid) {
		mode &^= setGID
	}
	return mode, nil
}

// SgidOutlivesKill reports whether inode.Attr.Kill leaves sgid on a file. Linux clears that bit, too, unless
// MayKeepSgid.
func SgidOutlivesKill(n *inode.Attr) bool {
	return n.Kind == inode.File && n.Mode&(setGID|groupExec) == setGID
}

// mayChmod checks a change of mode. A non-owner with write permission may only clear suid and sgid, as a write does.
func (a *Actor) mayChmod(n *Inode, sets uint32, to *inode.Attr) bool {
	mode, gid := to.Mode&0o7777, n.Gid
	if !a.Owns(&n.Attr) {
		kills := mode&^n.Mode == 0 && (n.Mode&^mode)&^(setUID|setGID) == 0
		return kills && (a.Bound || mode != n.Mode) && a.Permits(n, inode.MayWrite)
	}
	if sets&inode.SetGid != 0 {
		gid = to.Gid
	}
	return n.Kind == inode.Dir || mode&^n.Mode&setGID == 0 || a.MayKeepSgid(gid)
}

// SeesXattr reports whether the actor may learn that an inode has the extended attribute name.
func (a *Actor) SeesXattr(name string) bool {
	return !strings.HasPrefix(name, "trusted.") || a.Capable(CapSysAdmin)
}

// MayGetXattr checks that an extended attribute can be read.
func (a *Actor) MayGetXattr(n *Inode, name string) error {
	switch {
	case !a.SeesXattr(name):
		return status.NoAttr
	case strings.HasPrefix(name, "user."):
		return a.May(n, inode.MayRead)
	}
	return nil
}

// MaySetXattr checks that an extended attribute can be set, or removed. Write permission is enough to remove file
// capabilities, as a write does.
func (a *Actor) MaySetXattr(n *Inode, name string, remove bool) error {
	user := strings.HasPrefix(name, "user.")
	switch {
	case inode.IsACL(name) && a.Owns(&n.Attr),
		!user && !inode.IsACL(name) && a.MayCopyXattr(&n.Attr, n.ACL, name), // by a Linux capability
		name == inode.XattrCaps && remove && (a.Owns(&n.Attr) || a.Permits(n, inode.MayWrite)):
		return nil
	case !user, n.Kind == inode.Dir && n.Mode&sticky != 0 && !a.Owns(&n.Attr):
		return status.Perm
	}
	return a.May(n, inode.MayWrite)
}
