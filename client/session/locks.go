package session

import (
	"context"
	"slices"
	"sync"

	"github.com/varvefs/varve/internal/lockset"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const maxLocks = wire.MaxHeldLocks // named in one SessionOpen

// lockBook knows the advisory locks that processes here hold, because a master
// that begins to lead has to be told. It is written on the read goroutine of the
// connection that granted them, before anything can be said to another master.
// mu is a leaf.
type lockBook struct {
	mu    sync.Mutex
	locks lockset.Set
	lost  []wire.HeldLock // of which the Owner has not heard yet
	saved savedLocks
}

// lockOf is the lock that a request is about.
func lockOf(l *wire.Lock) lockset.Lock {
	k := lockset.Lock{Ino: l.Ino, Owner: l.Owner, Flock: l.Flock, Pid: l.Pid, Type: l.Type, Start: l.Start, End: l.End}
	if l.Flock {
		return k.Whole()
	}
	return k
}

// note takes in a lock that was granted or freed.
func (b *lockBook) note(l *wire.Lock) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change := b.locks.Plan(lockOf(l))
	b.locks.Apply(change)
	b.saved.apply(change)
}

// held reports whether there is any lock.
func (b *lockBook) held() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.locks.Len() > 0
}

// answered takes in the master's answer to a request.
func (b *lockBook) answered(l *wire.Lock, err error) {
	switch code := status.CodeOf(err); {
	case l.Test:
	case err == nil:
		b.note(l)
	case l.Flock && (code == status.NotWaited || code == status.Interrupted): // the conversion gave the old lock up
		b.note(&wire.Lock{Ino: l.Ino, Owner: l.Owner, Flock: true, Type: wire.LockFree})
	}
}

// claims gives the locks for SessionOpen, without what the unanswered requests give up: the former master may have
// carried those out, and granted the bytes to another mount. left are the locks for which the message has no room.
func (b *lockBook) claims(unanswered []*wire.Lock) (all, left []wire.HeldLock) {
	b.mu.Lock()
	locks := b.locks.Clone()
	b.mu.Unlock()
	for _, l := range unanswered {
		if !l.Test {
			yield(&locks, lockOf(l))
		}
	}
	all = listOf(locks)
	n := min(len(all), maxLocks)
	return all[:n], all[n:]
}

// yield leaves an owner what it surely has while a request is under way.
func yield(locks *lockset.Set, asked lockset.Lock) {
	if asked.Type == lockset.Write && !asked.Flock {
		return
	}
	for _, h := range slices.Collect(locks.Overlapping(asked)) {
		if h.Type == asked.Type {
			continue
		}
		h.Start, h.End, h.Type = max(h.Start, asked.Start), min(h.End, asked.End), asked.Type
		if asked.Type == lockset.Write { // flock(2) gives a shared lock up before it waits for the exclusive one
			h.Type = lockset.Free
		}
		locks.Put(h)
	}
}

// listOf gives locks in the order of inode, kind, owner and bytes.
func listOf(locks lockset.Set) (all []wire.HeldLock) {
	for h := range locks.All {
		all = append(all, wire.HeldLock{
			Ino: h.Ino, Owner: h.Owner, Pid: h.Pid, Flock: h.Flock, Type: h.Type, Start: h.Start, End: h.End,
		})
	}
	return all
}

// loseAll notes that the master holds none of the locks any more.
func (b *lockBook) loseAll() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lost, b.locks = append(b.lost, listOf(b.locks)...), lockset.Set{}
}

// lose notes that the owners of some locks have lost them.
func (b *lockBook) lose(some []wire.HeldLock) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, h := range some {
		b.locks.Put(lockset.Lock{Ino: h.Ino, Owner: h.Owner, Flock: h.Flock, Type: lockset.Free}.Whole())
	}
	b.lost = append(b.lost, some...)
}

// takeLost returns one lock of each owner that has lost any since the last call.
func (b *lockBook) takeLost() []wire.HeldLock {
	b.mu.Lock()
	defer b.mu.Unlock()
	lost := b.lost
	b.lost = nil
	return slices.CompactFunc(lost, func(a, b wire.HeldLock) bool {
		return a.Ino == b.Ino && a.Owner == b.Owner && a.Flock == b.Flock
	})
}

// lockClaims is lockBook.claims with the requests that have no answer.
func (s *Session) lockClaims() (all, left []wire.HeldLock) {
	var unanswered []*wire.Lock
	s.mu.Lock()
	for _, k := range s.core.Pending() {
		if l, ok := k.Req.(*wire.Lock); ok && k.Sent() {
			unanswered = append(unanswered, l)
		}
	}
	s.mu.Unlock()
	return s.locks.claims(unanswered)
}

// claimAhead sends the locks for which a SessionOpen has no room, and returns those that the master is too old to take.
func claimAhead(ctx context.Context, conn *link.Conn, locks []wire.HeldLock) (unclaimed []wire.HeldLock, _ error) {
	if !conn.Has(wire.Release5) {
		return locks, nil
	}
	for part := range slices.Chunk(locks, maxLocks) {
		if err := conn.Call(ctx, &wire.SessionOpen{Locks: part, More: true}, nil, nil); err != nil {
			conn.Close() // the master would add the earlier parts to the next attempt
			return nil, err
		}
	}
	return nil, nil
}
