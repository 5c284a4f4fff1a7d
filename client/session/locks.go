package session

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const maxLocks = 60_000 // named in one SessionOpen

// lockBook knows the advisory locks that processes here hold, because a master
// that begins to lead has to be told. It is written on the read goroutine of the
// connection that granted them, before anything can be said to another master.
// mu is a leaf.
type lockBook struct {
	mu    sync.Mutex
	locks map[lockOwner][]lockRange
	lost  []wire.HeldLock // of which the Owner has not heard yet
}

// lockOwner is whose a lock is; record locks and flock locks are different ones.
type lockOwner struct {
	ino   inode.Ino
	owner uint64
	flock bool
}

// lockRange is bytes start..end of a file, inclusive. An owner's do not overlap.
type lockRange struct {
	start, end uint64
	write      bool
	pid        uint32
}

// note takes in a lock that was granted or freed.
func (b *lockBook) note(l *wire.Lock) {
	k := lockOwner{l.Ino, l.Owner, l.Flock}
	r := lockRange{l.Start, l.End, l.Type == wire.LockWrite, l.Pid}
	if l.Flock {
		r.start, r.end = 0, ^uint64(0)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []lockRange
	for _, have := range b.locks[k] {
		out = append(out, have.without(&r)...)
	}
	if l.Type != wire.LockFree {
		out = append(out, r)
	}
	if len(out) == 0 {
		delete(b.locks, k)
		return
	}
	if b.locks == nil {
		b.locks = map[lockOwner][]lockRange{}
	}
	b.locks[k] = out
}

// without is what is left of a lock when cut is taken out of it.
func (r *lockRange) without(cut *lockRange) (rest []lockRange) {
	if cut.end < r.start || r.end < cut.start {
		return []lockRange{*r}
	}
	if r.start < cut.start {
		left := *r
		left.end = cut.start - 1
		rest = append(rest, left)
	}
	if r.end > cut.end {
		right := *r
		right.start = cut.end + 1
		rest = append(rest, right)
	}
	return rest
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
	locks := maps.Clone(b.locks)
	b.mu.Unlock()
	for _, l := range unanswered {
		if k := (lockOwner{l.Ino, l.Owner, l.Flock}); locks[k] != nil {
			locks[k] = yield(locks[k], l)
		}
	}
	all = listOf(locks)
	n := min(len(all), maxLocks)
	return all[:n], all[n:]
}

// yield is what an owner surely has left of its ranges while a request is under way.
func yield(ranges []lockRange, l *wire.Lock) (rest []lockRange) {
	cut := lockRange{start: l.Start, end: l.End}
	for _, r := range ranges {
		switch write := l.Type == wire.LockWrite; {
		case l.Test, l.Type != wire.LockFree && write == r.write, write && !l.Flock:
			rest = append(rest, r)
		case l.Type == wire.LockRead && l.Flock:
			rest = append(rest, lockRange{r.start, r.end, false, r.pid})
		case l.Flock: // flock(2) gives a shared lock up before it waits for the exclusive one
		default:
			rest = append(rest, r.without(&cut)...)
			if start, end := max(r.start, cut.start), min(r.end, cut.end); l.Type == wire.LockRead && start <= end {
				rest = append(rest, lockRange{start, end, false, r.pid})
			}
		}
	}
	return rest
}

// listOf gives locks in the order of inode, owner and bytes.
func listOf(locks map[lockOwner][]lockRange) (all []wire.HeldLock) {
	for k, ranges := range locks {
		for _, r := range ranges {
			h := wire.HeldLock{Ino: k.ino, Owner: k.owner, Pid: r.pid, Flock: k.flock, Start: r.start, End: r.end}
			if r.write {
				h.Type = wire.LockWrite
			}
			all = append(all, h)
		}
	}
	slices.SortFunc(all, func(a, b wire.HeldLock) int {
		return cmp.Or(cmp.Compare(a.Ino, b.Ino), cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Start, b.Start))
	})
	return all
}

// loseAll notes that the master holds none of the locks any more.
func (b *lockBook) loseAll() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lost, b.locks = append(b.lost, listOf(b.locks)...), nil
}

// lose notes that the owners of some locks have lost them.
func (b *lockBook) lose(some []wire.HeldLock) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, h := range some {
		delete(b.locks, lockOwner{h.Ino, h.Owner, h.Flock})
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
	for _, k := range s.pending {
		if l, ok := k.Req.(*wire.Lock); ok && k.sent {
			unanswered = append(unanswered, l)
		}
	}
	s.mu.Unlock()
	return s.locks.claims(unanswered)
}
