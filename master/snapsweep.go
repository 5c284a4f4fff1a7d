package master

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
)

// snapSweeper revokes the capabilities in removed snapshots, in steps. It serves one term.
//
// Until a mount has answered it may read at the locations that it has cached. That gives the right bytes or an error,
// since a write raises the version of a chunk. A trim does not, and waits: see chunks.Config.StaleReaders.
type snapSweeper struct {
	l       *loop
	passes  int         // over the table of capabilities that are still to end
	at      uint32      // where the first of them goes on
	answers *wait.Group // to the revocations
}

// snapSweepPace is the pause for each revocation, so that a mount with a million does not fall behind with others.
const snapSweepPace = 50 * time.Microsecond

func newSnapSweeper(l *loop) *snapSweeper {
	return &snapSweeper{l: l, answers: l.waits.Group(func() {})}
}

// applied follows each op of this leader.
func (w *snapSweeper) applied(op state.Op) {
	if _, removes := op.(*state.RemoveSnaps); !removes {
		return
	}
	if w.passes = min(w.passes+1, 2); w.passes == 1 {
		w.step()
	}
}

// busy reports whether a mount may still read a removed snapshot. Of one that has not returned, or not
// listed what it has cached, nothing is known.
func (w *snapSweeper) busy() bool {
	unknown := w.l.inGrace() || w.l.caps.AnyUnlisted()
	return w.passes > 0 || w.answers.Waiting() || unknown && state.SnapsOf(w.l.st).Ever()
}

func (w *snapSweeper) step() {
	l := w.l
	if l.snapSweeper != w {
		return
	}
	var pause time.Duration
	w.at = l.caps.Each(w.at, grants.MaxRevoked, func(ino inode.Ino, session uint64, _ inode.Rights) {
		if ino.Snap() == 0 {
			return
		}
		if _, exists := state.SnapsOf(l.st).Get(ino.Snap()); exists {
			return
		}
		if s := l.sessions[session]; s.gone() {
			l.caps.Release(session, ino, 0)
		} else {
			l.caps.Revoke(w.answers, s.id, ino, 0)
			pause += snapSweepPace
		}
	})
	if w.at == 0 {
		w.passes--
	}
	if w.passes > 0 {
		host{l}.After(pause, w.step)
	}
}
