package master

import (
	"time"

	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
)

// Capabilities and locks are not in the changelog, but the fact that a session has lost any is. So a new leader can
// believe a mount that was cut off across the failover.

// tracked reports whether the changelog has each expiry and loss of the session. It does once all masters can keep them.
func (s *session) tracked(l *loop) bool { return state.RootOf(l.st, s.id) != 0 }

// logLoss makes w wait until the changelog has a loss. w may be nil: whatever others change is logged behind it.
func (s *session) logLoss(l *loop, w *wait.Group, what state.Losses) (logged bool) {
	if !s.tracked(l) || s.state >= sessionClosing || state.OutageOf(l.st, s.id).Lost&what != 0 {
		return true
	}
	done := w.Add()
	l.log1(&state.SessionLoss{ID: s.id, Lost: what}, func(state.Result, error) {
		if done != nil {
			done()
		}
	})
	return false
}

// logUnknownLocks makes w wait until the changelog says that this leader grants locks without knowing those of the
// sessions that have missed the grace period.
func (l *loop) logUnknownLocks(w *wait.Group) {
	if l.grace.locksLogged {
		return
	}
	for _, s := range l.sortedSessions() {
		if l.locks.Expects(s.id) && s.state != sessionReturning { // see awaitMissingLocks
			s.logLoss(l, w, state.LostLock)
		}
	}
	l.grace.locksLogged = !w.Waiting()
}

// mayHaveLost reports whether a former leader may have given to others what a mount claims whose lease has run out.
func (s *session) mayHaveLost(l *loop, lapsed time.Duration, what state.Losses) bool {
	if lapsed <= 0 || s.peer != nil {
		return false
	}
	until := l.grace.lastEntry
	if s.tracked(l) {
		until = s.inherited.Returned // the mount may not have heard what it had lost by then
	}
	ended := l.steps.ForEntries(l.wall()) - int64(lapsed)
	return s.inherited.Lost&what != 0 || until != 0 && ended < until+int64(l.cfg.SessionLease/2)
}

// inheritExpired spares a new leader the wait for sessions that had expired under an earlier one.
func (l *loop) inheritExpired() {
	for _, s := range l.sortedSessions() {
		if state.ExpiredAt(l.st, s.id) != 0 {
			l.expire(s)
		}
	}
}
