package transport

import (
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/fuse/internal/fusetest"
	"github.com/varvefs/varve/fuse/internal/timeout"
)

func mountWithSpares(t *testing.T) (*flat, string) {
	f, dir := mountFlatOn(t, 4*coresPerLoop, flatSpin)
	if f.conn.loops[0].batch.aio == nil {
		t.Skip("without AIO requests are not gathered")
	}
	return f, dir
}

// TestSparesComeAndGo: they start when more requests wait than one loop takes, and end when none is left.
func TestSparesComeAndGo(t *testing.T) {
	f, dir := mountWithSpares(t)
	r := f.conn
	if f.pileUp(t, looksAtNames(t, dir, 3)...).Wait(); r.recruited.Get() > 0 {
		t.Error("a spare loop has started for three requests")
	}
	var calls []func()
	for n := range 12 {
		calls = append(calls, looksAtNames(t, dir, 4+n)...)
	}
	r.calls.leader.inHand.Lock() // the first loop takes nothing
	unlock := sync.OnceFunc(r.calls.leader.inHand.Unlock)
	defer unlock()
	waiting, done := f.waiting(t), make(chan struct{})
	for _, call := range calls {
		go func() { call(); done <- struct{}{} }()
	}
	fusetest.Eventually(t, "many requests wait", func() bool { return waiting() > 3*gatherMost })
	unlock()
	for range calls {
		<-done
	}
	if r.recruited.Get() == 0 {
		t.Error("no spare loop has started")
	}
	fusetest.Eventually(t, "the spare loops have ended", func() bool { return !r.sparesRun() })
}

// TestAwaitBegun: it waits for a request that a loop has read and not begun, but not for a loop that sleeps.
func TestAwaitBegun(t *testing.T) {
	f, dir := mountWithSpares(t)
	fs := f.conn.calls
	const later = 1 << 60
	fs.leader.awaitBegun(later)

	fs.leader.spares[0].admit = func() {} // later is this loop's
	fs.leader.spares[0].busy.Store(later)
	fs.leader.mu.Lock() // the first loop begins nothing
	unlock := sync.OnceFunc(fs.leader.mu.Unlock)
	defer unlock()
	answered, begun := make(chan struct{}), make(chan struct{})
	go func() { looksAtNames(t, dir, 1)[0](); close(answered) }()
	seen := 0
	fusetest.Eventually(t, "the request is read", func() bool {
		if seen++; fs.leader.inHand.TryLock() {
			seen = 0
			fs.leader.inHand.Unlock()
		}
		return seen > 3
	})
	go func() { fs.leader.awaitBegun(later); close(begun) }()
	if timeout.Within(50*time.Millisecond, begun) {
		t.Error("an earlier request was overtaken")
	}
	unlock()
	<-begun
	<-answered
}
