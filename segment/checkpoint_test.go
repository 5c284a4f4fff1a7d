package segment

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
)

// story is all that an index says, as text.
func story(t testing.TB, s *Store) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var lines []string
	for r := range s.index.dir.all() {
		id := r.id
		if !r.alive() {
			continue
		}
		lines = append(lines, fmt.Sprintf("chunk %v version %d writes %d length %d base %d attest %d", id, r.version, r.writes, r.length, r.base, r.attest))
		m := mapOf(t, s, r)
		for _, e := range m.extents {
			sums := m.sums[:e.pieces()]
			m.sums = m.sums[len(sums):]
			if e.zero() {
				continue // the log forgets those whose data is gone
			}
			lines = append(lines, fmt.Sprintf("chunk %v %d+%d in %d at %d edge %x sums %x", id, e.off, e.len, e.seg, e.pos, e.edge, sums))
		}
	}
	for _, g := range s.segs {
		if g.state == segSealed {
			lines = append(lines, fmt.Sprintf("segment %d, frames %d..%d to %d", g.n, g.first, g.last, g.end))
		}
	}
	slices.Sort(lines)
	return lines
}

// difference is what of a is not in b.
func difference(a, b []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(a), func(line string) bool { return slices.Contains(b, line) }), "\n")
}

// withoutIndex removes all but the log and the superblock.
func withoutIndex(d *sim.Disk) error {
	names, err := d.List()
	for _, name := range names {
		if _, ok := containerNumber(name); !ok && name != superName {
			err = errors.Join(err, d.Remove(name))
		}
	}
	return err
}

// openClone opens what a crash would leave of a world's disk, after some changes. used tells whether a checkpoint was.
func (w *world) openClone(ch sim.Chooser, changes ...func(*sim.Disk) error) (s *Store, used bool) {
	w.t.Helper()
	d := w.disk.CrashClone(ch)
	for _, change := range changes {
		if err := change(d); err != nil {
			w.t.Fatal(err)
		}
	}
	var log strings.Builder
	cfg := w.config(d.Step)
	cfg.Disk = d
	cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
	s, err := Open(cfg)
	if err != nil {
		w.fatal("open after a crash: %v", err)
	}
	checkBooks(w.t, w.name, s)
	if n := s.stat.indexErrors.Get(); n > 0 && len(changes) == 0 {
		w.fatal("the index is damaged on an honest disk: %s", log.String())
	}
	return s, strings.Contains(log.String(), "checkpoint=true")
}

// compare holds that a crash now leads to the same index with the checkpoint and without.
func (w *world) compare() (used int) {
	w.t.Helper()
	seed := w.rnd.Uint64()
	plain, with := w.openClone(sim.Random(seed), withoutIndex)
	if with {
		w.fatal("a checkpoint that is not there was used")
	}
	s, with := w.openClone(sim.Random(seed))
	if got, want := story(w.t, s), story(w.t, plain); !slices.Equal(got, want) {
		w.fatal("with a checkpoint (%v) there is\n%s\nthe log alone says\n%s", with, difference(got, want), difference(want, got))
	}
	if with {
		return 1
	}
	return 0
}

// TestCheckpointIsTheLog takes checkpoints at any time of random histories, while much
// changes under them and power is cut, and holds that recovery comes to the same with them
// as without.
func TestCheckpointIsTheLog(t *testing.T) {
	t.Parallel()
	runs, steps := 12, 250
	if testing.Short() {
		runs = 3
	}
	used, taken := 0, 0
	for run := range seeds.Of(t, runs) {
		w := newWorld(t, fmt.Sprintf("seed %d", run), run, 512).eitherMedium(int(run))
		inside := false
		w.onStep = func() {
			if s := w.s; s.index.snap == nil || inside {
				return
			}
			inside = true
			if w.rnd.IntN(2) == 0 {
				w.quick()
			}
			if w.rnd.IntN(60) == 0 {
				used += w.compare()
			}
			inside = false
		}
		for range steps {
			w.random()
			if w.rnd.IntN(12) == 0 {
				if err := w.s.checkpoints.take(true); err != nil {
					w.fatal("checkpoint: %v", err)
				}
				taken++
			}
			if w.rnd.IntN(10) == 0 {
				used += w.compare()
			}
			if w.rnd.IntN(100) == 0 {
				w.restart(sim.Random(w.rnd.Uint64()))
			}
		}
		w.onStep = nil
		w.check(w.s, true)
	}
	t.Logf("%d checkpoints taken, %d used", taken, used)
	if 2*used < taken && !seeds.Replay() {
		t.Error("checkpoints are hardly ever used")
	}
}

// TestCheckpointIsOfItsBeginning: chunks that change before a checkpoint has come to them are saved as they were. In a
// small store only this test gets between the two: no I/O lies there.
func TestCheckpointIsOfItsBeginning(t *testing.T) {
	w := newWorld(t, "seed 1", 1, 512)
	used := 0
	for range 10 {
		for range 5 {
			w.random()
		}
		c := &w.s.checkpoints
		w.must(c.exclusively(func() error {
			file, err := c.openDirectory()
			if err != nil {
				return err
			}
			a := c.begin(file, nil)
			for range 4 {
				w.quick()
			}
			if err = c.write(a); err == nil {
				err = c.commit(a)
			}
			c.finish(a, err == nil)
			return errors.Join(err, a.pages.file.Close())
		}))
		used += w.compare()
	}
	if used == 0 {
		t.Error("no checkpoint was used")
	}
}

// quick changes something without waiting.
func (w *world) quick() {
	id := chunk.ID(1 + w.rnd.IntN(6))
	h := &w.s.frames.heads[headSmall]
	if len(h.flight) >= maxFlight-2 || w.s.freeSegments() <= dataFloor+2 || w.s.free.atHand() <= dataFloor {
		return
	}
	if w.rnd.IntN(4) == 0 {
		w.delete(id)
		return
	}
	off := uint32(w.rnd.IntN(modelSize - 5000))
	v := max(w.history(id).last().version, 1)
	err := w.write(Write{Chunk: id, Version: v, Create: true, Off: off, Data: w.fill(1 + w.rnd.IntN(5000))})
	if !errors.Is(err, status.NoSpace) { // as in random: chunks and their clones can fill the store
		w.must(err)
	}
}

// TestCheckpointDamaged damages each page of the directory, and loses the write of each: the log is used.
func TestCheckpointDamaged(t *testing.T) {
	w := checkpointed(t)
	whole, used := w.openClone(sim.Newest)
	of := w.s.super.root
	if !used || of.pages != 2 {
		t.Fatalf("a checkpoint of %d pages was used: %v", of.pages, used)
	}
	for _, at := range []int64{0, 20, 100, blockSize, blockSize + 60} {
		for _, with := range [][]byte{[]byte("varve!!!"), make([]byte, blockSize-at%blockSize)} {
			s, used := w.openClone(sim.Newest, func(d *sim.Disk) error {
				d.Poke(directoryName(of.generation), at, with)
				return nil
			})
			if used || s.stat.indexErrors.Get() != 1 || !slices.Equal(story(t, s), story(t, whole)) {
				t.Errorf("damage at %d: the checkpoint was used: %v; or the index differs", at, used)
			}
		}
	}
}

// checkpointed is a world with two checkpoints.
func checkpointed(t *testing.T) *world {
	w := newWorld(t, "damage", 5, blockSize)
	for i := range 40 {
		id := chunk.ID(1 + i%5)
		w.must(w.write(Write{Chunk: id, Version: 1, Create: true, Off: uint32(i%7) * 4096, Data: w.fill(3000 + i*100)}))
		if i%15 == 14 {
			w.must(w.s.Sync([]chunk.ID{1, 2, 3, 4, 5}))
			w.must(w.s.checkpoints.take(false))
		}
	}
	w.must(w.s.Sync([]chunk.ID{1, 2, 3, 4, 5}))
	return w
}

// TestSealDamagedBehindCheckpoint: with a checkpoint a start does not read the seals that it lists. Then a part of the log turns
// out to be lost, so that it must, and a seal is damaged, too: the headers that it repeats do.
func TestSealDamagedBehindCheckpoint(t *testing.T) {
	w := checkpointed(t)
	file := func(g *segment, off uint32) {
		w.disk.Poke(g.file.Name(), g.base()+int64(off), []byte("varve!!!"))
	}
	file(w.one(segOpen), 100)
	for _, g := range w.s.segs {
		if g.state == segSealed {
			tr, err := decodeTrailer(w.disk.Peek(g.file.Name(), g.base()+int64(w.s.segSize)-blockSize, blockSize), w.s.segSize)
			if err != nil {
				t.Fatal(err)
			}
			file(g, tr.body+50)
		}
	}
	cfg := w.config(w.disk.Step)
	d := w.disk.CrashClone(sim.Newest)
	cfg.Disk, cfg.step = d, d.Step
	s := mustOpen(t, cfg)
	if s.stat.lost.Get() == 0 {
		t.Error("nothing is lost")
	}
	checkBooks(t, w.name, s)
	for id := range w.chunks {
		if _, ok := s.Stat(id); !ok {
			t.Errorf("chunk %v is gone", id)
		}
	}
}

// TestCheckpointOfBrokenHead: a write has failed, and what it was to hold has not got its new place yet when a
// checkpoint begins.
func TestCheckpointOfBrokenHead(t *testing.T) {
	w := newWorld(t, "broken head", 1, blockSize)
	w.must(w.write(Write{Chunk: 1, Version: 1, Create: true, Data: w.fill(int(w.s.partMax))}))
	w.disk.Drain()
	w.disk.Inject(sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.WriteSync}, Times: 1})
	w.must(w.write(Write{Chunk: 1, Version: 1, Off: blockSize, Data: w.fill(3 * int(w.s.partMax))}))
	for w.s.frames.heads[headBulk].broken == nil {
		if !w.disk.Step() {
			t.Fatal("no write has failed")
		}
	}
	if err := w.s.checkpoints.take(false); err == nil {
		t.Error("the checkpoint counts")
	}
	w.must(w.s.Sync([]chunk.ID{1}))
	w.compare()
	w.restart(sim.Newest)
}

// TestCheckpointNoRoom: a file system without room for a checkpoint costs only that.
func TestCheckpointNoRoom(t *testing.T) {
	d := sim.New(sim.Config{Capacity: superFile + 16*256<<10 + 4096})
	cfg := smallConfig(d)
	cfg.Limit = 16 * 256 << 10
	s := mustOpen(t, cfg)
	for id := range chunk.ID(50) {
		tk, err := s.Write(Write{Chunk: id + 1, Version: 1, Create: true, Data: fill(20000, uint64(id))})
		if err == nil {
			err = tk.Wait()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	made := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.segs)
	}
	for deadline := time.Now().Add(time.Minute); made() < 16; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the second container is not made")
		}
	}
	if err := s.checkpoints.take(false); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("checkpoint without room: %v", err)
	}
	if _, err := s.Write(Write{Chunk: 1, Version: 1, Data: fill(100, 1)}); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}
