package access

import (
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
)

// Capabilities is a set of the superuser's powers, with the bits of capabilities(7).
type Capabilities uint64

// The capabilities that the rules ask for.
const (
	CapChown       Capabilities = 1 << 0
	CapDACOverride Capabilities = 1 << 1
	CapDACRead     Capabilities = 1 << 2
	CapFowner      Capabilities = 1 << 3
	CapFsetid      Capabilities = 1 << 4
	CapImmutable   Capabilities = 1 << 9
	CapSysAdmin    Capabilities = 1 << 21
	CapMknod       Capabilities = 1 << 27
	CapSetfcap     Capabilities = 1 << 31
)

// Inode is what permissions depend on.
type Inode struct {
	inode.Attr
	ACL inode.ACL
}

// Actor is the identity whose permissions a call is checked against; the zero value is the superuser. Its methods do
// not check what an inode's flags forbid to all users.
type Actor struct {
	inode.Cred
	Dropped Capabilities // what a process of user 0 lacks, as in a container
	Granted Capabilities // what a process has whatever its user is

	// Bound makes the checks an upper bound: they allow all that processes of a user other than root can reach in any
	// number of steps. An owner may do everything, since the owner could change the mode. So the result does not depend
	// on the order in which a mount's changes arrive, and a write to a file that was created 0444 is allowed.
	Bound bool
	// Anybody widens a Bound to every user but root, in every group.
	Anybody bool
}

// unknown stands for a user or group that is not known.
const unknown = inode.ACLNoID

const (
	setUID    = 0o4000
	setGID    = 0o2000
	sticky    = 0o1000
	groupExec = 0o010
)

// Unborn returns a stand-in for an inode whose creation by the same mount has not been applied yet. The actor owns it,
// and its group is unknown.
func (a *Actor) Unborn() Inode {
	n := Inode{Attr: inode.Attr{Kind: inode.File, Mode: 0o777, Uid: a.Uid, Gid: unknown}}
	if a.Anybody {
		n.Uid = unknown
	}
	return n
}

// Capable reports whether the actor has all of the Linux capabilities caps.
func (a *Actor) Capable(caps Capabilities) bool {
	return a.Uid == 0 && a.Dropped&caps == 0 || a.Granted != 0 && a.Granted&caps == caps
}

func (a *Actor) is(uid uint32) bool { return uid == a.Uid || a.Anybody && uid != 0 }

func (a *Actor) in(gid uint32) bool { return a.In(gid) || a.Anybody && gid != 0 && gid != unknown }

// sticks reports whether the sticky bit of dir forbids the actor to remove a name of victim.
func (a *Actor) sticks(dir, victim *inode.Attr) bool {
	return Sticky(dir) && !a.Owns(dir) && !a.Owns(victim)
}

// Sticky reports whether a directory has the sticky bit, which makes the removal of a name depend on ownership.
func Sticky(dir *inode.Attr) bool { return dir.Mode&sticky != 0 }

// Owns reports whether the actor counts as the owner of an inode.
func (a *Actor) Owns(n *inode.Attr) bool {
	return a.is(n.Uid) || a.Uid != 0 && n.Extra&inode.NoOwner != 0 || a.Capable(CapFowner)
}

// MayGiveUser reports whether the actor can make uid the owner of an inode that the actor has created.
func (a *Actor) MayGiveUser(uid uint32) bool { return a.is(uid) || a.Capable(CapChown) }

// MayGiveGroup reports whether the actor can change the group of an own inode to gid.
func (a *Actor) MayGiveGroup(gid uint32) bool { return a.in(gid) || a.Capable(CapChown) }

// MayKeepSgid reports whether the sgid bit stays when the actor sets the mode or ACL of an inode with group gid.
func (a *Actor) MayKeepSgid(gid uint32) bool { return a.in(gid) || a.Capable(CapFsetid) }

// Flags returns the flags that the actor can set and clear on an own inode.
func (a *Actor) Flags() inode.Extra {
	if a.Capable(CapImmutable) {
		return ^inode.Extra(0)
	}
	return ^inode.Guards
}

// MayFlag reports whether the actor can change the flags of n to becomes.
func (a *Actor) MayFlag(n *inode.Attr, becomes inode.Extra) bool {
	changes := n.Extra ^ becomes
	switch {
	case !a.Owns(n) && n.Extra&inode.NoOwner == 0, changes&^a.Flags() != 0:
		return false
	case changes&inode.NoOwner != 0 && !n.Extra.MaySet(inode.SetUid):
		return false // flags that forbid chown also forbid a change of NoOwner
	}
	return changes == 0 || n.Extra&inode.Immutable == 0 || a.Capable(CapImmutable)
}

// MayCopyXattr reports whether the actor can read an extended attribute of from, and set it on an own inode.
func (a *Actor) MayCopyXattr(from *inode.Attr, list inode.ACL, name string) bool {
	switch {
	case inode.IsACL(name):
		return true
	case name == inode.XattrCaps:
		return a.Capable(CapSetfcap)
	case strings.HasPrefix(name, "user."):
		return a.granted(from, list, inode.MayRead)
	}
	return a.Capable(CapSysAdmin)
}

// Permits reports whether mode and ACL grant the actor need, made of inode.MayRead, MayWrite and MayExec.
func (a *Actor) Permits(n *Inode, need uint32) bool { return a.granted(&n.Attr, n.ACL, need) }

func (a *Actor) granted(n *inode.Attr, list inode.ACL, need uint32) bool {
	switch {
	case a.Bound && a.Owns(n):
		return true
	case a.Anybody: // the mode's group bits are also the mask of an ACL
		return n.Mode>>3&need == need || n.Mode&need == need
	case a.Capable(CapDACOverride), a.Capable(CapDACRead) && need&inode.MayWrite == 0:
		return true
	case a.Uid != 0:
		return n.May(&a.Cred, need, list)
	}
	// User 0 without the capabilities is an ordinary user. Attr.May always lets uid 0 pass, so check under an unused
	// ID.
	const alias = inode.ACLNoID
	who, seen, list := a.Cred, *n, slices.Clone(list)
	who.Uid, seen.Extra = alias, n.Extra&^inode.NoOwner
	if n.Uid == 0 {
		seen.Uid = alias
	}
	for i, e := range list {
		if e.Tag == inode.ACLUser && e.ID == 0 {
			list[i].ID = alias
		}
	}
	return seen.May(&who, need, list)
}

// Surely reports whether uid has the rights need (rwx bits) whatever its groups are. So a user other than the owner
// needs them in both the group's and the others' bits, on an inode without an ACL.
func Surely(a *inode.Attr, uid, need uint32) bool {
	if uid == 0 {
		return true
	}
	if a.Uid == uid || a.Extra&inode.NoOwner != 0 {
		return a.Mode>>6&need == need
	}
	return a.Flags&inode.HasACL == 0 && a.Mode>>3&need == need && a.Mode&need == need
}

// ListCounts reports whether Linux consults the ACL of an inode. Unlike acl(5), Linux goes by the mode alone if the
// mask is empty.
func ListCounts(n *inode.Attr) bool { return n.Flags&inode.HasACL != 0 && n.Mode&0o070 != 0 }
