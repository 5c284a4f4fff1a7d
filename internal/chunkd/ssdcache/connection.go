package ssdcache

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/engine"
)

const (
	patience    = 500 * time.Millisecond // how long a reader waits before it turns to the hard disk
	hangsAfter  = 20 * time.Second       // an operation that takes longer ends the use of the SSD
	mostStrikes = 8                      // this many late reads, or wrong reads, end the use of the SSD
	forgetAfter = time.Minute            // a gap this long between two bad reads resets their count

	// mostReads bounds the reads in flight, each of which has a thread. At 150 microseconds for a block they make
	// 5 GB/s, and they leave a quarter of a SATA disk's queue to the logs.
	mostReads = 24
)

// Reasons for which the cache stops using an SSD, other than I/O errors.
var (
	ErrSlow    = errors.New("its reads are slow")
	ErrDamaged = errors.New("it returns wrong bytes")
)

// connection is the use of one file, from Connect until ctx ends.
type connection struct {
	ctx    context.Context
	fail   context.CancelCauseFunc
	file   engine.File
	full   chan *region  // to the writer
	reads  chan struct{} // has an element for each read in flight
	writer sync.WaitGroup

	// inherited is index.added at Connect. The blocks before it were never synced, so a healthy SSD may have lost them
	// in a reset.
	inherited uint64

	// Cache.mu guards the rest.
	late        int // reads in flight whose readers have given up; no new read begins meanwhile
	slow, wrong strikes
}

// strikes counts occurrences of a fault that a healthy SSD may have now and then.
type strikes struct {
	count int
	last  time.Time
}

// add counts one fault, and reports whether there are now mostStrikes.
func (s *strikes) add() bool {
	now := time.Now()
	if now.Sub(s.last) > forgetAfter {
		s.count = 0
	}
	s.count, s.last = s.count+1, now
	return s.count >= mostStrikes
}

// await waits for an operation to end, and fails the SSD if it hangs. It reports whether the SSD is still in use.
func (conn *connection) await(ended <-chan struct{}, what engine.Kind) bool {
	select {
	case <-ended:
	case <-conn.ctx.Done():
	case <-time.After(hangsAfter):
		conn.fail(fmt.Errorf("a %v of %s has not ended after %v", what, conn.file.Name(), hangsAfter))
	}
	return conn.ctx.Err() == nil
}

// span is bytes of the file, and their place in memory.
type span struct {
	buf []byte
	off int64
}

// start begins to read spans, and closes the channel when all reads have ended. Any error has failed the SSD by then.
// The reads bypass the engine, where a record of a write-ahead log could queue behind them.
func (conn *connection) start(spans []span) <-chan struct{} {
	ended := make(chan struct{})
	var left atomic.Int32
	left.Store(int32(len(spans)))
	for _, s := range spans {
		go func() {
			if err := conn.readAt(s); err != nil {
				conn.fail(err)
			}
			if left.Add(-1) == 0 {
				close(ended)
			}
		}()
	}
	return ended
}

// readAt reads a span as soon as fewer than mostReads are in flight.
func (conn *connection) readAt(s span) error {
	select {
	case conn.reads <- struct{}{}:
		defer func() { <-conn.reads }()
		return conn.file.ReadAt(s.buf, s.off)
	case <-conn.ctx.Done():
		return conn.ctx.Err()
	}
}

// read carries out reads, and reports whether they have succeeded in time.
func (c *Cache) read(conn *connection, spans []span) bool {
	if len(spans) == 0 {
		return true
	}
	ended := conn.start(spans)
	select {
	case <-ended:
		return conn.ctx.Err() == nil
	case <-time.After(patience):
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn.late++; conn.late == 1 && conn.slow.add() {
		conn.fail(fmt.Errorf("%w: %d have taken more than %v", ErrSlow, mostStrikes, patience))
	}
	go func() {
		conn.await(ended, engine.Read)
		c.mu.Lock()
		defer c.mu.Unlock()
		conn.late--
	}()
	return false
}

// write writes full regions to the SSD. It writes one at a time, to take only one place in the engine's queue from the
// logs.
func (c *Cache) write(conn *connection) {
	for {
		var r *region
		select {
		case r = <-conn.full:
		case <-conn.ctx.Done():
			return
		}
		ended := make(chan struct{})
		conn.file.Submit(&engine.Op{Kind: engine.Write, Buf: r.buf, Off: int64(r.number) * RegionSize, Done: func(op *engine.Op) {
			if op.Err != nil {
				conn.fail(op.Err)
			}
			close(ended)
		}})
		if !conn.await(ended, engine.Write) {
			return
		}
		c.mu.Lock()
		c.waiting = slices.DeleteFunc(c.waiting, func(o *region) bool { return o == r })
		c.written += RegionSize
		c.mu.Unlock()
		engine.Free(r.buf)
	}
}
