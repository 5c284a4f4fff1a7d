package client

import (
	"context"
	"errors"

	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Lookup finds a name in a directory. With status.NotFound the Node's EntryTTL
// tells how long the absence may be relied on.
func (c *Client) Lookup(ctx context.Context, parent inode.Ino, name string) (Node, error) {
	if len(name) > inode.NameMax {
		return Node{}, status.NameTooLong
	}
	p := c.begin(parent)
	defer p.unpin()
	if out, ok, err := c.cached(ctx, p, name); ok && (err == nil || !c.unlisted(parent, name)) {
		c.met.entryHits.Inc()
		return out, err
	}
	c.met.entryMiss.Inc()
	out, cookie, err := c.lookupEntry(ctx, parent, name)
	if err == nil || errors.Is(err, status.NotFound) {
		c.prefetch.miss(p, prefetch.Lookup{Dir: parent, Name: name, Ino: out.Attr.Ino, Cookie: cookie})
	}
	return out, err
}

// lookup asks the master.
func (c *Client) lookup(ctx context.Context, parent inode.Ino, name string) (Node, error) {
	out, _, err := c.lookupEntry(ctx, parent, name)
	return out, err
}

// lookupEntry is lookup with wire.EntryReply.Cookie.
func (c *Client) lookupEntry(ctx context.Context, parent inode.Ino, name string) (_ Node, cookie uint64, _ error) {
	var reply wire.EntryReply
	var out Node
	p := c.table.get(parent)
	defer p.unpin()
	if c.async.concerns(meta.Name{Dir: p.ino, Name: name}) || c.maybeSnapDir(parent, name) { // the master may not have the directory yet
		if err := c.settle(ctx, p); err != nil {
			return Node{}, 0, err
		}
	}
	p.mu.Lock()
	bin, req := p.life.Trashed(), &wire.Lookup{Parent: parent, Name: name}
	p.names().BeginLookup(req)
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.dir.names.EndLookup(req)
	}()
	if bin {
		if err := c.awaitRemovals(ctx); err != nil {
			return Node{}, 0, err
		}
	}
	err := c.ses.Do(ctx, req, &reply, func(k *session.Call, err error) {
		if err == nil {
			out = c.installEntry(k, req, &reply)
		}
	})
	if err != nil {
		return Node{}, 0, err
	}
	if !reply.Found {
		if c.unlisted(parent, name) {
			out.EntryTTL = 0
		}
		return out, 0, status.NotFound
	}
	return out, reply.Cookie, nil
}

// cached answers a Lookup from what is known here; ok false: it is not known.
func (c *Client) cached(ctx context.Context, p *node, name string) (out Node, ok bool, err error) {
	p.mu.Lock()
	ino, ok := p.names().Lookup(name)
	ttl := p.lend(name, ino)
	writes := p.holdsW() && !p.dir.names.Shared() // else other mounts have made most of the files
	p.mu.Unlock()
	if !ok {
		return c.cachedAfter(ctx, p.ino, p, name)
	}
	if ino == 0 {
		return Node{EntryTTL: ttl}, true, status.NotFound
	}
	found := prefetch.Lookup{Dir: p.ino, Name: name, Ino: ino}
	if n := c.table.find(ino); n != nil {
		n.mu.Lock()
		regained := n.firstUse()
		n.mu.Unlock()
		if n.unpin(); regained && !c.prefetch.knows(ino) { // it needs the directory's entries to fetch bytes
			c.prefetch.miss(p, found)
		}
	} else if !writes { // a miss has the neighbours fetched, which have been evicted, too
		return c.cachedAfter(ctx, ino, p, name)
	}
	c.prefetch.hit(found)
	out, err = c.GetAttr(ctx, ino)
	if gone(err) {
		return Node{}, false, nil // it changed just now
	}
	out.EntryTTL = ttl
	return out, true, err
}

// cachedAfter is cached after the revalidation of an inode that it has missed, if that is inactive.
func (c *Client) cachedAfter(ctx context.Context, missed inode.Ino, p *node, name string) (Node, bool, error) {
	if again, err := c.revalidate(ctx, missed); !again {
		return Node{}, err != nil, err
	}
	return c.cached(ctx, p, name)
}

// installEntry takes over the answer to a Lookup, on the read goroutine.
func (c *Client) installEntry(k *session.Call, req *wire.Lookup, r *wire.EntryReply) Node {
	var out Node
	if r.Found {
		out = c.installNode(k, r)
		c.withNode(r.Attr.Ino, (*node).askedFor)
	}
	p := c.table.get(req.Parent)
	defer p.unpin()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.grant(k, r.DirRights, inode.W)
	if p.names().Install(k.Num(), dircache.Found(req, r)) {
		out.EntryTTL = p.lend(req.Name, r.Attr.Ino)
	}
	return out
}

// installNode takes over the inode that a Lookup has found.
func (c *Client) installNode(k *session.Call, r *wire.EntryReply) Node {
	n := c.table.get(r.Attr.Ino)
	defer n.unpin()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.grant(k, r.Rights, 0)
	out := n.seen(&r.Attr)
	if !n.can(inode.R) {
		return out
	}
	if len(r.Target) > 0 {
		n.target = r.Target
	}
	if r.Attr.Kind == inode.File && n.fresh(k) {
		for _, loc := range r.Chunks {
			n.locate(loc)
		}
	}
	if r.Attr.Kind == inode.Dir && r.Attr.Size == 0 && r.Rights&inode.D != 0 {
		n.names().Install(k.Num(), dircache.Empty(&r.Attr, r.Rights))
	}
	return out
}

// beginChange begins an operation that changes a directory.
func (c *Client) beginChange(ctx context.Context, dir inode.Ino, name string) (*node, error) {
	if c.ReadOnly() || dir.ReadOnly() {
		return nil, status.ReadOnly
	}
	if len(name) > inode.NameMax {
		return nil, status.NameTooLong
	}
	if err := c.checkSnapDir(ctx, dir, name); err != nil {
		return nil, err
	}
	return c.begin(dir), nil
}

// isTrash reports whether a name is that of the trash in the root of the mount, which only the master knows.
func (c *Client) isTrash(dir inode.Ino, name string) bool {
	return name == inode.TrashName && dir == c.Root()
}
