package chunkd

import "sync"

// lane runs functions in the order of their coming, at most limit at once. Its
// queue is bounded by the requests that clients have under way: an entry holds
// no data.
type lane struct {
	limit int

	mu      sync.Mutex
	queue   []func()
	running int
}

// run starts f or queues it. It never blocks.
func (l *lane) run(f func()) {
	l.mu.Lock()
	if l.running >= l.limit {
		l.queue = append(l.queue, f)
		l.mu.Unlock()
		return
	}
	l.running++
	l.mu.Unlock()
	go l.work(f)
}

// growStack gives a new goroutine the stack that a read needs, while there is nothing on it to copy. Growing it step by
// step took a twentieth of a small read's time here.
//
//go:noinline
func growStack(i int) byte {
	var room [6 << 10]byte
	return room[i]
}

func (l *lane) work(f func()) {
	growStack(0)
	for {
		f()
		l.mu.Lock()
		if len(l.queue) == 0 {
			l.running--
			l.mu.Unlock()
			return
		}
		f = l.queue[0]
		l.queue[0] = nil
		if l.queue = l.queue[1:]; len(l.queue) == 0 {
			l.queue = nil
		}
		l.mu.Unlock()
	}
}
