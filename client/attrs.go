package client

import (
	"context"

	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// GetAttr returns the attributes of an inode.
func (c *Client) GetAttr(ctx context.Context, ino inode.Ino) (Node, error) {
	n := c.table.get(ino)
	defer n.unpin()
	n.mu.Lock()
	if n.askedFor(); !n.known {
		n.mu.Unlock()
		if _, err := c.revalidate(ctx, ino); err != nil {
			return Node{}, err
		}
		n.mu.Lock()
	}
	if n.current() {
		n.firstUse()
		out := Node{Attr: n.attr, AttrTTL: c.ttl()}
		n.mu.Unlock()
		c.met.attrHits.Inc()
		return out, nil
	}
	n.mu.Unlock()
	c.met.attrMisses.Inc()
	var reply wire.AttrReply
	var out Node
	err := c.settle(ctx, n) // what was shown here must not be older now
	if err == nil {
		err = c.ses.Do(ctx, &wire.GetAttr{Ino: ino}, &reply, func(k *session.Call, err error) {
			if err == nil {
				out = c.installAttr(k, ino, &reply)
			}
		})
	}
	n.missing(err)
	if err != nil {
		return Node{}, err
	}
	return out, nil
}

// missing takes an error of the master about n: the inode may be no more.
func (n *node) missing(err error) {
	if status.CodeOf(err) == status.Stale {
		n.mu.Lock()
		n.proto.Free()
		n.mu.Unlock()
	}
}

// installAttr takes over an AttrReply, on the read goroutine.
func (c *Client) installAttr(k *session.Call, ino inode.Ino, reply *wire.AttrReply) Node {
	n := c.table.get(ino)
	defer n.unpin()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.grant(k, reply.Rights, 0)
	out := n.seen(&reply.Attr)
	if reply.Attr.Kind == inode.Symlink && len(reply.Target) > 0 && n.can(inode.R) {
		n.target = reply.Target
	}
	return out
}

// SetAttr changes attributes; set.Ino and set.Once are filled in here.
func (c *Client) SetAttr(ctx context.Context, ino inode.Ino, set wire.SetAttr) (Node, error) {
	set.Ino = ino
	admitted, err := c.policy.admit(ctx, func() wire.Message { return &set })
	if err != nil {
		return Node{}, err
	}
	defer admitted.end()
	if set.Valid&wire.SetSize != 0 && set.Size > inode.SizeMax {
		return Node{}, status.TooBig
	}
	n := c.table.get(ino)
	defer n.unpin()
	if n.frozen() {
		return Node{}, status.ReadOnly
	}
	if set.Valid&(wire.SetAtime|wire.SetAtimeNow) != 0 {
		n.mu.Lock()
		n.unread()
		n.mu.Unlock()
	}
	if !n.regroups(ctx, &set) {
		if out, ok := c.setEarly(ctx, n, &set); ok {
			c.async.persist(ctx, n)
			return out, nil
		}
	}
	if err := n.tell(ctx); err != nil {
		return Node{}, err
	}
	var out Node
	const entangled = wire.SetSize | wire.SetMtime | wire.SetMtimeNow
	n.mu.Lock()
	written := n.data != nil
	n.mu.Unlock()
	if set.Valid&wire.SetSize != 0 || written && set.Valid&entangled != 0 {
		if err := n.truncateTo(ctx, &set, &out); err != nil {
			return Node{}, err
		}
		c.spaceFreed()
		return out, nil
	}
	err = c.proto.Ask(ctx, n.proto.AttrChange(&set, (*nameproto.Entry)(&out)))
	n.missing(err)
	if err != nil {
		return Node{}, err
	}
	return out, nil
}

// Readlink returns the target of a symbolic link.
func (c *Client) Readlink(ctx context.Context, ino inode.Ino) ([]byte, error) {
	n := c.table.get(ino)
	defer n.unpin()
	if err := n.revalidateUnless(ctx, func() bool { return n.target != nil }); err != nil {
		return nil, err
	}
	n.mu.Lock()
	n.wasRead()
	c.prefetch.use(ino, prefetch.Target)
	if n.target != nil && n.can(inode.R) {
		target := n.target
		n.mu.Unlock()
		return target, nil
	}
	n.mu.Unlock()
	return n.askTarget(ctx)
}

// askTarget asks the master for the target of a symbolic link, and caches it.
func (n *node) askTarget(ctx context.Context) ([]byte, error) {
	var reply wire.BytesReply
	err := n.ask(ctx, &wire.Readlink{Ino: n.ino}, &reply, func(k *session.Call, err error) {
		if err != nil {
			return
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.grant(k, reply.Rights, 0)
		if n.can(inode.R) && n.fresh(k) {
			n.target = reply.Bytes
		}
	})
	if err != nil {
		return nil, err
	}
	return reply.Bytes, nil
}
