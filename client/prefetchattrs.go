package client

import (
	"context"
	"slices"

	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/inode"
)

// A listing has neither extended attributes nor the targets of links. They are fetched ahead only under R, so the master
// has nothing to revoke.

// xattrQuery asks for the value of an extended attribute, or for the list of names.
type xattrQuery struct {
	name string
	list bool
}

// readXattr notes a program's query of an inode that has extended attributes. n.mu is held.
func (p *prefetcher) readXattr(n *node, q xattrQuery) {
	const remembered = 6 // cp -a asks for the list, two ACLs and each other attribute
	if n.attr.Flags&inode.HasXattr == 0 || !q.list && !n.attr.MayHaveXattr(q.name) {
		return
	}
	missed := !n.answers(q)
	p.decide(func(now int64) prefetch.Batch {
		if missed && !slices.Contains(p.xattrs, q) {
			p.xattrs = append([]xattrQuery{q}, p.xattrs[:min(len(p.xattrs), remembered-1)]...)
		}
		return p.policy.Use(now, n.ino, prefetch.Xattrs)
	})
}

// answers reports whether the cache has the answer to a query. mu is held.
func (n *node) answers(q xattrQuery) bool {
	if q.list {
		return n.known && n.can(inode.R) && n.xattrs.complete(&n.attr)
	}
	_, known := n.xattr(q.name)
	return known
}

func (c *Client) fetchXattrs(ctx context.Context, ino inode.Ino, queries []xattrQuery) {
	n := c.table.find(ino)
	if n == nil {
		return
	}
	defer n.unpin()
	for _, q := range queries {
		n.mu.Lock()
		logged := n.early == 0 && (n.data == nil || !n.data.Undelivered())
		useful, edits := logged && n.can(inode.R) && !n.answers(q), n.xattrs.edits
		n.mu.Unlock()
		switch {
		case !useful:
		case q.list:
			_, _ = n.askXattrNames(ctx, edits)
		default:
			_, _ = n.askXattr(ctx, q.name, edits)
		}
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
