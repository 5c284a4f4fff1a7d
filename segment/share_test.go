package segment

import (
	"cmp"
	"errors"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/status"
)

// checkShares counts again who has the bytes of each segment, and holds that the store has counted right. It
// returns how much less live there is, by segment, than extents have.
func checkShares(t testing.TB, name string, s *Store) map[uint32]int64 {
	type edge struct {
		at   uint32
		step int
	}
	edges := make(map[uint32][]edge)
	note := func(m *extentMap) {
		for _, e := range m.extents {
			if !e.zero() {
				edges[e.seg] = append(edges[e.seg], edge{e.pos, 1}, edge{e.pos + e.len, -1})
			}
			if h := s.index.shares[e.seg]; e.shared() && (h == nil || len(h.over(e.pos, e.pos+e.len)) == 0) {
				t.Fatalf("%s: nobody knows that the %d bytes at %d are shared", name, e.len, e.off)
			}
		}
	}
	for r := range s.index.dir.all() {
		note(mapOf(t, s, r))
	}
	for _, imp := range s.imports {
		note(s.index.export(&imp.body))
	}
	saved := make(map[uint32]int64)
	for seg, l := range edges {
		slices.SortFunc(l, func(a, b edge) int { return cmp.Compare(a.at, b.at) })
		refs, last := 0, uint32(0)
		for _, e := range l {
			if refs > 0 && e.at > last {
				checkRun(t, name, s.index.shares[seg], last, e.at, refs)
				saved[seg] += int64(refs-1) * weight(last, e.at)
			}
			refs, last = refs+e.step, e.at
		}
	}
	for seg, h := range s.index.shares {
		held, end := uint64(0), uint32(0)
		for _, r := range h.runs {
			if r.pos < end || r.end <= r.pos {
				t.Fatalf("%s: segment %d: runs of shared bytes overlap at %d", name, seg, r.pos)
			}
			if end = r.end; r.refs > 0 {
				held += uint64(r.end - r.pos)
			}
		}
		if held != h.held || held == 0 || edges[seg] == nil {
			t.Fatalf("%s: segment %d has %d shared bytes, the books say %d", name, seg, held, h.held)
		}
	}
	return saved
}

// checkRun holds that so many extents are known to have the bytes [pos, end); of one alone nothing need be known.
func checkRun(t testing.TB, name string, h *shares, pos, end uint32, refs int) {
	if h == nil && refs == 1 {
		return
	}
	next := pos
	if h != nil {
		for _, r := range h.over(pos, end) {
			if int(r.refs) != refs {
				t.Fatalf("%s: %d extents have the bytes %d..%d, the books say %d", name, refs, pos, end, r.refs)
			}
			if r.pos <= next {
				next = r.end
			}
		}
	}
	if next < end && refs > 1 {
		t.Fatalf("%s: nobody counts the %d extents that have the bytes %d..%d", name, refs, pos, end)
	}
}

// events drains what a store has announced, and lists the chunks.
func events(s *Store) (list []chunk.ID) {
	for {
		select {
		case e := <-s.Events():
			list = append(list, e.Chunk)
		default:
			slices.Sort(list)
			return list
		}
	}
}

// TestSharedDecay: the scrubber looks at bytes whose first owner is gone, and tells of all who have them.
func TestSharedDecay(t *testing.T) {
	w := newWorld(t, "shared decay", 1, blockSize)
	w.must(w.write(Write{Chunk: 1, Version: 1, Create: true, Data: w.fill(9000)}))
	w.clone(1, 2)
	w.clone(2, 3)
	w.delete(1)
	w.disk.Drain()
	e := w.s.index.unpacked(&w.s.index.find(3).body)[0]
	g := w.s.segs[e.seg]
	if !w.disk.Flip(g.file.Name(), g.base()+int64(e.pos)+5000, 1) {
		t.Fatal("nothing is there")
	}
	w.s.Scrub()
	if list := events(w.s); !slices.Equal(list, []chunk.ID{2, 3}) {
		t.Errorf("damaged chunks %v, want 2 and 3", list)
	}
}

// TestSharedLost: when the entry is lost that shared bytes came with, a start tells of all who have them.
func TestSharedLost(t *testing.T) {
	w := newWorld(t, "shared lost", 1, blockSize)
	w.must(w.write(Write{Chunk: 1, Version: 1, Create: true, Data: w.fill(9000)}))
	w.disk.Drain()
	w.clone(1, 2)
	w.clone(2, 3)
	w.must(w.write(Write{Chunk: 3, Version: w.history(3).last().version, Data: w.fill(9000)}))
	w.disk.Drain()
	e := w.s.index.unpacked(&w.s.index.find(1).body)[0]
	g := w.s.segs[e.seg]
	w.disk.Flip(g.file.Name(), g.base()+int64(e.pos)-headerSize+70, 1)
	d := w.disk.CrashClone(sim.Newest)
	cfg := w.config(d.Step)
	cfg.Disk = d
	s := mustOpen(t, cfg)
	if list := events(s); !slices.Contains(list, 2) || slices.Contains(list, 3) {
		t.Errorf("damaged chunks %v; 2 must be one, 3 has other bytes by now", list)
	}
	checkBooks(t, w.name, s)
}

// sharedWorld has a chunk and a clone of it, both with the same 7000 bytes, and others after them that keep
// the segments from being emptied by themselves.
func sharedWorld(t *testing.T, name string) *world {
	w := newWorld(t, name, 1, blockSize)
	w.must(w.write(Write{Chunk: 5, Version: 1, Create: true, Data: w.fill(7000)}))
	w.clone(5, 6) // marks the store
	w.must(w.write(Write{Chunk: 1, Version: 1, Create: true, Data: w.fill(7000)}))
	w.leaveHeads()
	return w
}

// leaveHeads lets all heads go on in other segments.
func (w *world) leaveHeads() {
	w.disk.Drain()
	w.s.mu.Lock()
	for i := range w.s.frames.heads {
		if h := &w.s.frames.heads[i]; h.seg != nil && h.seg.frames > 0 {
			w.s.frames.roll(h, metaFloor)
		}
	}
	w.s.unlock()
	w.disk.Drain()
}

// empty empties one segment, and holds that all is as it was, also after a start.
func (w *world) empty(g *segment) {
	w.t.Helper()
	for range 4 { // a segment in which a write has failed goes first
		if g.emptiable() {
			w.s.picker.evict(g)
			w.s.cleaner.clean()
		}
	}
	if g.emptiable() {
		w.fatal("segment %d is %v", g.n, g.state)
	}
	w.check(w.s, true)
	w.crash(sim.Newest, 0)
}

// TestShareEntryMoves empties each segment that has entries of a clone, after its first write has failed or not: what
// tells of the shared bytes must go elsewhere.
func TestShareEntryMoves(t *testing.T) {
	for _, fails := range []int{0, 1} {
		w := sharedWorld(t, "entry moves")
		if fails > 0 {
			w.disk.Inject(sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.WriteSync}, Times: fails})
		}
		w.clone(1, 2)
		if n := w.s.stat.failures.Get(); n != uint64(fails) {
			t.Fatalf("%d writes have failed", n)
		}
		checkBooks(t, w.name, w.s)
		w.leaveHeads()
		emptied := 0
		for _, g := range w.s.segs {
			if slices.Contains(g.chunks(), 2) && g.emptiable() {
				w.empty(g)
				emptied++
			}
		}
		if emptied == 0 {
			t.Error("no segment has an entry of the clone")
		}
	}
}

// TestSharedFrameFails lets writes fail of bytes that are shared, or are about to be: nobody may be told of a place where they
// are not.
func TestSharedFrameFails(t *testing.T) {
	w := sharedWorld(t, "frame fails")
	fault := sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.WriteSync}, Times: 1}
	w.disk.Inject(fault)
	w.must(w.write(Write{Chunk: 3, Version: 1, Create: true, Data: w.fill(7000)}))
	w.clone(3, 4)
	w.check(w.s, true)
	w.clone(1, 2)
	w.leaveHeads()
	w.disk.Inject(fault)
	w.empty(w.s.segs[w.s.index.unpacked(&w.s.index.find(1).body)[0].seg])
	if n := w.s.stat.failures.Get(); n != 2 {
		t.Errorf("%d writes have failed, want 2", n)
	}
}

// TestSharedLeft: whoever took shared bytes along writes over them before the others are told where they are.
func TestSharedLeft(t *testing.T) {
	w := sharedWorld(t, "left")
	w.clone(1, 2)
	w.clone(1, 3)
	w.leaveHeads()
	written := false
	w.onStep = func() {
		if len(w.s.cleaner.moves) > 0 && !written {
			written = true
			w.must(w.write(Write{Chunk: 1, Version: 1, Data: w.fill(7000)}))
			v := w.history(2).last().version
			w.must(w.write(Write{Chunk: 2, Version: v, Data: w.fill(7000)}))
		}
	}
	w.empty(w.s.segs[w.s.index.unpacked(&w.s.index.find(1).body)[0].seg])
	if !written {
		t.Error("nothing was moved")
	}
}

// TestSharedStays: small extents that several chunks have are not merged, for each would have its own then.
func TestSharedStays(t *testing.T) {
	w := newWorld(t, "merge", 1, blockSize)
	for i := range uint32(100) {
		w.must(w.write(Write{Chunk: 1, Version: 1, Create: true, Off: i * 50, Data: w.fill(50)}))
	}
	w.must(w.s.Sync([]chunk.ID{1}))
	w.clone(1, 2)
	merge := func(id chunk.ID) int {
		w.s.mu.Lock()
		defer w.s.unlock()
		w.s.merger.mergeChunk(id)
		return int(w.s.stat.merged.Get())
	}
	if n := merge(1) + merge(2); n != 0 {
		t.Errorf("%d shared extents were merged", n)
	}
	w.delete(1)
	if n := merge(2); n != 100 {
		t.Errorf("%d extents that one chunk has were merged", n)
	}
	w.check(w.s, true)
}

// TestSharedFull: what is written over shared bytes takes room. On a full disk it is refused, before the store
// could not be cleaned any more.
func TestSharedFull(t *testing.T) {
	s := mustOpen(t, smallConfig(sim.New(sim.Config{Seed: 1})))
	defer s.Close()
	const size = 1 << 20
	data := fill(size, 1)
	write := func(id chunk.ID, off uint32, b []byte) error {
		tk, err := s.Write(Write{Chunk: id, Version: 1, Create: true, Off: off, Data: b})
		if err != nil {
			return err
		}
		return tk.Wait()
	}
	var err error
	if err = write(1, 0, data); err != nil {
		t.Fatal(err)
	}
	id := chunk.ID(2)
	for ; id < 50 && err == nil; id++ {
		if err = s.Clone(1, 1, id, 1); err != nil {
			break
		}
		for off := uint32(0); off < size && err == nil; off += 32 << 10 {
			err = write(id, off, data[off:][:32<<10])
		}
	}
	if !errors.Is(err, status.NoSpace) {
		t.Fatalf("a full disk says %v", err)
	}
	if sp := s.Space(); sp.Used > sp.Total+64<<10 {
		t.Errorf("%d bytes are in use of %d", sp.Used, sp.Total)
	}
	if err := s.Delete([]chunk.ID{2, 3, 4}); err != nil {
		t.Fatal(err)
	}
	if err := write(100, 0, data); err != nil {
		t.Errorf("after deletions: %v", err)
	}
}
