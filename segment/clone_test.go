package segment

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
)

func (m *sample) write(s *Store, off uint32, data []byte) {
	m.t.Helper()
	info, _ := s.Stat(m.id)
	tk, err := s.Write(Write{Chunk: m.id, Version: max(info.Version, 1), Create: true, Off: off, Data: data})
	if err == nil {
		err = tk.Wait()
	}
	if err != nil {
		m.t.Fatal(err)
	}
	copy(m.bytes[off:], data)
}

// clone makes a clone of m at version 2.
func (m *sample) clone(s *Store, id chunk.ID) *sample {
	m.t.Helper()
	info, _ := s.Stat(m.id)
	if err := s.Clone(m.id, info.Version, id, 2); err != nil {
		m.t.Fatal(err)
	}
	return &sample{m.t, id, bytes.Clone(m.bytes)}
}

// TestClone: a clone has the bytes of its original, takes no room, and both go their own ways, also
// after a restart.
func TestClone(t *testing.T) { onDisks(t, testClone) }

func testClone(t *testing.T, d engine.Disk) {
	s := mustOpen(t, smallConfig(d))
	a := &sample{t, 1, make([]byte, 300000)}
	a.write(s, 0, fill(200000, 1))
	a.write(s, 250001, fill(40000, 2))
	before, written := s.Space().Used, s.stat.written.Get()
	b := a.clone(s, 2)
	if used, n := s.Space().Used-before, s.stat.written.Get()-written; used > 4096 || n > 8192 {
		t.Errorf("a clone takes %d bytes, and %d were written", used, n)
	}
	if info, ok := s.Stat(2); !ok || info != (Info{Version: 2, Length: 290001}) {
		t.Errorf("the clone is %+v, %v", info, ok)
	}
	a.check(s)
	b.check(s)
	a.write(s, 5000, fill(70000, 3))
	b.write(s, 3000, fill(9000, 4))
	if err := s.Clone(1, 1, 2, 2); err != nil {
		t.Errorf("the same clone again: %v", err)
	}
	c := b.clone(s, 3)
	b.write(s, 100000, fill(5000, 5))
	check := func() {
		t.Helper()
		for _, m := range []*sample{a, b, c} {
			m.check(s)
		}
		checkBooks(t, "clone", s)
	}
	check()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, smallConfig(d))
	defer s.Close()
	check()
	if err := s.Delete([]chunk.ID{1}); err != nil {
		t.Fatal(err)
	}
	b.check(s)
	c.check(s)
	if err := s.Delete([]chunk.ID{2, 3}); err != nil {
		t.Fatal(err)
	}
	if used := s.Space().Used; used > 4096 {
		t.Errorf("%d bytes are in use when all chunks are gone", used)
	}
	if n := s.Scrub(); n != 0 {
		t.Errorf("the scrubber found %d damages", n)
	}
}

func TestCloneRefused(t *testing.T) {
	s := mustOpen(t, smallConfig(sim.New(sim.Config{Seed: 1})))
	a := &sample{t, 1, make([]byte, 10000)}
	a.write(s, 0, fill(10000, 1))
	(&sample{t, 3, make([]byte, 100)}).write(s, 0, fill(100, 1))
	for _, c := range []struct {
		from    chunk.ID
		version chunk.Version
		to      chunk.ID
		want    status.Code
	}{{7, 1, 2, status.NoChunk}, {1, 3, 2, status.StaleVersion}, {1, 1, 3, status.StaleVersion}, {1, 1, 1, status.Invalid}} {
		if err := s.Clone(c.from, c.version, c.to, 2); status.CodeOf(err) != c.want {
			t.Errorf("chunk %v at version %d cloned as %v: %v, want %v", c.from, c.version, c.to, err, c.want)
		}
	}
	s.mu.Lock()
	s.announceDamage(s.index.find(1), errors.New("test"))
	s.unlock()
	if err := s.Clone(1, 1, 2, 2); !errors.Is(err, status.Corrupt) {
		t.Errorf("clone of a damaged chunk: %v", err)
	}
	if _, ok := s.Stat(2); ok {
		t.Error("a refused clone is there")
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Clone(1, 1, 2, 2); !errors.Is(err, status.Closed) {
		t.Errorf("clone in a closed store: %v", err)
	}
}

// TestCloneMadeMeanwhile: what was made meanwhile is not replaced by a clone that began before.
func TestCloneMadeMeanwhile(t *testing.T) {
	s := mustOpen(t, smallConfig(sim.New(sim.Config{Seed: 1})))
	defer s.Close()
	a, b := &sample{t, 1, make([]byte, 300000)}, &sample{t, 2, make([]byte, 300000)}
	a.write(s, 0, fill(300000, 1))
	imp, err := s.beginClone(1, 1, 2, 1, false)
	if err != nil {
		t.Fatal(err)
	}
	b.write(s, 0, fill(300000, 2))
	if err := imp.logShares(); err != nil {
		t.Fatal(err)
	}
	if err := imp.Commit(); err != errMade {
		t.Errorf("the commit ends with %v", err)
	}
	imp.Abort()
	b.check(s)
	checkBooks(t, "made meanwhile", s)
}

// TestCloneMarksStore: versions that know no clones refuse a store from before its first clone on, and no
// other one.
func TestCloneMarksStore(t *testing.T) {
	d := sim.New(sim.Config{Seed: 1})
	s := mustOpen(t, smallConfig(d))
	defer s.Close()
	a := &sample{t, 1, make([]byte, 10000)}
	a.write(s, 0, fill(10000, 1))
	formats := func() (list []uint32) {
		for i := range int64(superCopies) {
			list = append(list, le.Uint32(d.Peek(superName, i*superStride+12, 4)))
		}
		return list
	}
	if f := formats(); f[0]+f[1]+f[2]+f[3] != 4*formatVersion {
		t.Errorf("formats %d of the superblock of a store without clones", f)
	}
	a.clone(s, 2)
	if f := formats(); f[0] != formatClones && f[2] != formatClones {
		t.Errorf("formats %d of the superblock of a store with a clone", f)
	}
}

// TestCloneDepth: in a long row of clones, each made of the last and then written to, the last one
// is in as many pieces as if it had been the only one.
func TestCloneDepth(t *testing.T) {
	s := mustOpen(t, smallConfig(sim.New(sim.Config{Seed: 1})))
	defer s.Close()
	const blocks = 80
	m := &sample{t, 1, make([]byte, blocks*blockSize)}
	m.write(s, 0, fill(blocks*blockSize, 1))
	for i := range 300 {
		next := m.clone(s, m.id+1)
		if i%3 > 0 {
			if err := s.Delete([]chunk.ID{m.id}); err != nil {
				t.Fatal(err)
			}
		}
		m = next
		m.write(s, uint32(i*7%blocks)*blockSize, fill(blockSize, uint64(i)))
	}
	m.check(s)
	if list, _, err := s.Places(m.id, 0, 9, 0, blocks*blockSize, 1000, nil, nil); err != nil || len(list) != blocks {
		t.Errorf("the last clone has %d pieces, %v", len(list), err)
	}
	checkBooks(t, "depth", s)
}

// TestCloneCleaned: when segments with shared bytes are emptied, the bytes are written once, whoever has
// them, and stay shared.
func TestCloneCleaned(t *testing.T) {
	cfg := smallConfig(sim.New(sim.Config{Seed: 1}))
	s := mustOpen(t, cfg)
	const size, clones = 300000, 5
	a := &sample{t, 1, make([]byte, size)}
	a.write(s, 0, fill(size, 1))
	list := []*sample{a}
	for id := range chunk.ID(clones) {
		m := a.clone(s, id+2)
		m.write(s, uint32(id)*blockSize, fill(blockSize, uint64(id)))
		list = append(list, m)
	}
	for round := range 3 {
		before := s.stat.moved.Get()
		s.evictAll()
		checkBooks(t, "cleaned", s)
		const most = size + (clones+10)*2*blockSize
		if n := s.stat.moved.Get() - before; n < size || n > most {
			t.Errorf("round %d: %d bytes were moved, there are %d", round, n, size+clones*blockSize)
		}
		if used := s.Space().Used; used > most {
			t.Errorf("round %d: %d bytes are in use", round, used)
		}
		for _, m := range list {
			m.check(s)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s = mustOpen(t, cfg)
		if round == 0 { // the one that has most of the entries
			if err := s.Delete([]chunk.ID{1}); err != nil {
				t.Fatal(err)
			}
			list = list[1:]
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// evictAll empties all segments that have anything now.
func (s *Store) evictAll() {
	s.mu.Lock()
	defer s.unlock()
	var old []*segment
	for i := range s.frames.heads {
		if h := &s.frames.heads[i]; h.seg != nil && h.seg.frames > 0 && h.open == nil {
			s.frames.roll(h, metaFloor)
		}
	}
	for _, g := range s.segs {
		if g.live > 0 {
			old = append(old, g)
		}
	}
	for _, g := range old {
		for incarnation := g.incarnation; g.incarnation == incarnation && g.live > 0 && s.usable() == nil; {
			s.picker.evict(g)
			s.wakeKeeper()
			s.wait()
		}
	}
}

// TestCloneWhileWritten: a clone has what its original had at one moment, and is made however much is
// written meanwhile.
func TestCloneWhileWritten(t *testing.T) {
	s := mustOpen(t, smallConfig(sim.New(sim.Config{Seed: 1})))
	defer s.Close()
	write := func(stamp byte) error {
		_, err := s.Write(Write{Chunk: 1, Version: 1, Create: true, Data: bytes.Repeat([]byte{stamp}, 9000)})
		return err
	}
	if err := write(0); err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for k := range 3 {
		wg.Go(func() {
			for i := k; ; i += 3 {
				select {
				case <-stop:
					return
				default:
				}
				if err := write(byte(i)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	defer wg.Wait()
	defer close(stop)
	for id := range chunk.ID(100) {
		if err := s.Clone(1, 1, id+2, 1); err != nil {
			t.Error(err)
			return
		}
		got := make([]byte, 9000)
		if _, err := s.Read(id+2, 1, 1, 0, got, nil); err != nil || !bytes.Equal(got, bytes.Repeat(got[:1], 9000)) {
			t.Errorf("clone %d has bytes of two moments, or %v", id, err)
			return
		}
		if err := s.Delete([]chunk.ID{id + 2}); err != nil {
			t.Error(err)
			return
		}
	}
}

// TestCloneBusy clones, writes and deletes chunks of many pieces from many goroutines while the
// cleaner has much to do.
func TestCloneBusy(t *testing.T) {
	d := sim.New(sim.Config{Seed: 1})
	s := mustOpen(t, smallConfig(d))
	rounds := seeds.Count(20, 60)
	if testing.Short() {
		rounds = 15
	}
	last := make([]*sample, 6)
	t.Run("all", func(t *testing.T) {
		for k := range last {
			t.Run(fmt.Sprint(k), func(t *testing.T) {
				t.Parallel()
				last[k] = cloneAndDelete(t, s, k, rounds)
			})
		}
	})
	if t.Failed() {
		return
	}
	if s.stat.cleaned.Get() == 0 {
		t.Error("the cleaner never ran")
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, smallConfig(d))
	defer s.Close()
	for _, m := range last {
		m.t = t
		m.check(s)
	}
	checkBooks(t, "busy", s)
	if n := s.Scrub(); n != 0 {
		t.Errorf("the scrubber found %d damages", n)
	}
}

// cloneAndDelete writes to a chunk, clones it and deletes one of the two, and so on with the other.
func cloneAndDelete(t *testing.T, s *Store, k, rounds int) *sample {
	rnd := rand.New(rand.NewPCG(uint64(k), 5))
	id := chunk.ID(1 + k*1000)
	m := &sample{t, id, make([]byte, 400000)}
	m.write(s, 0, fill(400000, uint64(k)))
	for i := range rounds {
		for range 20 {
			n := 1 + rnd.IntN(9000)
			m.write(s, uint32(rnd.IntN(len(m.bytes)-n)), fill(n, rnd.Uint64()))
		}
		id++
		other := m.clone(s, id)
		if i%2 == 0 {
			m, other = other, m
		}
		m.check(s)
		other.check(s)
		if err := s.Delete([]chunk.ID{other.id}); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// BenchmarkFirstWrite writes 4 KiB, synced, to chunks of 64 MiB: to those that are clones, for the first time since
// they were made, and to others.
func BenchmarkFirstWrite(b *testing.B) {
	data := engine.Alloc(blockSize)
	for _, cloned := range []bool{false, true} {
		b.Run(fmt.Sprintf("cloned=%v", cloned), func(b *testing.B) {
			s := benchStore(b)
			big := engine.Alloc(1 << 20)
			for off := uint32(0); off < chunk.Size; off += 1 << 20 {
				tk, err := s.Write(Write{Chunk: 1, Version: 1, Create: true, Off: off, Data: big})
				if err == nil {
					err = tk.Wait()
				}
				if err != nil {
					b.Fatal(err)
				}
			}
			id := chunk.ID(1)
			for i := 0; b.Loop(); i++ {
				if cloned {
					b.StopTimer()
					id++
					if err := s.Clone(1, 1, id, 1); err != nil {
						b.Fatal(err)
					}
					b.StartTimer()
				}
				tk, err := s.Write(Write{Chunk: id, Version: 1, Off: uint32(i*blockSize) % chunk.Size, Data: data})
				if err == nil {
					err = tk.Wait()
				}
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkClone clones a chunk of 64 MiB.
func BenchmarkClone(b *testing.B) {
	s := benchStore(b)
	big := engine.Alloc(1 << 20)
	for off := uint32(0); off < chunk.Size; off += 1 << 20 {
		if _, err := s.Write(Write{Chunk: 1, Version: 1, Create: true, Off: off, Data: big}); err != nil {
			b.Fatal(err)
		}
	}
	id := chunk.ID(1)
	for b.Loop() {
		id++
		if err := s.Clone(1, 1, id, 1); err != nil {
			b.Fatal(err)
		}
	}
}
