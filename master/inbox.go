package master

import "sync"

// inbox is how everybody else reaches the loop: functions that the loop runs in
// the order in which they came.
//
// Mounts take turns: each connection has a share of the loop's next turn, and its read goroutine waits when that is used
// up. So a request waits for about turnMost others, however many a mount has sent. Requests that wait in the loop count
// no longer, so the answer to a revocation always gets through.
type inbox struct {
	mu     sync.Mutex
	queue  []func(*loop)
	rung   bool // wake has been told of the queue
	closed bool
	wake   chan struct{} // one element: the queue may not be empty

	taken   sync.Cond // the loop has taken the queue
	turn    uint64    // counts that
	sharers int       // connections with requests in the queue...
	before  int       // ...and in the last one

	spare []func(*loop) // the loop's: the last queue that it has taken
}

const (
	putMost    = 128 // functions that wait for ring
	turnMost   = 512 // requests of mounts in one turn, which takes the loop some milliseconds
	shareLeast = 8   // requests of one mount in a turn, however many mounts there are
)

// share is what one connection has of the queue. It is guarded by inbox.mu.
type share struct {
	turn uint64
	used int
}

func newInbox() *inbox {
	b := &inbox{wake: make(chan struct{}, 1), turn: 1}
	b.taken.L = &b.mu
	return b
}

// post hands f to the loop; false: the loop has ended and f never runs.
func (b *inbox) post(f func(*loop)) bool {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return false
	}
	b.queue = append(b.queue, f)
	b.call()
	b.mu.Unlock()
	return true
}

// put is post for one of several functions that the loop is to see in one turn:
// the last is followed by ring. It waits while a share, which may be nil, is used up.
func (b *inbox) put(s *share, f func(*loop)) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for s != nil && !b.closed && !b.use(s) {
		b.call()
		b.taken.Wait()
	}
	if b.closed {
		return false
	}
	b.queue = append(b.queue, f)
	if len(b.queue) >= putMost {
		b.call()
	}
	return true
}

// use counts a request against a share, unless that is used up. mu is held.
func (b *inbox) use(s *share) bool {
	if s.turn != b.turn {
		*s = share{turn: b.turn}
		b.sharers++
	}
	if s.used >= shareLeast && s.used*max(b.sharers, b.before) >= turnMost {
		return false
	}
	s.used++
	return true
}

// ring makes the loop see what was put.
func (b *inbox) ring() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.queue) > 0 {
		b.call()
	}
}

// call wakes the loop. mu is held.
func (b *inbox) call() {
	if b.rung {
		return
	}
	b.rung = true
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// take empties the queue. The result is good until the next call.
func (b *inbox) take() []func(*loop) {
	b.mu.Lock()
	full := b.queue
	b.queue, b.rung = b.spare[:0], false
	b.turn, b.before, b.sharers = b.turn+1, b.sharers, 0
	b.mu.Unlock()
	b.taken.Broadcast()
	b.spare = full
	return full
}

// close makes post refuse from now on.
func (b *inbox) close() {
	b.mu.Lock()
	b.closed = true
	b.queue = nil
	b.mu.Unlock()
	b.taken.Broadcast()
}
