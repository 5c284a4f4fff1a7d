package transport

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/fuse/internal/fusetest"
	"github.com/varvefs/varve/fuse/internal/timeout"
)

// waiting is how many requests the kernel has for a mount that are not answered.
func (f *flat) waiting(t *testing.T) func() int {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("fusectl", dir, "fusectl", 0, ""); err != nil {
		t.Skipf("the kernel does not tell how many requests wait: %v", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
	return func() int {
		b, err := os.ReadFile(filepath.Join(dir, strconv.Itoa(int(f.minor)), "waiting"))
		if err != nil {
			t.Fatal(err)
		}
		n, _ := strconv.Atoi(strings.TrimSpace(string(b)))
		return n
	}
}

// pileUp has all calls made before the first of them is answered.
func (f *flat) pileUp(t *testing.T, calls ...func()) *sync.WaitGroup {
	t.Helper()
	waiting := f.waiting(t)
	fusetest.Eventually(t, "no request waits", func() bool { return waiting() == 0 })
	f.conn.calls.leader.mu.Lock() // whoever has read a request needs it
	defer f.conn.calls.leader.mu.Unlock()
	var all sync.WaitGroup
	for _, call := range calls {
		all.Go(call)
	}
	fusetest.Eventually(t, "all requests wait", func() bool { return waiting() == len(calls) })
	return &all
}

// looksAtNames are calls that look at n names, which nobody has looked at.
func looksAtNames(t *testing.T, dir string, n int) (calls []func()) {
	for i := range n {
		calls = append(calls, func() {
			if err := fusetest.Stat(filepath.Join(dir, fmt.Sprintf("file%d-%d", n, i))); err != nil {
				t.Error(err)
			}
		})
	}
	return calls
}

// TestRequestsAreGathered: what waits is read and answered together, however much it is.
func TestRequestsAreGathered(t *testing.T) {
	f, dir := mountFlatOn(t, 2, 0) // also without waiting awake
	for _, n := range []int{3, gatherMost, maxBatch + 9} {
		before := f.conn.gathered.Get()
		f.pileUp(t, looksAtNames(t, dir, n)...).Wait()
		// One is read before it is known that there are others, and then the first of each lot.
		if got := int(f.conn.gathered.Get() - before); got < n-2-n/gatherMost && f.conn.loops[0].batch.aio != nil {
			t.Errorf("%d of %d requests were read with others", got, n)
		}
	}
}

// farServer answers the questions that are queued when it is flushed.
type farServer struct {
	mu     sync.Mutex
	queued []chan struct{}
	lots   int
}

func (s *farServer) ask(ctx *Request) {
	answer := make(chan struct{})
	s.mu.Lock()
	s.queued = append(s.queued, answer)
	s.mu.Unlock()
	caller.Send(ctx, s)
	ctx.Waits()
	select {
	case <-answer:
	case <-ctx.Over():
	}
}

func (s *farServer) Flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lots += min(len(s.queued), 1)
	for _, answer := range s.queued {
		close(answer)
	}
	s.queued = nil
}

// TestQuestionsLeaveTogether: those of requests that came together do, and none is left behind, though the last
// request in the batch may have none.
func TestQuestionsLeaveTogether(t *testing.T) {
	f, dir := mountFlat(t)
	const rounds, each = 10, 8
	for round := range rounds {
		calls := looksAtNames(t, dir, round+1)
		for i := range each {
			calls = append(calls, func() {
				if err := fusetest.Stat(filepath.Join(dir, fmt.Sprintf("far%d-%d", round, i))); err != nil {
					t.Error(err)
				}
			})
		}
		all, ended := f.pileUp(t, calls...), make(chan struct{})
		go func() {
			all.Wait()
			close(ended)
		}()
		if !timeout.Within(30*time.Second, ended) {
			t.Error("a question was not sent")
			f.far.Flush()
			<-ended
			return
		}
	}
	f.far.mu.Lock()
	defer f.far.mu.Unlock()
	if f.far.lots > rounds*each/2 && f.conn.loops[0].batch.aio != nil {
		t.Errorf("%d questions left in %d lots", rounds*each, f.far.lots)
	}
}

// TestNobodyWaitsForAnotherCaller: a handler that waits holds up neither the answers that were made before it nor the
// requests behind it, and its own caller can be killed.
func TestNobodyWaitsForAnotherCaller(t *testing.T) {
	f, dir := mountFlat(t)
	release := f.Block("lookup held")
	defer release()
	cmd := exec.Command("stat", filepath.Join(dir, "held"))
	ended := make(chan struct{})
	held := func() {
		if err := cmd.Start(); err != nil {
			t.Error(err)
		}
		go func() {
			_ = cmd.Wait() // it is killed
			close(ended)
		}()
	}
	calls := looksAtNames(t, dir, 10)
	f.pileUp(t, append(append(calls[:5:5], held), calls[5:]...)...).Wait()
	f.AwaitHeld(t)
	if timeout.Within(0, ended) {
		t.Fatal("it does not wait")
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	if !timeout.Within(10*time.Second, ended) {
		t.Error("it cannot be killed")
	}
}

// TestAbortUnderLoad: when a mount is taken away all its callers get an answer, and it ends.
func TestAbortUnderLoad(t *testing.T) {
	f, dir := mountFlat(t)
	var calls atomic.Int64
	var callers sync.WaitGroup
	for k := range 8 {
		callers.Go(func() {
			for i := 0; ; i++ {
				if err := fusetest.Stat(filepath.Join(dir, fmt.Sprintf("file%d-%d", k, i))); err != nil {
					return
				}
				calls.Add(1)
			}
		})
	}
	fusetest.Eventually(t, "all are at it", func() bool { return calls.Load() > 1000 })
	if err := f.abort(); err != nil {
		t.Error(err)
	}
	ended := make(chan struct{})
	go func() {
		callers.Wait()
		close(ended)
	}()
	if !timeout.Within(10*time.Second, ended) {
		t.Error("some wait for ever")
	}
}
