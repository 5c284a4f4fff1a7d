package master

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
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
	expiredAt int64              // when it last did, by the changelog; 0: never
	inherited state.Outage       // from former leaders
	yielded   map[inode.Ino]bool // files on which it has lost a lock while it was absent
	overtaken map[inode.Ino]bool // see noteOvertaken
	looked    time.Time          // see yieldToWaiters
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
func (s *session) logReturn(l *loop, q *request) bool {
	if !s.expiring && state.ExpiredAt(l.st, s.id) == 0 {
		return false
	}
	s.seen = l.now
	l.log1(s.expiryOp(l, false), func(_ state.Result, err error) {
		if err != nil {
			l.refuse(q, err)
			return
		}
		q.again()
	})
	return true
}

// expiryOp is an entry that changes nothing while a master does not know state.SessionExpiry.
func (s *session) expiryOp(l *loop, expired bool) state.Op {
	if s.tracked(l) || l.mastersHave(wire.LongSessions) || state.ExpiredAt(l.st, s.id) != 0 {
		return &state.SessionExpiry{ID: s.id, Expired: expired}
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

// noteOvertaken finds the inodes that an expired session has lost and that have changed since. It runs when the mount
// returns, before any change of its own can be mistaken for another's.
func (s *session) noteOvertaken(l *loop, claims []wire.Held) {
	if !s.gone() {
		return
	}
	if s.overtaken == nil {
		s.overtaken = map[inode.Ino]bool{}
	}
	note := func(ino inode.Ino) {
		if l.caps.Held(ino, s.id)&inode.R == 0 && l.attr(ino).Ctime > s.expiredAt {
			s.overtaken[ino] = true
		}
	}
	for _, h := range claims {
		note(h.Ino)
	}
	for ino := range l.caps.Opened(s.id) {
		note(ino)
	}
}

// isOvertaken reports whether another mount has changed an inode while the session was expired. A leader that has not
// seen the mount return goes by the inode's ctime. made is when the mount queued its operation.
func (s *session) isOvertaken(l *loop, ino inode.Ino, made int64) bool {
	changed, o := l.attr(ino).Ctime, s.inherited
	switch {
	case s.overtaken[ino]:
		return true
	case o.Expired == 0:
		return false
	case changed <= o.Expired: // the changelog keeps only the end of the outage before the last
		return made < changed && changed <= o.Returned && o.Returned < o.Expired
	case changed <= o.Returned:
		return true
	}
	// A change after the return may hide one before it. Either would have cost the session R.
	return made <= o.Expired && changed <= l.grace.lastEntry && l.caps.Held(ino, s.id)&inode.R == 0
}

// checkOvertaken refuses an async metadata operation from before its session expired, if it would remove, move,
// replace or set the attributes of an inode that another mount has made or changed since.
func (c *change) checkOvertaken() error {
	if c.s == nil || c.s.expiredAt == 0 || c.q == nil {
		return nil
	}
	var made int64
	var meant, found inode.Ino
	changed := false
	switch st := c.loop.st; m := c.q.m.(type) {
	case *wire.Remove:
		made, meant = m.Time, m.Ino
		found, _ = st.Lookup(m.Parent, m.Name)
	case *wire.Rename:
		made, meant = m.Time, m.Ino
		found, _ = st.Lookup(m.NewParent, m.NewName)
		moved, _ := st.Lookup(m.Parent, m.Name) // the request does not say which inode it means
		changed = c.s.isOvertaken(c.loop, moved, made) || c.s.isOvertaken(c.loop, m.Parent, made) &&
			c.loop.attr(moved).Ctime > made && c.loop.caps.Held(moved, c.s.id)&inode.W == 0
	case *wire.SetAttr:
		made, meant, found = m.Time, m.Ino, m.Ino
	case *wire.SetXattr:
		made, meant, found = m.Queued, m.Ino, m.Ino
	case *wire.RemoveXattr:
		made, meant, found = m.Queued, m.Ino, m.Ino
	}
	if made == 0 || made > c.s.expiredAt {
		return nil
	}
	a := c.loop.attr(found)
	written := a.Kind == inode.File && min(a.Mtime, a.Ctime) > c.s.expiredAt
	if changed || found != 0 && (found != meant || written || c.s.isOvertaken(c.loop, found, made)) {
		return status.Errorf(status.Exists, "another mount has changed the file while this one was cut off")
	}
	return nil
}
