package segment

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
)

// largeWorld has room for so many segments, and a cache that is too small.
func largeWorld(t *testing.T, segments int) *world {
	w := &world{t: t, name: t.Name(), rnd: rand.New(rand.NewPCG(1, 99)), chunks: make(map[chunk.ID]*history), met: metrics.NewSet(), cache: 2000, segments: segments,
		disk: sim.New(sim.Config{Mode: sim.Manual, Grain: blockSize})}
	w.open()
	return w
}

// populate writes n chunks from first on, each about half a segment, and lets the keeper work.
func (w *world) populate(first chunk.ID, n int) {
	for id := first; id < first+chunk.ID(n); id++ {
		w.must(w.write(Write{Chunk: id, Version: 1, Create: true, Data: w.fill(3 * int(w.s.partMax))}))
		w.disk.Drain()
		for w.s.keepOnce() {
		}
	}
}

// counted is a disk that counts the reads of containers.
type counted struct {
	engine.Disk
	reads int
}

type countedFile struct {
	engine.File
	disk *counted
}

func (d *counted) Open(name string) (engine.File, error) {
	f, err := d.Disk.Open(name)
	if _, ok := containerNumber(name); ok && err == nil {
		f = countedFile{f, d}
	}
	return f, err
}

func (f countedFile) ReadAt(b []byte, off int64) error {
	f.disk.reads++
	return f.File.ReadAt(b, off)
}

// readsAtStart is how often a start after a power cut reads from the log.
func (w *world) readsAtStart() int {
	d := w.disk.CrashClone(sim.Newest)
	cfg, c := w.config(d.Step), &counted{Disk: d}
	cfg.Disk = c
	s, err := Open(cfg)
	w.must(err)
	reads := c.reads
	w.check(s, true)
	return reads
}

// TestStartReadsTheTail: a start does not look at more segments because more is stored, or because more are free; and
// a checkpoint after a small change is small.
func TestStartReadsTheTail(t *testing.T) {
	t.Parallel()
	w := largeWorld(t, 900)
	w.populate(1, 900)
	if n := w.readsAtStart(); n > 250 {
		t.Errorf("%d reads of %d segments", n, len(w.s.segs))
	}
	for id := range chunk.ID(800) {
		w.delete(id + 1)
	}
	w.disk.Drain()
	for w.s.keepOnce() {
	}
	w.must(w.s.checkpoints.take(true))
	if n := w.readsAtStart(); n > 80 || len(w.s.free.spare) < 300 {
		t.Errorf("%d reads with %d spare segments", n, len(w.s.free.spare))
	}
	w.must(w.write(Write{Chunk: 850, Version: 1, Data: w.fill(100)}))
	w.disk.Drain()
	before := w.s.Work(time.Time{}).Writes.Bytes
	w.must(w.s.checkpoints.take(false))
	if n := w.s.Work(time.Time{}).Writes.Bytes - before; n > 4*blockSize {
		t.Errorf("a checkpoint after one write has %d bytes", n)
	}
}

// TestSpareSegments cuts the power while segments are emptied and used again that the checkpoint has vouched for.
func TestSpareSegments(t *testing.T) {
	w := largeWorld(t, 80)
	w.populate(1, 70)
	w.must(w.s.checkpoints.take(true))
	w.onStep = func() {
		if w.rnd.IntN(25) == 0 {
			w.crash(sim.Random(w.rnd.Uint64()), 0)
		}
	}
	for id := range chunk.ID(64) {
		w.delete(id + 1)
	}
	w.populate(100, 4)
	w.must(w.s.checkpoints.take(true))
	spare := len(w.s.free.spare)
	w.populate(200, 60)
	if w.compare() == 0 || len(w.s.free.spare) >= spare {
		t.Errorf("%d spare segments of %d are left; or no checkpoint is used", len(w.s.free.spare), spare)
	}
}

// TestChangedUnknown: when the superblock cannot tell which segments have changed, since they are too many or its
// newest copies are damaged, a start looks at all.
func TestChangedUnknown(t *testing.T) {
	for _, how := range []string{"too many", "damaged"} {
		w := largeWorld(t, 60)
		w.populate(1, 20)
		w.must(w.s.checkpoints.take(true))
		w.s.checkpoints.taking = true // no other one is
		if how == "too many" {
			w.must(w.s.changeSuper(func(p *super) { p.root.changed = make([]uint32, changedMost) }))
		}
		for id := range chunk.ID(10) {
			w.delete(id + 1)
		}
		w.disk.Drain()
		if !w.s.cleaner.clean() {
			t.Fatal("nothing is cleaned")
		}
		for i := int64(0); i < 2 && how == "damaged"; i++ {
			w.disk.Poke(superName, (int64(w.s.super.generation%2)*2+i)*superStride+500, []byte("???"))
		}
		s, used := w.openClone(sim.Newest)
		if w.check(s, true); len(s.free.written) != len(w.s.free.written) || !used {
			t.Errorf("%s: the checkpoint is used: %v; %d free segments of %d", how, used, len(s.free.written), len(w.s.free.written))
		}
	}
}

// writeLegacy writes a checkpoint as releases up to 57f912e did, and takes the store's own away, as such a release
// does by writing the superblock.
func (w *world) writeLegacy(generation uint64) {
	s := w.s
	s.mu.Lock()
	w.must(s.frames.settle())
	c := checkpoint{generation: generation, lsn: s.lsn, at: s.lsn, segments: uint32(len(s.segs))}
	var pages [pageImports + 1][]byte
	for _, g := range s.segs {
		if g.durablySealed() {
			pages[pageSegments] = appendIDs(appendAll(pages[pageSegments], g.n, g.frames, g.end), listOf(w.t, s, g))
		}
	}
	for r := range s.index.dir.all() {
		w.must(s.load(r.id))
		b := le.AppendUint64(le.AppendUint64(le.AppendUint64(pages[pageChunks], uint64(r.id)), r.hide), r.base)
		pages[pageChunks] = s.index.appendMap(appendAll(b, uint32(r.version), r.writes, r.attest, r.state, uint32(r.flags&(recAlive|recDead))), &r.body)
	}
	for _, n := range slices.Sorted(maps.Keys(s.imports)) {
		imp := s.imports[n]
		b := le.AppendUint64(le.AppendUint64(pages[pageImports], uint64(imp.id)), n)
		pages[pageImports] = s.index.appendMap(appendAll(b, uint32(imp.version)), &imp.body)
	}
	for i := range s.frames.heads {
		c.durable[i] = s.frames.heads[i].durable
	}
	s.unlock()
	d := sim.New(sim.Config{})
	f, err := d.Create("checkpoint", 16*minSegment)
	w.must(err)
	pw := pageWriter{file: f, do: engine.Do, generation: generation, off: blockSize}
	for kind := pageSegments; kind <= pageImports; kind++ {
		pw.kind, pw.records = uint8(kind), pages[kind]
		w.must(pw.flush())
	}
	c.pages, c.bytes = pw.pages, uint64(pw.off-blockSize)
	b := d.Peek("checkpoint", 0, int(pw.off))
	le.PutUint32(b, magicCheckpoint)
	le.PutUint16(b[4:], formatVersion)
	le.PutUint64(b[16:], s.diskID)
	c.put(b[24:])
	le.PutUint32(b[8:], chunk.Sum(b[:blockSize]))
	w.legacy = append(w.legacy[max(0, len(w.legacy)-1):], b)
}

func appendAll(b []byte, numbers ...uint32) []byte {
	for _, n := range numbers {
		b = le.AppendUint32(b, n)
	}
	return b
}

// asReleased makes a disk what a release up to 57f912e would have left: its checkpoints, and a superblock that says
// nothing of a directory. The files of the index stay, and are stale.
func (w *world) asReleased(d *sim.Disk) error {
	for _, b := range w.legacy {
		name := legacyName(int(le.Uint64(b[24:]) % legacySlots))
		f, err := d.Create(name, int64(len(b)))
		if err != nil {
			return err
		}
		d.Poke(name, 0, b)
		w.must(f.Close())
	}
	f, err := d.Open(superName)
	if err != nil {
		return err
	}
	p, err := readSuper(f)
	p.generation, p.root = p.generation+1, root{}
	return errors.Join(err, p.write(f, d.Step), f.Close())
}

// TestMigration opens stores with legacy checkpoints from any time of random histories, and cuts the power while they
// migrate.
func TestMigration(t *testing.T) {
	t.Parallel()
	runs := 6
	if testing.Short() {
		runs = 2
	}
	for run := range runs {
		w := newWorld(t, fmt.Sprintf("seed %d", run), 2*uint64(run), 512)
		for step := range 240 {
			if w.random(); step%40 == 20 {
				w.writeLegacy(uint64(1 + step/40))
			}
			if step < 20 || step%15 != 0 {
				continue
			}
			seed := w.rnd.Uint64()
			plain, _ := w.openClone(sim.Random(seed), withoutIndex)
			s, used := w.openClone(sim.Random(seed), w.asReleased)
			if got, want := story(t, s), story(t, plain); !used || !slices.Equal(got, want) {
				w.fatal("with a legacy checkpoint (%v) there is\n%s\nthe log alone says\n%s", used, difference(got, want), difference(want, got))
			}
			w.migrate(sim.Random(seed))
		}
	}
}

// migrate opens what a release would have left after a crash, and takes the first checkpoint.
func (w *world) migrate(ch sim.Chooser) {
	d := w.disk.CrashClone(ch)
	w.must(w.asReleased(d))
	cfg := w.config(func() bool {
		if w.rnd.IntN(8) == 0 {
			w.recoverFrom(d.CrashClone(sim.Random(w.rnd.Uint64())), 0)
		}
		return d.Step()
	})
	cfg.Disk = d
	s, err := Open(cfg)
	w.must(err)
	if s.index.dirtyBytes() > w.cache+4096 {
		w.fatal("%d bytes of maps are not on the disk", s.index.dirtyBytes())
	}
	if !s.checkpoints.takeIfDue() {
		w.fatal("no checkpoint is taken")
	}
	if names, _ := filesOf(w.t, d, "checkpoint-"); len(names) > 0 {
		w.fatal("%v are left", names)
	}
	w.recoverFrom(d.CrashClone(sim.Oldest), 0)
}
