package client

import (
	"sync"
	"time"
)

// cond is a condition variable whose wait a channel can end. With sync.Cond that takes a goroutine for each wait. Its
// lock is held for both methods.
type cond struct {
	changed chan struct{} // nil: nobody waits
}

// Broadcast wakes all who wait.
func (c *cond) Broadcast() {
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// Wait releases l until the next Broadcast, until done is closed, or for limit. done may be nil, and limit 0.
func (c *cond) Wait(l sync.Locker, done <-chan struct{}, limit time.Duration) {
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	changed := c.changed
	l.Unlock()
	defer l.Lock()
	var late <-chan time.Time
	if limit > 0 {
		t := time.NewTimer(limit)
		defer t.Stop()
		late = t.C
	}
	select {
	case <-late:
	case <-changed:
	case <-done:
	}
}
