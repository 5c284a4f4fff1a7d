// Package bounded limits the wait for a local file. A disk may be frozen or hang, and an open(2) may wait for a virus
// scanner that waits for the caller's own mount. No such call can be cancelled, so it goes on in its goroutine.
//
// Mounts, and the packages that read their keys, call it. A Recent owns its values, under one lock.
package bounded

import (
	"fmt"
	"sync"
	"time"
)

// Patience is how long a caller waits for a local file.
const Patience = 2 * time.Second

// ErrHangs is the error of a call that has not returned within Patience.
var ErrHangs = fmt.Errorf("the local disk has not answered in %v", Patience)

// Call returns what f returns, or ErrHangs.
func Call[T any](f func() (T, error)) (value T, _ error) {
	c := start(f)
	select {
	case <-c.done:
		return c.value, c.err
	case <-time.After(Patience):
		return value, ErrHangs
	}
}

type call[T any] struct {
	done  chan struct{}
	value T
	err   error
}

func start[T any](f func() (T, error)) *call[T] {
	c := &call[T]{done: make(chan struct{})}
	go func() {
		defer close(c.done)
		c.value, c.err = f()
	}()
	return c
}

// Recent remembers what was read last from each of a few files.
type Recent[T any] struct {
	mu    sync.Mutex
	last  map[string]T
	stuck map[string]*call[T]
}

// Read returns the result of read. If read hangs and has succeeded for name before, Read returns the earlier value:
// after Patience, and at once for as long as that call hangs.
func (r *Recent[T]) Read(name string, read func() (T, error)) (T, error) {
	r.mu.Lock()
	last, known := r.last[name]
	stuck := r.stuck[name]
	r.mu.Unlock()
	if stuck != nil {
		select {
		case <-stuck.done:
		default:
			return last, nil
		}
	}
	var late <-chan time.Time
	if known {
		late = time.After(Patience)
	}
	c := start(read)
	select {
	case <-c.done:
		r.note(name, c, nil)
		return c.value, c.err
	case <-late:
		r.note(name, nil, c)
		return last, nil
	}
}

func (r *Recent[T]) note(name string, ended, stuck *call[T]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last, r.stuck = map[string]T{}, map[string]*call[T]{}
	}
	if r.stuck[name] = stuck; ended != nil && ended.err == nil {
		r.last[name] = ended.value
	}
}
