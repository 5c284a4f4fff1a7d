package cache

import (
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/state"
)

// A file that a program has opened in the trash is another inode to the kernel. It caches no attributes of that one, and
// has pages mostly for mappings. The file may be restored meanwhile, or still have a writer.

// ReadInTrash precedes a READ of pages for the inode's state.TrashNode.
func (o *Inode) ReadInTrash() { o.trashPages.Store(true) }

// TrashPaged reports whether DropTrashPages has anything to do. The inode is nil if it is not open.
func (o *Inode) TrashPaged() bool { return o != nil && o.trashPages.Load() }

// DropTrashPages follows a change of a file's bytes. The inode is nil if it is not open.
func (n *Invalidator) DropTrashPages(o *Inode) {
	if o.TrashPaged() {
		notify.NewNotice(func(by *notify.Sender) {
			_ = n.send(by, notify.EncodeInode(state.TrashNode(o.ino), 0, notify.WholeFile))
		}).Await(nearPatience)
	}
}
