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
	if !p.claimable(name) || !c.early.ready() {
		return
	}
	var reply wire.AttrReply
	_ = p.ask(ctx, &wire.Acquire{Ino: p.ino, Rights: inode.R | inode.D | inode.W}, &reply, func(k *session.Call, err error) {
		if err != nil {
			return
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.grant(k, reply.Rights, inode.W)
		p.learn(&reply.Attr)
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dir.refused = !p.can(inode.W)
}

// claimable says whether W is what a change of a name lacks to be made early.
func (n *node) claimable(name string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.dir == nil || n.can(inode.W) || !n.can(inode.R|inode.D) || !n.known || n.dead || n.orphan {
		return false
	}
	_, known := n.names().Lookup(name)
	return known && name != "" && !n.caps.Revoking(caps.All) && !n.dir.refused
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
