package snapshot

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	barrierTime  = time.Second           // how long writers wait at a stretch
	leaseRetry   = 50 * time.Millisecond // the pause after leases have prevented the start of a copy
	quiesceLimit = 2 * time.Minute       // how long a request may take to find its source without writers
)

// BehindBarrier reports whether no mount may be granted W on ino. A request for it waits for wait.SnapshotTaken.
func (m *Manager) BehindBarrier(ino inode.Ino) bool {
	return m.barrier != 0 && m.st.Within(ino, m.barrier)
}

// MadeBehindBarrier is BehindBarrier for a new inode. An async create is exempt: its mount has written already.
func (m *Manager) MadeBehindBarrier(req *wire.Make) bool {
	return req.Time == 0 && m.BehindBarrier(req.Parent)
}

func (r *request) raiseBarrier() {
	m, now := r.m, r.m.host.Now()
	r.raised, m.barrier = now, r.source
	m.host.After(barrierTime, func() {
		if m.current == r && r.raised.Equal(now) {
			m.liftBarrier()
		}
	})
}

func (m *Manager) liftBarrier() {
	m.barrier = 0
	m.host.Waits().Wake(wait.For(wait.SnapshotTaken))
}

// round revokes W below the source once, and then calls flushed.
func (r *request) round() {
	r.revoked = false
	w := r.m.host.Waits().Group(r.flushed)
	r.scan(w, 0, w.Add())
}

// scan does the part of a round that fits into one turn of the loop. It calls done after the last part.
func (r *request) scan(w *wait.Group, cursor uint32, done func()) {
	m := r.m
	if m.current != r {
		return // this master was deposed
	}
	next, revoked := m.host.RevokeWrites(w, cursor, func(ino inode.Ino) bool { return m.st.Within(ino, r.source) })
	r.revoked = r.revoked || revoked
	if next != 0 {
		m.host.Post(func() { r.scan(w, next, done) })
		return
	}
	done()
}

// flushed continues when all writers of a round have answered. The copy starts after a round behind the barrier that
// has found no writer.
func (r *request) flushed() {
	switch m := r.m; {
	case m.current != r:
	case m.host.Now().Sub(r.since) > quiesceLimit:
		r.finish(0, status.Errorf(status.Busy, "inode %d: what is written there does not come to rest", r.source))
	case r.raised.IsZero() || m.barrier == 0:
		r.raiseBarrier()
		r.round()
	case r.revoked:
		r.round()
	default:
		if err := r.check(); err != nil {
			r.finish(0, err)
			return
		}
		r.raised = time.Time{} // the barrier stays until the entry is applied: a writer would wait for the changelog anyway
		m.host.Log(r.startOp(), r.started)
	}
}

// startOp makes the operation that starts the copy, in the newest form that all masters can apply.
func (r *request) startOp() state.Op {
	m, a := r.m, r.args
	m.pace.heavy = state.ExtraInodesBelow(m.st, r.source) > heavyTree
	op := &state.Snapshot{
		Source: r.source, Parent: inode.Ino(a.Parent), Name: a.Name, Umask: a.Umask,
		Uid: a.Uid, Gid: a.Gid, Groups: a.Groups, Time: a.Time, Most: m.pace.size(),
	}
	for i, on := range []bool{a.Plain, a.Links, a.Replace} {
		if on {
			op.How |= 1 << i
		}
	}
	if m.host.MastersHave(wire.Trash) {
		op.How |= state.CopyDiscard
	}
	if m.host.MastersHave(wire.CheckedCopies) {
		return &state.CheckedSnapshot{Snapshot: *op, Dropped: a.Dropped}
	}
	return op
}

// started takes the result of startOp.
func (r *request) started(res state.Result, err error) {
	switch m := r.m; {
	case err == nil && res.Code == status.Again:
		m.liftBarrier()
		r.awaitLeases()
	case err != nil || res.Code != status.OK:
		r.finish(0, pipeline.Err(&res, err))
	default:
		m.liftBarrier()
		m.continueCopy()
	}
}

// awaitLeases begins anew when the leases below the source may have ended: those of mounts that are gone, and those of
// files that were on their way to the changelog.
func (r *request) awaitLeases() {
	m := r.m
	m.st.Leases(func(c state.ChunkInfo) bool {
		if m.st.Within(c.Ino, r.source) {
			m.host.RecoverLease(&c)
		}
		return true
	})
	m.host.After(leaseRetry, func() {
		if m.current == r {
			r.round()
		}
	})
}
