package cache

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// The kernel says neither whether a file is mapped nor which pages are dirty. It writes those when any descriptor of the
// file is closed, and before it drops them.

// MayBeDirty says whether the kernel may have pages that were changed through a mapping.
func (o *Inode) MayBeDirty() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, size := o.size.Bounds()
	return o.size.Mappable > 0 && size > 0 && !o.saved.empty && (o.handles.cached > 0 || o.pages.used)
}

// WriteDirty has the kernel write such pages and keep them: the mount opens and closes the file. If it cannot, it drops
// them. The caller's request must not hold the inode's lock, which older kernels take for a close.
//
// An error is that of a page which was refused. The kernel tells it to no later close.
func (n *Invalidator) WriteDirty(o *Inode) error {
	n.own.closing.Add(1)
	defer n.own.closing.Add(-1)
	fd, err := n.openForReading(o)
	if err != nil {
		n.Pages(o, WholeInode)
		return nil
	}
	return unix.Close(fd)
}

// openForReading finds the file by its handle, as an OwnCall. The requests of the open itself are answered like a program's.
func (n *Invalidator) openForReading(o *Inode) (fd int, err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	thread := uint32(unix.Gettid())
	n.own.set(thread, new(OwnCall))
	file, err := n.mount().Open(n.nodes.Node(o.ino))
	if n.own.set(thread, nil); err != nil {
		return 0, err
	}
	defer file.Close()
	return file.Reopen()
}
