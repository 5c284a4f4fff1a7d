package segment

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/segment/internal/blobs"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
)

// idle lets so many ticks pass without a caller.
func idle(s *Store, d *sim.Disk, ticks int) {
	for range ticks {
		d.Drain()
		s.tick(1)
	}
	d.Drain()
}

// TestCrashDuringReuse cuts the power while passes of several victims run, while their segments are written again,
// and while an idle store trims, cleans and defragments.
func TestCrashDuringReuse(t *testing.T) {
	t.Parallel()
	var several, trimmed, defragmented uint64
	for run := range seeds.Of(t, seeds.Count(4, 24)) {
		w := newWorld(t, fmt.Sprintf("reuse, seed %d", run), run, 512)
		w.segments, w.medium, w.cache = 32, engine.Medium(run%2), [...]int64{1000, 0, 1, 1000}[run%4]
		w.restart(sim.Newest)
		w.onStep = func() {
			odds, victims := 60, 0
			for _, g := range w.s.segs {
				if g.state == segCleaning {
					odds, victims = 6, victims+1
				}
			}
			if w.s.sched.idle() {
				odds = 6
			}
			if victims > 1 {
				several++
			}
			if w.rnd.IntN(odds) == 0 {
				w.crash(sim.Random(w.rnd.Uint64()), 0)
			}
		}
		for round := range 3 {
			for range 60 {
				w.overwrite()
			}
			if round == 1 {
				for id := range chunk.ID(12) {
					w.delete(id + 3)
				}
			}
			idle(w.s, w.disk, defragRest+1)
			if w.medium == engine.HDD {
				w.s.defrag.noted, w.s.defrag.seeks, w.s.defrag.credit = map[chunk.ID]uint64{1: 0}, 1, 1
			}
			for w.s.keepOnce() || w.s.checkpoints.take(false) == nil && w.s.trimOne() {
			}
			w.s.prepareOne()
			w.s.sched.calm = 0
			w.crash(sim.Random(w.rnd.Uint64()), 1)
		}
		w.check(w.s, true)
		trimmed, defragmented = trimmed+w.s.stat.trimmed.Get(), defragmented+w.s.stat.defragmented.Get()
	}
	if (several == 0 || trimmed == 0 || defragmented == 0) && !seeds.Replay() {
		t.Errorf("%d steps of passes with several victims, %d segments trimmed, %d chunks defragmented", several, trimmed, defragmented)
	}
}

// overwrite changes one of some chunks, which fill more than half of the store. Blocks of the first one are scattered.
func (w *world) overwrite() {
	id, off, n := chunk.ID(3+w.rnd.IntN(18)), uint32(w.rnd.IntN(4))*w.s.partMax, 2*int(w.s.partMax)
	switch w.rnd.IntN(12) {
	case 0:
		w.delete(id)
		return
	case 1:
		w.delete(2)
		w.clone(1, 2)
		return
	case 2, 3, 4:
		id, off, n = 1, uint32(w.rnd.IntN(modelSize/1024))*1024, 1024
	}
	v := max(w.history(id).last().version, 1)
	err := w.write(Write{Chunk: id, Version: v, Create: true, Off: off, Data: w.fill(n)})
	if err != nil && !errors.Is(err, status.NoSpace) {
		w.fatal("%v", err)
	}
}

// halfDead writes chunks of three parts until so many segments are full, and deletes every other.
func (p *spindle) halfDead(segments int) (kept []chunk.ID) {
	var gone []chunk.ID
	for id := chunk.ID(1); int(p.index.live) < segments*int(p.segSize); id++ {
		for off := 0; off < 3*spindlePart; off += spindlePart {
			p.put(id, off, spindlePart)
		}
		if p.must(p.Sync([]chunk.ID{id})); id%2 == 0 {
			gone = append(gone, id)
		} else {
			kept = append(kept, id)
		}
	}
	p.must(p.Delete(gone))
	return kept
}

// TestMovedBytesOutliveTheCache: while the cleaner waits for its head, readers may take the read cache for themselves.
func TestMovedBytesOutliveTheCache(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	kept := p.halfDead(2)
	p.step = func() bool {
		p.dropCache()
		return p.disk.Step()
	}
	p.picker.evict(p.segs[0])
	p.frames.batches.frames = maxFlight
	if !p.cleaner.clean() || p.segs[0].state != segFree {
		t.Fatal("the segment is not emptied")
	}
	for _, id := range kept {
		p.get(id, 0, 3*spindlePart)
	}
}

func TestOnlyAnIdleHardDiskCleansAhead(t *testing.T) {
	for _, m := range []engine.Medium{engine.HDD, engine.SSD} {
		p := newSpindle(t, m)
		p.halfDead(4)
		p.maxSegments = len(p.segs)
		for p.freeSegments() > p.lowWater() { // as if the others were full
			p.free.pick(false).state = segBad
		}
		p.maxSegments += 18 // raises highWater
		p.free.announcing -= 18
		if p.cleaner.clean() {
			t.Errorf("%v: a busy store cleans without need", m)
		}
		idle(p.Store, p.disk, idleTicks+1)
		for p.cleaner.clean() {
		}
		if got := p.freeSegments() >= p.highWater(); got != (m == engine.HDD) {
			t.Errorf("%v: %d segments are free after a rest, %d are aimed at", m, p.freeSegments(), p.highWater())
		}
	}
}

func TestDefragmentationKeepsSnapshotsShared(t *testing.T) {
	const size, block = 8 * spindleRun, 16 << 10
	p := newSpindle(t, engine.HDD)
	live := chunk.ID(2)
	for off := 0; off < size; off += spindlePart {
		p.put(live, off, spindlePart)
	}
	for i := range 64 {
		p.put(live, i*7919%(size/block)*block, block)
		for range 2 { // others write in between
			p.put(9, 0, spindlePart-blockSize)
		}
		if i == 31 {
			p.must(p.Clone(2, 1, 1, 1))
			p.want[1], live = bytes.Clone(p.want[2]), 1
		}
	}
	p.must(p.Sync([]chunk.ID{1, 9}))
	p.mu.Lock()
	for i := range p.frames.heads {
		if h := &p.frames.heads[i]; h.seg != nil && h.open == nil {
			p.frames.roll(h, 0)
		}
	}
	p.unlock()
	reads := func() uint64 {
		p.dropCache()
		return p.ops(func() { inTurns(1, size, p.get) }).Reads
	}
	scattered, used := reads(), p.Space().Used
	idle(p.Store, p.disk, defragRest+1)
	for p.Keep() {
	}
	p.disk.Drain()
	if now := reads(); now > 14 || scattered < 40 || p.Space().Used > used+used/100 {
		t.Errorf("%d reads instead of %d; %d bytes are used instead of %d", now, scattered, p.Space().Used, used)
	}
	checkBooks(t, "defragmented", p.Store)
	p.reopen()
	inTurns(2, size, p.get)
}

// TestTrimLeavesTheMarks: a trim and the zeros that follow it may not reach the medium, and then only the marks disown
// the old frames.
func TestTrimLeavesTheMarks(t *testing.T) {
	p := newSpindle(t, engine.SSD)
	p.must(p.Delete(p.halfDead(3)))
	for p.Keep() {
	}
	p.checkpoints.resident.segments = 0
	p.must(p.checkpoints.take(false))
	if p.trimOne() {
		t.Error("a busy disk is trimmed")
	}
	idle(p.Store, p.disk, idleTicks+1)
	for p.trimOne() {
	}
	g := p.segs[0]
	if !g.trimmed || !blank(p.disk.Peek(containerName(0), blockSize, blockSize)) {
		t.Fatalf("segment 0 is %v, and not trimmed", g.state)
	}
	p.must(p.scrub.checkMarks(g))
	lsn := p.disk.Peek(containerName(0), 0, blockSize)
	if p.must(p.zeroFill(g, true)); !bytes.Equal(lsn, p.disk.Peek(containerName(0), 0, blockSize)) {
		t.Error("the zeros have covered a mark")
	}
}

func TestSegmentIsTrimmedOnce(t *testing.T) {
	p := newSpindle(t, engine.SSD)
	p.must(p.Delete(p.halfDead(3)))
	for p.Keep() {
	}
	p.checkpoints.resident.segments = 0
	p.must(p.checkpoints.take(false))
	idle(p.Store, p.disk, idleTicks+1)
	for p.trimOne() {
	}
	for _, whole := range []bool{false, true} {
		p.checkpoints.rewrite = whole
		p.must(p.checkpoints.take(false))
		p.reopen()
		if idle(p.Store, p.disk, idleTicks+1); p.trimOne() || !p.segs[0].trimmed {
			t.Errorf("a start forgets what was trimmed; new directory: %v", whole)
		}
	}
}

// unreserving is a file system of 1 GiB in which space that was never written counts as free, as in ZFS.
type unreserving struct{ engine.Disk }

func (unreserving) Space() (total, free uint64, err error) { return 1 << 30, 1 << 30, nil }

func TestUnreservedSpaceCountsOnce(t *testing.T) {
	p := newSpindle(t, engine.SSD)
	p.limit, p.Store.disk = 0, unreserving{p.disk}
	for range 8 {
		p.must(p.grow())
	}
	if p.must(p.measure()); p.maxSegments*int(p.segSize) > 1<<30 {
		t.Errorf("room for %d segments of %d bytes in 1 GiB", p.maxSegments, p.segSize)
	}
}

func TestCleanerFillsSegments(t *testing.T) {
	p := newSpindle(t, engine.SSD)
	kept := p.halfDead(4)
	for n := range 3 {
		p.picker.evict(p.segs[n])
		p.cleaner.clean()
	}
	p.disk.Drain()
	i := slices.IndexFunc(p.segs, func(g *segment) bool { return g.state == segSealed && g.head == headClean })
	if i < 0 || p.segSize-p.segs[i].end > 8*blockSize+p.splitLeast() {
		t.Errorf("the cleaner's segment %d is not full", i)
	}
	for _, id := range kept {
		p.get(id, 0, 3*spindlePart)
	}
}

// TestDamageSpoilsOneVictim: the others of its pass become free.
func TestDamageSpoilsOneVictim(t *testing.T) {
	p := newSpindle(t, engine.SSD)
	kept := p.halfDead(3)
	p.must(p.Delete(kept[1:]))
	p.disk.Flip(containerName(0), headerSize+10, 1)
	p.segs[0].live, p.index.inexact = p.cheap()-1, true // it counts as dead
	p.picker.note(p.segs[0])
	for p.cleaner.clean() {
	}
	if a, b, c := p.segs[0].state, p.segs[1].state, p.segs[2].state; a != segBad || b != segFree || c != segFree {
		t.Errorf("the segments are %v, %v and %v", a, b, c)
	}
}

func TestBackgroundSyncsAreNotInteractive(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	p.put(1, 0, 6000)
	p.tick(1)
	if p.must(p.Sync([]chunk.ID{1})); p.sched.queue.Interactive(p.sched.now()) {
		t.Error("a sync that comes a second after its write shortens the batches")
	}
	p.put(2, 0, 6000)
	if p.must(p.Sync([]chunk.ID{2})); !p.sched.queue.Interactive(p.sched.now()) {
		t.Error("one that follows at once does not")
	}
}

func TestSurveyOfALargeTable(t *testing.T) {
	s := new(Store)
	for n := range uint32(3*surveySlice + 7) {
		s.segs = append(s.segs, &segment{n: n, state: segSealed, live: int64(n * 7919 % (3*surveySlice + 7))})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	best := (&picker{s: s}).survey(100, func(g *segment) float64 { return -float64(g.live) })
	for i, g := range best {
		if g.live != int64(i) || len(best) != 100 {
			t.Fatalf("number %d of %d has %d live bytes", i, len(best), g.live)
		}
	}
}

func TestChunkList(t *testing.T) {
	for _, ids := range [][]chunk.ID{nil, {}, {1}, {5, 6, 900}, {1<<64 - 1}, {1 << 40, 1 << 50, 1 << 60}, make([]chunk.ID, 300)} {
		var g segment
		if g.setList(blobs.Place{}, ids); !slices.Equal(g.chunks(), ids) || g.inLog() != (ids != nil) || g.place().Size != 0 {
			t.Errorf("%v became %v", ids, g.chunks())
		}
		at := blobs.Place{File: 1, Off: 2, Size: 3}
		if g.setList(at, nil); g.chunks() != nil || g.place() != at {
			t.Errorf("%v stay beside their place %v", g.chunks(), g.place())
		}
	}
}

func TestLargeDiskHoldsData(t *testing.T) {
	const size = 20e12
	s, err := Open(Config{Disk: sim.New(sim.Config{Capacity: size}), Medium: engine.HDD, Create: &testIdentity})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if data := float64(s.Space().Total) * (1 << 20) / float64(wholeCost(256)); data < 0.93*size {
		t.Errorf("%.2f %% of the disk hold data", 100*data/size)
	}
}

// TestManySharers: their entries take more segments than are at hand, or than are left.
func TestManySharers(t *testing.T) {
	const blocks, clones = 7, 1400
	d := sim.New(sim.Config{Seed: 1, Mode: sim.Manual})
	s, err := OpenManual(Config{Disk: d, SegmentSize: minSegment, ContainerSegments: 4, Limit: 400 * minSegment,
		Create: &testIdentity, Log: testLog}, d.Step)
	p := &spindle{Manual: s, t: t, disk: d, want: make(map[chunk.ID][]byte)}
	p.must(err)
	for i := range blocks {
		p.must(p.put(1, i*blockSize, blockSize).Wait())
	}
	for id := range chunk.ID(clones) {
		p.must(p.Clone(1, 1, id+2, 1))
	}
	g := p.segs[p.index.all(p.index.find(1).extents())[0].seg]
	most := p.maxSegments
	p.maxSegments = len(p.segs)
	v := selection{s: p.Store, most: 1}
	if v.add(g); len(v.list) > 0 {
		t.Errorf("it is picked with %d free segments", p.freeSegments())
	}
	p.maxSegments, p.inKeep = most, true
	if p.picker.evict(g); !p.cleaner.clean() || g.state != segFree {
		t.Errorf("the segment is %v", g.state)
	}
	p.get(1, 0, blocks*blockSize)
}
