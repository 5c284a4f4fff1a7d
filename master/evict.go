package master

import (
	"fmt"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// askEndSession ends the session of a mount that is gone, without waiting for its lease, or by force that of any.
func (l *loop) askEndSession(q *request, args *wire.SessionArgs) {
	s, err := l.sessionNamed(args.Session)
	switch {
	case err != nil:
	case s.state == sessionAttached && !args.Force:
		err = status.Errorf(status.Busy, "%s on %s (session %d) is connected; unmount it there, end its process, "+
			"or evict it with --force", s.mount, s.host, s.id)
	case s.state >= sessionClosing:
		err = status.Errorf(status.Stale, "session %d is ending", s.id)
	}
	if err != nil {
		l.refuse(q, err)
		return
	}
	why, text := "an operator says that it is gone", "session "+args.Session
	if s.state == sessionAttached {
		why, text = "an operator has evicted it", text+", evicted"
	}
	answer := recordingAnswerer(l, q, func(*wire.SessionArgs) wire.Event { return endedEvent(s, text) })
	evict(l, s, why, func(err error) { answer(args, err) })
}

func endedEvent(s *session, text string) wire.Event {
	return wire.Event{Kind: wire.EventSessionEnded, Subject: s.host + ":" + s.mount, Text: text}
}

// evict ends a session whether its mount is connected or not. The mount loses its locks and what it has not written
// out, and opens a new session. done may be nil.
func evict(l *loop, s *session, why string, done func(error)) {
	disconnect(l, s)
	l.closeSession(s, why, done)
}

// overdue is the revocation that a confined session has left unanswered longest. A new connection begins all
// revocations anew, but not this time.
type overdue struct {
	ino   inode.Ino // 0: none
	since time.Time
}

// answered notes the answer to a revocation.
func (o *overdue) answered(ino inode.Ino) {
	if o.ino == ino {
		*o = overdue{}
	}
}

// checkOverdue evicts a confined session that has not answered a revocation for Config.RecallLimit.
func (s *session) checkOverdue(l *loop) {
	if !s.confined() || s.gone() {
		return
	}
	if o := &s.overdue; !l.caps.Revoking(o.ino, s.id) {
		ino, waited := l.caps.Longest(s.id, l.nanos())
		o.ino, o.since = ino, l.now.Add(-time.Duration(waited))
	}
	if s.overdue.ino != 0 && l.now.Sub(s.overdue.since) > l.cfg.RecallLimit {
		evictOverdue(l, s, s.overdue.ino)
	}
}

// evictOverdue evicts a session that keeps others from an inode.
func evictOverdue(l *loop, s *session, ino inode.Ino) {
	if s.state >= sessionClosing {
		return
	}
	why := fmt.Sprintf("evicted: it has not given a file back in %v", l.cfg.RecallLimit)
	l.slog.Warn("a mount holds others up and is evicted",
		"session", s.id, "host", s.host, "mount", s.mount, "addr", s.addr, "path", l.st.PathOf(ino))
	host{l}.Record(endedEvent(s, fmt.Sprintf("session %d, %s", s.id, why)))
	evict(l, s, why, nil)
}

// Each wire.LeaseFail costs an entry of the changelog, and mostly a repair. The burst covers all leases that a mount
// has on a chunkserver that dies.
const (
	leaseFailBurst = 8192
	leaseFailEvery = 10 * time.Millisecond
)

// bucket limits the rate of a session's wire.LeaseFail. The zero value is full.
type bucket struct{ fullAt time.Time }

// take takes a token, and returns how long it is until that is due.
func (b *bucket) take(now time.Time) time.Duration {
	if b.fullAt.Before(now) {
		b.fullAt = now
	}
	b.fullAt = b.fullAt.Add(leaseFailEvery)
	return max(0, b.fullAt.Sub(now)-leaseFailBurst*leaseFailEvery)
}
