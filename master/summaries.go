package master

import (
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Package grants decides what the summary of a session says. This file logs it, and holds back all messages to the mount
// meanwhile: it must not use a capability or a lock of which the next leader would know nothing.

const (
	narrowEvery = 2 // times in a lease, for each session

	// narrowPace is the pause after each capability that a summary stands for. It bounds the changelog's growth by them
	// to about 80 kB a second.
	narrowPace = 25 * time.Microsecond
)

// summarizing is a session's part of that.
type summarizing struct {
	entries  int      // on their way to the changelog
	withheld []func() // messages that wait for them
	narrowed time.Time
	looked   time.Time // also without room for a filter
}

// Widens is for grants.Mount.
func (g grantee) Widens() {
	g.s.summary.entries++
	g.l.later(func() {
		if op := g.l.caps.Widening(g.s.id); op != nil {
			g.l.logSummary(g.s, op)
		} else {
			g.s.release()
		}
	})
}

// logSummary logs an entry that summarizing.entries counts already.
func (l *loop) logSummary(s *session, op *state.Summarize) {
	l.log1(op, func(_ state.Result, err error) {
		if err == nil {
			s.release()
			return
		}
		// A handover that fails refuses entries, too. The widest summary is right in any order with the others.
		host{l}.After(tickTime, func() {
			if s.state == sessionClosed {
				s.release()
			} else if l.sessions[s.id] == s {
				l.logSummary(s, &state.Summarize{Summary: state.Summary{Session: s.id, Any: state.Anything}, Widens: true})
			}
		})
	})
}

// release follows one of the entries.
func (s *session) release() {
	if s.summary.entries--; s.summary.entries > 0 {
		return
	}
	list := s.summary.withheld
	s.summary.withheld = nil
	for _, send := range list {
		send()
	}
}

// inOrder has send start a call to a mount, behind all that the loop has said to it before.
func (l *loop) inOrder(s *session, send func()) {
	if s.summary.entries > 0 {
		s.summary.withheld = append(s.summary.withheld, func() { l.inOrder(s, send) })
		return
	}
	s.replies.flush(l.met, true)
	send()
}

// narrowSummaries looks at the sessions whose turn has come, the one that has waited longest first. Among a thousand the
// pace lets a filter wait for a minute. But a summary that allows writes everywhere must not.
func (l *loop) narrowSummaries() {
	if l.inGrace() || !l.mastersHave(wire.Release5) || l.chunks.Rollback.Behind() {
		return
	}
	if earliest := l.now.Add(-tickTime); l.narrowAt.Before(earliest) {
		l.narrowAt = earliest
	}
	var due []*session
	passed := func(since time.Time) bool { return l.now.Sub(since) >= l.cfg.SessionLease/narrowEvery }
	for _, s := range l.ordered {
		if s.state == sessionAttached && s.summary.entries == 0 && len(s.pending) == 0 && passed(s.summary.narrowed) {
			due = append(due, s)
		}
	}
	slices.SortStableFunc(due, func(a, b *session) int { return a.summary.narrowed.Compare(b.summary.narrowed) })
	for _, s := range due {
		if brief := l.narrowAt.After(l.now); !brief || passed(s.summary.looked) {
			l.narrowSummary(s, brief)
		}
	}
}

func (l *loop) narrowSummary(s *session, brief bool) {
	if s.summary.looked = l.now; !brief {
		s.summary.narrowed = l.now
	}
	if op := l.caps.Narrow(s.id, func(most int) ([]inode.Ino, bool) { return l.locks.FilesOf(s.id, most) }, brief); op != nil {
		const listedCost = 8 // capabilities in a filter take as many bytes
		l.narrowAt = l.narrowAt.Add(time.Duration(op.Cached.Capacity()+listedCost*len(op.Listed)) * narrowPace)
		s.summary.entries++
		l.logSummary(s, op)
	}
}
