package recode

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// output is the new chunks of an order.
type output struct {
	cluster Cluster
	g       stripe.Geometry
	writers []*writer
	table   stripe.Sums  // the checksum table; its Bytes is nil if no parity part is written
	failed  chunk.Server // the target whose error was returned
}

// writer writes one part, or one copy.
type writer struct {
	target  Target // nil: not open
	to      wire.Replica
	part    *wire.Part
	index   int // of the part
	order   *wire.Recode
	created bool
	written uint64 // bytes
}

func newOutput(c Cluster, m *wire.Recode, g stripe.Geometry) *output {
	o := &output{cluster: c, g: g}
	for i := range m.To {
		if m.To[i].Chunk == 0 {
			continue
		}
		for _, to := range m.To[i].Replicas {
			o.writers = append(o.writers, &writer{to: to, part: &m.To[i], index: i, order: m})
		}
		if i >= int(g.K) && o.table.Bytes == nil {
			o.table = g.NewSums(0, g.PartSize())
		}
	}
	return o
}

// each calls do for all writers at once, and returns the error of the first that has one.
func (o *output) each(do func(*writer) error) error {
	errs := make([]error, len(o.writers))
	o.cluster.Each(len(errs), func(i int) { errs[i] = do(o.writers[i]) })
	for i, w := range o.writers {
		if errs[i] == nil {
			continue
		}
		if status.CodeOf(errs[i]) != status.OldEpoch { // OldEpoch is the order's fault, not the target's
			o.failed = w.to.Server
		}
		return fmt.Errorf("writing chunk %v to %s: %w", w.part.Chunk, w.to.Addr, errs[i])
	}
	return nil
}

func (o *output) open() error {
	return o.each(func(w *writer) error {
		target, err := o.cluster.Open(w.to, w.part)
		if err == nil {
			w.target = target
		}
		return err
	})
}

// write computes the parity of a window, if any is wanted, and writes to all targets.
func (o *output) write(win *window) error {
	if o.table.Bytes != nil {
		win.encode()
		win.enter(o.table)
	}
	return o.each(func(w *writer) error {
		b := win.part(w.index)
		if w.index >= int(o.g.K) {
			b.sum()
		}
		return w.write(win.first*stripe.Unit, b)
	})
}

// commit writes the checksum table to the parity parts, creates the targets that got no data, and makes all durable.
func (o *output) commit() error {
	table := blocksOf(o.table.Bytes)
	table.sum()
	err := o.each(func(w *writer) (err error) {
		if w.index >= int(o.g.K) {
			err = w.write(o.g.PartSize(), table)
		}
		if err == nil && !w.created {
			err = w.send(&wire.Write{What: wire.WriteTrim}, nil)
		}
		return err
	})
	if err != nil {
		return err
	}
	return o.each(func(w *writer) error { return w.target.Commit() })
}

// close ends the use of the targets, and returns how many bytes they have taken.
func (o *output) close() (written uint64) {
	for _, w := range o.writers {
		if w.target != nil {
			w.target.Close()
		}
		written += w.written
	}
	return written
}

// write sends the blocks of b that are not zeros. b lies at off.
func (w *writer) write(off uint32, b blocks) error {
	for first, end := range runsOf(0, uint32(len(b.sums)), ioSize/chunk.Block, b.hasData) {
		run := b.cut(first*chunk.Block, end*chunk.Block)
		m := &wire.Write{What: wire.WriteData, Off: off + first*chunk.Block, Len: run.size(), Sums: run.sums}
		if err := w.send(m, run.data); err != nil {
			return err
		}
		w.written += uint64(m.Len)
	}
	return nil
}

// send fills in the common fields of a write, and sends it. Only the first write may create the chunk: a later one must
// fail on a chunkserver that has lost the chunk meanwhile.
func (w *writer) send(m *wire.Write, data []byte) error {
	m.Chunk, m.Min, m.Version, m.Epoch = w.part.Chunk, wire.PartVersion, wire.PartVersion, w.order.Epoch
	m.Reclaim, m.Part = w.order.Reclaim, true
	if !w.created {
		m.Create, m.Disks, m.Strict, w.created = true, w.part.Disks, w.part.Strict, true
	}
	return w.target.Write(m, data)
}
