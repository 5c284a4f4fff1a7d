package fuse

import (
	"sync/atomic"

	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/inode"
)

// Notifier is the client.Notifier of a mount: it tells the kernel what to forget. It exists before the client, and comes
// to life with Mount.
type Notifier struct {
	kernel *cache.Invalidator
	calls  atomic.Int32 // in work
	frozen atomic.Bool  // the mount is suspended
}

// NewNotifier makes a Notifier for one mount.
func NewNotifier() *Notifier { return &Notifier{kernel: cache.NewInvalidator()} }

// Entry makes the kernel look a name up again.
func (n *Notifier) Entry(parent inode.Ino, name string) {
	n.pass(func() { n.kernel.Entry(parent, name) })
}

// Entries is Entry for many names. It does not wait for the kernel to go through them.
func (n *Notifier) Entries(parent inode.Ino, names []string) {
	n.pass(func() { n.kernel.Entry(parent, names...) })
}

// Attr makes the kernel ask for attributes and access lists again.
func (n *Notifier) Attr(ino inode.Ino) { n.pass(func() { n.kernel.Attr(ino) }) }

// Data makes the kernel ask for attributes and bytes again.
func (n *Notifier) Data(ino inode.Ino) { n.pass(func() { n.kernel.Data(ino) }) }

// Closed is Data for many inodes that are not open, and cannot be opened before it returns.
func (n *Notifier) Closed(inos []inode.Ino) { n.pass(func() { n.kernel.Closed(inos) }) }

// ClosedAttrs is Closed that leaves the pages.
func (n *Notifier) ClosedAttrs(inos []inode.Ino) { n.pass(func() { n.kernel.ClosedAttrs(inos) }) }

// Uses reports whether programs may refer to an inode that is not open. Unless it is sure, the kernel may only cache it.
func (n *Notifier) Uses(ino inode.Ino) (uses, sure bool) {
	n.pass(func() { uses, sure = n.kernel.Uses(ino) })
	return uses, sure
}

// Range is Data for the bytes off..end.
func (n *Notifier) Range(ino inode.Ino, off, end int64) {
	n.pass(func() { n.kernel.Range(ino, cache.Span{Off: off, End: end}) })
}

// pass makes a call. In a suspended mount none returns: the client would answer a revocation of which the kernel may
// never hear. The master repeats it to the next process.
func (n *Notifier) pass(call func()) {
	n.calls.Add(1)
	defer n.calls.Add(-1)
	if !n.frozen.Load() {
		call()
	}
	if n.frozen.Load() {
		select {}
	}
}

// Pages is Data.
//
// Deprecated: no other package can make its arguments.
func (n *Notifier) Pages(o *openInode, _ span) { n.Data(o.ino) }

type (
	openInode struct{ ino inode.Ino }
	span      struct{}
)
