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

// Actor is whom a call is judged for; the zero value is the superuser. What flags forbid to everybody is not his
// concern.
type Actor struct {
	inode.Cred
	Dropped Capabilities // what a process of user 0 lacks, as in a container
	Granted Capabilities // what a process has whatever its user is

	// Bound allows all that processes of a user other than root can reach in any number of steps: an owner may do
	// everything, since he could change the mode. So a bound does not depend on the order in which the changes of a
	// mount arrive, nor refuses a write to a file that was created 0444.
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

// Unborn stands for an inode whose creation by the same mount has not been applied yet. It is the actor's own, in a
// group that he may not be in.
func (a *Actor) Unborn() Inode {
	n := Inode{Attr: inode.Attr{Kind: inode.File, Mode: 0o777, Uid: a.Uid, Gid: unknown}}
	if a.Anybody {
		n.Uid = unknown
	}
	return n
}

// Capable says whether the actor has all these capabilities.
func (a *Actor) Capable(caps Capabilities) bool {
	return a.Uid == 0 && a.Dropped&caps == 0 || a.Granted != 0 && a.Granted&caps == caps
}

func (a *Actor) is(uid uint32) bool { return uid == a.Uid || a.Anybody && uid != 0 }

func (a *Actor) in(gid uint32) bool { return a.In(gid) || a.Anybody && gid != 0 && gid != unknown }

// sticks says whether the sticky bit of a directory keeps a name of victim from the actor.
func (a *Actor) sticks(dir, victim *inode.Attr) bool {
	return Sticky(dir) && !a.Owns(dir) && !a.Owns(victim)
}

// Sticky says whether the right to remove a name from a directory depends on whose inode it names.
func Sticky(dir *inode.Attr) bool { return dir.Mode&sticky != 0 }

// Owns says whether the actor counts as the owner of an inode.
func (a *Actor) Owns(n *inode.Attr) bool {
	return a.is(n.Uid) || a.Uid != 0 && n.Extra&inode.NoOwner != 0 || a.Capable(CapFowner)
}

// MayGiveUser says whether the actor can make a user the owner of an inode that he has created.
func (a *Actor) MayGiveUser(uid uint32) bool { return a.is(uid) || a.Capable(CapChown) }

// MayGiveGroup says whether the actor can give an inode of his to a group.
func (a *Actor) MayGiveGroup(gid uint32) bool { return a.in(gid) || a.Capable(CapChown) }

// MayKeepSgid says whether the sgid bit stays when the actor sets the mode or access list of a group's inode.
func (a *Actor) MayKeepSgid(gid uint32) bool { return a.in(gid) || a.Capable(CapFsetid) }

// Flags are those flags that the actor can set and clear on an inode of his.
func (a *Actor) Flags() inode.Extra {
	if a.Capable(CapImmutable) {
		return ^inode.Extra(0)
	}
	return ^inode.Guards
}

// MayFlag says whether the actor can give an inode other flags.
func (a *Actor) MayFlag(n *inode.Attr, becomes inode.Extra) bool {
	changes := n.Extra ^ becomes
	switch {
	case !a.Owns(n) && n.Extra&inode.NoOwner == 0, changes&^a.Flags() != 0:
		return false
	case changes&inode.NoOwner != 0 && !n.Extra.MaySet(inode.SetUid):
		return false // its owner does not change either
	}
	return changes == 0 || n.Extra&inode.Immutable == 0 || a.Capable(CapImmutable)
}

// MayCopyXattr says whether the actor can read an extended attribute of an inode, and set it on one of his own.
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

// Permits says whether mode and access list grant the actor need, made of inode.MayRead, MayWrite and MayExec.
func (a *Actor) Permits(n *Inode, need uint32) bool { return a.granted(&n.Attr, n.ACL, need) }

func (a *Actor) granted(n *inode.Attr, list inode.ACL, need uint32) bool {
	switch {
	case a.Bound && a.Owns(n):
		return true
	case a.Anybody: // the bits of the group are the mask of a list
		return n.Mode>>3&need == need || n.Mode&need == need
	case a.Capable(CapDACOverride), a.Capable(CapDACRead) && need&inode.MayWrite == 0:
		return true
	case a.Uid != 0:
		return n.May(&a.Cred, need, list)
	}
	// User 0 is a user like all others now. Attr.May lets that number pass, so he is checked under one that is free.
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

// Surely says whether uid surely has the rights need, which are those of one digit of a
// mode. It knows no groups: others than the owner need what both the group and all others have.
func Surely(a *inode.Attr, uid, need uint32) bool {
	if uid == 0 {
		return true
	}
	if a.Uid == uid || a.Extra&inode.NoOwner != 0 {
		return a.Mode>>6&need == need
	}
	return a.Flags&inode.HasACL == 0 && a.Mode>>3&need == need && a.Mode&need == need
}

// ListCounts says whether Linux reads the access list of an inode. Unlike acl(5), it goes by the mode alone where the
// mask is empty.
func ListCounts(n *inode.Attr) bool { return n.Flags&inode.HasACL != 0 && n.Mode&0o070 != 0 }
