package segment

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"unsafe"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/segment/internal/blobs"
	"github.com/varvefs/varve/status"
)

// TestDirectory compares the hash table with a map.
func TestDirectory(t *testing.T) {
	if size := unsafe.Sizeof(record{}); size > 88 {
		t.Errorf("a record has %d bytes", size)
	}
	var d directory
	want := make(map[chunk.ID]uint32)
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		id := chunk.ID(rnd.IntN(20_000)) << (rnd.IntN(3) * 20)
		switch n := d.number(id); {
		case n != want[id]:
			t.Fatalf("chunk %v has record %d, not %d", id, n, want[id])
		case n == 0:
			want[id] = d.add(id)
		case rnd.IntN(2) == 0:
			d.remove(n)
			delete(want, id)
		}
	}
	longest := 0
	for _, n := range d.buckets {
		k := 0
		for ; n != 0; n = d.at(n).next {
			k++
		}
		longest = max(longest, k)
	}
	if got := len(slices.Collect(d.all())); got != len(want) || int(d.last) > len(want)*11/10 || longest > 16 {
		t.Errorf("%d records of %d, numbers up to %d, a chain of %d", got, len(want), d.last, longest)
	}
}

// filesOf lists the files of a disk whose names begin with a prefix, and adds up their sizes.
func filesOf(t testing.TB, d *sim.Disk, prefix string) (names []string, size int64) {
	t.Helper()
	names, err := d.List()
	if err != nil {
		t.Fatal(err)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) })
	for _, name := range names {
		for off := int64(0); d.Peek(name, off, 1) != nil; off += blockSize {
			size += blockSize
		}
	}
	return names, size
}

// spoilMaps damages all maps and lists that are on the disk.
func (w *world) spoilMaps() {
	spoil := func(p blobs.Place) {
		if p.Size > 0 {
			w.disk.Poke(blobs.Name(p.File), int64(p.Off+p.Size/2), []byte("???"))
		}
	}
	for r := range w.s.index.dir.all() {
		spoil(r.place)
	}
	for _, g := range w.s.segs {
		spoil(g.place())
	}
}

// TestMapsAreRebuilt damages all maps again and again in random histories, some with failing writes: they are made again
// from the log, and no chunk suffers.
func TestMapsAreRebuilt(t *testing.T) {
	t.Parallel()
	runs, rebuilt := 12, uint64(0)
	if testing.Short() {
		runs = 4
	}
	for run := range runs {
		w := newWorld(t, fmt.Sprintf("seed %d", run), 4*uint64(run), 512)
		for step := range 300 {
			if w.random(); step%100 == 50 && run%2 == 1 {
				w.disk.Inject(sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.WriteSync}, File: containerName(uint32(w.rnd.IntN(3))), Times: 1})
			}
			if step%20 != 19 || w.s.checkpoints.take(true) != nil {
				continue
			}
			w.spoilMaps()
			if w.rnd.IntN(4) == 0 {
				rebuilt += w.s.stat.indexErrors.Get()
				w.restart(sim.Random(w.rnd.Uint64()))
			} else if w.rnd.IntN(2) == 0 {
				w.check(w.s, true)
			}
		}
		w.check(w.s, true)
		rebuilt += w.s.stat.indexErrors.Get()
	}
	if rebuilt < 10*uint64(runs) {
		t.Errorf("%d maps and lists were made again", rebuilt)
	}
}

// TestMapLost: a chunk whose map and whose entries in the log are damaged is announced and gives no wrong bytes. It can be
// replaced or deleted, and the segment that it had shared bytes in is emptied all the same.
func TestMapLost(t *testing.T) {
	for _, replace := range []bool{false, true} {
		w := newWorld(t, "lost map", 0, blockSize)
		w.must(w.write(Write{Chunk: 1, Version: 1, Create: true, Data: w.fill(7000)}))
		w.leaveHeads()
		source := w.one(segSealed)
		w.clone(1, 2)
		told := w.s.frames.heads[headSmall].seg
		w.leaveHeads()
		w.must(w.s.checkpoints.take(false))
		place := w.s.index.find(2).place
		w.disk.Poke(blobs.Name(place.File), int64(place.Off), []byte("???"))
		was := w.disk.Peek(told.file.Name(), told.base(), int(w.s.segSize))
		w.disk.Poke(told.file.Name(), told.base(), make([]byte, w.s.segSize))
		if _, err := w.s.Read(2, 0, 99, 0, make([]byte, 100), nil); !errors.Is(err, status.Corrupt) || !slices.Equal(events(w.s), []chunk.ID{2}) {
			t.Fatalf("read: %v; or it was not announced", err)
		}
		if replace {
			w.must(w.replace(2, 9, true, Write{Data: w.fill(100)}))
		} else {
			w.delete(2)
		}
		w.disk.Drain()
		w.disk.Poke(told.file.Name(), told.base(), was)
		for _, g := range []*segment{source, told} {
			if w.s.picker.evict(g); !w.s.cleaner.clean() || g.state != segFree || g.live != 0 {
				t.Fatalf("segment %d is %v with %d live bytes", g.n, g.state, g.live)
			}
		}
		w.check(w.s, true)
		w.restart(sim.Newest)
	}
}

// TestCheckpointFails lets the writes of checkpoints fail in random histories: the next one has all.
func TestCheckpointFails(t *testing.T) {
	failed := 0
	for run := range 6 {
		w := newWorld(t, fmt.Sprintf("seed %d", run), 4*uint64(run)+2, 512)
		for step := range 200 {
			if w.random(); step%10 != 9 {
				continue
			}
			w.disk.Drain()
			fault := w.disk.Inject(sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.Write, engine.Sync}, Skip: w.rnd.IntN(6), Times: 1})
			if w.rnd.IntN(4) == 0 {
				fault.Lift()
				fault = w.disk.Inject(sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.WriteSync}, File: superName, Skip: w.rnd.IntN(2), Times: 1})
			}
			err := w.s.checkpoints.take(true)
			if fault.Lift(); err != nil {
				failed++
				w.crash(sim.Random(w.rnd.Uint64()), 0)
			} else if w.compare() == 0 {
				w.fatal("the checkpoint is not used")
			}
		}
		w.check(w.s, true)
	}
	if failed < 20 {
		t.Errorf("%d checkpoints have failed", failed)
	}
}

// TestMapsAreCompacted: the files of the index do not grow while chunks are overwritten, though some chunks in each
// never are.
func TestMapsAreCompacted(t *testing.T) {
	w := largeWorld(t, 400)
	var early int64
	for round := range 200 {
		w.must(w.write(Write{Chunk: chunk.ID(100 + round), Version: 1, Create: true, Data: w.fill(10)}))
		for id := range chunk.ID(3) {
			w.must(w.write(Write{Chunk: id + 1, Version: 1, Create: true, Off: uint32(round%50) * 20, Data: w.fill(10)}))
		}
		w.must(w.s.checkpoints.take(true))
		_, maps := filesOf(t, w.disk, "maps-")
		names, _ := filesOf(t, w.disk, "directory-")
		if round < 50 {
			early = max(early, maps)
		}
		if len(names) != 1 || maps > early+minSegment {
			t.Fatalf("after %d checkpoints: %v, %d bytes of maps; %d at first", round, names, maps, early)
		}
	}
	w.check(w.s, true)
	w.compare()
}

// TestCacheGivesMemoryBack: when the budget falls, so does the memory, and not only what of it is used.
func TestCacheGivesMemoryBack(t *testing.T) {
	x := newIndex(func(uint32, int64) {})
	sums := make([]uint32, 256)
	for id := range chunk.ID(200) {
		r := x.make(id + 1)
		for i := range uint32(64) {
			x.put(x.modifyMap(r), extent{off: i << 20, len: 1 << 20, pos: i << 20}, sums)
		}
		if n := x.dir.number(r.id); id > 0 {
			x.cache.dirty.remove(n)
			x.markClean(n)
		}
	}
	want := x.export(x.find(1).extents())
	if x.cache.budget = 16 << 20; x.evict(0) || x.fragmented() {
		t.Fatal("a cache within its budget is not left alone")
	}
	if x.cache.budget = 1 << 20; x.evict(0) || !x.fragmented() {
		t.Fatalf("%d sums in memory are not too many", x.sums.elements())
	}
	x.repack(nil)
	if got := x.export(x.find(1).extents()); x.sums.elements() > 64<<10 || !slices.Equal(got.sums, want.sums) || len(got.extents) != 64 {
		t.Errorf("%d sums in memory; the map that has changed has %d extents", x.sums.elements(), len(got.extents))
	}
}

// TestSmallCacheBusy: many goroutines write, read, clone and delete while checkpoints are taken and maps evicted.
func TestSmallCacheBusy(t *testing.T) {
	cfg := smallConfig(sim.New(sim.Config{}))
	cfg.IndexCache, cfg.resident = 2000, resident{segments: dataFloor + 2, ids: 2}
	s := mustOpen(t, cfg)
	const workers, each, size = 6, 5, 30_000
	var want [workers][each][]byte
	var busy sync.WaitGroup
	for k := range workers {
		busy.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(k), 3))
			for i := 0; i < 600 && !t.Failed(); i++ {
				if err := scribbleOwn(s, rnd, chunk.ID(1+k*each), want[k][:], size); err != nil {
					t.Error(err)
				}
				if i%20 == 0 {
					_ = s.checkpoints.take(true) // what a failure leaves is checked below
				}
			}
		})
	}
	busy.Wait()
	checkBooks(t, "busy", s)
	if err := s.Close(); err != nil || s.stat.mapReads.Get() < 100 || s.stat.indexErrors.Get() > 0 {
		t.Fatalf("%v; %d maps were read, %d damaged", err, s.stat.mapReads.Get(), s.stat.indexErrors.Get())
	}
	s = mustOpen(t, cfg)
	checkBooks(t, "busy, opened again", s)
	for n := range workers * each {
		if err := readsAs(s, chunk.ID(1+n), want[n/each][n%each]); err != nil {
			t.Error(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// scribbleOwn changes one of the chunks from first on, and reads it.
func scribbleOwn(s *Store, rnd *rand.Rand, first chunk.ID, want [][]byte, size int) (err error) {
	i, other := rnd.IntN(len(want)), rnd.IntN(len(want))
	id := first + chunk.ID(i)
	switch k := rnd.IntN(10); {
	case k == 0:
		want[i], err = nil, s.Delete([]chunk.ID{id})
	case want[i] == nil && want[other] != nil:
		want[i], err = slices.Clone(want[other]), s.Clone(first+chunk.ID(other), 1, id, 1)
	default:
		if want[i] == nil {
			want[i] = make([]byte, size)
		}
		off := rnd.IntN(size - 1)
		data := fill(1+rnd.IntN(size-off), rnd.Uint64())
		copy(want[i][off:], data)
		_, err = s.Write(Write{Chunk: id, Version: 1, Create: true, Off: uint32(off), Data: data})
	}
	return errors.Join(err, readsAs(s, first+chunk.ID(other), want[other]))
}

func readsAs(s *Store, id chunk.ID, want []byte) error {
	got := make([]byte, len(want))
	_, err := s.Read(id, 1, 1, 0, got, nil)
	if want == nil && errors.Is(err, status.NoChunk) {
		return nil
	}
	if err != nil || want == nil || !bytes.Equal(got, want) {
		return errors.Join(fmt.Errorf("chunk %v reads wrong", id), err)
	}
	return nil
}
