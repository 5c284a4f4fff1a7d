package client

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/status"
)

// Buffers have 4 KiB, 16 KiB, ... 1 MiB: an extent that grows moves seldom.
const (
	smallestBuffer = 4 << 10
	bufferStep     = 4
	// bufferCost is what a buffer counts for beside its bytes: an extent, and for a
	// small file all that is kept of it until it is durable.
	bufferCost = 2 << 10
)

var buffers = sync.Pool{New: func() any { return new(writeback.Buffer) }}

// fileMemory is the part of the budget that one file has.
type fileMemory struct {
	budget *budget
	used   int64 // guarded by budget.mu
	coded  bool  // see setCoded; changed under that and the node's mu

	waiting atomic.Int32 // writes that wait for memory, or for the line
}

// Get returns a buffer of at least n bytes, n <= blockSize.
func (m *fileMemory) Get(n int) *writeback.Buffer {
	size := smallestBuffer
	for size < n {
		size *= bufferStep
	}
	return m.wrap(buffer.Get(size))
}

// wrap takes over bytes from buffer.Get.
func (m *fileMemory) wrap(bytes []byte) *writeback.Buffer {
	s := buffers.Get().(*writeback.Buffer)
	s.Bytes, s.Owner = bytes, m
	m.budget.add(m, int64(len(bytes))+bufferCost)
	return s
}

// Put takes back a buffer that nobody uses any more.
func (m *fileMemory) Put(s *writeback.Buffer) {
	m.budget.add(m, -int64(len(s.Bytes))-bufferCost)
	buffer.Put(s.Bytes)
	*s = writeback.Buffer{}
	buffers.Put(s)
}

// streams is 1 if the file has enough memory to count as a stream, else 0.
func (m *fileMemory) streams() int64 { return min(m.used/blockSize, 1) }

// budget bounds the memory of data that is not yet durable. It is a gate, not
// a limit to the byte: who passes may exceed it by what he writes.
//
// Any file may take from the first three quarters. Beyond them a file gets more only while it has less than its share, so
// that a stream on slow disks does not hold up the others. The shares leave an eighth for small writes.
type budget struct {
	pressure chan struct{}   // one element: somebody wants memory
	over     <-chan struct{} // closed with the client; may be nil

	mu       sync.Mutex
	limit    int64
	used     int64
	retained int64         // of used: durable, and not committed
	streams  int64         // files that have a block or more
	free     chan struct{} // closed when memory comes free while somebody waits
	pacing
}

// share is what each stream may have when memory is short. mu is held.
func (b *budget) share() int64 { return max((b.limit-b.limit/8)/max(b.streams, 1), 2*blockSize) }

// Run implements writeback.Runs: a stream fills one half of its share while the other is made durable.
func (b *budget) Run() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return min(b.share()/2, writeback.RunMost)
}

// Share implements writeback.Shares.
func (b *budget) Share() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.window > 0 {
		return min(b.share(), (b.window+b.codedMost())/max(b.streams, 1))
	}
	return b.share()
}

// Retain implements writeback.Retention. It leaves streams the memory that they need.
func (b *budget) Retain(held, more int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.retained+more > b.limit/8 || held+more > min(b.limit/16, b.share()/4) {
		return false
	}
	b.retained += more
	return true
}

// Release implements writeback.Retention.
func (b *budget) Release(bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.retained -= bytes
}

// admits says whether a file may take more. mu is held.
func (b *budget) admits(m *fileMemory) bool {
	return b.used < b.limit-b.limit/4 || b.used < b.limit && m.used < b.share()
}

func newBudget(limit int64) *budget {
	return &budget{limit: limit, pressure: make(chan struct{}, 1)}
}

// resize sets the limit.
func (b *budget) resize(limit int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.limit = limit
	b.admit()
}

// admit lets those go on who wait for memory, if there is any. mu is held.
func (b *budget) admit() {
	if b.used < b.limit && b.free != nil {
		close(b.free)
		b.free = nil
	}
}

// freed returns the channel that admit closes. mu is held.
func (b *budget) freed() <-chan struct{} {
	if b.free == nil {
		b.free = make(chan struct{})
	}
	return b.free
}

func (b *budget) add(m *fileMemory, n int64) {
	b.mu.Lock()
	b.streams -= m.streams()
	b.coded -= m.uncounted()
	b.used, m.used = b.used+n, m.used+n
	b.coded += m.uncounted()
	b.streams += m.streams()
	if n < 0 {
		b.admit()
	}
	tight := n > 0 && b.used > b.limit/2
	b.mu.Unlock()
	if tight {
		b.press()
	}
}

func (b *budget) press() {
	select {
	case b.pressure <- struct{}{}:
	default:
	}
}

// inUse is the memory in use, in bytes.
func (b *budget) inUse() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// fuller says whether more than one part of so many is in use.
func (b *budget) fuller(parts int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used > b.limit/parts
}

// wait returns when there is memory for the file. The caller holds no lock and no use of a right.
func (m *fileMemory) wait(ctx context.Context) error {
	for b, waited := m.budget, false; ; {
		b.mu.Lock()
		if b.admits(m) {
			b.mu.Unlock()
			return nil
		}
		free := b.freed()
		b.mu.Unlock()
		b.press()
		if !waited {
			waited = true
			m.waiting.Add(1)
			defer m.waiting.Add(-1)
		}
		Waits(ctx)
		select {
		case <-free:
		case <-ctx.Done():
			return caller.Error(ctx)
		case <-b.over:
			return status.Errorf(status.Closed, "the client is closed")
		}
	}
}
