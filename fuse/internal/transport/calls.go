package transport

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/cpu"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/internal/security/auth"
)

// A program that waits in a system call for us cannot be killed: the kernel lets it go when we
// have answered, not before. All it does is to tell, with an INTERRUPT, that the program has a
// signal, once for each request and whatever the signal. Most are of no concern: a handler will
// run when the call is through, and programs do not expect that a file system breaks off a call
// (Go's runtime sends its own threads signals all the time). So whoever was interrupted is looked
// at, then and again and again as long as it waits, and only when a fatal signal is pending its
// request is given up: its context ends, and when its handler does not return on that, since what
// it waits for is not the request's own affair or its outcome is open, the kernel gets EINTR
// and the handler goes on for nobody.
//
// The kernel sends no INTERRUPT for read-ahead and asynchronous direct I/O, though programs wait for those, too. So the
// thread of each READ and direct WRITE that waits for long is looked at as well. No other request is given up unasked:
// the write-back of a mapping or a RELEASE must outlast the thread that it names.
//
// Of a thread that /proc does not show, the signal is unknown. So any signal ends its request, but only in an outage. The
// program may live on and would repeat a call after EINTR, so a change, whose outcome is open, gets EIO.

const (
	lookEvery = 100 * time.Millisecond // between looks at those that were interrupted
	// exitPatience is how often in a row a FLUSH is found to be of a program that is ending, and
	// told that by no INTERRUPT, before the program needs to wait no longer: the data is here, and
	// will be written as that of any closed file.
	exitPatience = 10
	// unseenPatience is how often an interrupted request is found to be of an unseen thread before it is given up. That
	// takes longer than a failover, or the wait for a mount that is unreachable.
	unseenPatience = 110
	// backgroundRounds is at which of those rounds of looks a READ or WRITE is due that no INTERRUPT has named.
	backgroundRounds = 10
)

// Calls knows the requests in work that wait for something. The zero value is ready for NewConn.
type Calls struct {
	leader leader // of the first loop
	order  writeOrder

	// answer tells the kernel of a request that its caller was interrupted.
	answer func(request uint64, code gofuse.Status)
	fate   func(thread uint32) proc.Fate

	looking atomic.Bool  // the next look is due
	left    atomic.Int32 // requests whose handlers go on for nobody
	shards  [abi.Shards]callShard
}

// callShard has the requests of one abi.ShardOf.
type callShard struct {
	some atomic.Bool // whether m or hots has any, for those who would only look

	mu    sync.Mutex
	m     map[uint64]*Request // by number
	hots  map[uint64]bool     // whether a request was interrupted that go-fuse knows nothing of
	ended bool                // the mount is no more

	_ cpu.CacheLinePad
}

// lock locks the shard of a request.
func (w *Calls) lock(unique uint64) *callShard {
	s := &w.shards[abi.ShardOf(unique)]
	s.mu.Lock()
	return s
}

// each calls visit for each request that waits, with its shard locked.
func (w *Calls) each(visit func(*Request)) {
	for i := range w.shards {
		s := &w.shards[i]
		s.mu.Lock()
		for _, r := range s.m {
			visit(r)
		}
		s.mu.Unlock()
	}
}

// Request is the context of one request, and the Caller that the client knows. Its context ends with
// the mount or with the program that has made the request.
type Request struct {
	context.Context // the mount's
	calls           *Calls
	Unique, node    uint64
	Thread          uint32 // that waits; 0: not of our namespace of processes, or none
	Flush           bool
	opcode          uint32
	As              auth.User       // whom the caller is mapped to; user 0: nobody who needs a check
	Caller          gofuse.Owner    // as in the header
	Data            *[]byte         // Frame.Data of a WRITE, or nil
	cancel          <-chan struct{} // go-fuse's; closed by an INTERRUPT; nil: it is not with go-fuse

	verdict atomic.Int32 // given once: last, or the look that finds the program killed
	direct  atomic.Bool  // see WritesDirectly

	// Guarded by callShard.mu.
	waiting     bool // it was put into callShard.m
	interrupted bool
	left        chan struct{} // not nil: the kernel has an answer; closed when the handler has returned
	rounds      int           // of looks, since it waits or was interrupted
	exits       int           // looks that found the program ending
	done        chan struct{} // nil: nobody has asked
}

// What request.verdict becomes.
const (
	toBeHeard int32 = iota + 1
	unheard
)

// NewRequest makes the context of a request, within that of the mount.
func (w *Calls) NewRequest(mount context.Context, cancel <-chan struct{}, h *gofuse.InHeader, as auth.User) *Request {
	return &Request{Context: mount, calls: w, Unique: h.Unique, node: h.NodeId, opcode: h.Opcode, Thread: h.Pid, cancel: cancel, As: as, Caller: h.Owner}
}

// Yield lets another goroutine read requests, if the one that answers this request has the right to.
func (w *Calls) Yield(request uint64) { w.leader.yield(request) }

// AwaitBegun returns when all requests that the kernel has sent before this one are answered, or have yielded.
func (w *Calls) AwaitBegun(request uint64) { w.leader.awaitBegun(request) }

// Begin makes known that the request waits.
func (r *Request) Begin() {
	s := r.calls.lock(r.Unique)
	defer s.mu.Unlock()
	r.calls.add(s, r)
}

// WritesDirectly marks a WRITE whose bytes are not in the page cache, and so may be given up with their program.
func (r *Request) WritesDirectly() { r.direct.Store(true) }

// background reports whether the request may be given up without an INTERRUPT.
func (r *Request) background() bool { return r.opcode == abi.OpRead || r.direct.Load() }

// Waits is client.Caller's.
func (r *Request) Waits() {
	r.Begin()
	r.calls.leader.yield(r.Unique)
}

// WaitsDisk is client.Caller's.
func (r *Request) WaitsDisk() {
	r.Begin()
	r.calls.leader.beginDisk(r.Unique)
}

// HasRead is client.Caller's.
func (r *Request) HasRead() { r.calls.leader.endDisk(r.Unique) }

var _ client.Gatherer = (*Request)(nil) // the client only finds out at run time

// SendsLater is client.Gatherer's.
func (r *Request) SendsLater(to client.Flusher) bool { return r.calls.leader.sendLater(r.Unique, to) }

// Over ends with the mount.
func (r *Request) Over() <-chan struct{} { return r.Context.Done() }

// Done is context.Context's.
func (r *Request) Done() <-chan struct{} {
	s := r.calls.lock(r.Unique)
	defer s.mu.Unlock()
	r.calls.add(s, r)
	if r.done == nil {
		r.done = make(chan struct{})
		if s.ended || r.verdict.Load() == unheard {
			close(r.done)
		}
	}
	return r.done
}

// Err is context.Context's.
func (r *Request) Err() error {
	if r.verdict.Load() == unheard {
		return client.ErrKilled
	}
	return r.Context.Err()
}

// Value is context.Context's.
func (r *Request) Value(key any) any {
	if _, mine := key.(client.CallerKey); mine {
		return r
	}
	return r.Context.Value(key)
}

// Killed is asked by a handler when it has what it will answer. No: then somebody will hear it. Yes: then
// perhaps nobody, and the kernel, which has been told nothing or an error, must be told what has changed.
func (r *Request) Killed() bool { return !r.verdict.CompareAndSwap(0, toBeHeard) }

// Steady is a request's context for what has to be done even if its program is being killed.
type Steady struct{ *Request }

// Done is context.Context's.
func (r Steady) Done() <-chan struct{} { return r.Request.Context.Done() }

// Err is context.Context's.
func (r Steady) Err() error { return r.Request.Context.Err() }

// add notes that a request waits. Its shard s is locked.
func (w *Calls) add(s *callShard, r *Request) {
	if r.waiting {
		return
	}
	if s.m == nil {
		s.m = make(map[uint64]*Request)
	}
	s.m[r.Unique] = r
	s.some.Store(true)
	r.waiting = true
	select {
	case <-r.cancel:
		w.note(r)
	default:
		if s.hots[r.Unique] {
			w.note(r)
		}
	}
	w.watch(r)
}

// Hot begins a request that go-fuse knows nothing of.
func (w *Calls) Hot(unique uint64) {
	s := w.lock(unique)
	defer s.mu.Unlock()
	if s.hots == nil {
		s.hots = make(map[uint64]bool)
	}
	s.hots[unique] = false
	s.some.Store(true)
}

// interruptHot is called for every INTERRUPT, and says whether it is about such a request.
func (w *Calls) interruptHot(unique uint64) bool {
	s := w.lock(unique)
	defer s.mu.Unlock()
	if _, ok := s.hots[unique]; !ok {
		return false
	}
	s.hots[unique] = true
	w.interrupted(s.m[unique])
	return true
}

// Over ends a request: its handler has returned. left: the kernel has an answer already.
func (w *Calls) Over(unique uint64) (left bool) {
	if !w.shards[abi.ShardOf(unique)].some.Load() {
		return false
	}
	s := w.lock(unique)
	defer s.mu.Unlock()
	r := s.m[unique]
	delete(s.hots, unique)
	delete(s.m, unique)
	s.some.Store(len(s.m)+len(s.hots) > 0)
	if r == nil || r.left == nil {
		return false
	}
	w.left.Add(-1)
	close(r.left)
	return true
}

// interrupt is called for an INTERRUPT that go-fuse has found the request of.
func (w *Calls) interrupt(unique uint64) {
	s := w.lock(unique)
	defer s.mu.Unlock()
	w.interrupted(s.m[unique])
}

// interrupted has a look taken at a request that waits. For nil, add will see the interrupt. The shard is locked.
func (w *Calls) interrupted(r *Request) {
	if r != nil {
		w.note(r)
		w.watch(r)
	}
}

// note notes that a request was interrupted, and has its thread looked at. The shard is locked.
func (w *Calls) note(r *Request) {
	if !r.interrupted {
		r.interrupted, r.rounds = true, 0
		go w.look([]*Request{r})
	}
}

// watched says whether a request's thread is to be looked at from time to time. The shard is locked.
func (r *Request) watched() bool {
	return r.left == nil && (r.interrupted || r.Thread != 0 && (r.Flush || r.opcode == abi.OpRead || r.opcode == abi.OpWrite))
}

// due counts a round of looks at a watched request, and says whether it is its turn. The shard is locked.
func (r *Request) due() bool {
	r.rounds++
	return r.interrupted || r.Flush || r.background() && r.rounds%backgroundRounds == 0
}

// watch has a look taken at all that are watched, if r is. The shard is locked.
func (w *Calls) watch(r *Request) {
	if r.watched() && !w.looking.Load() && !w.looking.Swap(true) {
		time.AfterFunc(lookEvery, w.lookAround)
	}
}

// lookAround looks at all that are watched, as long as there are any.
func (w *Calls) lookAround() {
	w.looking.Store(false)
	w.round()
	w.each(w.watch)
}

// round looks once at the watched requests that are due.
func (w *Calls) round() {
	var list []*Request
	w.each(func(r *Request) {
		if r.watched() && r.due() {
			list = append(list, r)
		}
	})
	w.look(list)
}

// look looks at the threads of requests and gives up those of the killed.
func (w *Calls) look(list []*Request) {
	for _, r := range list {
		fate := w.fate(r.Thread)
		s := w.lock(r.Unique)
		if s.m[r.Unique] == r && r.left == nil && r.doomed(fate) {
			w.giveUp(s, r, fate == proc.Unseen && state.Changes(r.opcode))
		}
		s.mu.Unlock()
	}
}

// doomed says whether a request is to be given up when its thread was found like this. The shard is locked.
func (r *Request) doomed(fate proc.Fate) bool {
	switch fate {
	case proc.Killed:
		return true
	case proc.Exiting, proc.Dying:
		r.exits++
		return r.interrupted || r.Flush && r.exits > exitPatience || r.background() && fate == proc.Dying
	case proc.Unseen:
		return r.interrupted && r.rounds > unseenPatience
	}
	return false
}

// giveUp ends the context of a request, and when that was in vain tells the kernel. One that fails is told at once, ahead
// of its handler's EINTR. s is locked, so that the handler has not returned when the kernel is told.
func (w *Calls) giveUp(s *callShard, r *Request, fails bool) {
	first, code := r.verdict.CompareAndSwap(0, unheard), gofuse.EINTR
	if first && r.done != nil && !s.ended {
		close(r.done)
	}
	if fails {
		code = gofuse.EIO
	}
	if r.verdict.Load() == unheard && (fails || !first) {
		r.left = make(chan struct{})
		w.left.Add(1)
		w.answer(r.Unique, code)
	}
}

// End gives up all, with the mount.
func (w *Calls) End() {
	for i := range w.shards {
		s := &w.shards[i]
		s.mu.Lock()
		s.ended = true
		for _, r := range s.m {
			if r.done != nil && r.verdict.Load() != unheard {
				close(r.done)
			}
		}
		s.mu.Unlock()
	}
}

// AwaitLeft returns when no handler goes on for nobody that is about the inode of a RELEASE: it
// may use the open file.
func (w *Calls) AwaitLeft(mount context.Context, release *gofuse.InHeader) {
	for returned := w.leftAt(release.NodeId); returned != nil; returned = w.leftAt(release.NodeId) {
		w.leader.yield(release.Unique)
		select {
		case <-returned:
		case <-mount.Done():
			return
		}
	}
}

// leftAt returns Request.left of a handler that goes on for nobody and is about an inode, or nil.
func (w *Calls) leftAt(node uint64) (returned <-chan struct{}) {
	if w.left.Load() > 0 {
		w.each(func(r *Request) {
			if r.left != nil && r.node == node {
				returned = r.left
			}
		})
	}
	return returned
}

// Idle says whether no request is known.
func (w *Calls) Idle() bool {
	for i := range w.shards {
		if w.shards[i].some.Load() {
			return false
		}
	}
	return true
}

// Blockers returns a function that reports whether any of the requests that wait now is still in work. Those that wait
// for a lock do not count, since a pause withdraws them.
func (w *Calls) Blockers() (remain func() bool) {
	blockers := map[uint64]bool{}
	w.each(func(r *Request) { blockers[r.Unique] = r.opcode != abi.OpSetLkw })
	return func() (some bool) {
		w.each(func(r *Request) { some = some || blockers[r.Unique] })
		return some
	}
}
