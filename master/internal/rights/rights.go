// Package rights decides whether a process, on a given mount, could do something with ordinary system calls. The
// kernel checks those calls; the requests of tools pass it by, so the master checks each of them here.
//
// The rules are those of Linux: modes, access lists, the sticky bit, flags, the capabilities of the superuser, and the
// root and read-only option of the mount. Quotas are not among them. An inode that a tool names by an open descriptor
// was reached by the kernel's rules; one that it names in any other way needs Reach first.
//
// The package is pure and owns no state. Package state calls it while it applies snapshots: for the rules that it
// uses there, a change needs a switch in the changelog.
package rights

import (
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// Tree is what the rules read of the file system.
type Tree interface {
	// Permissions gives kind, mode, owners and flags of an inode, and its access list; false: there is no such inode.
	Permissions(ino inode.Ino) (inode.Attr, inode.ACL, bool)
	// ParentOf gives the directory that has the first name of an inode; the root for the root, 0 without a name.
	ParentOf(ino inode.Ino) inode.Ino
	// Names calls fn for each name of an inode.
	Names(ino inode.Ino, fn func(parent inode.Ino, name string))
}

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

// Caller is a process on a mount. With only Tree set it is the superuser on a mount of the whole file system.
// Its methods that return an error return nil, or the status.Code that the system call would fail with.
type Caller struct {
	Tree Tree
	inode.Cred
	Dropped  Capabilities // what a process of user 0 lacks, as in a container; other users have none
	Root     inode.Ino    // of the mount, or of the bind mount or chroot that shows a part of it; 0: that of the file system
	ReadOnly bool         // the mount is
	// Fence is the root of the mount's credential, outside of which it must learn nothing; 0: it may see everything.
	Fence inode.Ino
	// Grant is the number under which the trash knows the right to Fence; 0: it does not keep tenants apart.
	Grant uint32
}

// Capable says whether the caller has all these capabilities.
func (c *Caller) Capable(caps Capabilities) bool { return c.Uid == 0 && c.Dropped&caps == 0 }

// Top is the root directory of the caller's mount.
func (c *Caller) Top() inode.Ino { return max(c.Root, inode.Root) }

// Inside says whether an inode is the root of the mount or has a name below it, whatever the modes on the way are.
func (c *Caller) Inside(ino inode.Ino) bool { return c.Reach(ino) != status.NotFound }

// Reach checks that a path leads from the root of the mount to the inode through directories that the caller may
// search now. What has no name below that root, which includes the trash, is NotFound.
func (c *Caller) Reach(ino inode.Ino) error {
	if ino == c.Top() {
		return nil
	}
	first := c.Tree.ParentOf(ino)
	err := c.Enter(first)
	if err == nil {
		return nil
	}
	tried := map[inode.Ino]bool{first: true}
	c.Tree.Names(ino, func(dir inode.Ino, _ string) {
		if err == nil || tried[dir] {
			return
		}
		tried[dir] = true
		if other := c.Enter(dir); other != status.NotFound {
			err = other
		}
	})
	return err
}

// Enter is Reach and Search of a directory: the caller could change into it by its path.
func (c *Caller) Enter(dir inode.Ino) (err error) {
	for ; dir != 0; dir = c.Tree.ParentOf(dir) {
		if err == nil {
			err = c.Search(dir)
		}
		if dir == c.Top() {
			return err
		}
		if dir == inode.Root {
			break
		}
	}
	return status.NotFound
}

// Search checks that names can be looked up in a directory.
func (c *Caller) Search(dir inode.Ino) error {
	_, err := c.directory(dir, inode.MayExec)
	return err
}

// List checks that the names in a directory can be read and looked up, as ls -l and find do.
func (c *Caller) List(dir inode.Ino) error {
	_, err := c.directory(dir, inode.MayRead|inode.MayExec)
	return err
}

// Read checks what cp -a needs to copy the contents of an inode: the bytes of a file, the names in a directory.
// Other kinds have none that are protected.
func (c *Caller) Read(ino inode.Ino) error {
	a, list, ok := c.Tree.Permissions(ino)
	switch {
	case !ok:
		return status.NotFound
	case a.Kind == inode.File && !c.Permits(&a, list, inode.MayRead),
		a.Kind == inode.Dir && !c.Permits(&a, list, inode.MayRead|inode.MayExec):
		return status.Access
	}
	return nil
}

// Write checks that a file can be opened for writing; appends: with O_APPEND.
func (c *Caller) Write(ino inode.Ino, appends bool) error {
	a, list, ok := c.Tree.Permissions(ino)
	switch {
	case !ok:
		return status.NotFound
	case c.ReadOnly:
		return status.ReadOnly
	case !c.Permits(&a, list, inode.MayWrite):
		return status.Access
	case !a.Extra.MayOpen(appends, false):
		return status.Perm
	}
	return nil
}

// Add checks that a new name can be made in a directory.
func (c *Caller) Add(dir inode.Ino) error {
	_, err := c.writable(dir)
	return err
}

// Remove checks that a name of victim in a directory can be removed, or replaced by another inode.
func (c *Caller) Remove(dir, victim inode.Ino) error {
	v, _, ok := c.Tree.Permissions(victim)
	if !ok {
		return status.NotFound
	}
	if err := c.take(dir, &v); err != nil {
		return err
	}
	if !v.Extra.MayGo() {
		return status.Perm
	}
	return nil
}

// Move checks that a name of an inode can be moved from one directory to a free name in another, or in the same one.
// Where the new name is taken, Remove must allow that, too.
func (c *Caller) Move(from, ino, to inode.Ino) error {
	a, list, ok := c.Tree.Permissions(ino)
	if !ok {
		return status.NotFound
	}
	if err := c.take(from, &a); err != nil {
		return err
	}
	if err := c.Add(to); err != nil {
		return err
	}
	switch {
	case !a.Extra.MayMove():
		return status.Perm
	case a.Kind == inode.Dir && from != to && !c.Permits(&a, list, inode.MayWrite): // its ".." changes
		return status.Access
	}
	return nil
}

// Make checks that the caller may create an inode of this kind anywhere: devices need a capability.
func (c *Caller) Make(kind inode.Kind) error {
	if (kind == inode.CharDev || kind == inode.BlockDev) && !c.Capable(CapMknod) {
		return status.Perm
	}
	return nil
}

// Own checks that the caller may change what only the owner may: mode, times, access lists, goal, trash time.
// Which of them the flags keep as they are, inode.Extra says.
func (c *Caller) Own(ino inode.Ino) error {
	a, _, ok := c.Tree.Permissions(ino)
	switch {
	case !ok:
		return status.NotFound
	case c.ReadOnly:
		return status.ReadOnly
	case !c.Owns(&a):
		return status.Perm
	}
	return nil
}

// Owns says whether the caller counts as the owner of an inode.
func (c *Caller) Owns(a *inode.Attr) bool {
	return c.Uid == a.Uid || c.Uid != 0 && a.Extra&inode.NoOwner != 0 || c.Capable(CapFowner)
}

// MayGiveUser says whether the caller can make a user the owner of an inode that he has created.
func (c *Caller) MayGiveUser(uid uint32) bool { return uid == c.Uid || c.Capable(CapChown) }

// MayGiveGroup says whether the caller can give an inode of his to a group.
func (c *Caller) MayGiveGroup(gid uint32) bool { return c.In(gid) || c.Capable(CapChown) }

// MayKeepSgid says whether the sgid bit stays when the caller sets the mode of an inode of this group.
func (c *Caller) MayKeepSgid(gid uint32) bool { return c.In(gid) || c.Capable(CapFsetid) }

// Flags are those flags that the caller can set and clear on an inode of his.
func (c *Caller) Flags() inode.Extra {
	if c.Capable(CapImmutable) {
		return ^inode.Extra(0)
	}
	return ^inode.Guards
}

// MayFlag says whether the caller can give an inode other flags.
func (c *Caller) MayFlag(a *inode.Attr, becomes inode.Extra) bool {
	changes := a.Extra ^ becomes
	switch {
	case !c.Owns(a) && a.Extra&inode.NoOwner == 0, changes&^c.Flags() != 0:
		return false
	case changes&inode.NoOwner != 0 && !a.Extra.MaySet(inode.SetUid):
		return false // its owner does not change either
	}
	return changes == 0 || a.Extra&inode.Immutable == 0 || c.Capable(CapImmutable)
}

// MayCopyXattr says whether the caller can read an extended attribute of an inode, and set it on one of his own.
func (c *Caller) MayCopyXattr(from *inode.Attr, list inode.ACL, name string) bool {
	switch {
	case inode.IsACL(name):
		return true
	case name == inode.XattrCaps:
		return c.Capable(CapSetfcap)
	case strings.HasPrefix(name, "user."):
		return c.Permits(from, list, inode.MayRead)
	}
	return c.Capable(CapSysAdmin)
}

// Permits says whether mode and access list grant the caller need, made of inode.MayRead, MayWrite and MayExec.
func (c *Caller) Permits(a *inode.Attr, list inode.ACL, need uint32) bool {
	switch {
	case c.Uid != 0:
		return a.May(&c.Cred, need, list)
	case c.Capable(CapDACOverride), c.Capable(CapDACRead) && need&inode.MayWrite == 0:
		return true
	}
	// User 0 is a user like all others now. Attr.May lets that number pass, so he is checked under one that is free.
	const alias = inode.ACLNoID
	who, seen, list := c.Cred, *a, slices.Clone(list)
	who.Uid, seen.Extra = alias, a.Extra&^inode.NoOwner
	if a.Uid == 0 {
		seen.Uid = alias
	}
	for i, e := range list {
		if e.Tag == inode.ACLUser && e.ID == 0 {
			list[i].ID = alias
		}
	}
	return seen.May(&who, need, list)
}

// directory finds a directory that grants need.
func (c *Caller) directory(dir inode.Ino, need uint32) (inode.Attr, error) {
	a, list, ok := c.Tree.Permissions(dir)
	switch {
	case !ok:
		return a, status.NotFound
	case a.Kind != inode.Dir:
		return a, status.NotDir
	case !c.Permits(&a, list, need):
		return a, status.Access
	}
	return a, nil
}

// writable finds a directory in which names can be made.
func (c *Caller) writable(dir inode.Ino) (inode.Attr, error) {
	if c.ReadOnly {
		return inode.Attr{}, status.ReadOnly
	}
	a, err := c.directory(dir, inode.MayWrite|inode.MayExec)
	if err == nil && !a.Extra.MayAdd() {
		err = status.Perm
	}
	return a, err
}

// take checks that a directory lets go of a name of victim.
func (c *Caller) take(dir inode.Ino, victim *inode.Attr) error {
	const sticky = 0o1000
	a, err := c.writable(dir)
	if err == nil && (!a.Extra.MayTake() || a.Mode&sticky != 0 && !c.Owns(&a) && !c.Owns(victim)) {
		err = status.Perm
	}
	return err
}
