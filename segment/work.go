package segment

import (
	"sync"
	"time"

	"github.com/varvefs/varve/engine"
)

// Work sums up what the disk did since the store was opened.
type Work struct {
	Reads  Calls     // also those of the scrubber and the cleaner
	Writes Calls     // which are durable when they end, but for those of a checkpoint
	Syncs  Calls     // beside the writes
	Erred  time.Time // when one last failed, or gave wrong bytes; zero: never
}

// Calls are operations of one kind.
type Calls struct {
	Count uint64
	Bytes uint64
	Time  time.Duration // that all of them took together
	// Longest is the longest that ended in the last seconds that Store.Work was asked for.
	Longest time.Duration
}

// longestSpan is for how many seconds the longest operations are remembered.
const longestSpan = 64

// gauge counts the operations of one kind.
type gauge struct {
	sum   Calls
	worst [longestSpan]struct {
		second int64 // by the clock
		took   time.Duration
	}
}

func (g *gauge) note(end time.Time, bytes int, took time.Duration) {
	g.sum.Count++
	g.sum.Bytes += uint64(bytes)
	g.sum.Time += took
	second := end.Unix()
	w := &g.worst[uint64(second)%longestSpan]
	if w.second != second {
		w.second, w.took = second, 0
	}
	w.took = max(w.took, took)
}

func (g *gauge) since(second int64) Calls {
	c := g.sum
	for i := range g.worst {
		if g.worst[i].second >= second {
			c.Longest = max(c.Longest, g.worst[i].took)
		}
	}
	return c
}

// work counts what the disk does. Its mutex is taken last of all.
type work struct {
	mu                   sync.Mutex
	reads, writes, syncs gauge
	erred                time.Time
}

// did notes an operation that has ended.
func (w *work) did(kind engine.Kind, bytes int, began time.Time, took time.Duration, err error) {
	end := began.Add(took)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch kind {
	case engine.Read:
		w.reads.note(end, bytes, took)
	case engine.Sync:
		w.syncs.note(end, bytes, took)
	default:
		w.writes.note(end, bytes, took)
	}
	if err != nil {
		w.erred = end
	}
}

// read notes what a reader has brought from the disk.
func (w *work) read(r *reader) {
	bytes, err := 0, error(nil)
	for _, p := range r.ops {
		bytes += len(p.op.Buf)
		if p.op.Err != nil {
			err = p.op.Err
		}
	}
	if bytes > 0 {
		w.did(engine.Read, bytes, r.begun, r.took, err)
	}
}

// failed notes an error that no operation has told.
func (w *work) failed() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.erred = time.Now()
}

// Work tells what the disk did since the store was opened, and the longest operations since some time, which is a minute
// ago at most.
func (s *Store) Work(since time.Time) Work {
	w := &s.work
	w.mu.Lock()
	defer w.mu.Unlock()
	second := since.Unix()
	return Work{Reads: w.reads.since(second), Writes: w.writes.since(second), Syncs: w.syncs.since(second), Erred: w.erred}
}

// do carries out one operation and waits for it. mu is not held.
func (s *Store) do(f engine.File, kind engine.Kind, buf []byte, off int64) error {
	began := time.Now()
	err := do(f, kind, buf, off, s.step)
	s.work.did(kind, len(buf), began, time.Since(began), err)
	return err
}

// readAt reads a segment from a byte on in this goroutine. mu is not held.
func (s *Store) readAt(g *segment, buf []byte, off uint32) error {
	began := time.Now()
	err := g.file.ReadAt(buf, g.base()+int64(off))
	s.work.did(engine.Read, len(buf), began, time.Since(began), err)
	return err
}
