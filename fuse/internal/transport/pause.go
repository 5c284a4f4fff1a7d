package transport

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/proc"
)

var errPaused = errors.New("no requests are read")

// Pause is a time in which no requests are read. They wait in the kernel, for this process or the next.
type Pause struct {
	conn         *Conn
	begun, ended chan struct{}
	active       atomic.Bool
	readerRests  atomic.Bool
	resting      atomic.Int32 // handlers

	holds atomic.Pointer[func(*gofuse.WriteIn) bool]
	mu    sync.Mutex
	held  map[uint64][]byte
}

func newPause(r *Conn) *Pause {
	return &Pause{conn: r, begun: make(chan struct{}), ended: make(chan struct{}), held: map[uint64][]byte{}}
}

// NextPause returns the pause that is under way, or else the next one.
func (r *Conn) NextPause() *Pause { return r.pause.Load() }

func (r *Conn) pausing() bool { return r.pause.Load().active.Load() }

// Begin begins it. One goroutine at a time may call Begin, Quiet and End.
func (p *Pause) Begin() {
	p.active.Store(true)
	close(p.begun)
}

// Quiet says whether all requests that were read are answered, or Rest. It must be called until they are.
func (p *Pause) Quiet() bool {
	r := p.conn
	if !p.readerRests.Load() {
		p.wake()
		return false
	}
	return !r.sparesRun() && r.inWork.Load() == p.resting.Load()
}

// wake gets the reader out of the kernel. A signal restarts its read(2), which then finds that it must not sleep.
// Go's runtime ignores a SIGURG that it has not sent.
func (p *Pause) wake() {
	p.conn.loops[0].polling.wake()
	_ = unix.SetNonblock(p.conn.fd, true) // else it never gets Quiet
	for _, thread := range proc.OwnThreads() {
		_ = unix.Tgkill(os.Getpid(), thread, unix.SIGURG) // it may have ended
	}
}

// End has requests read again.
func (p *Pause) End() {
	_ = unix.SetNonblock(p.conn.fd, false) // it fails only after the end of the mount
	p.conn.pause.Store(newPause(p.conn))
	close(p.ended)
}

// Begun is closed by Begin. A handler that may wait for ever then undoes what it has done, and calls Rest.
func (p *Pause) Begun() <-chan struct{} { return p.begun }

// Rest returns when the pause is over. If the process ends first, the next one repeats the caller's request.
func (p *Pause) Rest() {
	p.resting.Add(1)
	<-p.ended
}

// HoldWrites makes the WRITEs that holds selects Rest, from now on. holds may block. Begin must follow.
func (p *Pause) HoldWrites(holds func(*gofuse.WriteIn) bool) { p.holds.Store(&holds) }

// Held returns those requests by their numbers, once the pause is Quiet. The Store has only their first bytes.
func (p *Pause) Held() map[uint64][]byte { return p.held }

func (p *Pause) holdWrite(b *Frame) {
	holds := p.holds.Load()
	if holds == nil {
		return
	}
	p.conn.calls.Yield(b.unique)
	if (*holds)(new(abi.As[gofuse.WriteIn](b.Request()))) {
		b.join()
		p.mu.Lock()
		p.held[b.unique] = b.Request()
		p.mu.Unlock()
		p.conn.frames.gate.Leave(b.held) // the reader must not wait for this memory
		p.Rest()
		p.conn.frames.gate.Take(b.held)
	}
}

func (p *Pause) restReader() {
	if p.active.Load() {
		p.readerRests.Store(true)
		<-p.ended
	}
}
