package receive

import (
	"context"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	maxQueued = 48 << 20 // bytes of the records and extents that wait
	itemBytes = 1 << 10  // what each of them counts beside its own bytes
	maxFiles  = 2048     // that are being written or synced
	writers   = 16       // extents that are being unpacked and copied
	syncers   = 4

	syncEvery = 3 * time.Second // how often a checkpoint within a file makes it sync
	closeWait = 10 * time.Second
)

// Options are those of a Receiver.
type Options struct {
	Name     string        // of the snapshot; "": as at the source. It is made unique
	Age      time.Duration // of the snapshot, now
	Rollback bool          // the base may be another snapshot than the newest, or none, and the mirror may have the result

	// Missing has the chunks that this cluster cannot read, and so cannot change. A file with changes in one is lost, so
	// that the others go on and the next delta has it whole. The value says whether the chunk is that of a snapshot.
	Missing map[Place]bool
}

// Place is where a file has a chunk.
type Place struct {
	Slot  uint32 // the low half of the file's number, which is the same in all snapshots
	Index uint32
}

// Receiver takes one delta, which it does not trust. Begin fails with status.Exists if the mirror has that snapshot.
type Receiver struct {
	delta.Sink
	p *pipeline
}

// Receiver makes one. The caller must close it.
func (t *Target) Receiver(ctx context.Context, o Options) *Receiver {
	p := &pipeline{
		target: t, made: time.Now(), args: wire.MirrorStepArgs{Name: o.Name, Age: int64(o.Age), Rollback: o.Rollback},
		open: map[uint32]bool{}, unsynced: map[delta.ID]*file{}, missing: o.Missing,
		queued: newSignal(), freed: newSignal(), written: make(chan *file, maxFiles), buffers: make(chan []byte, writers),
	}
	p.ctx, p.cancel = context.WithCancelCause(ctx)
	return &Receiver{delta.Checked(p), p}
}

// Snap returns the snapshot once End has succeeded.
func (r *Receiver) Snap() *wire.SnapInfo { return r.p.snap }

// Flush returns when the master has applied all records so far. The chunks of a file must not be open.
func (r *Receiver) Flush() error { return r.p.drain() }

// GaveUp reports, once End has succeeded, whether a file was lost for Options.Missing.
func (r *Receiver) GaveUp() bool { return r.p.gaveUp }

// Close stops the work. Unless that has failed or its context has ended, it first tries to store the last checkpoint.
func (r *Receiver) Close() {
	p := r.p
	stop := func() { p.cancel(status.Errorf(status.Closed, "the receiver is closed")) }
	defer time.AfterFunc(closeWait, stop).Stop()
	_ = p.drain() // an earlier checkpoint will do
	stop()
	p.workers.Wait()
	for _, f := range p.files {
		f.close()
	}
}

// pipeline is a Receiver behind delta.Checked. Records go to the master in their order, except that those which follow
// the extents of a file wait until these are durable.
type pipeline struct {
	target  *Target
	made    time.Time
	ctx     context.Context
	cancel  context.CancelCauseFunc
	args    wire.MirrorStepArgs
	workers sync.WaitGroup
	missing map[Place]bool

	// Only for the goroutine that calls the Sink.
	seen, stored uint64          // counted records: that it has passed, and that the mirror had at Begin
	current      *file           // that takes extents
	open         map[uint32]bool // its chunks since the last checkpoint that the mirror lacks
	snap         *wire.SnapInfo

	queued, freed signal
	written       chan *file
	buffers       chan []byte

	mu       sync.Mutex
	bytes    int // see maxQueued
	queue    []item
	gaveUp   bool
	files    []*file // from the oldest unsynced one on
	unsynced map[delta.ID]*file
}

// signal wakes one goroutine.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// when waits until a condition holds, and then calls a function. Both run under mu.
func (p *pipeline) when(changed signal, holds func() bool, then func()) error {
	for p.ctx.Err() == nil {
		p.mu.Lock()
		if holds() {
			defer p.mu.Unlock()
			then()
			return nil
		}
		p.mu.Unlock()
		select {
		case <-changed:
		case <-p.ctx.Done():
		}
	}
	return context.Cause(p.ctx)
}

func (p *pipeline) hasRoom() bool { return p.bytes < maxQueued }

// start runs a worker, whose error ends all.
func (p *pipeline) start(work func() error) {
	p.workers.Go(func() {
		if err := work(); err != nil {
			p.cancel(explain(err))
		}
	})
}

func explain(err error) error {
	const kept = "; what has arrived is kept"
	switch code := status.CodeOf(err); code {
	case status.NoSpace:
		return status.Errorf(code, "the target is full (%s): add disks or memory, or remove snapshots there"+kept, status.DetailOf(err))
	case status.QuotaExceeded:
		return status.Errorf(code, "a quota of the target is used up (%s): raise it with 'varve quota'"+kept, status.DetailOf(err))
	}
	return err
}

func (p *pipeline) Begin(h delta.Header) error {
	p.args.Goal, p.args.Header = wire.MirrorBegin, h
	p.args.Age = max(p.args.Age, p.args.Age+int64(time.Since(p.made))) // it may overflow
	step, err := p.target.attempt(p.ctx, &p.args)
	if err != nil {
		p.cancel(err)
		return err
	}
	p.seen, p.stored = h.Start.Records, step.Records
	p.start(p.sendRecords)
	for range syncers {
		p.start(p.syncFiles)
	}
	for range writers {
		p.buffers <- nil
	}
	return nil
}

func (p *pipeline) Record(r delta.Record) error {
	if r.Op.Counts() {
		if p.seen++; p.seen <= p.stored {
			return context.Cause(p.ctx)
		}
	}
	if f := p.current; f != nil && r.Op != delta.Bind && (r.Op != delta.Chunk || r.ID != f.id) {
		p.endFile()
	}
	if r.Op == delta.Chunk {
		if p.current == nil {
			if err := p.beginFile(&r); err != nil {
				return err
			}
		}
		p.open[r.Index] = true
		return nil
	}
	ready := func() bool { return p.hasRoom() && (!r.From.New || p.unsynced[r.From.ID] == nil) }
	return p.when(p.freed, ready, func() {
		it := item{record: &r}
		p.bytes += it.bytes()
		if f := p.unsynced[r.ID]; f != nil && r.Op > delta.Make {
			f.tail = append(f.tail, it)
		} else {
			p.enqueue(it)
		}
	})
}

func (p *pipeline) Extent(e delta.Extent) error {
	if !p.open[uint32(e.Off/chunk.Size)] || e.Encoding == delta.Hole && e.Off >= p.current.common {
		return context.Cause(p.ctx)
	}
	return p.addTask(task{extent: e})
}

func (p *pipeline) Checkpoint(at delta.Position) error {
	if clear(p.open); at.Records <= p.stored {
		return context.Cause(p.ctx)
	}
	if f := p.current; f != nil && time.Since(f.lastSync) > syncEvery {
		f.lastSync = time.Now()
		if err := p.addTask(task{checkpoint: &at}); err != nil {
			return err
		}
	}
	return p.when(p.freed, p.hasRoom, func() {
		if n := len(p.files); n > 0 {
			p.files[n-1].checkpoint = &at
		} else {
			p.enqueueCheckpoint(&at)
		}
	})
}

// drain waits until the master has applied all.
func (p *pipeline) drain() error {
	p.endFile()
	return p.when(p.freed, func() bool { return len(p.files)+len(p.queue) == 0 }, func() {})
}

func (p *pipeline) End(records uint64) error {
	if records < p.stored {
		return status.Errorf(status.BadMessage, "the stream ends after %d records, but the mirror has %d of it", records, p.stored)
	}
	if err := p.drain(); err != nil {
		return err
	}
	p.args.Goal = wire.MirrorCommit
	step, err := p.target.reach(p.ctx, &p.args)
	if err == nil {
		p.snap = step.Newest
	}
	return explain(err)
}
