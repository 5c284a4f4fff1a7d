package client

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// LookupAndHold is Lookup in a directory outside the trash. Until release is called the inode counts as open: it can
// be opened and changed though it loses its last name. A successor does not inherit that.
func LookupAndHold(ctx context.Context, c *Client, parent inode.Ino, name string) (Node, func(), error) {
	for wait, missed := time.Duration(0), inode.Ino(0); ; {
		out, err := c.Lookup(ctx, parent, name)
		if err != nil {
			return out, nil, err
		}
		ino := out.Attr.Ino
		if ino.ReadOnly() {
			return out, func() {}, nil
		}
		release, err := c.hold(ctx, ino)
		if !gone(err) {
			return out, release, err
		}
		if ino == missed { // the removal has reached the inode here, and not yet its directory
			if wait += time.Millisecond; wait > holdPatience {
				return out, func() {}, nil
			}
			if !c.sleep(ctx, wait) {
				return Node{}, nil, caller.Error(ctx)
			}
		}
		missed = ino
	}
}

// holdPatience is the longest pause of LookupAndHold for a name that still leads to a removed inode.
const holdPatience = 50 * time.Millisecond

// hold counts an inode as open; status.Stale: it has no name outside the trash.
func (c *Client) hold(ctx context.Context, ino inode.Ino) (release func(), err error) {
	n := c.table.get(ino)
	if err := n.enterToOpen(ctx); err != nil {
		n.unpin()
		return nil, err
	}
	defer n.mu.Unlock()
	if !n.life.Linked() {
		n.unpin()
		return nil, status.Errorf(status.Stale, "inode %d", ino)
	}
	return n.countOpen(), nil
}

// countOpen counts n as open until release, which takes over one pin. mu is held.
func (n *node) countOpen() (release func()) {
	n.life.Open(false)
	return func() {
		n.mu.Lock()
		n.dropOpen(false)
		n.mu.Unlock()
		n.unpin()
	}
}

// HoldRemoved counts an inode as open until release, as if it had been since before it lost its last name. So a file in
// the trash can be changed, and an orphan of another mount opened. It is for a caller that has found the inode by that
// name. status.Stale: the master has freed it.
func HoldRemoved(ctx context.Context, c *Client, ino inode.Ino) (release func(), err error) {
	n := c.table.get(ino)
	defer n.unpin()
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.proto.HoldRemoved(ctx); err != nil {
		return nil, err
	}
	return n.pin().countOpen(), nil
}

// frozen reports whether the inode may not be changed, because it is in a snapshot, or in the trash and not kept open.
func (n *node) frozen() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ino.ReadOnly() || n.life.Trashed() && !n.life.KeptOpen()
}

const releaseEvery = 500 * time.Millisecond

// releaser tells the master of closed inodes, until the client is closed.
func (c *Client) releaser() {
	for due := time.NewTimer(releaseEvery); ; due.Reset(releaseEvery) {
		select {
		case <-c.ctx.Done():
			return
		case <-due.C:
			c.releaseAll()
		case done := <-c.releaseNow:
			c.releaseAll()
			close(done)
		}
	}
}

func (c *Client) releaseAll() {
	if err := c.proto.Release(c.closing.Load()); err != nil {
		c.warnOf(err, "release of closed files")
	}
}
