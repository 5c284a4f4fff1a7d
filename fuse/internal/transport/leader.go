package transport

import (
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
)

// leader passes around a loop's right to read requests, as in the pattern Leader/Followers:
// at any time one goroutine has
// it, and no other waits for the kernel, which would wake it for nothing. Who has
// read a request that is most likely answered from memory answers it and keeps
// the right, so that a program that calls again and again is served by one thread.
// The right is given on when the answer turns out to have to wait for something.
type leader struct {
	admit   func()      // makes another reader; called with mu held
	pending func() bool // whether the kernel has another request

	later func(client.Flusher) bool // see batch.sendLater; called with mu held

	spares []*leader // of the other loops, if this is the first: handlers call only that
	// inHand: see spares.go. The loop takes it for reading, so that it cannot overtake those who wait for it.
	inHand sync.RWMutex

	mu sync.Mutex
	// busy is the number of the request whose goroutine has the right to read and
	// answers first; 0: it reads. It changes under mu.
	busy    atomic.Uint64
	guarded bool   // the watch is on
	seen    uint64 // busy at the watch's last look
	idle    int    // looks of the watch in a row that saw nothing
	disks   int    // answers that wait for a disk of this host
	alone   int    // so many such waits in a row during which nothing else was asked
}

const (
	// watchEvery is how often the watch looks for an answer that takes long although
	// nobody has said so: for a lock, a slow system call, the processor.
	watchEvery = 5 * time.Millisecond
	watchIdle  = 20
	// aloneFrom is how many waits for a disk have to pass during which nothing else is asked,
	// until the right is kept during the next ones.
	aloneFrom = 8
)

// of returns the leader of the loop that answers a request; t if none has it.
func (t *leader) of(request uint64) *leader {
	for _, spare := range t.spares {
		if spare.busy.Load() == request {
			return spare
		}
	}
	return t
}

// keep notes that the one who has the right to read answers a request first.
func (t *leader) keep(request uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.came()
	t.busy.Store(request)
	if !t.guarded {
		t.guarded, t.seen, t.idle = true, 0, 0
		time.AfterFunc(watchEvery, t.watch)
	}
}

// pass gives the right on with a request that is not answered from memory.
func (t *leader) pass() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.came()
	t.admit()
}

// came notes that a request was read. mu is held.
func (t *leader) came() {
	if t.disks > 0 {
		t.alone = 0
	}
}

// kept says, after the request was answered, whether the right is still there.
func (t *leader) kept(request uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.busy.Load() != request {
		return false
	}
	t.busy.Store(0)
	return true
}

// beginDisk begins a wait for a disk of this host. As long as one program reads, and waits for
// each answer, the right is kept: to make another reader, who will sleep, takes a fifth of
// the time that the disk takes. The call of another program then waits for the disk too, once,
// and no longer than until the watch has looked.
func (t *leader) beginDisk(request uint64) {
	if spare := t.of(request); spare != t {
		spare.yield(request)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.disks++
	if t.alone < aloneFrom {
		t.giveOn(request)
	}
}

// endDisk ends it, before the answer is sent: what the caller asks next does not count.
func (t *leader) endDisk(request uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.disks--
	t.alone++
	if t.busy.Load() == request && t.pending() {
		t.alone = 0
	}
}

// sendLater leaves what a request has queued to whoever has the right to read, if that is still the one who answers it.
func (t *leader) sendLater(request uint64, to client.Flusher) bool {
	t = t.of(request)
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.busy.Load() == request && t.later(to)
}

// yield gives the right on if the one who answers a request has it.
func (t *leader) yield(request uint64) {
	t = t.of(request)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.giveOn(request)
}

// giveOn is yield with mu held.
func (t *leader) giveOn(request uint64) {
	if t.busy.Load() == request {
		t.busy.Store(0)
		t.admit()
	}
}

// watch gives the right on for those who do not.
func (t *leader) watch() {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.busy.Load() == 0:
		t.idle++
	case t.busy.Load() == t.seen:
		t.busy.Store(0)
		t.admit()
	default:
		t.idle = 0
	}
	t.seen = t.busy.Load()
	if t.guarded = t.idle < watchIdle; t.guarded {
		time.AfterFunc(watchEvery, t.watch)
	}
}

// inline says whether a request is answered by the one who has the right to read.
// It is not when the answer surely means work: moving many bytes, or waiting.
func (b *Frame) inline() bool {
	in := b.Request()
	if len(b.Data) == abi.MaxRequest { // the handler keeps the buffer of a whole block
		return abi.As[gofuse.WriteIn](in).Offset%abi.MaxRequest == 0
	}
	if len(in) < abi.HeaderSize || len(in)+len(b.Data) > InlineMost {
		return false
	}
	switch abi.Header(in).Opcode {
	case abi.OpReadDir, abi.OpReadDirPlus, abi.OpFsync, abi.OpFsyncDir, abi.OpGetLk, abi.OpSetLk, abi.OpSetLkw,
		abi.OpFallocate, abi.OpLseek, abi.OpSyncFS, abi.OpCopyRange:
		return false
	case abi.OpRead:
		return len(in) >= int(unsafe.Sizeof(gofuse.ReadIn{})) && (*gofuse.ReadIn)(unsafe.Pointer(&in[0])).Size <= InlineMost
	}
	return true
}

// InlineMost is how many bytes are moved without another one to read meanwhile.
const InlineMost = 32 << 10
