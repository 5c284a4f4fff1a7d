package chunkd

import (
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// drawn draws n times, and counts each disk's chunks and those that went to the disk of the one before.
func drawn(list []candidate[int], n int) (got map[int]int, repeated int) {
	var r roundRobin[int]
	got, last := map[int]int{}, -1
	for range n {
		d := r.draw(list)
		if got[d]++; d == last {
			repeated++
		}
		last = d
	}
	return got, repeated
}

func TestDraw(t *testing.T) {
	const tb = 1 << 40
	disks := func(free uint64) (list []candidate[int]) {
		for i := range 36 {
			list = append(list, candidate[int]{disk: i, total: 20 * tb, free: free})
		}
		return list
	}
	if got, _ := drawn(disks(10*tb), 36); len(got) != 36 {
		t.Errorf("36 chunks lie on %d disks", len(got))
	}
	list := disks(4 * tb)
	list[7].free = 20 * tb
	if got, repeated := drawn(list, 3600); got[7] < 150 || got[7] > 300 || got[8] < 90 || repeated > 0 {
		t.Errorf("an empty disk gets %d of 3600 chunks, another %d; %d follow one on their disk", got[7], got[8], repeated)
	}
	list[7].load, list[8].load = 2*time.Second, 100*time.Millisecond
	if got, _ := drawn(list, 3600); got[7] != 0 || got[8] < 90 {
		t.Errorf("an overloaded disk gets %d chunks, one that has work %d", got[7], got[8])
	}
}

// TestSmallFilesLieTogether, until their disk has taken a run's worth.
func TestSmallFilesLieTogether(t *testing.T) {
	s := start(t, newMaster(t), t.TempDir(), t.TempDir(), t.TempDir())
	first, err := s.shelf.draw(choice{small: true})
	must(t, err)
	r, u := s.shelf.placer.run, use(t, s)
	if !r.goesOn(r.last) || r.goesOn(r.last.Add(2*runPause)) {
		t.Error("a run ends at once, or not after a pause")
	}
	s.shelf.placer.mu.Lock()
	s.shelf.placer.run.last = time.Now().Add(time.Hour) // however slow the test is
	s.shelf.placer.mu.Unlock()
	if u.write(wire.Write{Chunk: 1, Create: true, Sync: true}, data(5000, 1)); first.state().Chunks != 1 {
		t.Fatal("a small file has left the run")
	}
	for off := uint32(0); off < chunk.Size/4; off += 1 << 20 {
		u.write(wire.Write{Chunk: 1, Off: off}, make([]byte, 1<<20))
	}
	if u.sync(1); r.goesOn(r.last) {
		t.Error("a run goes on whose files have grown")
	}
}

// TestStrictChoiceTakesNoOtherDisk: neither for a write nor for a reservation, when the right one is nearly full or
// drains.
func TestStrictChoiceTakesNoOtherDisk(t *testing.T) {
	m := newMaster(t)
	cfg := testConfig(t, m, t.TempDir(), t.TempDir())
	cfg.Limit, cfg.SegmentSize, cfg.Beat = 60<<20, 1<<20, time.Hour
	s := startWith(t, cfg)
	ready(t, s)
	right, other, u := s.shelf.all()[0], s.shelf.all()[1], use(t, s)
	named, block := []uint64{right.id}, make([]byte, 512<<10)
	for off := uint32(0); !nearlyFull(right.store.Space()); off += uint32(len(block)) {
		u.write(wire.Write{Chunk: 1, Create: true, Sync: true, Off: off, Disks: named}, block)
	}
	u.write(wire.Write{Chunk: 2, Create: true, Sync: true, Disks: named}, data(100, 1))
	u.write(wire.Write{Chunk: 3, Create: true, Sync: true, Disks: named, Strict: true}, data(100, 1))
	if diskWith(t, s, 2) != other.id || diskWith(t, s, 3) != right.id {
		t.Errorf("chunks lie on %x and, strictly, on %x; named was %x", diskWith(t, s, 2), diskWith(t, s, 3), right.id)
	}

	strict, tooMuch := choice{among: named, strict: true}, right.store.Space().Free+1
	wantCode(t, s.reserved.set(4, tooMuch, s.shelf, strict), status.NoSpace)
	must(t, s.reserved.set(4, tooMuch, s.shelf, choice{among: named}))
	must(t, m.order(s, &wire.DrainDisks{Epoch: 7, Disks: named}, nil))
	_, err := s.shelf.admit(strict, other)
	wantCode(t, err, status.DiskFailed)
}
