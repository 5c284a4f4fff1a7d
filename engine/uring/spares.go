//go:build giouring

package uring

import (
	"runtime"

	"github.com/varvefs/varve/engine"
)

const (
	spareRings   = 4 // of a disk; each takes a descriptor from its first use on
	spareEntries = 32
)

// spares are the rings that callers with an engine.Plug borrow. Such a caller submits its ops and waits for them in one
// system call, and wakes no other thread. A nil element stands for a ring that has not been made.
type spares chan *queue

func newSpares() spares {
	s := make(spares, spareRings)
	for range spareRings {
		s <- nil
	}
	return s
}

// run carries out ops in the calling goroutine. It leaves them in the list if no ring is to be had.
func (s spares) run(ops *engine.List) {
	var q *queue
	select {
	case q = <-s:
		defer func() { s <- q }()
	default:
		return
	}
	if q == nil {
		r, err := newRing(spareEntries, anyThread)
		if err != nil {
			return
		}
		q = newQueue(spareEntries)
		q.ring = r
	}
	runtime.LockOSThread() // the kernel completes an op on the thread that has submitted it
	defer runtime.UnlockOSThread()
	for q.backlog, *ops = *ops, (engine.List{}); !q.idle(); {
		if more := q.issue(); more {
			q.reap(q.ring.enter(0), q.complete)
		} else {
			q.reap(q.ring.enter(q.flying()), q.complete)
		}
	}
}

// close gives the rings back to the kernel. None may be in use.
func (s spares) close() {
	for range len(s) {
		if q := <-s; q != nil {
			q.ring.close()
		}
	}
}
