package segment

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/wal"
)

// TestLogIsAttachedBetweenWrites: the first record of a new log must have the entries that no caller has waited for.
func TestLogIsAttachedBetweenWrites(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	p.appendSynced(2)
	p.wal.device.Fail(errors.New("a hiccup"))
	p.Keep()
	p.appendSynced(2)
	p.put(1, len(p.want[1]), blockSize)
	reconnect(p.wal.device, p.ssd, 1<<20)
	if !p.wal.followByHand() {
		t.Fatal("the store has no new log")
	}
	before := p.disk.Stats().Writes
	if p.appendSynced(2); p.disk.Stats().Writes != before {
		t.Error("syncs still go to the hard disk")
	}
	p.crashed(p.ssd.CrashClone(sim.Oldest)).whole()
}

func TestRecordOfAnOldLogAnswersNoCallerOfTheNext(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	old := p.ssd.Inject(sim.Fault{Effect: sim.Stall, Times: 1})
	p.put(1, 0, blockSize).Then(func(error) {})
	reconnect(p.wal.device, p.ssd, 1<<20)
	if !p.wal.followByHand() {
		t.Fatal("the store has no new log")
	}
	next, answered := p.ssd.Inject(sim.Fault{Effect: sim.Stall}), false
	p.put(1, blockSize, blockSize).Then(func(error) { answered = true })
	old.Lift()
	if p.ssd.Drain(); answered || next.Hits() != 1 {
		t.Fatalf("the write is answered: %v; the new log has begun %d records", answered, next.Hits())
	}
	next.Lift()
	if p.ssd.Drain(); !answered {
		t.Fatal("the write is not answered")
	}
	p.crashed(p.ssd.CrashClone(sim.Oldest)).whole()
}

// TestLogThatMayBeNamedStays: a write of the superblock has failed after it has reached the disk.
func TestLogThatMayBeNamedStays(t *testing.T) {
	t.Parallel()
	p := newHybrid(t, 1<<20)
	p.wal.device.Fail(errors.New("a hiccup"))
	p.Keep()
	reconnect(p.wal.device, p.ssd, 1<<20)
	rule := p.disk.Inject(sim.Fault{Effect: sim.Fail, File: superName, Kinds: []engine.Kind{engine.WriteSync}, Skip: 1})
	if p.wal.follow() == nil || superOf(t, p.disk).wal.id == 0 {
		t.Fatal("the superblock was written, or names no log")
	}
	before := p.ssd.Stats().Writes
	if p.wal.follow() == nil || p.ssd.Stats().Writes != before {
		t.Error("the log is made anew")
	}
	rule.Lift()
	p.must(p.wal.follow())
	p.appendSynced(2)
	p.crashed(p.ssd.CrashClone(sim.Oldest)).whole()
}

func TestNothingWaitsForANewLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ssd, began := sim.New(sim.Config{}), time.Now()
		defer ssd.Inject(sim.Fault{Effect: sim.Stall}).Lift()
		s, err := Open(Config{
			Disk: sim.New(sim.Config{}), Medium: engine.HDD, WAL: wal.New(ssd, 0), SegmentSize: 1 << 20, Limit: 64 << 20, Create: &testIdentity,
		})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		tk, err := s.Write(Write{Chunk: 1, Version: 1, Create: true, Data: []byte("data")})
		if err = errors.Join(err, tk.Wait(), s.Close()); err != nil || time.Since(began) > time.Second {
			t.Errorf("opening, a write and closing take %v: %v", time.Since(began), err)
		}
	})
}

func TestNoCopyOfTheSuperblockKeepsTheFormatOfTheLog(t *testing.T) {
	t.Parallel()
	check := func(when string, disk *sim.Disk) {
		for i := range superCopies {
			if s, err := decodeSuper(disk.Peek(superName, int64(i)*superStride, blockSize), i); err != nil || s.format() != formatVersion {
				t.Errorf("%s: copy %d has the format %d; %v", when, i, s.format(), err)
			}
		}
	}
	p := newHybrid(t, 1<<20)
	p.must(p.Close())
	check("after a clean stop", p.disk)
	p = openHybrid(t, p.disk, nil, 0, p.want)
	for range 2 {
		p.must(p.changeSuper(func(s *super) { s.wal.lost = true }))
	}
	p.must(Ledger{p.Store}.ClearLogLost())
	check("after a loss was dealt with", p.disk)
}
