package access

import (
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
	// Entrance returns the live directory whose .snapshot contains the snapshot directory dir, if dir was within top;
	// else 0.
	Entrance(dir, top inode.Ino) inode.Ino
}

// Caller is a process on a mount. With only Tree set it is the superuser on a mount of the whole file system.
// An inode that a tool names by an open descriptor was reached by the kernel's rules; one that it names in any other
// way needs Reach first.
type Caller struct {
	Tree Tree
	Actor
	Root     inode.Ino // of the mount, or of the bind mount or chroot that shows a part of it; 0: that of the file system
	ReadOnly bool      // the mount is read-only
	// Fence is the root of the mount's credential. The caller must learn nothing outside it; 0: no restriction.
	Fence inode.Ino
	// Grant is the number under which the trash records the right to Fence; 0: the trash does not keep tenants apart.
	Grant uint32
	// Hides reports whether a snapshot is a former tenant's; nil: none is.
	Hides func(inode.SnapID) bool
}

// Top is the root directory of the caller's mount.
func (c *Caller) Top() inode.Ino { return max(c.Root, inode.Root) }

// Inside reports whether an inode is the root of the mount or has a name below it, whatever the modes on the way are.
func (c *Caller) Inside(ino inode.Ino) bool { return c.Reach(ino) != status.NotFound }

// Reach checks that a path leads from the root of the mount to the inode through directories that the caller may
// search now. What has no name below that root, which includes the trash, is NotFound.
func (c *Caller) Reach(ino inode.Ino) error {
	if ino == c.Top() {
		return nil
	}
	first := c.Tree.ParentOf(ino)
	err := c.Enter(first)
	if err != nil && ino.Snap() != 0 && c.Search(ino) != status.NotDir {
		err = better(err, c.enterSnapDir(ino))
	}
	if err == nil {
		return nil
	}
	tried := map[inode.Ino]bool{first: true}
	c.Tree.Names(ino, func(dir inode.Ino, _ string) {
		if err == nil || tried[dir] {
			return
		}
		tried[dir] = true
		err = better(err, c.Enter(dir))
	})
	return err
}

// Enter is Reach and Search of a directory: the caller could change into it by its path.
func (c *Caller) Enter(dir inode.Ino) (err error) {
	if dir.Snap() != 0 {
		return c.enterSnap(dir)
	}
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
	case a.Kind == inode.File && !c.granted(&a, list, inode.MayRead),
		a.Kind == inode.Dir && !c.granted(&a, list, inode.MayRead|inode.MayExec):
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
	case !c.granted(&a, list, inode.MayWrite):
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
	case from != to:
		return c.MayReparent(&Inode{a, list})
	}
	return nil
}

// Own checks that the caller may change what only the owner may: mode, times, ACLs, goal, trash time. The inode's flags
// may still forbid some of these changes; see inode.Extra.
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

// directory returns the attributes of dir, if it is a directory that grants the caller need.
func (c *Caller) directory(dir inode.Ino, need uint32) (inode.Attr, error) {
	a, list, ok := c.Tree.Permissions(dir)
	switch {
	case !ok:
		return a, status.NotFound
	case a.Kind != inode.Dir:
		return a, status.NotDir
	case !c.granted(&a, list, need):
		return a, status.Access
	}
	return a, nil
}

// writable returns the attributes of dir, if the caller may create names in it.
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

// take checks that the caller may remove a name of victim from dir.
func (c *Caller) take(dir inode.Ino, victim *inode.Attr) error {
	a, err := c.writable(dir)
	if err == nil && (!a.Extra.MayTake() || c.sticks(&a, victim)) {
		err = status.Perm
	}
	return err
}
