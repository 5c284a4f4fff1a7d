package client

import (
	"cmp"
	"context"
	"slices"
	"syscall"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Receive applies records to a mirror, and returns wire.Received.Inos.
func Receive(ctx context.Context, c *Client, req *wire.Receive) ([]inode.Ino, error) {
	var reply wire.Received
	err := c.ses.Do(ctx, req, &reply, func(k *session.Call, err error) {
		for i := 0; err == nil && i < len(reply.Files); i++ {
			f := &reply.Files[i]
			n := c.table.get(f.Attr.Ino)
			n.mu.Lock()
			unused := n.data == nil || !n.data.Pending()
			n.grant(k, inode.R|inode.W, inode.W)
			if n.learn(&f.Attr); unused && n.holdsW() {
				n.proto.TakeLease(&wire.EntryReply{Attr: f.Attr, Lease: true, Chunks: []wire.ChunkLoc{f.Chunk}})
				nodeOwner{n}.Made()
			}
			n.mu.Unlock()
			n.unpin()
		}
	})
	if err != nil {
		return nil, err
	}
	return reply.Inos, nil
}

// LookupReceived is Lookup for the receiver of a mirror, in the living tree. It asks the master each time, since Receive
// changes names there without revoking the receiver's own capabilities.
func LookupReceived(ctx context.Context, c *Client, parent inode.Ino, name string) (inode.Ino, error) {
	n, err := c.lookup(ctx, parent, name)
	return n.Attr.Ino, err
}

// OpenReceived opens a file of a mirror for its receiver. Once the attempt (see wire.MirrorClaimArgs) is over, writes
// fail, and what they have buffered is given up.
func OpenReceived(ctx context.Context, c *Client, ino inode.Ino, attempt uint64) (*File, error) {
	n := c.table.get(ino)
	n.mu.Lock()
	var err error
	for err == nil && !n.life.Freed() && n.data != nil && n.data.Stranded() { // by an earlier attempt
		err = n.await(ctx)
	}
	if err == nil {
		n.attempt = attempt
	}
	n.receiving++
	n.mu.Unlock()
	if err == nil {
		err = n.enter(ctx, inode.W)
	}
	if err != nil {
		n.mu.Lock()
		n.receiving--
		n.mu.Unlock()
		n.unpin()
		return nil, err
	}
	defer n.mu.Unlock()
	n.leave(inode.W)
	f := n.open(syscall.O_WRONLY)
	f.received = true
	return f, nil
}

// SyncAll is Sync for many files, which share the requests, and ends their leases. Nobody may write to them meanwhile.
func SyncAll(ctx context.Context, c *Client, files []*File) error {
	var nodes []*node
	for _, f := range files {
		nodes = append(nodes, f.n.pin())
	}
	done := make(chan struct{})
	go func() { // Deliver knows no context
		defer close(done)
		slices.SortFunc(nodes, func(a, b *node) int { return cmp.Compare(a.ino, b.ino) })
		c.sendTogether(nodes)
		c.proto.Deliver(slices.Compact(protosOf(nodes)))
		for _, n := range nodes {
			n.unpin()
		}
	}()
	select {
	case <-done:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for _, f := range files {
		if err := cmp.Or(f.Sync(ctx, false), f.n.checkAlive()); err != nil {
			return err
		}
	}
	return nil
}

// checkAlive fails for a file whose writes were dropped because the master has called it stale.
func (n *node) checkAlive() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.life.Freed() {
		return status.Errorf(status.Stale, "inode %d", n.ino)
	}
	return nil
}
