package chunkd

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func (m *testMaster) judgeBy(f func(*wire.Audit) *wire.AuditReply) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.judge = f
}

// TestOpenCopiesAreDoubted: after a start they are not read until the master has judged them. Those whose leases had
// ended are.
func TestOpenCopiesAreDoubted(t *testing.T) {
	m, dir, p := newMaster(t), t.TempDir(), data(1000, 1)
	m.mu.Lock()
	m.noted = map[chunk.ID]chunk.Version{1: 1, 2: 1} // their leases are open
	m.mu.Unlock()
	s := start(t, m, dir)
	for id := range chunk.ID(3) {
		use(t, s).write(wire.Write{Chunk: id + 1, Create: true, Sync: true}, p)
	}
	eventually(t, "chunk 3 is finalized", func() bool { _, info, _ := s.shelf.find(3); return !info.Open })
	must(t, s.Close())

	m.judgeBy(func(a *wire.Audit) *wire.AuditReply {
		if a.Stamp < 2 {
			t.Error("the stamp has not risen")
		}
		return &wire.AuditReply{Stamp: 100}
	})
	s = start(t, m, dir)
	u, ledger := use(t, s), segment.Ledger{Store: s.shelf.alive()[0].store}
	u.want(3, 1, 0, p)
	_, err := u.read(1, 1, 0, 10)
	if wantCode(t, err, status.Again); ledger.Stamp() >= 100 {
		t.Error("the next start would not find the disk behind")
	}
	wantCode(t, m.order(s, &wire.Clone{Epoch: 7, From: 1, Version: 1, To: 9, ToVersion: 1}, nil), status.Again)

	m.judgeBy(func(*wire.Audit) *wire.AuditReply {
		return &wire.AuditReply{Stamp: 100, Current: []chunk.ID{1}, Outdated: []chunk.ID{2, 3}}
	})
	eventually(t, "the disk has caught up", func() bool { return ledger.Stamp() >= 100 })
	u.want(1, 1, 0, p)
	u.want(3, 1, 0, p) // it was not doubted
	_, err = u.read(2, 1, 0, 10)
	wantCode(t, err, status.StaleVersion)
	eventually(t, "chunk 2 is reported as old", func() bool { k, ok := m.reported(s, 2); return ok && k.Version == 0 })
}

// TestSetBackWithItsMemory: a virtual machine goes on from a snapshot of the running process.
func TestSetBackWithItsMemory(t *testing.T) {
	m := newMaster(t)
	s := start(t, m)
	use(t, s).write(wire.Write{Chunk: 1, Create: true, Sync: true}, data(1000, 1))
	m.judgeBy(func(a *wire.Audit) *wire.AuditReply { return &wire.AuditReply{Stamp: 1 << 20, Outdated: a.Doubted} })
	s.leader.Load().Close()
	eventually(t, "the copy is old", func() bool { _, info, _ := s.shelf.find(1); return info.Version == 0 })
}

// TestStopFinalizes: a restart doubts no copy whose lease was over. The stop waits only briefly, so it may take some.
func TestStopFinalizes(t *testing.T) {
	m, dir, id := newMaster(t), t.TempDir(), chunk.ID(0)
	m.mu.Lock()
	m.noted = map[chunk.ID]chunk.Version{}
	m.mu.Unlock()
	cfg := testConfig(t, m, dir)
	cfg.Beat = time.Hour
	var doubted atomic.Bool
	m.judgeBy(func(a *wire.Audit) *wire.AuditReply {
		doubted.CompareAndSwap(false, len(a.Doubted) > 0)
		return &wire.AuditReply{Stamp: a.Stamp, Current: a.Doubted}
	})
	eventually(t, "the last copy is finalized", func() bool {
		doubted.Store(false)
		s := startWith(t, cfg)
		defer func() { must(t, s.Close()) }()
		ready(t, s)
		if _, info, err := s.shelf.find(id); err == nil && !info.Open && !doubted.Load() {
			return true
		}
		id += 2
		use(t, s).write(wire.Write{Chunk: id - 1, Create: true, Sync: true}, data(1000, 1))
		eventually(t, "the only round of these hours is over", func() bool {
			s.shelf.alive()[0].awaitAudit()
			_, info, _ := s.shelf.find(id - 1)
			return !info.Open
		})
		use(t, s).write(wire.Write{Chunk: id, Create: true, Sync: true}, data(1000, 1))
		return false
	})
}

// TestDoubtsAreShownBesideASlowAudit: the audit waits for a leader that hangs. The next one hears of the doubts before the
// answer to its takeover, and before the list of a new registration.
func TestDoubtsAreShownBesideASlowAudit(t *testing.T) {
	old, next, dir := newMaster(t), newMasterAt(t, "127.0.0.1:0", "cluster-1", 0), t.TempDir()
	s := start(t, old, dir)
	use(t, s).write(wire.Write{Chunk: 1, Create: true, Sync: true}, data(1000, 1))
	must(t, s.Close())

	var hangs, shown, shownFirst atomic.Bool
	defer hangs.Store(false)
	old.judgeBy(func(*wire.Audit) *wire.AuditReply {
		for hangs.Store(!shown.Load()); hangs.Load(); {
			time.Sleep(time.Millisecond)
		}
		return &wire.AuditReply{}
	})
	cfg := testConfig(t, old, dir)
	cfg.Masters = append(cfg.Masters, next.addr())
	s = startWith(t, cfg)
	id := s.ID()
	next.judgeBy(func(a *wire.Audit) *wire.AuditReply {
		if len(a.Doubted) == 1 {
			_, listed := next.copies[id][1]
			shown.Store(true)
			shownFirst.CompareAndSwap(false, !listed)
		}
		return &wire.AuditReply{}
	})
	listed := func() bool { _, ok := next.reported(s, 1); return ok }
	eventually(t, "the audit hangs, and the standby has the list", func() bool { return hangs.Load() && listed() })
	if must(t, next.order(s, &wire.Lead{Epoch: 8}, nil)); !shown.Load() {
		t.Error("the takeover has ended without the doubts")
	}

	next.mu.Lock()
	next.epoch, next.copies[id] = 8, map[chunk.ID]wire.Copy{}
	c := next.conns[id]
	next.mu.Unlock()
	c.Close()
	if eventually(t, "the copy is listed again", listed); !shownFirst.Load() {
		t.Error("the list has come without the doubts")
	}
}
