// Package turns keeps advisory locks from forming convoys. When programs on several hosts take one lock in a loop, each
// unlock would pass the lock to another host, and the file with it. So an owner that comes back at once gets a turn, in
// which it may take the lock again ahead of the waiters. Its unlock is answered, but carried out only if it stays away,
// or if a request that does not wait would notice.
//
// The loop of package master owns a Table and is its only caller. The package is pure; times are nanoseconds.
package turns

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/internal/sched/timeslice"
	"github.com/varvefs/varve/master/locks"
)

const (
	turnaround = 1e6 // in which a mount and its program follow an answer with the next request
	probes     = 4   // of a session's round trip; the shortest counts
)

// Table stands in front of a table of locks. A session has one turn at a time.
type Table struct {
	Disabled optim.Set

	locks    *locks.Table
	wake     func([]locks.Woken)
	sessions map[uint64]*session
}

type session struct {
	freed   inode.Ino // the file that it has unlocked last
	freedAt int64
	eager   uint64 // the token of its last request that came back at once
	turn    *turn  // nil: it has none

	probed    int
	roundTrip int64 // 0: unknown
}

// lag is the time from an unlock to the next request of an owner that comes back at once.
func (s *session) lag() int64 { return s.roundTrip + turnaround }

type turn struct {
	lock     locks.Request
	began    int64
	slice    timeslice.Slice // begins with the first unlock, since the first hold has the hand-over of the file in it
	unlocked bool            // and the table of locks does not know
}

// New makes a Table. wake takes the requests that get their locks when it carries out an unlock.
func New(l *locks.Table, wake func([]locks.Woken)) *Table {
	return &Table{locks: l, wake: wake, sessions: map[uint64]*session{}}
}

// Take sees each request before the table of locks does, and reports whether it has succeeded without that. After an
// unlock that has, Expire must be called at once, and again after the time that it returns.
func (t *Table) Take(r *locks.Request, now int64) bool {
	s := t.sessions[r.Owner.Session]
	if s == nil {
		s = &session{}
		t.sessions[r.Owner.Session] = s
	}
	if r.Type == locks.Free {
		s.freed, s.freedAt = r.Ino, now
	} else if s.freed == r.Ino && now-s.freedAt <= s.lag()+timeslice.IdleLeast {
		s.eager = r.Token
	}
	if t.inTurn(s, r, now) {
		return true
	}
	if !r.Wait {
		t.Clear(r)
	}
	return false
}

// inTurn reports whether r frees or takes the lock of the session's turn. Anything else that concerns its owner or its
// file ends the turn.
func (t *Table) inTurn(s *session, r *locks.Request, now int64) bool {
	u := s.turn
	if u == nil || r.Owner != u.lock.Owner && r.Ino != u.lock.Ino {
		return false
	}
	same := r.Ino == u.lock.Ino && r.Flock == u.lock.Flock && r.Owner == u.lock.Owner &&
		(r.Flock || r.Start == u.lock.Start && r.End == u.lock.End)
	if u.slice.Limit() == 0 {
		u.slice = timeslice.Begin(now, now-u.began, s.lag())
	}
	u.slice.Use(now)
	switch {
	case same && u.unlocked && r.Type == u.lock.Type && t.locks.Holds(r):
		u.unlocked = false
	case same && !u.unlocked && r.Type == locks.Free && now+s.lag() < u.slice.Limit() && t.locks.OnlyOthersWait(r):
		u.unlocked = true
	default:
		t.end(s)
		return false
	}
	return true
}

// Clear carries out the unlocks that stand in the way of r.
func (t *Table) Clear(r *locks.Request) {
	for r.Type != locks.Free {
		held, found := t.locks.Test(r)
		s := t.sessions[held.Owner.Session]
		if !found || s == nil || s.turn == nil || !s.turn.unlocked {
			return
		}
		t.end(s)
	}
}

// Granted is told of a request that has waited, and has its lock now.
func (t *Table) Granted(r *locks.Request, now int64) {
	if t.Disabled.Has(optim.LockSlices) {
		return
	}
	if s := t.sessions[r.Owner.Session]; s != nil && s.eager == r.Token && (s.turn == nil || !s.turn.unlocked) {
		s.turn = &turn{lock: *r, began: now}
	}
}

// Expire ends the turn of a session that has stayed away since its unlock. It returns how long the session has left to
// come back; 0: no unlock is pending.
func (t *Table) Expire(id uint64, now int64) int64 {
	s := t.sessions[id]
	if s == nil || s.turn == nil || !s.turn.unlocked {
		return 0
	}
	left := max(s.turn.slice.End()-now, 0)
	if left == 0 {
		t.end(s)
	}
	return left
}

// Probe follows a request that has to wait. Unless it returns nil, the caller measures the session's round trip, and
// passes it to that function.
func (t *Table) Probe(id uint64) func(roundTrip int64) {
	s := t.sessions[id]
	if s == nil || s.probed == probes {
		return nil
	}
	s.probed++
	return func(roundTrip int64) {
		if s.roundTrip == 0 || roundTrip < s.roundTrip {
			s.roundTrip = roundTrip
		}
	}
}

// Leave ends the turn of a session whose connection has ended, and forgets it.
func (t *Table) Leave(id uint64) {
	if s := t.sessions[id]; s != nil {
		delete(t.sessions, id)
		t.end(s)
	}
}

// end ends a session's turn, and carries out its last unlock.
func (t *Table) end(s *session) {
	u := s.turn
	if s.turn = nil; u != nil && u.unlocked && t.locks.Holds(&u.lock) {
		u.lock.Type = locks.Free
		_, woken := t.locks.Set(u.lock)
		t.wake(woken)
	}
}
