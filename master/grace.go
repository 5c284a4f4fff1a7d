package master

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/wire"
)

// grace is the time after a takeover. Capabilities are not in the changelog, so a new leader waits until every session
// that the changelog knows has returned and reported what it holds, or has expired. Until then, requests that might
// conflict with one of them wait for wait.GraceOver.
type grace struct {
	since       time.Time // when this master began to lead
	returning   int       // mounts not heard of since this master leads
	lastEntry   int64     // the time of the last entry before this master led
	locksLogged bool      // see logUnknownLocks
}

// inGrace tells whether some mount has not been heard of yet.
func (l *loop) inGrace() bool { return l.grace.returning > 0 }

// checkGrace counts the mounts that are still missing and ends the grace time
// when there are none.
func (l *loop) checkGrace() {
	if l.grace.returning == 0 {
		return
	}
	l.grace.returning = 0
	for _, s := range l.sessions {
		if s.state == sessionReturning {
			l.grace.returning++
		}
	}
	if l.grace.returning > 0 {
		return
	}
	l.slog.Info("all mounts are back or have expired", "waiting requests", l.waits.Count(wait.For(wait.GraceOver)))
	l.waits.Wake(wait.For(wait.GraceOver))
	l.later(l.snapshots.Resume)
	l.later(l.chunks.Recovery.Retry)
}

// The conditions below let a request through while mounts are missing.

// repeats reports whether a request was executed before the leader changed, so that only its answer is due. It does
// not count for a row with a condition of its own: those answers name leases.
func (l *loop) repeats(q *request) bool {
	m, ok := q.m.(interface{ OnceOf() *wire.Once })
	if ok {
		_, ok = l.st.Replied(q.s.id, m.OnceOf().Seq)
	}
	return ok
}

// unlocks reports whether a wire.Lock only releases. For all else the locks of the missing mounts would have to be known.
func unlocks(_ *loop, q *request) bool {
	m := q.m.(*wire.Lock)
	return m.Type == wire.LockFree && !m.Test
}

// holdsAttr reports whether the session of a wire.GetAttr has confirmed R on the inode, so that no other holds W.
func (l *loop) holdsAttr(q *request) bool {
	return l.caps.Held(q.m.(*wire.GetAttr).Ino, q.s.id)&inode.R != 0
}

// holdsFiles reports whether the session has confirmed W on all files that a request writes to.
func (l *loop) holdsFiles(q *request) bool {
	holds := func(ino inode.Ino) bool { return l.caps.Held(ino, q.s.id)&inode.W != 0 }
	switch m := q.m.(type) {
	case *wire.Lease:
		return holds(m.Ino)
	case *wire.LeaseFail:
		return holds(m.Ino)
	case *wire.NewParts:
		return holds(m.Ino)
	case *wire.SealStripe:
		return holds(m.Ino)
	case *wire.Hide:
		return holds(m.Ino)
	case *wire.Commit:
		for i := range m.Files {
			if !holds(m.Files[i].Ino) {
				return false
			}
		}
		return true
	}
	return false
}
