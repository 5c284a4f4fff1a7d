// Package timeout bounds waits for what may hang in the kernel. It has no state.
package timeout

import (
	"errors"
	"time"
)

// Within waits for done, but not longer than d.
func Within(d time.Duration, done <-chan struct{}) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-done:
		return true
	case <-t.C:
		return false
	}
}

// ErrSilent says that a mount did not answer in time.
var ErrSilent = errors.New("it does not answer")

// Run runs f, which may hang, and is ErrSilent when it takes too long.
func Run(patience time.Duration, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	t := time.NewTimer(patience)
	defer t.Stop()
	select {
	case err := <-done:
		return err
	case <-t.C:
		return ErrSilent
	}
}
