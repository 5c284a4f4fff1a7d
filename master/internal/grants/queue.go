package grants

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/inode"
)

// A queue has the requests that wait for capabilities on one inode, in the order of their arrival. One exclusive turn
// is due at a time. When a shared one comes first, all shared ones that wait are due with it.
type queue struct {
	turns     []*Turn // by ticket
	due       int
	exclusive bool             // the turn that is due
	places    map[place]uint64 // the tickets of turns that have yielded
}

type place struct {
	session uint64
	shared  bool
}

// Turn is a request's place in the queue of an inode. The methods of a nil Turn do nothing.
type Turn struct {
	place

	m       *Manager
	ino     inode.Ino
	ticket  uint64
	resume  func()
	due     bool
	waiting bool // resume is to be called
	ended   bool
}

// Queue puts a session's request into the queue of an inode. shared: it wants only R.
func (m *Manager) Queue(id uint64, ino inode.Ino, shared bool, resume func()) *Turn {
	q := m.queues[ino]
	if q == nil {
		q = &queue{}
		m.queues[ino] = q
	}
	t := &Turn{place: place{id, shared}, m: m, ino: ino, resume: resume}
	if t.ticket = q.places[t.place]; t.ticket == 0 {
		t.ticket = m.next()
	}
	delete(q.places, t.place)
	at, _ := q.find(t)
	q.turns = slices.Insert(q.turns, at, t)
	q.advance()
	return t
}

// Queued reports whether a request waits for capabilities on ino.
func (m *Manager) Queued(ino inode.Ino) bool { return m.queues[ino] != nil }

// AnyQueued reports whether one does on any inode.
func (m *Manager) AnyQueued() bool { return len(m.queues) > 0 }

// Due reports whether the request may go on. If not, it is resumed once: when it may, or when its session comes under
// revocation on the inode, since the mount's answer may wait for that of the request.
func (t *Turn) Due() bool {
	t.waiting = !t.due
	return t.due
}

// End leaves the queue.
func (t *Turn) End() {
	if t == nil || t.ended {
		return
	}
	q := t.m.queues[t.ino]
	at, _ := q.find(t)
	q.turns, t.ended = slices.Delete(q.turns, at, at+1), true
	if t.due {
		q.due--
	}
	if len(q.turns) == 0 {
		delete(t.m.queues, t.ino)
		return
	}
	q.advance()
}

// Yield is End for a request that has not got what it wants. The session's next one takes its place.
func (t *Turn) Yield() {
	if t == nil || t.ended {
		return
	}
	q := t.m.queues[t.ino]
	if q.places == nil {
		q.places = map[place]uint64{}
	}
	q.places[t.place] = t.ticket
	t.End()
}

func (t *Turn) wake() {
	if t.waiting {
		t.waiting = false
		t.m.host.Later(t.resume)
	}
}

func (q *queue) find(t *Turn) (at int, found bool) {
	return slices.BinarySearchFunc(q.turns, t, func(a, b *Turn) int { return cmp.Compare(a.ticket, b.ticket) })
}

// advance makes those turns due that may go on now.
func (q *queue) advance() {
	first := q.turns[0]
	if q.due > 0 && (q.exclusive || !first.shared) {
		return
	}
	q.exclusive = !first.shared
	for _, t := range q.turns {
		if !t.due && (t == first || t.shared) {
			t.due = true
			q.due++
			t.wake()
		}
		if q.exclusive {
			return
		}
	}
}

// asked follows a new revocation.
func (m *Manager) asked(id uint64, ino inode.Ino) {
	m.host.Asked(ino)
	if q := m.queues[ino]; q != nil {
		for _, t := range q.turns {
			if t.session == id {
				t.wake()
			}
		}
	}
}
