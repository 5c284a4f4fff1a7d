package receive

import (
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/wire"
)

const batchBytes = 256 << 10

// item is a record or a checkpoint for the master.
type item struct {
	record     *delta.Record
	file       *file // that waits for the answer to a delta.Chunk
	checkpoint *delta.Position
}

func (it item) bytes() int {
	if it.record == nil {
		return itemBytes
	}
	return itemBytes + it.record.Bytes()
}

// enqueue takes items whose bytes are counted. mu is held.
func (p *pipeline) enqueue(items ...item) {
	p.queue = append(p.queue, items...)
	p.queued.send()
}

// enqueueCheckpoint is for a position before which all extents are durable, and all records queued. mu is held.
func (p *pipeline) enqueueCheckpoint(at *delta.Position) {
	if at != nil {
		p.bytes += itemBytes
		p.enqueue(item{checkpoint: at})
	}
}

// sendRecords sends one batch at a time; the next one gathers meanwhile.
func (p *pipeline) sendRecords() error {
	for {
		var batch []item
		if err := p.when(p.queued, func() bool { return len(p.queue) > 0 }, func() { batch = p.queue }); err != nil {
			return err
		}
		req, n := &wire.Receive{Root: p.target.dir.Ino, Attempt: p.args.Attempt}, 0
		for ; n < min(len(batch), wire.MaxReceive) && len(req.Records) < batchBytes; n++ {
			if it := batch[n]; it.record != nil {
				req.Records = codec.Append(req.Records, it.record)
			} else {
				req.Position = *it.checkpoint
			}
		}
		inos, err := client.Receive(p.ctx, p.target.dir.Client, req)
		if err != nil {
			return err
		}
		p.applied(n, inos)
	}
}

// applied takes those of the first n items off the queue that the master has answered.
func (p *pipeline) applied(n int, inos []inode.Ino) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.freed.send()
	var passed *delta.Position
	for range n {
		it := p.queue[0]
		switch {
		case it.record == nil:
			passed = it.checkpoint
		case len(inos) == 0:
			if passed != nil { // it was not stored
				p.queue, p.bytes = append([]item{{checkpoint: passed}}, p.queue...), p.bytes+itemBytes
			}
			return
		default:
			if ino := inos[0]; it.file != nil {
				p.start(func() error { return p.writeFile(it.file, ino) })
			}
			inos = inos[1:]
		}
		p.queue[0] = item{}
		p.queue, p.bytes = p.queue[1:], p.bytes-it.bytes()
	}
}
