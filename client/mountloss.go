package client

import (
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/inode"
)

// SyncCursor is how far Client.SyncAll has reported lost writes to one of its users. The zero value has seen none.
type SyncCursor struct{ seq atomic.Uint64 }

// mountLosses are the losses of all inodes, for SyncAll.
type mountLosses struct {
	open  sync.Map // its keys include the inodes whose loss would fail a rename
	fresh sync.Map // its keys are the inodes with a loss that countLosses has not seen

	mu  sync.Mutex // precedes node.mu
	seq uint64
}

// raiseLoss notes a new loss of the inode. mu is held.
func (n *node) raiseLoss(s lossState) {
	n.loss.state, n.loss.toRename = max(n.loss.state, s), false
	n.c.losses.open.Store(n.ino, nil)
	n.c.losses.fresh.Store(n.ino, nil)
}

// lossFailsRename reports whether renameFailure has an error for some file.
func (c *Client) lossFailsRename() (fails bool) {
	for key := range c.losses.open.Range {
		c.withNode(key.(inode.Ino), func(n *node) {
			if fails = n.failsRename() && !n.life.Freed(); !fails {
				c.losses.open.Delete(key)
			}
		})
		if fails {
			break
		}
	}
	return fails
}

// countLosses returns a number that grows with each loss, but for those that a Sync of their file has reported first,
// or whose file is gone.
func (c *Client) countLosses() uint64 {
	l := &c.losses
	l.mu.Lock()
	defer l.mu.Unlock()
	for key := range l.fresh.Range {
		l.fresh.Delete(key)
		n := c.table.find(key.(inode.Ino))
		if n == nil { // it was evicted
			l.seq++
			continue
		}
		n.mu.Lock()
		if n.loss.unreported() && !n.life.Freed() {
			l.seq++
		}
		n.mu.Unlock()
		n.unpin()
	}
	return l.seq
}
