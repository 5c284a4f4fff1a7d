// Package fusetest helps the tests of package fuse and its parts.
package fusetest

import (
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Recorder counts the requests that a file system gets, and holds up some.
type Recorder struct {
	mu    sync.Mutex
	calls map[string]int
	hold  map[string]chan struct{} // requests wait until it is closed
	held  chan string              // tells that one waits
}

// NewRecorder makes one.
func NewRecorder() *Recorder {
	return &Recorder{calls: map[string]int{}, hold: map[string]chan struct{}{}, held: make(chan string, 16)}
}

// Enter is called by the handler of a request.
func (f *Recorder) Enter(what string) {
	f.mu.Lock()
	f.calls[what]++
	hold := f.hold[what]
	f.mu.Unlock()
	if hold != nil {
		f.held <- what
		<-hold
	}
}

// Count is how many requests of a kind have come.
func (f *Recorder) Count(what string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls[what]
}

// Block makes requests of a kind wait until the returned function is called.
func (f *Recorder) Block(what string) (release func()) {
	ch := make(chan struct{})
	f.mu.Lock()
	f.hold[what] = ch
	f.mu.Unlock()
	return func() {
		f.mu.Lock()
		delete(f.hold, what)
		f.mu.Unlock()
		close(ch)
	}
}

// AwaitHeld returns when a blocked request has come.
func (f *Recorder) AwaitHeld(t *testing.T) {
	t.Helper()
	select {
	case <-f.held:
	case <-time.After(time.Minute):
		t.Fatal("the kernel does not send the request")
	}
}

// Asks says whether calling do makes the kernel send what.
func (f *Recorder) Asks(what string, do func()) bool {
	before := f.Count(what)
	do()
	return f.Count(what) > before
}

// NeedFuse skips where the kernel cannot be asked.
func NeedFuse(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting needs root")
	}
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Skipf("no /dev/fuse: %v", err)
	}
	_ = unix.Close(fd)
}

// Stat is the error of stat(2).
func Stat(path string) error {
	var st unix.Stat_t
	return unix.Stat(path, &st)
}

// Eventually polls until cond holds.
func Eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !cond(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("not in a minute: %s", what)
		}
	}
}

// Memfd makes an empty file in memory, until the test ends.
func Memfd(t testing.TB) *os.File {
	t.Helper()
	fd, err := unix.MemfdCreate("test", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	file := os.NewFile(uintptr(fd), "memfd")
	t.Cleanup(func() { _ = file.Close() })
	return file
}
