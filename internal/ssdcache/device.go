package ssdcache

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/engine"
)

const (
	patience    = 500 * time.Millisecond // of a reader, which then turns to the hard disk
	hangsAfter  = 20 * time.Second       // an operation that takes longer ends the use of the SSD
	mostStrikes = 8                      // late or wrong reads that do so, too...
	forgetAfter = time.Minute            // ...unless so much time lies between two of them
)

// health is what is known of the SSD.
type health struct {
	late    int // reads that their readers have given up; no other is begun meanwhile
	strikes int
	struck  time.Time
	damaged uint64
}

// fail ends the use of the SSD.
func (c *Cache) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failLocked(err)
}

func (c *Cache) failLocked(err error) {
	if c.err != nil {
		return
	}
	c.err, c.waiting = err, nil
	close(c.stopped)
	if !errors.Is(err, engine.ErrClosed) {
		c.cfg.Log.Error("SSD has failed as a read cache; the server goes on without it", "err", err)
	}
}

// strike counts a fault that a sound SSD may have once. mu is held.
func (c *Cache) strike(what string) {
	h, now := &c.health, time.Now()
	if now.Sub(h.struck) > forgetAfter {
		h.strikes = 0
	}
	if h.strikes, h.struck = h.strikes+1, now; h.strikes >= mostStrikes {
		c.failLocked(fmt.Errorf("%d reads were late or wrong; at the last, %s", h.strikes, what))
	}
}

// submit starts operations. The channel is closed when all have ended; an error has ended the use of the SSD by then.
func (c *Cache) submit(ops ...*engine.Op) <-chan struct{} {
	ended := make(chan struct{})
	var left atomic.Int32
	left.Store(int32(len(ops)))
	done := func(op *engine.Op) {
		if op.Err != nil {
			c.fail(op.Err)
		}
		if left.Add(-1) == 0 {
			close(ended)
		}
	}
	for _, op := range ops {
		op.Done = done
	}
	c.file.Submit(ops...)
	return ended
}

// await waits for operations as long as the SSD is in use, and reports whether it still is.
func (c *Cache) await(ended <-chan struct{}, what engine.Kind) bool {
	select {
	case <-ended:
	case <-c.stopped:
	case <-time.After(hangsAfter):
		c.fail(fmt.Errorf("a %v of %s has not ended after %v", what, c.cfg.Name, hangsAfter))
	}
	return c.Err() == nil
}

// read carries out reads, and reports whether they have succeeded in time.
func (c *Cache) read(ops []*engine.Op) bool {
	if len(ops) == 0 {
		return true
	}
	ended := c.submit(ops...)
	select {
	case <-ended:
		return !slices.ContainsFunc(ops, func(op *engine.Op) bool { return op.Err != nil })
	case <-time.After(patience):
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.health.late++; c.health.late == 1 {
		c.strike(fmt.Sprintf("the SSD took more than %v", patience))
	}
	go func() {
		c.await(ended, engine.Read)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.health.late--
	}()
	return false
}

// write makes the file, and writes one region at a time, which leaves the SSD's queue short for the log and for readers.
func (c *Cache) write() {
	if c.file == nil {
		_ = c.cfg.Disk.Remove(c.cfg.Name) // if there is one and it stays, Create fails
		file, err := c.cfg.Disk.Create(c.cfg.Name, c.cfg.Size)
		if err != nil {
			c.fail(err)
			return
		}
		c.file = file
	}
	for {
		var r *region
		select {
		case r = <-c.full:
		case <-c.stopped:
			return
		}
		if !c.await(c.submit(&engine.Op{Kind: engine.Write, Buf: r.buf, Off: int64(r.number) * regionSize}), engine.Write) {
			return
		}
		c.mu.Lock()
		c.waiting = slices.DeleteFunc(c.waiting, func(o *region) bool { return o == r })
		c.written += regionSize
		c.mu.Unlock()
		engine.Free(r.buf)
	}
}
