package segment

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/segment/internal/iosched"
	"github.com/varvefs/varve/status"
)

// spindle is a store on a hard disk, driven by hand. Its segments and frames are an eighth of the usual size.
type spindle struct {
	*Manual
	t    *testing.T
	disk *sim.Disk
	want map[chunk.ID][]byte
}

const (
	spindlePart = 128 << 10
	spindleRun  = runParts * spindlePart
)

func newSpindle(t *testing.T, m engine.Medium) *spindle {
	d := sim.New(sim.Config{Seed: 1, Mode: sim.Manual})
	s, err := OpenManual(Config{Disk: d, Medium: m, SegmentSize: 8 << 20, Limit: 1 << 30, Create: &testIdentity, Log: testLog}, d.Step)
	if err != nil {
		t.Fatal(err)
	}
	s.partMax, s.frameMax = spindlePart, headerSize+spindlePart+blockSize
	return &spindle{Manual: s, t: t, disk: d, want: make(map[chunk.ID][]byte)}
}

func (p *spindle) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *spindle) put(id chunk.ID, off, n int) Ticket {
	p.t.Helper()
	data := fill(n, uint64(id)<<40+uint64(off)<<8+uint64(n%255))
	p.want[id] = append(p.want[id], make([]byte, max(0, off+n-len(p.want[id])))...)
	copy(p.want[id][off:], data)
	tk, err := p.Write(Write{Chunk: id, Version: 1, Create: true, Off: uint32(off), Data: data})
	p.must(err)
	return tk
}

func (p *spindle) get(id chunk.ID, off, n int) {
	p.t.Helper()
	buf := make([]byte, n)
	_, err := p.Read(id, 1, 1, uint32(off), buf, nil)
	if p.must(err); !bytes.Equal(buf, p.want[id][off:off+n]) {
		p.t.Fatalf("chunk %v: %d bytes at %d differ", id, n, off)
	}
}

// inTurns calls do for each part of the first bytes of some chunks, one part of each after the other.
func inTurns(chunks, bytes int, do func(id chunk.ID, off, n int)) (ids []chunk.ID) {
	for id := range chunk.ID(chunks) {
		ids = append(ids, id+1)
	}
	for off := 0; off < bytes; off += spindlePart {
		for _, id := range ids {
			do(id, off, spindlePart)
		}
	}
	return ids
}

func (p *spindle) streams(chunks, bytes int) {
	p.must(p.Sync(inTurns(chunks, bytes, func(id chunk.ID, off, n int) { p.put(id, off, n) })))
}

// ops returns what the disk does meanwhile.
func (p *spindle) ops(do func()) sim.Stats {
	a := p.disk.Stats()
	do()
	b := p.disk.Stats()
	return sim.Stats{Reads: b.Reads - a.Reads, Writes: b.Writes - a.Writes, Syncs: b.Syncs - a.Syncs,
		BytesRead: b.BytesRead - a.BytesRead, BytesWritten: b.BytesWritten - a.BytesWritten}
}

func TestStreamsLieTogether(t *testing.T) {
	const streams, runs = 4, 4
	const total = streams * runs * spindleRun
	p := newSpindle(t, engine.HDD)
	before := p.disk.Work()
	p.streams(streams, runs*spindleRun)
	if w := p.disk.Work().Since(before); w.Flushes > 10 || w.BytesWritten > total+total/20 {
		t.Errorf("%d frames cost %+v", total/spindlePart, w)
	}
	if p.Load() != 0 {
		t.Errorf("a load of %v when all is durable", p.Load())
	}
	// Each stream: its first part, and a read for each run, or two where a segment ends.
	if n := p.ops(func() { inTurns(streams, runs*spindleRun, p.get) }); n.Reads > streams*(runs+3) || n.BytesRead > total+total/20 {
		t.Errorf("%d runs are read with %+v", streams*runs, n)
	}
	if p.ahead.shared.bytes != 0 || p.Load() != 0 {
		t.Errorf("%d bytes stay in prefetches, the load is %v", p.ahead.shared.bytes, p.Load())
	}
}

func TestRunsAreReadInAnyOrder(t *testing.T) {
	const runs = 32
	p, rnd := newSpindle(t, engine.HDD), rand.New(rand.NewPCG(1, 1))
	p.streams(1, runs*spindleRun)
	n := p.ops(func() { // one part of each run
		for _, run := range rnd.Perm(runs) {
			p.get(1, run*spindleRun+spindlePart, spindlePart)
		}
	})
	if n.BytesRead > 2*runs*spindlePart {
		t.Errorf("%d parts at random are read with %+v", runs, n)
	}
	p.dropCache()
	clear(p.ahead.runs[:])
	n = p.ops(func() {
		for run := range runs {
			for _, part := range rnd.Perm(runParts) {
				p.get(1, run*spindleRun+part*spindlePart, spindlePart)
			}
		}
	})
	if n.Reads > runs+runs/2 || n.BytesRead > (runs+2)*spindleRun {
		t.Errorf("%d runs are read with %+v", runs, n)
	}
}

// TestFailedFlush: one failure costs the segment of its frames, and no other.
func TestFailedFlush(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	p.streams(1, spindlePart)
	p.disk.Inject(sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.Sync}, Times: 1})
	p.streams(2, spindleRun)
	if p.frames.retired != 1 || p.frames.faults != 1 {
		t.Errorf("%d segments retired for %d faults", p.frames.retired, p.frames.faults)
	}
	p.reopen()
	inTurns(2, spindleRun, p.get)
}

func TestGatheringIsBounded(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	p.gathered.budget = 2 * spindleRun
	inTurns(20, spindleRun/2, func(id chunk.ID, off, n int) {
		p.put(id, off, n)
		if info, _ := p.Stat(id); int(info.Length) != off+n || int(info.Writes) != off/n+1 || p.gathered.bytes > p.gathered.budget {
			t.Fatalf("chunk %v is %+v after a write at %d, %d bytes are gathered", id, info, off, p.gathered.bytes)
		}
	})
	if p.Load() == 0 {
		t.Error("no load")
	}
	for range 5 { // no caller waits
		p.Keep()
		p.disk.Drain()
	}
	if p.Load() != 0 || p.gathered.bytes != 0 {
		t.Errorf("after five seconds the load is %v, with %d bytes gathered", p.Load(), p.gathered.bytes)
	}
	inTurns(20, spindleRun/2, p.get)
}

func TestCloseLogsWhatIsGathered(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	inTurns(2, spindleRun/2, func(id chunk.ID, off, n int) { p.put(id, off, n) })
	p.must(p.Close())
	p.reopen()
	inTurns(2, spindleRun/2, p.get)
}

// reopen cuts the power, and opens what is left as an SSD.
func (p *spindle) reopen() {
	p.disk = p.disk.Crash(sim.Oldest)
	var err error
	p.Manual, err = OpenManual(Config{Disk: p.disk, Limit: 1 << 30}, p.disk.Step)
	p.must(err)
}

func TestOverwrittenChunkIsReadOverGaps(t *testing.T) {
	const size = 8 * spindleRun
	p := newSpindle(t, engine.HDD)
	p.streams(1, size)
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(size / blockSize)[:size/blockSize/10] {
		p.put(1, i*blockSize, blockSize)
	}
	p.must(p.Sync([]chunk.ID{1}))
	if n := p.ops(func() { inTurns(1, size, p.get) }); n.Reads > 25 || n.BytesRead > size+size/4 {
		t.Errorf("%d bytes in 400 extents are read with %+v", size, n)
	}
}

func (p *spindle) smallFiles(n int) {
	for id := range chunk.ID(n) {
		p.put(id+1, 0, 6000)
	}
	p.must(p.Sync([]chunk.ID{chunk.ID(n)}))
}

func TestNeighboursAreReadAlong(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	p.smallFiles(1000)
	n := p.ops(func() {
		for id := range chunk.ID(1000) {
			p.get(id+1, 0, 6000)
		}
	})
	if n.Reads > 10 || n.BytesRead > uint64(p.segs[0].end+p.segs[1].end)/20*21 {
		t.Errorf("1000 files are read with %+v", n)
	}
	n = p.ops(func() { // no neighbour is needed
		for i := range 100 {
			p.dropCache()
			p.get(chunk.ID(i*7+1), 0, 6000)
		}
	})
	if n.BytesRead > 100*3*nearLeast {
		t.Errorf("100 single files are read with %+v", n)
	}
}

func TestCachedBytesAreChecked(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	p.smallFiles(10)
	p.get(1, 0, 6000)
	p.ahead.shared.cache.Put(p.ahead.shared.key(p.segs[0]), 0, make([]byte, p.segs[0].end))
	p.get(2, 0, 6000) // from the disk again
	p.dropCache()
	list, _, err := p.Places(5, 1, 1, 0, 6000, 1, nil, nil)
	p.must(err)
	p.disk.Flip(list[0].File.Name(), list[0].At+10, 1)
	p.get(4, 0, 6000)
	if _, err := p.Read(5, 1, 1, 0, make([]byte, 6000), nil); !errors.Is(err, status.Corrupt) {
		t.Errorf("a damaged neighbour reads with %v", err)
	}
}

func TestZerosGoWithSmallFrames(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	n := p.ops(func() {
		for i := range 64 {
			p.must(p.put(1, i*blockSize, blockSize).Wait())
		}
	})
	if frames := uint64(64 * 2 * blockSize); n.Writes != 64 || n.Syncs != 0 || n.BytesWritten < frames*3/2 || n.BytesWritten > 3*frames {
		t.Errorf("64 synced blocks cost %+v", n)
	}
	p.get(1, 0, 64*blockSize)
	if p.prepareOne() {
		t.Error("a segment of a hard disk is filled with zeros")
	}
}

func TestNoZerosForStreams(t *testing.T) {
	p := newSpindle(t, engine.SSD)
	p.partMax, p.frameMax = 1<<20, headerSize+1<<20+blockSize
	for off := 0; off < 8<<20; off += 128 << 10 { // too small for the bulk head
		p.put(1, off, 128<<10)
	}
	p.must(p.Sync([]chunk.ID{1}))
	if p.prepareOne() {
		t.Error("a segment is filled with zeros for large frames")
	}
}

func TestScrubberReadsLargePieces(t *testing.T) {
	for _, m := range []engine.Medium{engine.SSD, engine.HDD} {
		p := newSpindle(t, m)
		p.smallFiles(1000)
		n := p.ops(func() { p.scrub.scrubSegment(0, func(int) bool { return true }) })
		if got := p.stat.scrubbed.Get(); n.Reads > 100 || got < 800*6000 {
			t.Errorf("%v: %d bytes of small chunks are scrubbed with %+v", m, got, n)
		}
	}
}

func TestScrubberSaysThatItIsLate(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	for _, c := range []struct{ late, want time.Duration }{{time.Hour, 0}, {20 * time.Hour, 20 * time.Hour}, {10 * time.Hour, 10 * time.Hour}, {time.Hour, 0}} {
		if p.scrub.scrubLate(c.late, 168*time.Hour); p.Scrubbed().Behind != c.want {
			t.Errorf("late by %v: behind by %v", c.late, p.Scrubbed().Behind)
		}
	}
}

func TestCleanerReadsRuns(t *testing.T) {
	p := newSpindle(t, engine.HDD)
	p.smallFiles(1500)
	for id := chunk.ID(1); id <= 1500; id += 2 {
		p.must(p.Expire(id, 1))
	}
	p.picker.evict(p.segs[0])
	if n := p.ops(func() { p.cleaner.clean() }); p.stat.cleaned.Get() != 1 || n.Reads > 12 {
		t.Errorf("%d segments are emptied with %+v", p.stat.cleaned.Get(), n)
	}
	p.get(2, 0, 6000)
}

// What counts as needed and is never taken would leave the cleaner no room for its next run.
func TestSharedExtentsAreNeededOnce(t *testing.T) {
	g := new(segment)
	of := func(from, to uint32) span { return span{g: g, from: from, to: to, needed: int(to - from)} }
	for want, spans := range map[int][]span{
		8192:  {of(0, 4096), of(8192, 12288), of(0, 4096), of(8192, 12288), of(0, 4096)},
		12288: {of(0, 8192), of(4096, 12288)},
	} {
		if runs, _ := join(spans, 4096, 1<<20); len(runs) != 1 || runs[0].needed != want {
			t.Errorf("%d runs, of whose first %d bytes are needed; want one with %d", len(runs), runs[0].needed, want)
		}
	}
}

func TestBusyIsNotSlow(t *testing.T) {
	now, second := time.Now(), iosched.Nanos(time.Second)
	h := health{enter: slowAfter, moved: now}
	if h.late(now, 4*time.Second, second) {
		t.Error("an operation behind a second of work is slow after four")
	}
	if !h.late(now, 4*time.Second, second/100) {
		t.Error("an operation that was alone is not slow after four seconds")
	}
	if !h.late(now.Add(3*time.Second), 3*time.Second, 10*second) {
		t.Error("a queue excuses a disk that completes nothing")
	}
}

// TestHardDiskBusy runs all that takes turns at once, with real goroutines.
func TestHardDiskBusy(t *testing.T) {
	cfg := smallConfig(sim.New(sim.Config{Seed: 1}))
	cfg.Medium, cfg.Scrub, cfg.SlowAfter = engine.HDD, 10*time.Millisecond, 20*time.Millisecond
	s := mustOpen(t, cfg)
	s.mu.Lock()
	s.gathered.budget, s.ahead.shared.buffers = 512<<10, 1<<20
	s.mu.Unlock()
	var wg sync.WaitGroup
	for id := range chunk.ID(4) {
		wg.Go(func() {
			for round := range 12 {
				if err := streamRound(s, id+1, round); err != nil {
					t.Errorf("chunk %v, round %d: %v", id+1, round, err)
					return
				}
			}
		})
	}
	wg.Wait()
	checkBooks(t, "busy", s)
	if err := s.Close(); err != nil || s.Scrubbed().Found != 0 {
		t.Errorf("close: %v, %d damages", err, s.Scrubbed().Found)
	}
}

// streamRound writes a chunk as a stream or as a copy, and reads it back.
func streamRound(s *Store, id chunk.ID, round int) (err error) {
	data, part := fill(640<<10, uint64(round)<<8+uint64(id)), int(s.partMax)
	imp, err := s.Begin(id, 1)
	if err != nil {
		return err
	}
	defer imp.Abort()
	for off := 0; off < len(data) && err == nil; off += part {
		if round%3 == 1 {
			err = imp.Write(uint32(off), data[off:off+part], nil)
		} else {
			_, err = s.Write(Write{Chunk: id, Version: 1, Create: true, Off: uint32(off), Data: data[off : off+part]})
		}
	}
	switch round % 3 {
	case 1:
		err = errors.Join(err, imp.Commit())
	case 2:
		err = errors.Join(err, s.Sync([]chunk.ID{id}))
	}
	got := make([]byte, len(data))
	for off := 0; off < len(data) && err == nil; off += part {
		_, err = s.Read(id, 1, 1, uint32(off), got[off:off+part], nil)
	}
	if err == nil && !bytes.Equal(got, data) {
		return errors.New("it reads wrong")
	}
	return err
}

// killedAtFlush returns what a process has left that was killed before its n-th flush, while it wrote chunk 1.
func killedAtFlush(t *testing.T, n int) *spindle {
	p := newSpindle(t, engine.HDD)
	p.step = func() bool {
		if !p.disk.Step() {
			runtime.Goexit()
		}
		return true
	}
	stall := p.disk.Inject(sim.Fault{Effect: sim.Stall, Kinds: []engine.Kind{engine.Sync}, Skip: n, Times: 1})
	var process sync.WaitGroup
	process.Go(func() {
		for off := 0; stall.Hits() == 0; off += spindlePart {
			if p.put(1, off, spindlePart); (off+spindlePart)%(3*spindleRun) == 0 {
				p.must(p.Sync([]chunk.ID{1}))
			}
		}
	})
	process.Wait()
	return p
}

// The last batch of a killed process is in a cache, with a seal at times. The next process vouches for it.
func TestPowerCutAfterAKill(t *testing.T) {
	for n := range 12 {
		p := killedAtFlush(t, n)
		var err error
		p.Manual, err = OpenManual(Config{Disk: p.disk, Medium: engine.HDD, Limit: 1 << 30}, p.disk.Step)
		p.must(err)
		info, _ := p.Stat(1)
		if p.must(p.Sync([]chunk.ID{1})); info.Length == 0 {
			t.Fatalf("flush %d: the process has left no frame", n)
		}
		p.reopen()
		p.get(1, 0, int(info.Length))
	}
}

func TestNoStartWithoutAFlush(t *testing.T) {
	p := killedAtFlush(t, 0)
	p.disk.Inject(sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.Sync}})
	if _, err := OpenManual(Config{Disk: p.disk, Medium: engine.HDD, Limit: 1 << 30}, p.disk.Step); !errors.Is(err, syscall.EIO) {
		t.Errorf("the store opens with the error %v", err)
	}
}
