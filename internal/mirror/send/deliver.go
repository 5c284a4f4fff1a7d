package send

import (
	"context"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	checkpointTime  = time.Second
	checkpointBytes = chunk.Size
	paceSlack       = 50 * time.Millisecond // by which deliveries may be ahead of Limit, or catch up with it
)

// deliverer is the last stage.
type deliverer struct {
	*sender
	sink   delta.Sink
	result Result
	at     delta.Position
	told   map[delta.ID]bool // the files that have had their Lose
	due    time.Time         // of what has been delivered, by Limit

	// Since the last checkpoint.
	checked       time.Time
	records, open int
	bytes         uint64
}

func (d *deliverer) deliver(steps <-chan step) (err error) {
	for err == nil {
		var next step
		var more bool
		// A stage that ends early leaves gaps, but only once the context is over.
		if err := d.await(func() { next, more = <-steps }); err != nil {
			return err
		}
		switch {
		case !more:
			return d.sink.End(d.at.Records)
		case next.item != nil:
			err = d.record(next.item)
		case next.fetch != nil:
			err = d.fetched(next.fetch)
		default:
			err = d.checkpoint()
		}
	}
	return err
}

// await runs what waits for the source, and returns why the sender has ended, if it has.
func (d *deliverer) await(wait func()) error {
	d.watch.moved()
	d.watch.waiting.Store(true)
	wait()
	d.watch.waiting.Store(false)
	if d.ctx.Err() != nil {
		return context.Cause(d.ctx)
	}
	return nil
}

func (d *deliverer) record(it *item) error {
	defer d.listed.release(it.cost())
	if it.Op == delta.Lose {
		return d.lose(it.ID, it.Value, true, true)
	}
	r := it.Record
	if it.twin.New && !d.told[it.twin.ID] {
		r.Op, r.Common, r.From = delta.Share, 0, it.twin
	}
	if err := d.sink.Record(r); err != nil {
		return err
	}
	d.pace(it.Bytes())
	if it.Op.Counts() {
		d.at.Records++
		d.result.Records++
		d.records++
	}
	if d.at.Cursor, d.at.Skip = it.cursor, it.skip; r.Op == delta.Chunk {
		d.open++
	} else if r.Op == delta.Set {
		d.open = 0
	}
	if it.first != nil {
		return nil
	}
	if r.Op == delta.Chunk { // the file of its twin is lost, perhaps for another chunk
		all := wire.ChangeRange{Range: wire.Range{Len: it.within(it.Size)}}
		if err := d.fetchRest(&fetch{item: it, asked: all, rest: []wire.ChangeRange{all}}); err != nil {
			return err
		}
	}
	if it.twin.New {
		d.Progress.done.Add(uint64(it.within(it.Size)))
	}
	return d.checkpoint()
}

// checkpoint makes one if it is due.
func (d *deliverer) checkpoint() error {
	if d.records == 0 || d.records < d.Checkpoint && d.open+maxWidth <= delta.MaxOpen && d.bytes < checkpointBytes &&
		time.Since(d.checked) < checkpointTime {
		return nil
	}
	d.checked, d.records, d.open, d.bytes = time.Now(), 0, 0, 0
	return d.sink.Checkpoint(d.at)
}

func (d *deliverer) fetched(f *fetch) error {
	defer f.budget.release(f.cost())
	if err := d.await(func() { <-f.done }); err != nil {
		return err
	}
	covered, err := f.asked.Len, d.extents(f)
	if f == f.item.first { // spread asks for its rest
		for _, r := range f.rest {
			covered -= r.Len
		}
	} else if err == nil {
		err = d.fetchRest(f) // the chunkserver was late, or has found more than another
	}
	d.Progress.done.Add(uint64(covered))
	return err
}

// fetchRest asks for what a request has left, and passes it on.
func (d *deliverer) fetchRest(f *fetch) (err error) {
	for err == nil && len(f.rest) > 0 {
		rest := wire.Range{Off: f.rest[0].Off, Len: f.asked.Off + f.asked.Len - f.rest[0].Off}
		f = &fetch{item: f.item, asked: wire.ChangeRange{Range: rest, Cost: wire.MaxChanges}}
		if err = d.await(func() { d.fetch(f) }); err == nil {
			err = d.extents(f)
		}
	}
	return err
}

// extents passes on the outcome of a request.
func (d *deliverer) extents(f *fetch) error {
	list := f.extents
	if f.extents = nil; f.unreadable != "" || d.told[f.item.ID] {
		return d.lose(f.item.ID, f.unreadable, d.GiveUp, f.final)
	}
	for _, e := range list {
		e.ID, e.Off = f.item.ID, f.item.offset()+e.Off
		d.pace(len(e.Bytes))
		if err := d.sink.Extent(e); err != nil {
			return err
		}
		if e.Encoding != delta.Hole {
			d.bytes += uint64(e.Len)
			d.result.Bytes += uint64(e.Len)
			d.result.Packed += uint64(len(e.Bytes))
		}
	}
	return nil
}

func (d *deliverer) lose(id delta.ID, why string, allowed, final bool) error {
	if d.told[id] {
		return nil
	}
	file, known := d.lost.get(id)
	if !known {
		var err error
		if ended := d.await(func() { file.Path, err = d.pathOf(id) }); ended != nil {
			return ended
		} else if err != nil {
			return err
		}
		file.Why = printable(why)
	}
	if !allowed && !known {
		return &UnreadableError{file, final}
	}
	if len(d.told) == delta.MaxLost {
		return status.Errorf(status.IO, "more than %d files are unreadable; heal or repair them at the source, or move them out of "+
			"the directory. The last one: %v", delta.MaxLost, &UnreadableError{file, final})
	}
	d.lost.add(id, file)
	d.told[id], d.result.Lost = true, append(d.result.Lost, file)
	return d.sink.Record(delta.Record{Op: delta.Lose, ID: id, Value: file.Why})
}

// pace counts bytes that have travelled, and waits as long as Limit wants.
func (d *deliverer) pace(bytes int) {
	now := time.Now()
	d.recent.add(now, bytes)
	d.Progress.rate.add(now, bytes)
	if d.Limit == 0 {
		return
	}
	wait := max(d.due.Sub(now), -paceSlack) + time.Duration(uint64(bytes)*uint64(time.Second)/d.Limit)
	if d.due = now.Add(wait); wait > paceSlack {
		d.sleep(wait)
	}
}
