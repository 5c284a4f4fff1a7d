package chunkd

import (
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/chunk"
)

const (
	backlogFrom = 256 << 10 // bytes of a write that begins a queue
	backlogDisk = 128 << 20 // bytes of all queues, for each disk: what a hard disk writes in less than a second
	backlogCost = 4 << 10   // bytes that an entry counts for beside its data
)

// backlog keeps large writes off the read goroutines while their disk has no room for them. One connection carries the
// writes for all disks of the server, and a store that has enough to do makes its caller wait: on the read goroutine that
// would leave the other disks idle. The same goes for a write of any size to a chunk whose extent map has to be read
// first.
//
// Each chunk with such writes has a queue and a goroutine. What else comes for the chunk meanwhile joins the queue, so
// its requests keep their order. When the queues have all the memory that they may, the read goroutines wait again, each
// only for the chunk that it has a request for: a disk that hangs holds up no connection that does not write to it.
type backlog struct {
	most func() int64 // bytes

	some   atomic.Bool // there is a queue
	mu     sync.Mutex
	moved  sync.Cond // an entry has been carried out
	queues map[chunk.ID]*chunkQueue
	bytes  int64
}

// chunkQueue is what waits for one chunk.
type chunkQueue struct{ entries []backlogEntry }

type backlogEntry struct {
	do    func()
	bytes int64
}

func newBacklog(most func() int64) *backlog {
	b := &backlog{most: most, queues: map[chunk.ID]*chunkQueue{}}
	b.moved.L = &b.mu
	return b
}

// backlogLimit is the memory for the backlog.
func (s *Server) backlogLimit() int64 {
	most := backlogDisk * int64(len(s.shelf.all()))
	if s.cfg.Memory != nil {
		most = min(most, s.cfg.Memory()/2)
	}
	return most
}

// add has do called behind what waits for a chunk. Unless the request begins a queue, it only joins one. false: the
// caller is to carry the request out.
func (b *backlog) add(id chunk.ID, size int, begins bool, do func()) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	e := backlogEntry{do, int64(size) + backlogCost}
	for {
		q := b.queues[id]
		if q == nil && !begins {
			return false
		}
		if b.bytes+e.bytes > b.most() {
			if q == nil {
				return false
			}
			b.moved.Wait()
			continue
		}
		if q == nil {
			q = new(chunkQueue)
			b.queues[id] = q
			b.some.Store(true)
			go b.work(id, q)
		}
		q.entries, b.bytes = append(q.entries, e), b.bytes+e.bytes
		return true
	}
}

// work carries out the entries of a queue, and ends it.
func (b *backlog) work(id chunk.ID, q *chunkQueue) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(q.entries) > 0 {
		e := q.entries[0]
		q.entries[0], q.entries = backlogEntry{}, q.entries[1:]
		b.mu.Unlock()
		e.do()
		b.mu.Lock()
		b.bytes -= e.bytes
		b.moved.Broadcast()
	}
	delete(b.queues, id)
	b.some.Store(len(b.queues) > 0)
}

// held is how many bytes wait.
func (b *backlog) held() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes
}
