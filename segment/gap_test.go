package segment

import (
	"testing"

	"github.com/varvefs/varve/engine/sim"
)

// TestTrimOutlivesCheckpoint: what a trim has hidden does not come back with the log alone, after a start with a checkpoint
// that is older than the trim.
func TestTrimOutlivesCheckpoint(t *testing.T) {
	w := newWorld(t, "trim", 1, blockSize)
	s := w.s
	next := func() { // the head goes on in another segment
		s.mu.Lock()
		s.frames.roll(&s.frames.heads[headSmall], 0)
		s.unlock()
		w.disk.Drain()
	}
	w.must(w.write(Write{Chunk: 2, Version: 1, Create: true, Data: w.fill(7000)})) // so that nobody empties it
	w.must(w.write(Write{Chunk: 1, Version: 1, Create: true, Data: w.fill(100)}))
	w.disk.Drain()
	first := s.frames.heads[headSmall].seg.n
	next()
	w.must(w.write(Write{Chunk: 1, Version: 1, Create: true, Data: w.fill(100)}))
	w.disk.Drain()
	second := s.frames.heads[headSmall].seg
	next()
	w.must(s.checkpoints.take(false))
	w.must(w.write(Write{Chunk: 1, Version: 1, What: WriteTrim}))
	w.disk.Drain()
	clean := func(n uint32) {
		t.Helper()
		w.s.mu.Lock()
		w.s.picker.evict(w.s.segs[n])
		w.s.unlock()
		for range 20 {
			w.s.cleaner.clean()
		}
		if w.s.segs[n].state != segFree {
			t.Fatalf("segment %d is %v", n, w.s.segs[n].state)
		}
	}
	clean(second.n)
	third := s.frames.heads[headSmall].seg
	w.disk.Drain()
	w.restart(sim.Newest)
	s = w.s
	next()
	clean(third.n)
	w.disk.Drain()
	if w.s.segs[first].state != segSealed {
		t.Fatalf("segment %d is %v", first, w.s.segs[first].state)
	}
	d, _ := w.openClone(sim.Newest, withoutIndex)
	w.check(d, true)
}
