package client

import (
	"context"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
)

// deliverPatience is how long Deliver waits while nothing gets on: servers may be away.
const deliverPatience = 2 * time.Second

// patienceToDeliver is deliverPatience, and under a limit of writes or operations the time for which a credential may
// be paused on top.
func (c *Client) patienceToDeliver() time.Duration {
	c.throttle.mu.Lock()
	defer c.throttle.mu.Unlock()
	if r := c.throttle.rates; r.Write > 0 || r.Ops > 0 {
		return deliverPatience + 10*time.Second
	}
	return deliverPatience
}

// Deliver has done at once what is otherwise done within about a second of the close of a file:
// it returns when all that programs have written and closed is on the disks of its
// copies, and logged by the master, as are the names; or when nothing gets on. What
// is open and being written goes on as usual. It promises nothing: SyncAll does.
func (c *Client) Deliver(ctx context.Context) {
	names, stop := context.WithTimeout(ctx, c.patienceToDeliver())
	err := c.async.drain(names)
	if err == nil {
		c.sendAtimes(names)
	}
	stop()
	if err != nil {
		return
	}
	c.deliver(ctx, false, c.busy())
}

// Inform has the master know what a tool may ask it about an inode: of a file alone or, of a directory, what
// was written and closed anywhere. Chunks that have a lease and were not written are given up.
func (c *Client) Inform(ctx context.Context, ino inode.Ino) {
	n := c.table.find(ino)
	if n != nil && n.kind() == inode.File {
		c.deliver(ctx, true, []*node{n})
		return
	}
	if n != nil {
		n.unpin()
	}
	if c.async.drain(ctx) == nil {
		c.deliver(ctx, true, c.busy())
	}
}

func (n *node) kind() inode.Kind {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.attr.Kind
}

// deliver waits until hasten has nothing to do for some files, and unpins them. It gives up when none gets on.
func (c *Client) deliver(ctx context.Context, leases bool, left []*node) {
	last, best := time.Now(), len(left)
	c.sweepUntil(ctx, false, func() bool {
		left = slices.DeleteFunc(left, func(n *node) bool {
			done := !n.hasten(leases)
			if done {
				n.unpin()
			}
			return done
		})
		if len(left) < best {
			last, best = time.Now(), len(left)
		}
		return len(left) == 0 || time.Since(last) > c.patienceToDeliver()
	})
	unpinAll(left)
}

// hasten makes the background look at a closed file as if it had been closed long ago, and
// says whether there is anything that the master or a disk does not have or, with leases, a lease that nothing was written under.
func (n *node) hasten(leases bool) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	d := n.data
	if d == nil {
		return false
	}
	leases = leases && d.Spare()
	if !n.life.KeepsWrites() || !d.Undelivered() && !leases {
		return false
	}
	// The kernel tells the end of an open file some time after close(2) has returned.
	if n.life.Opens() > 0 && n.unflushed() {
		return false
	}
	d.Hasten(n.c.now())
	if leases {
		d.GiveUp(n.c.now())
		n.c.queue(n)
	}
	return true
}
