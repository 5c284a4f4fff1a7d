package cache

import (
	"sync"

	"golang.org/x/sys/cpu"

	"github.com/varvefs/varve/fuse/internal/abi"
)

// Replies knows the READs of the page cache whose answers are on their way.
type Replies [abi.Shards]struct {
	mu    sync.Mutex
	reads map[uint64]*PageIO // by the request's number
	_     cpu.CacheLinePad
}

// Await has io.arrived called when the kernel has the answer.
func (r *Replies) Await(unique uint64, io *PageIO) {
	s := &r[abi.ShardOf(unique)]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reads == nil {
		s.reads = make(map[uint64]*PageIO)
	}
	s.reads[unique] = io
}

// Sent is called when a READ's answer is with the kernel, or lost.
func (r *Replies) Sent(unique uint64) {
	s := &r[abi.ShardOf(unique)]
	s.mu.Lock()
	io := s.reads[unique]
	delete(s.reads, unique)
	s.mu.Unlock()
	if io != nil {
		io.Arrived()
	}
}
