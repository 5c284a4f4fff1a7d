package chunkd

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
)

const (
	batchReads = 32       // of one batch
	batchedLen = 32 << 10 // bytes of the largest read in it
)

// smallReads are the reads that wait for one SSD. Those that arrive together share a goroutine, a wait for the disk and
// a write to each connection, which are two thirds of what a lone read costs. None waits for others to arrive.
type smallReads struct {
	fresh atomic.Bool // some have come since the last push

	mu   sync.Mutex
	list []*reading
}

// batches says whether a read joins a batch. It runs on the connection's read goroutine.
func (g *reading) batches() bool {
	if alone := !g.r.Followed() && !g.disk.small.fresh.Load(); alone {
		return false
	}
	return g.disk.store.Batches() && g.m.Len <= batchedLen && !g.m.Sparse && !g.m.Background
}

// addRead queues a read. pushReads must follow.
func (d *disk) addRead(g *reading) {
	d.small.mu.Lock()
	d.small.list = append(d.small.list, g)
	full := len(d.small.list)%batchReads == 0
	d.small.mu.Unlock()
	if d.small.fresh.Store(true); full {
		d.pushReads()
	}
}

// pushReads starts the reads that are queued.
func (d *disk) pushReads() {
	if d.small.fresh.Load() && d.small.fresh.Swap(false) {
		d.reads.run(d.readBatch)
	}
}

// readBatch carries out the oldest reads that are queued.
func (d *disk) readBatch() {
	d.small.mu.Lock()
	n := min(len(d.small.list), batchReads)
	batch := slices.Clone(d.small.list[:n])
	clear(d.small.list[:n])
	d.small.list = d.small.list[n:]
	more := len(d.small.list) > 0
	d.small.mu.Unlock()
	if more {
		d.reads.run(d.readBatch)
	}
	switch {
	case n == 1:
		batch[0].readNow()
	case n > 1:
		d.readTogether(batch)
	}
}

// readTogether reads and replies. A read that does not succeed at once is queued by itself.
func (d *disk) readTogether(batch []*reading) {
	var bytes int64
	for _, g := range batch {
		bytes += int64(g.m.Len)
	}
	batch[0].s.memory.Enter(bytes)
	wants := make([]segment.Want, len(batch))
	for i, g := range batch {
		m := &g.m
		g.buf = engine.Alloc(int(m.Len))[:m.Len]
		wants[i] = segment.Want{Chunk: m.Chunk, Lowest: m.Min, Highest: m.Version, Off: m.Off, Buf: g.buf, Sums: g.reply.Sums}
	}
	d.store.TryReads(wants)
	replies := link.Batch{Direct: true}
	defer replies.Flush()
	for i, g := range batch {
		if wants[i].Done {
			g.reply.Sums, g.r.Batch = wants[i].Sums, &replies
			g.answer()
		} else {
			g.dropBuffer()
			g.queue()
		}
	}
}
