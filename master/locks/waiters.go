package locks

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/status"
)

// waiter is a request that waits. INVARIANT between calls: a held lock is in its way.
type waiter struct {
	Request
	arrival uint64
	file    *file
	queue   *queue
	links   [chains]link
}

// The chains that a waiter is in.
const (
	inQueue = iota
	inQueueOfOwner
	ofOwner // record locks only
	chains
)

// chain is a doubly linked list of waiters, in the order of arrival.
type chain struct{ first, last *link }

type link struct {
	waiter     *waiter
	prev, next *link
}

func (c chain) with(l *link) chain {
	if c.last == nil {
		return chain{l, l}
	}
	l.prev, c.last.next = c.last, l
	return chain{c.first, l}
}

func (c chain) without(l *link) chain {
	if l.prev == nil {
		c.first = l.next
	} else {
		l.prev.next = l.next
	}
	if l.next == nil {
		c.last = l.prev
	} else {
		l.next.prev = l.prev
	}
	return c
}

// byOwner has a chain for each owner that waits.
type byOwner map[Owner]chain

func (m byOwner) add(l *link) { m[l.waiter.Owner] = m[l.waiter.Owner].with(l) }

func (m byOwner) remove(l *link) {
	o := l.waiter.Owner
	if m[o] = m[o].without(l); m[o].first == nil {
		delete(m, o)
	}
}

// queue has the waiters for one range and type of a file.
type queue struct {
	span
	kind   Type
	all    chain
	owners byOwner
}

// grantable returns the first waiter that no lock is in the way of, or nil. A lock that blocks one of the queue blocks
// all but those of its own owner.
func (q *queue) grantable(f *file) *waiter {
	if q.all.first == nil {
		return nil
	}
	blocker := f.conflict(&q.all.first.waiter.Lock)
	if blocker == nil {
		return q.all.first.waiter
	}
	if own := q.owners[blocker.Owner].first; own != nil && f.conflict(&own.waiter.Lock) == nil {
		return own.waiter
	}
	return nil
}

// findQueue says where the queue for a lock is or belongs.
func (f *file) findQueue(l *Lock) (int, bool) {
	return slices.BinarySearchFunc(f.queues, *l, func(q *queue, l Lock) int {
		return cmp.Or(cmp.Compare(q.start, l.Start), cmp.Compare(q.end, l.End), cmp.Compare(q.kind, l.Type))
	})
}

func byArrival(a, b *waiter) int { return cmp.Compare(a.arrival, b.arrival) }

// waiters lists all of a file, in the order of arrival.
func (f *file) waiters() (all []*waiter) {
	for _, q := range f.queues {
		for l := q.all.first; l != nil; l = l.next {
			all = append(all, l.waiter)
		}
	}
	slices.SortFunc(all, byArrival)
	return all
}

// enqueue makes a request wait that a lock is in the way of, and returns Again, or why it does not wait.
func (t *Table) enqueue(s *session, f *file, r *Request) status.Code {
	at, found := f.findQueue(&r.Lock)
	switch {
	case !r.Wait:
		return status.NotWaited
	case !mayRequest(t.usageWith(s, f, 1)), !found && len(f.queues) >= maxQueues:
		return status.NoSpace
	case !r.Flock && t.deadlock(f, r.Lock):
		return status.Deadlock
	case s.waits[r.Token] != nil:
		return status.Invalid
	case !found:
		f.queues = slices.Insert(f.queues, at, &queue{span: r.span(), kind: r.Type, owners: byOwner{}})
	}
	t.arrivals++
	q := f.queues[at]
	w := &waiter{Request: *r, arrival: t.arrivals, file: f, queue: q}
	for i := range w.links {
		w.links[i].waiter = w
	}
	s.waits[r.Token], q.all = w, q.all.with(&w.links[inQueue])
	if q.owners.add(&w.links[inQueueOfOwner]); !r.Flock {
		t.waits.add(&w.links[ofOwner])
	}
	t.waiting, f.count, s.tenant.count = t.waiting+1, f.count+1, s.tenant.count+1
	return status.Again
}

// unqueue undoes enqueue.
func (t *Table) unqueue(w *waiter) {
	s, f, q := t.sessions[w.Owner.Session], w.file, w.queue
	delete(s.waits, w.Token)
	if q.owners.remove(&w.links[inQueueOfOwner]); !w.Flock {
		t.waits.remove(&w.links[ofOwner])
	}
	if q.all = q.all.without(&w.links[inQueue]); q.all.first == nil {
		at, _ := f.findQueue(&w.Lock)
		f.queues = slices.Delete(f.queues, at, at+1)
	}
	t.waiting, f.count, s.tenant.count = t.waiting-1, f.count-1, s.tenant.count-1
}

// wake grants what can be granted since some bytes were released, in the order of arrival.
func (t *Table) wake(f *file, released span) (woken []Woken) {
	due := f.addGrantable(nil, released)
	for len(due) > 0 {
		w := due[0]
		due = due[1:]
		next := w.queue.grantable(f)
		if next == w {
			t.unqueue(w)
			woken = append(woken, Woken{w.Tag, status.OK})
			if t.put(f, w.Lock) {
				due = f.addGrantable(due, w.span())
			}
			next = w.queue.grantable(f)
		}
		if next != nil {
			if at, found := slices.BinarySearchFunc(due, next, byArrival); !found {
				due = slices.Insert(due, at, next)
			}
		}
	}
	return woken
}

// addGrantable adds the first grantable waiter of each queue for some bytes to a list in the order of arrival.
func (f *file) addGrantable(due []*waiter, bytes span) []*waiter {
	for _, q := range f.queues {
		if q.start <= bytes.end && bytes.start <= q.end {
			if w := q.grantable(f); w != nil {
				due = append(due, w)
			}
		}
	}
	slices.SortFunc(due, byArrival)
	return slices.Compact(due)
}

// OnlyOthersWait reports whether requests wait for locks of r's kind on its file, and its owner waits for none there,
// nor for any record lock.
func (t *Table) OnlyOthersWait(r *Request) bool {
	f := t.file(r.key())
	own := func(q *queue) bool { return q.owners[r.Owner].first != nil }
	return f != nil && len(f.queues) > 0 && t.waits[r.Owner].first == nil && !slices.ContainsFunc(f.queues, own)
}
