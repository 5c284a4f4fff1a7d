package writeback

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
)

// accept has the replicas accept all that can be sent, and returns what the effects want to be made durable.
func accept(f *File, w *Chunk) (runs []Hardening) {
	for s := w.Next(1); s.Do == Send; s = w.Next(1) {
		w.Connected(&s, []Conn{nil, nil}, true)
		for _, e := range s.Extents {
			for e.waiting > 0 {
				w.Answered(1, e, s.Round, 1, nil)
			}
			if slices.ContainsFunc(f.Take(), func(e Effect) bool { return e.Do == Harden }) {
				h, _ := w.Accepted()
				runs = append(runs, h)
			}
		}
	}
	return runs
}

// TestStreamIsMadeDurableInRuns: also when memory is short all the time, a stream goes out in whole blocks and costs a
// Sync for each run and one for the rest of the chunk.
func TestStreamIsMadeDurableInRuns(t *testing.T) {
	f, w := leased(BlockSize)
	f.cfg.Runs = FixedRun(10 * BlockSize)
	var runs []int
	p := make([]byte, BlockSize/4)
	for off := int64(BlockSize); off < chunk.Size; off += int64(len(p)) {
		f.Write(1, off, p, false)
		for _, h := range accept(f, w) {
			runs = append(runs, len(h.list))
			h.Hardened([]error{nil, nil})
		}
		if need := f.Look(2, View{W: true, Pressed: true}); need != NeedTime {
			t.Fatalf("at %d the background has need %d", off, need)
		}
	}
	if !slices.Equal(runs, []int{10, 10, 10, 10, 10, 10, 4}) || len(w.sent) > 0 {
		t.Errorf("runs of %v writes, and %d are left", runs, len(w.sent))
	}
}

// TestStreamThatPauses: what is less than a run is not kept from the background for long.
func TestStreamThatPauses(t *testing.T) {
	for name, c := range map[string]struct {
		now int64
		v   View
	}{
		"memory is short": {streamPause + 1, View{W: true, Pressed: true}},
		"closed":          {2, View{W: true, Pressed: true, Closed: true}},
		"old":             {2e9, View{W: true}},
	} {
		f, w := leased(BlockSize)
		accept(f, w)
		if need := f.Look(c.now, c.v); need != NeedDurable {
			t.Errorf("%s: need %d", name, need)
		}
	}
}

// TestNextRunFollows: what is accepted during a Sync is made durable when that has ended.
func TestNextRunFollows(t *testing.T) {
	f, w := leased(2*RunMost + BlockSize)
	runs := accept(f, w)
	if len(runs) != 1 {
		t.Fatalf("%d Syncs at a time", len(runs))
	}
	runs[0].Hardened([]error{nil, nil})
	if !slices.ContainsFunc(f.Take(), func(e Effect) bool { return e.Do == Harden }) {
		t.Error("no Sync follows")
	}
}

// TestBusyReplicasAreNotExamined: a wait counts only as far as the progress of the replicas does not explain it.
func TestBusyReplicasAreNotExamined(t *testing.T) {
	for blocks, explained := range map[int]int64{1: 200e6, 8: busyFor} {
		f, w := leased(blocks * BlockSize)
		accept(f, w)
		f.Accepted() // and the Sync gets no answer
		f.Waiting(1, func(*Chunk, int64, bool) {})
		for now, want := range map[int64]int64{explained: 0, explained + 1: explained} {
			var got int64
			if f.Waiting(now, func(_ *Chunk, nanos int64, _ bool) { got = nanos }); got != want {
				t.Errorf("after %d blocks, at %d: a wait of %d", blocks, now, got)
			}
		}
	}
}

// TestRunsGetShorter: a stream that waits does not keep more than a run from those that have come since.
func TestRunsGetShorter(t *testing.T) {
	f, w := leased(8 * BlockSize)
	accept(f, w)
	f.cfg.Runs = FixedRun(4 * BlockSize)
	if need := f.Look(2, View{W: true, Pressed: true}); need != NeedDurable {
		t.Errorf("need %d", need)
	}
}

func TestStreamGetsWholeBlocks(t *testing.T) {
	f, w := leased(BlockSize)
	f.Write(1, BlockSize, make([]byte, 100), false)
	f.Write(1, 5*BlockSize, make([]byte, 100), false)
	if next, other := cap(w.dirty[1].Data), cap(w.dirty[2].Data); next < BlockSize || other >= BlockSize {
		t.Errorf("buffers of %d bytes behind the block, and %d elsewhere", next, other)
	}
}
