package segment

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"sync"
	"syscall"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/status"
)

// hybrid is a spindle with an SSD.
type hybrid struct {
	*spindle
	ssd *sim.Disk
}

func manualDisk() *sim.Disk { return sim.New(sim.Config{Seed: 1, Mode: sim.Manual}) }

func openHybrid(t *testing.T, disk, ssd *sim.Disk, size int64, want map[chunk.ID][]byte) *hybrid {
	t.Helper()
	cfg := Config{Medium: engine.HDD, SegmentSize: 8 << 20, Limit: 1 << 30, Create: &testIdentity, Log: testLog}
	disk.SetMode(sim.Manual) // else the store would not see that an operation is still running
	if ssd != nil {
		ssd.SetMode(sim.Manual)
	}
	onSSD(&cfg, disk, ssd, size, rand.New(rand.NewPCG(1, 1)), func() {})
	s, err := OpenManual(cfg, cfg.step)
	if err != nil {
		t.Fatal(err)
	}
	return &hybrid{&spindle{Manual: s, t: t, disk: disk, want: want}, ssd}
}

func newHybrid(t *testing.T, size int64) *hybrid {
	p := openHybrid(t, manualDisk(), manualDisk(), size, make(map[chunk.ID][]byte))
	for p.Keep() {
	}
	return p
}

// appendSynced appends n blocks to chunk 1, and waits for each.
func (p *hybrid) appendSynced(n int) {
	p.t.Helper()
	for range n {
		p.must(p.put(1, len(p.want[1]), blockSize).Wait())
	}
}

// crashed starts again after a cut of the power, with some SSD.
func (p *hybrid) crashed(ssd *sim.Disk) *hybrid {
	return openHybrid(p.t, p.disk.CrashClone(sim.Oldest), ssd, wal.MinSize, p.want)
}

// whole checks that a store has all of chunk 1, and knows of no loss.
func (p *hybrid) whole() {
	p.t.Helper()
	if p.get(1, 0, len(p.want[1])); (Ledger{p.Store}).LogLost() {
		p.t.Fatal("the log counts as lost")
	}
}

func (p *hybrid) walFile() string {
	names, err := p.ssd.List()
	if err != nil || len(names) != 1 {
		p.t.Fatalf("the SSD has %v, %v", names, err)
	}
	return names[0]
}

func TestSyncsReachTheHardDiskInRuns(t *testing.T) {
	t.Parallel()
	const syncs = 2000
	p := newHybrid(t, 8<<20)
	before := p.disk.Stats()
	p.appendSynced(syncs)
	after := p.disk.Stats()
	if flushes, bytes := after.Syncs-before.Syncs, after.BytesWritten-before.BytesWritten; flushes > syncs/200 || bytes > syncs*blockSize*11/10 {
		t.Errorf("%d syncs cost the hard disk %d flushes and %d bytes", syncs, flushes, bytes)
	}
	if p.wal.device.Stats().Backlog == 0 {
		t.Error("the log has no backlog")
	}
	p.crashed(p.ssd.CrashClone(sim.Oldest)).whole()
	for range 3 {
		p.Keep()
		p.disk.Drain()
	}
	if st := p.wal.device.Stats(); st.Backlog != 0 || st.Written < syncs*blockSize || st.Size != 8<<20 {
		t.Errorf("after a pause: %+v", st)
	}
}

func TestWhatPassesTheWALBy(t *testing.T) {
	t.Parallel()
	for name, do := range map[string]func(p *hybrid) error{
		"stream": func(p *hybrid) error {
			for off := 0; off < 4<<20; off += 1 << 20 {
				p.put(2, off, 1<<20)
			}
			return p.Sync([]chunk.ID{2})
		},
		"stream after a small write": func(p *hybrid) error {
			return p.put(1, blockSize, 1<<20).Wait()
		},
		"direct":  func(p *hybrid) error { return p.synced(Write{Chunk: 1, Version: 1, Data: []byte("x"), Direct: true}) },
		"trim":    func(p *hybrid) error { return p.synced(Write{Chunk: 1, Version: 1, What: WriteTrim, Off: 1}) },
		"version": func(p *hybrid) error { return p.SetVersion(1, 2) },
		"delete":  func(p *hybrid) error { return p.Delete([]chunk.ID{1}) },
		"empty import": func(p *hybrid) error {
			imp, err := p.Begin(1, 2)
			p.must(err)
			return imp.Commit()
		},
		"clone": func(p *hybrid) error { return p.Clone(1, 1, 2, 1) },
	} {
		p := newHybrid(t, 8<<20)
		p.appendSynced(1)
		before := p.ssd.Stats().Writes
		p.must(do(p))
		if p.ssd.Stats().Writes != before {
			t.Errorf("%s: it went to the SSD", name)
		}
	}
}

func (p *hybrid) synced(w Write) error {
	if _, err := p.Write(w); err != nil {
		return err
	}
	return p.Sync([]chunk.ID{w.Chunk})
}

func TestFullWALLeavesSyncsToTheHardDisk(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, wal.MinSize)
	for range 40 {
		p.appendSynced(1)
		p.crashed(p.ssd.CrashClone(sim.Oldest)).whole()
	}
	if n := p.ssd.Stats().Writes; n < 30 || p.wal.device.Err() != nil {
		t.Errorf("%d records were written; %v", n, p.wal.device.Err())
	}
}

func TestSSDFailsWhileTheStoreRuns(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]sim.Fault{
		"dies": {Effect: sim.Fail}, "fills": {Effect: sim.Fail, Err: syscall.ENOSPC}, "hangs": {Effect: sim.Stall},
	} {
		p := newHybrid(t, 1<<20)
		p.appendSynced(3)
		rule := p.ssd.Inject(fault)
		result := errors.New("it is not answered")
		p.put(1, len(p.want[1]), blockSize).Then(func(err error) { result = err })
		for tick := range walHung {
			p.ssd.Drain()
			p.tick(1)
			if p.disk.Drain(); tick >= walLate && result != nil {
				t.Fatalf("the SSD %s: the sync: %v", name, result)
			}
		}
		if rule.Lift(); p.wal.device.Err() == nil {
			t.Fatalf("the SSD %s, and stays in use", name)
		}
		p.Keep()
		p.appendSynced(3)
		p.crashed(nil).whole()
	}
}

func TestDetachWaitsForTheHardDisk(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	p.appendSynced(3)
	p.wal.device.Fail(errors.New("another store has met an error"))
	for p.keepOnce() {
	}
	p.crashed(nil).whole()
}

// TestReplayLeavesLaterWritesAlone has a record with entries of two frames, of which the hard disk has the first.
func TestReplayLeavesLaterWritesAlone(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	p.put(1, 0, 100)
	p.mu.Lock()
	p.frames.close(&p.frames.heads[headSmall])
	first := Ticket{p.frames.heads[headSmall].flight[0]}
	p.unlock()
	p.must(p.put(2, 0, 100).Wait())
	done := false
	p.mu.Lock()
	first.f.then = append(first.f.then, func(error) { done = true })
	p.frames.want(first.f)
	p.unlock()
	p.disk.Drain()
	p.put(1, 0, 1<<20).Then(func(error) {})
	if p.disk.Drain(); !done || p.frames.heads[headSmall].open == nil {
		t.Fatal("the hard disk has neither frame, or both")
	}
	q := p.crashed(p.ssd.CrashClone(sim.Oldest))
	q.whole()
	q.get(2, 0, 100)
}

func TestSSDThatWasLateIsUsedAgain(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	rule := p.ssd.Inject(sim.Fault{Effect: sim.Stall})
	p.put(1, 0, blockSize).Then(func(error) {})
	for range walLate {
		p.tick(1)
	}
	p.appendSynced(2)
	rule.Lift()
	p.ssd.Drain()
	p.disk.Drain()
	before := p.disk.Stats().Writes
	if p.appendSynced(2); p.disk.Stats().Writes != before {
		t.Error("syncs still go to the hard disk")
	}
	p.crashed(p.ssd.CrashClone(sim.Oldest)).whole()
}

func TestLostWALIsNoticed(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	earlierStart := p.ssd.CrashClone(sim.Oldest)
	p.must(p.Close())
	p = openHybrid(t, p.disk, p.ssd, 1<<20, p.want)
	p.appendSynced(2)
	outdated := p.ssd.CrashClone(sim.Oldest)
	p.appendSynced(2)
	p.must(p.SetVersion(1, 1)) // the hard disk has four blocks, and knows of their records
	p.appendSynced(3)
	flipped := p.ssd.CrashClone(sim.Oldest)
	flipped.Flip(p.walFile(), blockSize+5*2*blockSize+1000, 1)
	unreadable := p.ssd.CrashClone(sim.Oldest)
	unreadable.Inject(sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.Read}})
	for name, ssd := range map[string]*sim.Disk{
		"missing": nil, "empty": manualDisk(), "of an earlier start": earlierStart, "outdated": outdated, "damaged": flipped, "unreadable": unreadable,
	} {
		q := p.crashed(ssd)
		if info, _ := q.Stat(1); !(Ledger{q.Store}).LogLost() || info.Writes != 4 {
			t.Fatalf("SSD %s: no loss is noticed, or the chunk is %+v", name, info)
		}
		p.must(q.Close())
		q = q.crashed(nil)
		if !(Ledger{q.Store}).LogLost() {
			t.Fatalf("SSD %s: the loss is forgotten at the next start", name)
		}
		p.must(Ledger{q.Store}.ClearLogLost())
		if s := superOf(t, q.disk); s.format() != formatVersion {
			t.Fatalf("SSD %s: in the end the superblock has %+v", name, s.wal)
		}
	}
	unneeded := p.ssd.CrashClone(sim.Oldest)
	unneeded.Flip(p.walFile(), blockSize+1000, 1)
	p.crashed(unneeded).whole()
}

func TestCleanStopLeavesTheHardDiskWhole(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	if p.appendSynced(5); superOf(t, p.disk).wal.id == 0 {
		t.Fatal("the hard disk does not know that it depends on a log")
	}
	p.must(p.Close())
	names, err := p.ssd.List()
	if s := superOf(t, p.disk); len(names) > 0 || err != nil || s.format() != formatVersion {
		t.Errorf("the SSD has %v, %v; the superblock %+v", names, err, s.wal)
	}
	p.crashed(nil).whole()
}

func TestWALOutlastsAFailedHardDisk(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	p.appendSynced(5)
	p.Abandon(errors.New("pulled"))
	if p.Close() == nil {
		t.Error("the store closes without an error")
	}
	p.crashed(p.ssd).whole()
}

// TestWALWithGoroutines has two stores with many callers share an SSD that dies half way.
func TestWALWithGoroutines(t *testing.T) {
	t.Parallel()
	const callers, writes, size = 4, 40, copyHeld + blockSize
	ssd := sim.New(sim.Config{})
	device := wal.New(ssd, 2<<20)
	var all sync.WaitGroup
	for n := range uint64(2) {
		disk, id := sim.New(sim.Config{}), Identity{Disk: n + 1}
		s, err := Open(Config{Disk: disk, Medium: engine.HDD, WAL: device, SegmentSize: 1 << 20, Limit: 64 << 20, Create: &id})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
		for c := range chunk.ID(callers) {
			all.Go(func() {
				data := fill(writes*size, uint64(c))
				for i := range writes {
					tk, err := s.Write(Write{Chunk: c + 1, Version: 1, Create: true, Off: uint32(i * size), Data: data[i*size:][:size]})
					if err = errors.Join(err, tk.Wait()); err != nil {
						t.Error(err)
						return
					}
					if i == writes/2 && c == 0 && n == 0 {
						ssd.Inject(sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.WriteSync}})
					}
				}
				// The log first: a record is overwritten only after the hard disk has what it says.
				cfg := Config{WAL: wal.New(ssd.CrashClone(sim.Oldest), 0), Medium: engine.HDD}
				cfg.Disk = disk.CrashClone(sim.Oldest)
				again, err := Open(cfg)
				if err != nil {
					t.Error(err)
					return
				}
				got := make([]byte, len(data))
				if _, err := again.Read(c+1, 1, 1, 0, got, nil); errors.Join(err, again.Close()) != nil || !bytes.Equal(got, data) {
					t.Errorf("chunk %v differs after a crash; %v", c+1, err)
				}
			})
		}
	}
	all.Wait()
}

func TestWALIsNotReplayedOverAGap(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	p.appendSynced(1)
	p.must(p.SetVersion(1, 1))
	earlier := p.disk.CrashClone(sim.Oldest)
	p.must(p.put(1, blockSize, 1<<20).Wait())
	p.appendSynced(1)
	q := openHybrid(t, earlier, p.ssd.CrashClone(sim.Oldest), 1<<20, p.want)
	if info, _ := q.Stat(1); info.Writes != 1 || !(Ledger{q.Store}).LogLost() {
		t.Errorf("the chunk is %+v, or no loss is noticed", info)
	}
}

func TestOverlappingSyncsReturnToTheWAL(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 8<<20)
	p.put(1, 0, bulkSize)
	before, waiting := p.disk.Stats().Writes, 0
	for n := 0; n < 200; p.disk.Step() {
		for ; waiting < 4; n, waiting = n+1, waiting+1 {
			p.put(1, n*blockSize, blockSize).Then(func(error) { waiting-- })
		}
		p.ssd.Drain()
	}
	if n := p.disk.Stats().Writes - before; n > 10 {
		t.Errorf("the hard disk has taken %d writes", n)
	}
}

// TestCleanerHoldsABusyWriter empties the segment with the commit of a chunk that gets a new write whenever the last is
// acknowledged.
func TestCleanerHoldsABusyWriter(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 8<<20)
	imp, err := p.Begin(1, 1)
	p.must(err)
	p.must(errors.Join(imp.Write(0, fill(blockSize, 1), nil), imp.Commit()))
	for i := range 10 {
		p.put(2, i<<20, 1<<20)
	}
	p.must(errors.Join(p.Sync([]chunk.ID{2}), p.Delete([]chunk.ID{2})))
	writes, waiting := 0, false
	p.step = func() bool {
		for range 3 {
			if !waiting && writes < 600 && p.still[1] == 0 { // else Write would wait
				writes, waiting = writes+1, true
				p.put(1, 0, blockSize).Then(func(error) { waiting = false })
			}
			p.ssd.Drain()
		}
		return p.disk.Step()
	}
	p.step()
	for i := 0; i < 12 && p.stat.cleaned.Get() == 0; i++ {
		p.Keep()
	}
	if p.stat.cleaned.Get() == 0 || writes > 300 {
		t.Errorf("%d segments were cleaned in the time of %d writes", p.stat.cleaned.Get(), writes)
	}
}

func TestWALIsReplayedToADiskThatIsOnlyRead(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	p.appendSynced(50)
	disk, ssd := p.disk.CrashClone(sim.Oldest), p.ssd.CrashClone(sim.Oldest)
	disk.SetMode(sim.Auto)
	ssd.SetMode(sim.Auto)
	s, err := Open(Config{Disk: onlyRead{disk}, Medium: engine.HDD, Limit: 1 << 30, WAL: wal.New(ssd, 0)})
	p.must(err)
	(&hybrid{spindle: &spindle{Manual: &Manual{s}, t: t, want: p.want}}).whole()
	p.must(s.Close())
	p.crashed(ssd).whole()
}

// onlyRead passes for a disk from OpenReadOnly.
type onlyRead struct{ engine.Disk }

func (onlyRead) Backend() string { return readOnlyBackend }

func TestReplayWithoutSpaceFailsAndKeepsTheWAL(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	p.appendSynced(1)
	p.must(p.SetVersion(1, 1))
	p.appendSynced(5)
	disk, ssd := p.disk.CrashClone(sim.Oldest), p.ssd.CrashClone(sim.Oldest)
	disk.SetMode(sim.Auto)
	ssd.SetMode(sim.Auto)
	disk.Inject(sim.Fault{Effect: sim.Fail, Err: syscall.ENOSPC, Kinds: []engine.Kind{engine.Write, engine.WriteSync}, File: containerName(0)})
	if _, err := Open(Config{Disk: disk, Medium: engine.HDD, Limit: 1 << 30, WAL: wal.New(ssd, 0)}); !errors.Is(err, status.NoSpace) {
		t.Errorf("open: %v", err)
	}
	openHybrid(t, disk.CrashClone(sim.Oldest), ssd, 0, p.want).whole()
}

// TestOpenNeedsTheWAL: a start without the log, and a view of the disk, leave it so that the log can still be replayed.
func TestOpenNeedsTheWAL(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	p.appendSynced(2)
	p.must(p.SetVersion(1, 1))
	p.appendSynced(3)
	p.disk = p.disk.CrashClone(sim.Oldest)
	p.disk.SetMode(sim.Auto)
	if s, err := Open(Config{Disk: p.disk, Medium: engine.HDD}); err == nil {
		t.Fatalf("the store opens without its log, and closes with %v", s.Close())
	}
	below := ReadOnlyView(p.disk)
	view, err := Open(Config{Disk: below})
	p.must(err)
	if info, _ := view.Stat(1); info.Writes != 2 {
		t.Errorf("the view has %+v", info)
	}
	p.must(errors.Join(view.SetEpoch(9), view.Close(), below.Close()))
	q := p.crashed(p.ssd.CrashClone(sim.Oldest))
	if q.whole(); q.Epoch() != 0 {
		t.Error("the view has written to the disk")
	}
}
