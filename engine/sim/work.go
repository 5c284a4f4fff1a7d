package sim

import (
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/hdd"
)

// Work is what a hard disk has done: seeks, flushes, bytes and seconds of disk time.
type Work = hdd.Work

// Work returns what the operations so far would have cost a hard disk, with its cache written out. A test takes
// the difference: disk.Work().Since(before). A clone counts from zero.
//
// Operations that are pending together are sorted, and plain writes stay in the cache until it is full or flushed.
// A WriteSync is a write and a flush. Create, Remove and Discard cost a commit of the file system's journal, and
// the first Open of a file after a crash costs a read of its inode.
func (d *Disk) Work() Work {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.meter.Work()
}

// enqueue hands a submitted operation to the hard disk.
func (d *Disk) enqueue(p *pending) {
	op, c := p.op, p.file.file
	switch {
	case op.Kind == engine.Sync || op.Check(c.size) != nil:
	case op.Kind == engine.Read:
		p.read = d.meter.Read(c.place, op.Off, int64(len(op.Buf)))
	default:
		d.meter.Write(c.place, op.Off, int64(len(op.Buf)))
	}
}

// await lets the hard disk work until the operation can end.
func (d *Disk) await(p *pending) {
	switch {
	case p.read != nil:
		d.meter.Await(p.read)
	case p.op.Kind == engine.Sync || p.op.Kind == engine.WriteSync:
		d.meter.Flush()
	}
}
