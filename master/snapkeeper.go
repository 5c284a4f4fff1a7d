package master

import (
	"math"
	"sync/atomic"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/snapkeeper"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Package snapkeeper takes and keeps read-only snapshots. This file connects it to the loop.

// snapHost is the loop as a snapkeeper.Host.
type snapHost struct{ snapshotHost }

func (h snapHost) Current() bool      { return h.l.chunks.Rollback.Current() }
func (h snapHost) ExpiresFrom() int64 { return h.l.trash.ExpiresFrom() }

// CanSnap does not return status.Unsupported, which tools take for a leader without snapshots.
func (h snapHost) CanSnap() error {
	switch l := h.l; {
	case l.chunks.Rollback.Behind():
		return status.Errorf(status.Busy, "the master's directory is older than the data; see 'varve status'")
	case !state.SnapsOf(l.st).Used() && !l.mastersHave(wire.ReadOnlySnapshots):
		return status.Errorf(status.Busy, "a master is of a version without read-only snapshots, or has not been heard "+
			"of; 'varve status' says which: upgrade or start it first")
	}
	if err := h.l.serversShareChunks(); err != nil {
		return status.Errorf(status.Busy, "%s; upgrade it first", status.DetailOf(err))
	}
	return nil
}

// aboutSnaps is the handler of a question that the keeper answers.
func aboutSnaps[Args, Answer any, P interface {
	*Args
	Common() *wire.SnapArgs
}](f func(*snapkeeper.Keeper, *snapkeeper.Request, P, func(*Answer, error))) handler {
	return askLater(func(l *loop, q *request, args *Args) {
		common := P(args).Common()
		q.packed = q.local == nil
		f(l.snaps, l.snapRequest(q, inode.Ino(common.Ino), common.User), args, func(answer *Answer, err error) {
			if err == nil && q.allowed&readOnly != 0 { // lists and diffs are long
				l.answerLater(q, func() (any, error) { return answer, nil })
			} else {
				l.answer(q, answer, err)
			}
		})
	})
}

func (l *loop) snapRequest(q *request, dir inode.Ino, user *wire.Asker) *snapkeeper.Request {
	r := &snapkeeper.Request{
		Dir: dir, By: q.by(), Session: sessionID(q.s),
		Caller: func() (*access.Caller, error) { return l.caller(q, user), q.check() },
	}
	if q.role == tools {
		r.Proof = snapkeeper.Key
	} else if !q.s.confined() {
		r.Proof = snapkeeper.KeyedMount
	} else if q.s.access().Mirror() {
		r.Owner = q.s.credential()
	}
	return r
}

func (l *loop) listDelta(q *request, m *wire.ListDelta) {
	l.snaps.Delta(l.snapRequest(q, m.Root, nil), m, func(page *wire.DeltaPage, err error) { l.respond(q, page, err) })
}

// firstSnap prepares the cluster for a request that may log its first op for snapshots.
func firstSnap(h handler) handler {
	return handler{serve: func(l *loop, q *request) {
		switch {
		case state.SnapsOf(l.st).Used():
			h.serve(l, q)
		case !l.awaitFeatures(q, snapHost{snapshotHost{host{l}}}.CanSnap()):
		case l.st.Trash().Upgraded():
			h.serve(l, q)
		default:
			l.trash.Enabled() // logs the upgrade
			l.log1(&state.Nop{}, func(_ state.Result, err error) {
				if err != nil {
					l.refuse(q, err)
					return
				}
				q.again()
			})
		}
	}}
}

// registerSnapGauges shows what figures holds, and no numbers while that is nil: only a leader knows them.
func registerSnapGauges(set *metrics.Set, figures *atomic.Pointer[wire.SnapStatus]) {
	for name, read := range map[string]func(*wire.SnapStatus) float64{
		"snapshots":            func(s *wire.SnapStatus) float64 { return float64(s.Count) },
		"snapshot_bytes":       func(s *wire.SnapStatus) float64 { return float64(s.Frees.Real) },
		"snapshot_versions":    func(s *wire.SnapStatus) float64 { return float64(s.Frees.Versions) },
		"snapshots_overdue":    func(s *wire.SnapStatus) float64 { return float64(s.Overdue) },
		"snapshots_held_up":    func(s *wire.SnapStatus) float64 { return float64(s.HeldUp) },
		"snapshots_near_limit": func(s *wire.SnapStatus) float64 { return float64(s.NearLimit) },
	} {
		set.GetOrCreateGauge("varve_master_"+name, func() float64 {
			if s := figures.Load(); s != nil {
				return read(s)
			}
			return math.NaN()
		})
	}
}
