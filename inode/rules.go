package inode

import (
	"strings"

	"github.com/varvefs/varve/status"
)

// The rules of attributes: what a change makes of them. A mount that may change an inode alone carries
// changes out itself and the master does so later, by the same rules.

// What a change of attributes sets. The numbers are on disk and on the wire: append only.
const (
	SetMode = 1 << iota
	SetUid
	SetGid
	SetSize
	SetAtime
	SetMtime
	SetAtimeNow
	SetMtimeNow
	SetCtime // to Mtime's moment instead of now
	SetKill  // clear suid, sgid (when group-executable) and security.capability
	SetGoal
	SetTrash
)

// Take takes over those of the attributes that sets names, as they are.
func (a *Attr) Take(sets uint32, from *Attr) {
	if sets&SetMode != 0 {
		a.Mode = from.Mode & 0o7777
	}
	if sets&SetUid != 0 {
		a.Uid = from.Uid
	}
	if sets&SetGid != 0 {
		a.Gid = from.Gid
	}
	if sets&SetAtime != 0 {
		a.Atime = from.Atime
	}
	if sets&SetMtime != 0 {
		a.Mtime = from.Mtime
	}
}

// Set does what chmod(2), chown(2), utimensat(2) and truncate(2) do to mode, owners, times and flags. An access
// list follows the mode (ACL.Chmod), and file capabilities go with their flag.
func (a *Attr) Set(sets uint32, to *Attr, now int64) {
	if sets&(SetUid|SetGid|SetKill) != 0 {
		a.Kill(true)
	}
	if sets&SetSize != 0 {
		a.Mtime = now
	}
	a.Take(sets, to)
	if sets&SetAtimeNow != 0 {
		a.Atime = now
	}
	if sets&SetMtimeNow != 0 {
		a.Mtime = now
	}
	a.Ctime = now
	if sets&SetCtime != 0 {
		a.Ctime = to.Mtime
	}
}

// Kill takes from a file what a change of owner or content must not leave: file capabilities and, with
// ids, suid, and sgid where the group may execute it.
func (a *Attr) Kill(ids bool) {
	if a.Kind == Dir {
		return
	}
	a.Flags &^= HasCaps
	if ids {
		a.Mode &^= 0o4000
	}
	if ids && a.Mode&0o010 != 0 {
		a.Mode &^= 0o2000
	}
}

// Make completes the attributes of an inode that is made in a directory with this default access list, which
// may be none: Kind, Mode, Uid and Gid are what its maker asked for. It returns the access list
// that the inode gets, nil: none. A new directory gets the default list, too.
func (a *Attr) Make(dir *Attr, list ACL, umask uint32, now int64) ACL {
	a.Nlink, a.Goal, a.Trash, a.Extra = 1, dir.Goal, dir.Trash, dir.Extra.inherited(a.Kind)
	a.Class = dir.Class
	a.Atime, a.Mtime, a.Ctime, a.Btime = now, now, now, now
	a.Mode &= 0o7777
	if dir.Mode&0o2000 != 0 {
		a.Gid = dir.Gid
	}
	switch a.Kind {
	case Symlink:
		a.Mode = 0o777
		return nil
	case Dir:
		a.Nlink = 2
		a.Mode |= dir.Mode & 0o2000
	}
	if len(list) == 0 {
		a.Mode &^= umask & 0o777
		return nil
	}
	if list.create(&a.Mode) {
		return nil
	}
	return list
}

// Flags of a change of an extended attribute, as in setxattr(2).
const (
	XattrCreate  = 1
	XattrReplace = 2
)

// xattrNames is the size of the longest list of names, each ended by a zero byte, as listxattr(2) limits it.
const xattrNames = 64 << 10

// CheckXattr says what is wrong with the name of an extended attribute.
func CheckXattr(name string) status.Code {
	switch {
	case name == "" || strings.IndexByte(name, 0) >= 0:
		return status.Invalid
	case len(name) > NameMax:
		return status.NameTooLong
	case strings.HasPrefix(name, "system.") && !IsACL(name):
		return status.Unsupported
	}
	return status.OK
}

// SetXattr does what setxattr(2) does to the mode, which an access list stands for. has says whether the attribute
// exists, names is the size of the list of all names. keep is whether there is something to be stored: the mode
// can say all of some lists. With an error nothing has changed.
func (a *Attr) SetXattr(name string, value []byte, flags uint32, kill, has bool, names int) (keep bool, code status.Code) {
	if code := CheckXattr(name); code != status.OK {
		return false, code
	}
	switch {
	case !a.Extra.MaySetXattr():
		return false, status.Perm
	case len(value) > XattrMax:
		return false, status.AttrTooLarge
	case flags > XattrReplace:
		return false, status.Invalid
	case has && flags == XattrCreate:
		return false, status.Exists
	case !has && flags == XattrReplace:
		return false, status.NoAttr
	case !has && names+len(name)+1 > xattrNames:
		return false, status.NoSpace
	case !IsACL(name):
	case a.Kind == Symlink:
		return false, status.Unsupported
	case name == XattrDefault && a.Kind != Dir:
		return false, status.Access
	}
	keep = true
	if IsACL(name) {
		acl, err := ParseACL(value)
		if err != nil {
			return false, status.Invalid
		}
		if keep = len(acl) > 0; keep && name == XattrAccess {
			perm, plain := acl.mode()
			a.Mode, keep = a.Mode&^0o777|perm, !plain
		}
	}
	if kill {
		a.Mode &^= 0o2000
	}
	return keep, status.OK
}
