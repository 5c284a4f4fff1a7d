package confine

import (
	"math"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/locks"
)

// SweepStep is how many capabilities, or files with locks, one turn of the loop looks at.
const SweepStep = 1024

// sweeper takes from confined sessions what has left their roots: a mount may hold a million capabilities, so it works
// in steps. Until it is through with a session, that one's capabilities do not stand for the walk up the tree.
type sweeper struct {
	queue  []*Session // whose capabilities are to be looked at, the first one now
	locks  int        // files with locks that are still to be looked at
	posted bool       // the next step is in the inbox
}

// allLocks is sweeper.locks until the table has entered all claims.
const allLocks = math.MaxInt

func (w *sweeper) busy() bool { return len(w.queue) > 0 || w.locks > 0 }

// sweepState is how far the sweeper is with a session.
type sweepState uint8

const (
	swept      sweepState = iota
	sweeping              // it is in the queue
	sweepAgain            // and more has left its root since its scan began
)

// DropOutside takes from s its capabilities and locks at or below top, unless that is inside its root. Nobody waits for
// the mount's answer but those who want the same inodes.
func (s *Session) DropOutside(top inode.Ino) {
	if !s.Fenced() {
		return
	}
	if a, ok := s.m.st.Attr(top); ok && a.Kind != inode.Dir {
		s.dropInode(top)
		s.m.EndLocks(top)
		return
	}
	for _, ino := range slices.Collect(s.m.caps.Written(s.id)) {
		s.dropInode(ino)
	}
	if s.sweep == swept {
		s.m.beginSweep(s)
	} else {
		s.sweep = sweepAgain
	}
	s.m.sweepLocks()
}

// dropInode revokes all that a fenced session holds on an inode, if that is outside. W ends at once.
func (s *Session) dropInode(ino inode.Ino) {
	held := s.m.caps.Held(ino, s.id)
	if held == 0 || s.contains(ino) {
		return
	}
	if held&inode.W != 0 {
		s.mount.Seize(ino, inode.R|inode.D)
	}
	s.mount.Revoke(nil, ino, 0)
}

func (m *Manager) beginSweep(s *Session) {
	s.sweep, m.sweeper.queue = sweeping, append(m.sweeper.queue, s)
	m.caps.StartScan(s.id)
}

// sweepLocks has all locks looked at.
func (m *Manager) sweepLocks() {
	m.sweeper.locks = allLocks
	m.postSweep()
}

func (m *Manager) postSweep() {
	if w := &m.sweeper; !w.posted && w.busy() {
		w.posted = m.host.Post(func() { m.Sweep() })
	}
}

// Sweep takes one step, and reports whether another is needed. The Manager posts each step itself.
func (m *Manager) Sweep() (more bool) {
	w := &m.sweeper
	w.posted = false
	for left := SweepStep; left > 0 && len(w.queue) > 0; left-- {
		s := w.queue[0]
		inos := m.caps.Scan(s.id, left)
		for _, ino := range inos {
			s.dropInode(ino)
		}
		if left -= len(inos); left == 0 {
			break
		}
		if w.queue = w.queue[1:]; s.sweep == sweepAgain {
			m.beginSweep(s)
		} else {
			s.sweep = swept
		}
	}
	settled := w.locks != allLocks || !m.locks.Settle(SweepStep)
	for left := SweepStep; settled && left > 0 && w.locks > 0; {
		if w.locks = min(w.locks, m.locks.Files()) - 1; w.locks < 0 {
			w.locks = 0
			break
		}
		left -= m.EndLocks(m.locks.FileAt(w.locks))
	}
	m.postSweep()
	return w.busy()
}

// EndLocks ends the locks on a file, and the waits for them, that the rules of their sessions do not allow. A mount that
// loses a lock has to connect again: it learns of it then, before it can use any capability.
// It returns how many locks it has checked.
func (m *Manager) EndLocks(ino inode.Ino) (checked int) {
	losers, woken := m.locks.Revoke(ino, func(k *locks.Lock) bool {
		checked++
		s := m.sessions[k.Owner.Session]
		return s.Confined() && !s.MayHoldLock(ino, uint8(k.Type))
	})
	for _, id := range losers {
		m.sessions[id].mount.LogLostLock()
		m.sessions[id].mount.Disconnect()
	}
	m.host.WakeLocks(woken)
	return checked
}

// MayHoldLock reports whether the rule of a session, if it has one, allows a lock of this type on an inode.
func (s *Session) MayHoldLock(ino inode.Ino, kind uint8) bool {
	return s.mayLock(kind) && (!s.Fenced() || s.contains(ino))
}
