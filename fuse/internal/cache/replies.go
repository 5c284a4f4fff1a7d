package cache

import "sync"

// Replies knows the READs of the page cache whose answers are on their way.
type Replies struct {
	mu    sync.Mutex
	reads map[uint64]*PageIO // by the request's number
}

// Await has io.arrived called when the kernel has the answer.
func (r *Replies) Await(unique uint64, io *PageIO) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reads == nil {
		r.reads = make(map[uint64]*PageIO)
	}
	r.reads[unique] = io
}

// Sent is called when a READ's answer is with the kernel, or lost.
func (r *Replies) Sent(unique uint64) {
	r.mu.Lock()
	io := r.reads[unique]
	delete(r.reads, unique)
	r.mu.Unlock()
	if io != nil {
		io.Arrived()
	}
}
