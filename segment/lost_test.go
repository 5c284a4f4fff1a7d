package segment

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/sim"
)

// byHand opens a store in which nothing happens by itself, so that no mark follows its last frame.
func byHand(t *testing.T, d *sim.Disk) *Manual {
	t.Helper()
	s, err := OpenManual(smallConfig(d), d.Step)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// TestLostPiece: it is never read as zeros, and is no damage to recovery, the scrubber, the cleaner or a clone.
func TestLostPiece(t *testing.T) {
	d := sim.New(sim.Config{Seed: 1, Mode: sim.Manual})
	s, p := byHand(t, d), fill(blockSize, 1)
	imp, err := s.Begin(1, 1)
	succeed(t, err)
	succeed(t, imp.Write(0, p, nil), imp.Lose(blockSize, blockSize), imp.Lose(2*blockSize+5, 10), imp.Commit())
	check := func(when string, id chunk.ID) {
		t.Helper()
		got := make([]byte, blockSize)
		if _, err := s.Read(id, 1, 1, 0, got, nil); err != nil || !bytes.Equal(got, p) {
			t.Fatalf("%s: the block before: %v", when, err)
		}
		for _, off := range []uint32{blockSize + 7, 2*blockSize + 5} {
			if _, err := s.Read(id, 1, 1, off, got[:1], nil); !errors.Is(err, ErrLost) {
				t.Fatalf("%s: byte %d: %v", when, off, err)
			}
		}
		if info, _ := s.Stat(id); !info.Incomplete || s.Scrub() != 0 || len(s.Events()) > 0 {
			t.Fatalf("%s: %+v, or there is damage", when, info)
		}
	}
	check("at first", 1)
	d = d.Crash(sim.Newest)
	s = byHand(t, d)
	check("after a power cut", 1)
	succeed(t, s.Clone(1, 1, 2, 1))
	s.mu.Lock()
	g := s.segs[s.index.all(s.index.find(1).extents())[0].seg]
	s.scrub.leaveHead(g)
	s.picker.evict(g)
	s.unlock()
	for d.Step() || s.Keep() {
	}
	if g.state != segFree {
		t.Fatalf("the segment is in state %v", g.state)
	}
	check("after cleaning", 1)
	check("in a clone", 2)
}

// TestOpenChunks: a start doubts those that were not finalized, whatever version they have got since.
func TestOpenChunks(t *testing.T) {
	d := sim.New(sim.Config{Seed: 1, Mode: sim.Manual})
	s := byHand(t, d)
	for id := range chunk.ID(6) {
		_, err := s.Write(Write{Chunk: id + 1, Version: 1, Create: true, Data: fill(100, 1), Open: id > 0})
		succeed(t, err)
	}
	l := Ledger{s.Store}
	succeed(t, l.Finalize(2, 1), l.Finalize(3, 7), s.SetVersion(4, 2), s.SetVersion(5, 0), s.Delete([]chunk.ID{6}), l.SetStamp(9))
	want := []chunk.ID{3, 4}
	if !slices.Equal(l.Open(), want) || len(l.Doubted()) > 0 {
		t.Fatalf("open %v, doubted %v", l.Open(), l.Doubted())
	}
	if !l.Written() || l.Written() {
		t.Error("the stamp is not due just once")
	}
	s = byHand(t, d.Crash(sim.Newest))
	l = Ledger{s.Store}
	succeed(t, l.Finalize(3, 1))
	if info, _ := s.Stat(3); !slices.Equal(l.Doubted(), want) || !info.Doubted || info.Writes != 1 || l.Stamp() != 9 {
		t.Fatalf("doubted %v, %+v, stamp %d", l.Doubted(), info, l.Stamp())
	}
	l.Trust(3)
	if succeed(t, l.Finalize(3, 1)); !slices.Equal(l.Open(), want[1:]) {
		t.Errorf("open %v", l.Open())
	}
}
