package client

import (
	"context"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// layoutAhead is how many chunks' locations are asked for at a time.
const layoutAhead = 16

// Locate returns where a chunk is to be read; ok false: it is a hole.
func (f readFile) Locate(ctx context.Context, index uint32) (loc wire.ChunkLoc, ok bool, err error) {
	n := f.n
	n.mu.Lock()
	d := n.file()
	if t, stale := d.layout.StaleParts(index); stale {
		n.mu.Unlock()
		var reply wire.LayoutReply
		if err := n.ask(ctx, &wire.Layout{Ino: n.ino, First: index, Count: 1}, &reply, nil); err != nil {
			return loc, false, err
		}
		n.mu.Lock()
		d = n.file()
		d.layout.LearnParts(t, reply.Chunks)
	}
	if loc, known, exists := d.layout.Lookup(index); known {
		n.mu.Unlock()
		return loc, exists, nil
	}
	last := uint32((max(n.attr.Size, 1) - 1) / chunk.Size)
	n.mu.Unlock()
	count := uint32(1)
	if last >= index {
		count = min(last-index+1, layoutAhead)
	}
	locs, err := n.layout(ctx, index, count)
	if err != nil {
		return loc, false, err
	}
	loc, ok = locs[index]
	return loc, ok, nil
}

// layout asks the master where count chunks from first are.
func (n *node) layout(ctx context.Context, first, count uint32) (map[uint32]wire.ChunkLoc, error) {
	var reply wire.LayoutReply
	err := n.ask(ctx, &wire.Layout{Ino: n.ino, First: first, Count: count}, &reply, func(k *session.Call, err error) {
		n.mu.Lock()
		defer n.mu.Unlock()
		if err != nil || k.Abandoned() || !n.can(inode.R) || !n.fresh(k) || n.data == nil {
			return
		}
		for i := range count {
			n.data.layout.Learn(wire.ChunkLoc{Index: first + i})
		}
		for i := range reply.Chunks {
			reply.Chunks[i] = n.data.layout.Learn(reply.Chunks[i])
		}
	})
	if err != nil {
		return nil, err
	}
	locs := make(map[uint32]wire.ChunkLoc, len(reply.Chunks))
	for _, loc := range reply.Chunks {
		if loc.Chunk != 0 {
			locs[loc.Index] = loc
		}
	}
	return locs, nil
}

// Misplaced forgets a location that did not serve.
func (f readFile) Misplaced(loc wire.ChunkLoc) {
	n := f.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.data != nil {
		n.data.layout.Invalidate(loc)
	}
}

// renew replaces a token that was refused, if it is that of a lease.
func (f readFile) renew(index uint32, token []byte) {
	n := f.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.data == nil || n.life.Freed() {
		return
	}
	if w := n.data.Chunk(index); w != nil {
		w.Renew(token)
	}
}

// reportMismatch asks the master to have the stripe of a chunk verified. If that is lost, a later read asks again.
func (f readFile) reportMismatch(index uint32) {
	c, m := f.n.c, &wire.VerifyStripe{Ino: f.n.ino, Index: index}
	c.spawn(func() {
		if err := c.ses.Try(c.ctx, m, &wire.Empty{}); err != nil {
			c.log.Debug("the master does not have a stripe verified", "inode", uint64(m.Ino), "index", index, "err", err)
		}
	})
}
