package master

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// A silent mount may only be cut off, with writes that it has accepted. So it loses just what others ask for:
// capabilities after one lease (sessionExpired), and locks after absentAfter leases (sessionAbsent). Its session ends
// after Config.SessionKeep.

const (
	absentAfter = 6           // leases
	yieldEvery  = time.Second // between two looks at the locks that a session waits for
)

// absence is what the loop keeps for a session about its own silence and that of others.
type absence struct {
	inherited state.Outage        // from former leaders
	unchanged map[inode.Ino]int64 // since which expiry; see overtakenSince
	yielded   map[inode.Ino]bool  // files on which it has lost a lock while it was absent
	looked    time.Time           // see yieldToWaiters
}

// absent reports whether no change of keys or rules has to wait for the session any more.
func (s *session) absent() bool { return s.state >= sessionAbsent }

// absentFor is how long an absent session has been silent; 0 for any other.
func (s *session) absentFor(l *loop) time.Duration {
	if !s.absent() {
		return 0
	}
	return l.now.Sub(s.seen)
}

// checkSilent takes an expired session further.
func (s *session) checkSilent(l *loop, silent time.Duration) {
	// A new leader would wait for it, or the mount cannot be told of single locks.
	old := state.ExpiredAt(l.st, s.id) == 0 || s.peer != nil && !s.peer.Has(wire.Credentials)
	switch long := silent > absentAfter*l.cfg.SessionLease; {
	case silent > l.cfg.SessionKeep, long && old:
		l.closeSession(s, "silent", nil)
	case long:
		s.state = sessionAbsent
		s.setUnreserved(l, 0)
	}
}

// logReturn reports whether q has to wait until the changelog says that an expired session is back. Before that the
// mount must use no capability, since a new leader would not wait for it.
func (s *session) logReturn(l *loop, q *request, m *wire.SessionOpen) bool {
	if !s.expiring && state.ExpiredAt(l.st, s.id) == 0 {
		return false
	}
	s.seen = l.now
	l.log1(s.expiryOp(l, false, state.AsyncOp{Seq: m.LastSeq, Time: m.LastTime}), func(_ state.Result, err error) {
		if err != nil {
			l.refuse(q, err)
			return
		}
		q.again()
	})
	return true
}

// expiryOp is an entry that changes nothing while a master does not know state.SessionExpiry.
func (s *session) expiryOp(l *loop, expired bool, last state.AsyncOp) state.Op {
	switch op := (state.SessionExpiry{ID: s.id, Expired: expired}); {
	case state.HasOutages(l.st, s.id), l.mastersHave(wire.Release7):
		return &state.SessionOutage{SessionExpiry: op, Last: last}
	case s.tracked(l), l.mastersHave(wire.LongSessions), state.ExpiredAt(l.st, s.id) != 0:
		return &op
	}
	return &state.Commit{}
}

// yieldsLock decides for locks.Table.Yield. W goes with the lock: what was written under it must not reach the file
// once the next holder may have read that. It says no until the changelog has the loss, for which w waits.
func (l *loop) yieldsLock(w *wait.Group) func(uint64, inode.Ino) bool {
	return func(id uint64, ino inode.Ino) bool {
		s := l.sessions[id]
		if s == nil || s.state != sessionAbsent || !s.logLoss(l, w, state.LostLock) {
			return false
		}
		if s.yielded == nil {
			s.yielded = map[inode.Ino]bool{}
			l.slog.Warn("a silent mount loses the locks that others ask for",
				"session", s.id, "host", s.host, "mount", s.mount, "first", l.st.PathOf(ino))
		}
		s.yielded[ino] = true
		l.caps.Seize(s.id, ino, 0)
		return true
	}
}

// yieldToWaiters frees the locks of absent sessions for which s waits.
func (s *session) yieldToWaiters(l *loop) {
	if l.now.Sub(s.looked) >= min(yieldEvery, l.cfg.SessionLease) {
		s.looked = l.now
		l.wakeLocks(l.locks.YieldToWaiters(s.id, l.yieldsLock(nil)))
	}
}

// mayBeCutOff reports whether a session has missed a ping while chunkservers come or go. A switch that restarts looks
// like that, and chunks lack copies only for a moment then.
func (s *session) mayBeCutOff(l *loop) bool {
	return l.now.Sub(s.seen) > l.cfg.SessionLease/3 && l.now.Sub(l.chunks.Servers.Changed()) < l.cfg.SessionLease
}
