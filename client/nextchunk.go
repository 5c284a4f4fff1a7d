package client

import (
	"context"
	"errors"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// eachChunk calls do, in ascending order and until it returns false or an error, for the chunks of the bytes off..end
// that may exist. A hole of any length costs one question to the master. The caller uses R or W; mu is not held.
func (n *node) eachChunk(ctx context.Context, off, end int64, do func(index uint32) (bool, error)) error {
	for from := uint32(off / chunk.Size); off < end && int64(from)*chunk.Size < end; from++ {
		next, err := n.nextChunk(ctx, from)
		if err != nil || int64(next)*chunk.Size >= end {
			return err
		}
		if more, err := do(next); !more || err != nil {
			return err
		}
		from = next
	}
	return nil
}

// nextChunk finds the first chunk from an index on that may exist, or wire.NoChunk.
func (n *node) nextChunk(ctx context.Context, from uint32) (uint32, error) {
	n.mu.Lock()
	d := n.file()
	_, _, exists := d.layout.Lookup(from)
	written := d.NextChunk(from) // the master may not have it yet
	n.mu.Unlock()
	if exists || written == from {
		return from, nil
	}
	var reply wire.NextChunkReply
	err := n.ask(ctx, &wire.NextChunk{Ino: n.ino, From: from}, &reply, nil)
	if errors.Is(err, status.Unsupported) { // a master of an earlier version
		return from, nil
	}
	return min(reply.Index, written), err
}
