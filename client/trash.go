package client

import (
	"github.com/varvefs/varve/inode"
)

// Removed files are in the trash of the master's: this client has to deliver what was written to them, and to tell what it has
// removed early before somebody looks for it there.

// inTrash says whether an inode is in the trash, as far as is known. mu is held.
func (n *node) inTrash() bool { return n.attr.Flags&inode.Trashed != 0 }

// frozen says whether an inode may not be changed because it is in a snapshot or in the trash. Who had it open when it
// was removed goes on with it.
func (n *node) frozen() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ino.ReadOnly() || n.inTrash() && !n.keptOpen()
}

// outlives says whether an inode that is about to lose its last name will need what is not written yet. mu is held.
func (n *node) outlives() bool {
	return n.attr.Trash > 0 && n.attr.Nlink <= 1 && n.data != nil && n.data.Pending()
}

// undelivered says whether the file is in the trash and the master or a chunkserver does not have all of it. mu is held.
func (n *node) undelivered() bool { return n.inTrash() && !n.dead && n.data != nil && n.data.Pending() }

// binned is for an inode that has lost its last name outside the trash. held: the master keeps it open for this client. mu is held.
func (n *node) binned(held bool) {
	n.c.bins.Store(true)
	n.told = n.told || held || n.opens > 0
	switch {
	case n.opens > 0:
	case held, n.data != nil && n.data.Spare(): // a lease may have come with the answer to Make, after the removal had left
		if n.data != nil {
			n.data.Push()
		}
		n.c.releaseLater(n)
	default:
		n.forgo()
	}
}

// forgo forgets what is known of an inode in the trash, with its capabilities. It can be looked up and opened there. mu is held.
func (n *node) forgo() {
	n.bury()
	n.dropR()
	n.dead = false
}

// isTrash says whether a name is that of the trash in the root of the mount, which the master alone knows.
func (c *Client) isTrash(dir inode.Ino, name string) bool {
	return name == inode.TrashName && dir == c.Root()
}
