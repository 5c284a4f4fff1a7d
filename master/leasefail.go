package master

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// beingRaised is an error while version and set of a lease are about to change.
func (l *loop) beingRaised(id chunk.ID) error {
	if _, busy := l.chunks.raising[id]; busy {
		return status.Errorf(status.Again, "chunk %v: its copies are being raised", id)
	}
	return nil
}

// raiseThen raises the copies of a leased chunk, but for those on failed, and runs done. For refill see
// wire.LeaseFail.Refill.
func (l *loop) raiseThen(id chunk.ID, failed []chunk.Server, refill bool, done func(error)) {
	if err := l.beingRaised(id); err != nil {
		done(err)
		return
	}
	info, ok := l.st.Chunk(id)
	if !ok {
		done(status.Errorf(status.NoLease, "chunk %v", id))
		return
	}
	l.chunks.raising[id] = struct{}{}
	l.copiesThen(id, func() {
		r := reconcile.NewRaise(&info, l.chunks.plan.LeaseSet(id), l.likelyCopies(id), failed, l.epoch)
		r.Blind, r.Next = l.serversMissing() || l.chunks.disks.mayHold(&info), max(r.Next, l.chunks.tried[id]+1)
		r.Refill = refill
		l.raise(r, func(err error) {
			if err != nil {
				l.chunks.tried[id] = r.Next
			} else {
				delete(l.chunks.tried, id)
			}
			delete(l.chunks.raising, id)
			done(err)
		})
	})
}

// raiseSet gives the orders of one attempt.
func (l *loop) raiseSet(r *reconcile.Raise, done func([]reconcile.Answer[wire.Empty])) {
	l.raiseCopies(r.Chunk, r.Ask, r.Leased, r.Next-1, r.Next, func(answers []reconcile.Answer[wire.Empty]) {
		behind, final := r.Behind(answers)
		l.raiseCopies(r.Chunk, behind, r.Low, r.Leased-1, r.Next, func(more []reconcile.Answer[wire.Empty]) {
			done(append(final, more...))
		})
	})
}

// raise asks the copies, and then has the changelog learn their new version.
func (l *loop) raise(r *reconcile.Raise, done func(error)) {
	l.raiseSet(r, func(answers []reconcile.Answer[wire.Empty]) {
		info, ok := l.st.Chunk(r.Chunk)
		s := l.sessions[info.Lease]
		if !ok || s == nil {
			done(status.Errorf(status.NoLease, "chunk %v", r.Chunk))
			return
		}
		diskAway := l.chunks.disks.mayHold(&info)
		if diskAway && len(reconcile.Good(answers)) == 0 {
			answers = doubtNoChunk(l.chunks.disks, answers)
		}
		outcome, set, err := r.Judge(&info, l.serversMissing() || diskAway, answers)
		tell := l.chunks.plan.LeaseFail
		switch {
		case err != nil:
			done(err)
			return
		case outcome == reconcile.Again:
			l.raise(r, done)
			return
		case outcome == reconcile.Anew:
			tell = l.chunks.plan.Created
			var place placed
			if err := l.place(&place, s.id, info.Goal, r.Failed...); err == nil {
				set = place[0]
			} else if len(set) == 0 {
				done(err)
				return
			}
		case r.Refills(&info):
			set = l.refill(&info, set)
		}
		l.logFor(s, &state.LeaseFail{Ino: info.Ino, Index: info.Index, Chunk: r.Chunk, Version: r.Next}, func(res state.Result, err error) {
			if err == nil && res.Code != status.OK {
				err = res.Code
			}
			if err == nil {
				tell(r.Chunk, set)
			}
			done(err)
		})
	})
}

// refill adds chunkservers to the set of a fresh chunk until its goal is met. None of them has had a copy of it, so
// that a writer which fails everywhere comes to an end.
func (l *loop) refill(c *state.ChunkInfo, set []chunk.Server) []chunk.Server {
	exclude := slices.Concat(set, l.chunks.shunned(c.Lease))
	for _, k := range l.chunks.plan.Copies(c.ID) {
		exclude = append(exclude, k.Server)
	}
	return append(set, l.chunks.plan.Place(l.nanos(), int(c.Goal)-len(set), exclude)...)
}
