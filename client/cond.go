package client

import "sync"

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

// Wait releases l until the next Broadcast, or until done is closed. done may be nil.
func (c *cond) Wait(l sync.Locker, done <-chan struct{}) {
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	changed := c.changed
	l.Unlock()
	defer l.Lock()
	select {
	case <-changed:
	case <-done:
	}
}
