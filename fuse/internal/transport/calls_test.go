package transport

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/fusetest"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/timeout"
	"github.com/varvefs/varve/internal/security/auth"
)

// waitsOf is the waits of a file system whose callers' fate the test decides.
type waitsOf struct {
	calls    Calls
	ctx      context.Context
	answered chan uint64
	code     gofuse.Status // of the last answer
	mu       sync.Mutex
	fates    map[uint32]proc.Fate
	looks    int
}

func newWaits() *waitsOf {
	f := &waitsOf{ctx: context.Background(), answered: make(chan uint64, 9), fates: make(map[uint32]proc.Fate)}
	f.calls.leader.admit = func() {}
	f.calls.answer = func(n uint64, code gofuse.Status) {
		f.code = code
		f.answered <- n
	}
	f.calls.fate = func(thread uint32) proc.Fate {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.looks++
		return f.fates[thread]
	}
	return f
}

func (f *waitsOf) context(cancel <-chan struct{}, h *gofuse.InHeader) *Request {
	return f.calls.NewRequest(f.ctx, cancel, h, auth.User{})
}

func (f *waitsOf) set(thread uint32, what proc.Fate) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fates[thread] = what
}

func (f *waitsOf) looked() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.looks
}

// request makes the request of a thread, whose INTERRUPT interrupt is.
func (f *waitsOf) request(unique uint64, thread uint32) (r *Request, interrupt func()) {
	cancel := make(chan struct{})
	h := &gofuse.InHeader{Unique: unique, NodeId: 5}
	h.Pid = thread
	return f.context(cancel, h), func() {
		close(cancel)
		f.calls.interrupt(unique)
	}
}

func over(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return true
	default:
		return false
	}
}

// A signal that the program handles does not end its wait, one that kills it later does, though the kernel
// sends no second INTERRUPT.
func TestOnlyTheKilledAreGivenUp(t *testing.T) {
	f := newWaits()
	r, interrupt := f.request(2, 7)
	other, _ := f.request(4, 8)
	r.Waits()
	other.Waits()
	f.set(8, proc.Killed) // but nobody has said so
	interrupt()
	fusetest.Eventually(t, "it is looked at again and again", func() bool { return f.looked() >= 3 })
	if over(r) || over(other) || r.Err() != nil {
		t.Fatal("given up without need")
	}
	f.set(7, proc.Killed)
	fusetest.Eventually(t, "it is given up", func() bool { return over(r) })
	if !errors.Is(r.Err(), client.ErrKilled) || over(Steady{r}) || over(other) {
		t.Errorf("error %v", r.Err())
	}
	if !r.Killed() {
		t.Error("its handler believes that it will be heard")
	}
	if f.calls.Over(2); f.calls.Over(4) {
		t.Error("the kernel has an answer that nobody gave")
	}
	if !f.calls.Idle() {
		t.Error("somebody still waits")
	}
}

// An INTERRUPT that comes before the request waits is not lost.
func TestInterruptBeforeTheWait(t *testing.T) {
	f := newWaits()
	r, interrupt := f.request(2, 7)
	f.set(7, proc.Killed)
	interrupt()
	if r.Waits(); f.calls.shards[abi.ShardOf(2)].m[2] != r {
		t.Fatal("it does not wait")
	}
	fusetest.Eventually(t, "it is given up", func() bool { return over(r) })
}

// A handler that goes on all the same keeps nobody but the close of its file.
func TestHandlerIsLeft(t *testing.T) {
	f := newWaits()
	r, interrupt := f.request(2, 7)
	r.Waits()
	f.set(7, proc.Killed)
	interrupt()
	if n := <-f.answered; n != 2 {
		t.Fatalf("request %d was answered", n)
	}
	closed := make(chan struct{})
	go func() {
		f.calls.AwaitLeft(f.ctx, &gofuse.InHeader{NodeId: 6})
		f.calls.AwaitLeft(f.ctx, &gofuse.InHeader{NodeId: 5})
		close(closed)
	}()
	if timeout.Within(2*lookEvery, closed) {
		t.Error("its file was closed")
	}
	if !r.Killed() || !f.calls.Over(2) {
		t.Error("its handler believes that it will be heard")
	}
	<-closed
	if len(f.answered) > 0 {
		t.Error("it was answered twice")
	}
}

// A handler that has its answer is not given up any more: what it has opened is the kernel's.
func TestAnswerIsHeard(t *testing.T) {
	f := newWaits()
	r, interrupt := f.request(2, 7)
	r.Waits()
	if r.Killed() {
		t.Fatal("nobody has killed it")
	}
	f.set(7, proc.Killed)
	interrupt()
	fusetest.Eventually(t, "it is looked at", func() bool { return f.looked() >= 3 })
	if over(r) || len(f.answered) > 0 || f.calls.Over(2) {
		t.Error("it was given up")
	}
}

// A program that ends closes its files, and no signal reaches it any more.
func TestExitIsNotKept(t *testing.T) {
	f := newWaits()
	flush, _ := f.request(2, 7)
	flush.Flush = true
	other, _ := f.request(4, 7)
	unknown, interrupt := f.request(6, 0)
	unknown.Flush = true
	for _, r := range []*Request{flush, other, unknown} {
		r.Waits()
	}
	interrupt()
	f.set(7, proc.Exiting)
	f.set(0, proc.Unseen)
	fusetest.Eventually(t, "it is given up", func() bool { return over(flush) })
	if f.looked() < exitPatience {
		t.Errorf("after %d looks", f.looked())
	}
	if over(other) || over(unknown) {
		t.Error("others were given up, too")
	}
}

// Any signal ends the wait of a thread that /proc does not show, but late. A change fails, lest it be repeated.
func TestUnseenAreGivenUpLate(t *testing.T) {
	for opcode, want := range map[uint32]gofuse.Status{abi.OpLookup: gofuse.EINTR, abi.OpWrite: gofuse.EIO} {
		f := newWaits()
		f.calls.looking.Store(true) // no timer adds rounds to those of the test
		f.set(0, proc.Unseen)
		r, interrupt := f.request(2, 0)
		other, _ := f.request(4, 0)
		r.opcode, other.opcode = opcode, opcode
		r.Waits()
		other.Waits()
		interrupt()
		for range unseenPatience {
			f.calls.round()
		}
		if len(f.answered) != 0 || over(r) {
			t.Fatalf("opcode %d: given up early", opcode)
		}
		for range 2 { // the handler gets one round to answer by itself
			f.calls.round()
		}
		if len(f.answered) != 1 || f.code != want || !over(r) || over(other) {
			t.Errorf("opcode %d: %d answers with %v", opcode, len(f.answered), f.code)
		}
	}
}

// The end of the mount ends all waits, once.
func TestEndOfWaits(t *testing.T) {
	f := newWaits()
	ctx, cancel := context.WithCancel(context.Background())
	f.ctx = ctx
	r, interrupt := f.request(2, 7)
	r.Done()
	cancel()
	f.calls.End()
	late, _ := f.request(4, 7)
	if !over(r) || !over(late) || !errors.Is(r.Err(), context.Canceled) {
		t.Error("they wait on")
	}
	f.set(7, proc.Killed)
	interrupt()
	<-f.answered
}

// TestKernelLetsGo kills a program whose request is with a handler that hears of nothing.
func TestKernelLetsGo(t *testing.T) {
	f, dir := mountFlat(t)
	for range 2 { // what is read asleep, and awake
		release := f.Block("lookup file")
		cmd := exec.Command("stat", filepath.Join(dir, "file"))
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		f.AwaitHeld(t)
		ended := make(chan struct{})
		go func() {
			_ = cmd.Wait()
			close(ended)
		}()
		_ = cmd.Process.Signal(syscall.SIGSTOP) // a signal, but none that kills
		if timeout.Within(3*lookEvery, ended) {
			t.Fatal("it does not wait")
		}
		_ = cmd.Process.Kill()
		if !timeout.Within(10*time.Second, ended) {
			t.Error("it cannot be killed")
		}
		release()
	}
	if err := fusetest.Stat(filepath.Join(dir, "file")); err != nil {
		t.Error(err)
	}
}

// TestInterruptOfHot: an INTERRUPT of a request that go-fuse does not know counts, before its wait and during it.
func TestInterruptOfHot(t *testing.T) {
	for _, early := range []bool{true, false} {
		f := newWaits()
		f.set(7, proc.Killed)
		f.calls.Hot(2)
		h := &gofuse.InHeader{Unique: 2}
		h.Pid = 7
		r := f.context(nil, h)
		if early && !f.calls.interruptHot(2) {
			t.Fatal("it is not known")
		}
		r.Waits()
		if !early && !f.calls.interruptHot(2) {
			t.Fatal("it is not known")
		}
		fusetest.Eventually(t, "it is given up", func() bool { return over(r) })
		if f.calls.Over(2); f.calls.interruptHot(2) || !f.calls.Idle() {
			t.Error("it is still known when it is over")
		}
	}
}

// No INTERRUPT comes for asynchronous I/O. That of a program which ends of itself goes on, as does all write-back.
func TestBackgroundRequestsOfTheKilled(t *testing.T) {
	f := newWaits()
	want := map[*Request]bool{}
	for _, fate := range []proc.Fate{proc.GoesOn, proc.Exiting, proc.Killed, proc.Dying} {
		for _, kind := range []string{"read", "direct", "mapped"} {
			r, _ := f.request(uint64(len(want)), uint32(fate)+1)
			if r.opcode = abi.OpWrite; kind == "read" {
				r.opcode = abi.OpRead
			}
			if r.Waits(); kind == "direct" {
				r.WritesDirectly()
			}
			f.set(r.Thread, fate)
			want[r] = kind != "mapped" && (fate == proc.Killed || fate == proc.Dying)
		}
	}
	for range 2 * exitPatience * backgroundRounds {
		f.calls.lookAround()
	}
	for r, ends := range want {
		if over(r) != ends {
			t.Errorf("request %d is given up: %v", r.Unique, !ends)
		}
		f.calls.Over(r.Unique)
	}
}
