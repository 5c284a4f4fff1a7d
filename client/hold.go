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
	if n.orphan || n.inTrash() {
		n.unpin()
		return nil, status.Errorf(status.Stale, "inode %d", ino)
	}
	n.opens++
	return func() {
		n.mu.Lock()
		n.dropOpen()
		n.mu.Unlock()
		n.unpin()
	}, nil
}

// keptOpen says whether the inode has been open here since before it lost its last name, if it has. mu is held.
func (n *node) keptOpen() bool { return n.opens > 0 && (n.files.first == nil || !n.files.first.late) }
