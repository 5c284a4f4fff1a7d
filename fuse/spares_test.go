package fuse

import (
	"sync"
	"testing"
	"time"
)

func mountWithSpares(t *testing.T) (*tree, string) {
	f, dir := mountTreeOn(t, 4*coresPerLoop)
	if f.server.requests.loops[0].tray.aio == nil {
		t.Skip("without AIO requests are not gathered")
	}
	return f, dir
}

// TestSparesComeAndGo: they start when more requests wait than one loop takes, and end when none is left.
func TestSparesComeAndGo(t *testing.T) {
	f, dir := mountWithSpares(t)
	r := f.server.requests
	if f.pileUp(t, looksAtNames(t, dir, 3)...).Wait(); r.recruited.Get() > 0 {
		t.Error("a spare loop has started for three requests")
	}
	var calls []func()
	for n := range 12 {
		calls = append(calls, looksAtNames(t, dir, 4+n)...)
	}
	r.fs.turns.inHand.Lock() // the first loop takes nothing
	unlock := sync.OnceFunc(r.fs.turns.inHand.Unlock)
	defer unlock()
	waiting, done := f.server.waiting(t), make(chan struct{})
	for _, call := range calls {
		go func() { call(); done <- struct{}{} }()
	}
	eventually(t, "many requests wait", func() bool { return waiting() > 3*gatherMost })
	unlock()
	for range calls {
		<-done
	}
	if r.recruited.Get() == 0 {
		t.Error("no spare loop has started")
	}
	eventually(t, "the spare loops have ended", func() bool { return !r.sparesRun() })
}

// TestAwaitBegun: it waits for a request that a loop has read and not begun, but not for a loop that sleeps.
func TestAwaitBegun(t *testing.T) {
	f, dir := mountWithSpares(t)
	fs := f.server.fs
	const later = 1 << 60
	fs.turns.awaitBegun(later)

	fs.turns.spares[0].admit = func() {} // later is this loop's
	fs.turns.spares[0].busy.Store(later)
	fs.turns.mu.Lock() // the first loop begins nothing
	unlock := sync.OnceFunc(fs.turns.mu.Unlock)
	defer unlock()
	answered, begun := make(chan struct{}), make(chan struct{})
	go func() { looksAtNames(t, dir, 1)[0](); close(answered) }()
	seen := 0
	eventually(t, "the request is read", func() bool {
		if seen++; fs.turns.inHand.TryLock() {
			seen = 0
			fs.turns.inHand.Unlock()
		}
		return seen > 3
	})
	go func() { fs.turns.awaitBegun(later); close(begun) }()
	if within(50*time.Millisecond, begun) {
		t.Error("an earlier request was overtaken")
	}
	unlock()
	<-begun
	<-answered
}
