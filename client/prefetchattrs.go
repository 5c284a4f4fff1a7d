package client

import (
	"context"

	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/inode"
)

// A listing has neither extended attributes nor the targets of links. They are fetched ahead only under R, so the master
// has nothing to revoke.

// readXattr notes that a program reads extended attributes. n.mu is held.
func (p *prefetcher) readXattr(n *node) {
	if n.attr.Flags&inode.HasXattr != 0 {
		p.use(n.ino, prefetch.Xattrs)
	}
}

func (c *Client) fetchXattrs(ctx context.Context, ino inode.Ino) {
	n := c.table.find(ino)
	if n == nil {
		return
	}
	defer n.unpin()
	n.mu.Lock()
	logged := !n.proto.Async.Any() && (n.data == nil || !n.data.Undelivered())
	useful, edits := logged && n.listsXattrs(), n.xattrs.edits
	n.mu.Unlock()
	if useful {
		_, _ = n.askXattrNames(ctx, edits)
	}
}

func (c *Client) fetchTarget(ctx context.Context, ino inode.Ino) {
	n := c.table.find(ino)
	if n == nil {
		return
	}
	defer n.unpin()
	n.mu.Lock()
	useful := n.can(inode.R) && n.target == nil
	n.mu.Unlock()
	if useful {
		_, _ = n.askTarget(ctx)
	}
}
