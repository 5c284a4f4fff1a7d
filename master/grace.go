package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/wire"
)

// Rights are not in the changelog. A master that begins to lead therefore waits
// until every session that the changelog knows has come back and said what it
// holds, or until its lease has run out, before it does anything that might be
// in a mount's way. Requests that cannot be wait for wait.GraceOver.

// inGrace tells whether some mount has not been heard of yet.
func (l *loop) inGrace() bool { return l.returning > 0 }

// checkGrace counts the mounts that are still missing and ends the grace time
// when there are none.
func (l *loop) checkGrace() {
	if l.returning == 0 {
		return
	}
	l.returning = 0
	for _, s := range l.sessions {
		if s.state == sessionReturning {
			l.returning++
		}
	}
	if l.returning > 0 {
		return
	}
	l.slog.Info("all mounts are back or have expired", "waiting requests", l.waits.Count(wait.For(wait.GraceOver)))
	l.waits.Wake(wait.For(wait.GraceOver))
	l.later(l.nextSnapshot)
	l.later(l.retryReconciles)
}

// harmless tells whether a request may be served while mounts are missing: it
// needs no right, or its session has confirmed one that excludes others', or it
// was executed before the master changed.
func (l *loop) harmless(q *request, m wire.Message) bool {
	if q.role() == wire.RoleChunkd {
		return true
	}
	switch m := m.(type) {
	case *wire.Who, *wire.SessionOpen, *wire.SessionClose, *wire.Ping, *wire.Layout, *wire.StatFS, *wire.Release,
		*wire.LockCancel, *wire.Clock, *wire.KnowsNotes, *wire.Knows, *wire.StatDir, *wire.NextChunk, *wire.Activity, *wire.Faults:
		return true
	case *wire.Admin:
		return !slices.Contains(changingQuestions, m.What)
	case *wire.Lock: // what a missing mount holds is not known
		return m.Type == wire.LockFree && !m.Test
	case *wire.GetAttr:
		return l.caps.Held(m.Ino, q.s.id)&inode.R != 0
	case *wire.Lease:
		return l.caps.Held(m.Ino, q.s.id)&inode.W != 0
	case *wire.LeaseFail:
		return l.caps.Held(m.Ino, q.s.id)&inode.W != 0
	case *wire.LeaseRefill:
		return l.caps.Held(m.Ino, q.s.id)&inode.W != 0
	case *wire.Commit:
		for i := range m.Files {
			if l.caps.Held(m.Files[i].Ino, q.s.id)&inode.W == 0 {
				return false
			}
		}
		return true
	}
	if o, ok := m.(interface{ OnceOf() *wire.Once }); ok {
		_, replied := l.st.Replied(q.s.id, o.OnceOf().Seq)
		return replied
	}
	return false
}
