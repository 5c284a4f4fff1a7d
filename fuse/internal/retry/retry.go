// Package retry knows which threads repeat a system call. After ESTALE the kernel looks the whole path up again, but only
// once, so the handlers of package fuse must not let the second attempt fail. Table.mu is its only lock, and is not held
// during a callback.
package retry

import (
	"sync"
	"sync/atomic"
	"time"
)

// The kernel does not report the end of a system call, so all that is known of one also ends by time.
const attemptFor = 5 * time.Second

// Table has the threads of one mount; the zero value is empty. Thread 0 stands for all that the mount cannot see.
type Table struct {
	count atomic.Int32 // of attempts

	mu       sync.Mutex
	attempts map[uint32]*attempt
}

// attempt is the second attempt of a system call.
type attempt struct {
	releases []func()
	failed   func() bool // see MayFail; nil: the first attempt has
}

// Begin notes that a thread gets ESTALE.
func (t *Table) Begin(thread uint32) { t.begin(thread, &attempt{}) }

// MayFail is Begin for a thread that gets an answer of which the kernel may make ESTALE. failed tells later.
func (t *Table) MayFail(thread uint32, failed func() bool) { t.begin(thread, &attempt{failed: failed}) }

// Failed is Repeats that first settles a MayFail.
func (t *Table) Failed(thread uint32) bool {
	a := t.attempt(thread)
	if a != nil && a.failed != nil && !a.failed() {
		t.end(thread, a)
	}
	return t.Repeats(thread)
}

func (t *Table) begin(thread uint32, a *attempt) {
	t.End(thread)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.attempts == nil {
		t.attempts = map[uint32]*attempt{}
	}
	t.attempts[thread] = a
	t.count.Store(int32(len(t.attempts)))
	time.AfterFunc(attemptFor, func() { t.end(thread, a) })
}

// End notes that a thread's system call is over.
func (t *Table) End(thread uint32) {
	if a := t.attempt(thread); a != nil && thread != 0 {
		t.end(thread, a)
		for _, release := range a.releases {
			release()
		}
	}
}

func (t *Table) end(thread uint32, a *attempt) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.attempts[thread] == a {
		delete(t.attempts, thread)
		t.count.Store(int32(len(t.attempts)))
	}
}

func (t *Table) attempt(thread uint32) *attempt {
	if t.count.Load() == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.attempts[thread]
}

// Repeats reports whether a thread may be in its second attempt.
func (t *Table) Repeats(thread uint32) bool { return t.attempt(thread) != nil }

// AtEnd calls release once, when a thread's system call is over.
func (t *Table) AtEnd(thread uint32, release func()) {
	release = sync.OnceFunc(release)
	time.AfterFunc(attemptFor, release)
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.attempts[thread]; a != nil && thread != 0 {
		a.releases = append(a.releases, release)
	}
}
