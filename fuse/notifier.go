package fuse

import (
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/inode"
)

// Notifier is the client.Notifier of a mount: it tells the kernel what to forget. It exists before the client, and comes
// to life with Mount.
type Notifier struct{ kernel *cache.Invalidator }

// NewNotifier makes a Notifier for one mount.
func NewNotifier() *Notifier { return &Notifier{cache.NewInvalidator()} }

// Entry makes the kernel look a name up again.
func (n *Notifier) Entry(parent inode.Ino, name string) { n.kernel.Entry(parent, name) }

// Attr makes the kernel ask for attributes and access lists again.
func (n *Notifier) Attr(ino inode.Ino) { n.kernel.Attr(ino) }

// Data makes the kernel ask for attributes and bytes again.
func (n *Notifier) Data(ino inode.Ino) { n.kernel.Data(ino) }

// Pages is Data.
//
// Deprecated: no other package can make its arguments.
func (n *Notifier) Pages(o *openInode, _ span) { n.Data(o.ino) }

type (
	openInode struct{ ino inode.Ino }
	span      struct{}
)
