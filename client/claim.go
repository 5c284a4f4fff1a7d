package client

import (
	"context"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// claim asks for W on a directory when a known name in it is about to be changed, so that the first
// change can be early like those behind it. W costs one question; a change that is not early waits
// until the master has synced its changelog. This is for whoever goes through a tree that was only looked at
// before. If W does not come, or the question fails, the change is the master's to answer,
// and so are the next ones: W comes with the answer to one of them as soon as the others are out of the way.
func (c *Client) claim(ctx context.Context, p *node, name string) {
	c.prefetch.writeDir(p.ino)
	if name == "" || !c.early.ready() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.claimable() {
		return
	}
	if _, known := p.names().Lookup(name); known {
		p.dir.refused = !p.askDirW(ctx, false)
	}
}

// askDirW asks for W on a directory, and reports whether it has come. ifFree: see wire.Acquire. mu is held, and released
// meanwhile.
func (n *node) askDirW(ctx context.Context, ifFree bool) bool {
	n.mu.Unlock()
	var reply wire.AttrReply
	req := &wire.Acquire{Ino: n.ino, Rights: inode.R | inode.D | inode.W, IfFree: ifFree}
	_ = n.ask(ctx, req, &reply, func(k *session.Call, err error) {
		if err != nil {
			return
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.grant(k, reply.Rights, inode.W)
		n.learn(&reply.Attr)
	})
	n.mu.Lock()
	return n.can(inode.W)
}

// claimable says whether n is a directory that lacks only W for async operations. mu is held.
func (n *node) claimable() bool {
	if n.dir == nil || n.can(inode.W) || !n.can(inode.R|inode.D) || !n.known || n.dead || n.orphan {
		return false
	}
	return !n.caps.Revoking(caps.All) && !n.dir.refused
}

// learnACL asks for the default access list of a directory in which names can be made early, once that is known.
func (c *Client) learnACL(ctx context.Context, p *node) {
	p.mu.Lock()
	_, known := p.xattr(inode.XattrDefault)
	useful := !known && p.changeable()
	p.mu.Unlock()
	if useful {
		_, _ = c.GetXattr(ctx, p.ino, inode.XattrDefault) // without it the master makes the name
	}
}
