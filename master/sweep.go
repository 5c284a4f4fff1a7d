package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
)

// sweepStep is how many capabilities, or files with locks, one turn of the loop looks at.
const sweepStep = 1024

// sweeper takes from confined sessions what has left their roots: a mount may hold a million capabilities, so it works
// in steps. Until it is through with a session, that one's capabilities do not stand for the walk up the tree.
type sweeper struct {
	queue  []*session // whose capabilities are to be looked at, the first one now
	locks  int        // files with locks that are still to be looked at
	posted bool       // the next step is in the inbox
}

// sweepState is how far the sweeper is with a session.
type sweepState uint8

const (
	swept      sweepState = iota
	sweeping              // it is in the queue
	sweepAgain            // and more has left its root since its scan began
)

// dropOutside takes from s its capabilities and locks at or below top, unless that is inside its root. Nobody waits for
// the mount's answer but those who want the same inodes.
func (s *session) dropOutside(l *loop, top inode.Ino) {
	if !s.fenced() {
		return
	}
	if a, ok := l.st.Attr(top); ok && a.Kind != inode.Dir {
		s.dropInode(l, top)
		endLocks(l, top)
		return
	}
	for _, ino := range slices.Collect(l.caps.Written(s.id)) {
		s.dropInode(l, ino)
	}
	if s.sweep == swept {
		l.sweeper.begin(l, s)
	} else {
		s.sweep = sweepAgain
	}
	l.sweeper.sweepLocks(l)
}

// dropInode revokes all that a fenced session holds on an inode, if that is outside. W ends at once.
func (s *session) dropInode(l *loop, ino inode.Ino) {
	held := l.caps.Held(ino, s.id)
	if held == 0 || s.contains(l, ino) {
		return
	}
	if held&inode.W != 0 {
		l.seize(s, ino, inode.R|inode.D)
	}
	l.revoke(nil, s, ino, 0)
}

func (w *sweeper) begin(l *loop, s *session) {
	s.sweep, w.queue = sweeping, append(w.queue, s)
	l.caps.StartScan(s.id)
}

// sweepLocks has all locks looked at.
func (w *sweeper) sweepLocks(l *loop) {
	w.locks = l.locks.Files()
	w.post(l)
}

func (w *sweeper) post(l *loop) {
	if !w.posted && (len(w.queue) > 0 || w.locks > 0) {
		w.posted = l.in.post(func(l *loop) { l.sweeper.step(l) })
	}
}

func (w *sweeper) step(l *loop) {
	w.posted = false
	for left := sweepStep; left > 0 && len(w.queue) > 0; left-- {
		s := w.queue[0]
		inos := l.caps.Scan(s.id, left)
		for _, ino := range inos {
			s.dropInode(l, ino)
		}
		if left -= len(inos); left == 0 {
			break
		}
		if w.queue = w.queue[1:]; s.sweep == sweepAgain {
			w.begin(l, s)
		} else {
			s.sweep = swept
		}
	}
	for left := sweepStep; left > 0 && w.locks > 0; {
		if w.locks = min(w.locks, l.locks.Files()) - 1; w.locks < 0 {
			w.locks = 0
			break
		}
		left -= endLocks(l, l.locks.FileAt(w.locks))
	}
	w.post(l)
}

// endLocks ends the locks on a file, and the waits for them, that the rules of their sessions do not allow. A mount that
// loses a lock has to connect again: it learns of it then, before it can use any capability (takeUpLocks).
// It returns how many locks it has checked.
func endLocks(l *loop, ino inode.Ino) (checked int) {
	losers, woken := l.locks.Revoke(ino, func(k *locks.Lock) bool {
		checked++
		s := l.sessions[k.Owner.Session]
		return s.confined() && !s.mayHoldLock(l, ino, uint8(k.Type))
	})
	for _, id := range losers {
		l.sessions[id].logLoss(l, nil, state.LostLock)
		disconnect(l, l.sessions[id])
	}
	l.wakeLocks(woken)
	return checked
}

// mayHoldLock reports whether the rule of a confined session allows a lock of this type on an inode.
func (s *session) mayHoldLock(l *loop, ino inode.Ino, kind uint8) bool {
	return s.mayLock(kind) && (!s.fenced() || s.contains(l, ino))
}
