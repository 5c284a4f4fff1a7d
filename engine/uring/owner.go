//go:build giouring

package uring

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/engine"
)

// wakeID is the id of the eventfd's read; slots have the ids from 0.
const wakeID = ^uint64(0)

// owner is the goroutine that owns a ring, and what others may reach of it.
type owner struct {
	inbox  engine.Inbox
	given  atomic.Int64 // ops so far
	asleep atomic.Bool  // the owner is in the kernel, or about to be, and must be woken
	stop   atomic.Bool
	event  int // eventfd
	gone   chan struct{}
	tid    int // the owner's thread, for the self-test

	// The rest belongs to the owner's goroutine.
	*queue
	armed bool    // the eventfd's read is in the ring
	count *uint64 // where it reads to; on the heap by itself, the kernel has its address
}

// startOwner makes a ring of that many entries, of which all but one (but at least one)
// can be in flight.
func startOwner(entries int) (*owner, error) {
	event, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	o := &owner{event: event, gone: make(chan struct{}), queue: newQueue(max(entries-1, 1)), count: new(uint64)}
	ready := make(chan error)
	go o.run(uint32(entries), ready)
	if err := <-ready; err != nil {
		unix.Close(event)
		return nil, err
	}
	return o, nil
}

// submit takes ops of an entered file, which the caller leaves only after it.
func (o *owner) submit(f *File, ops []*engine.Op) {
	o.given.Add(int64(len(ops)))
	o.inbox.Put(f, ops...)
	if o.asleep.Load() && o.asleep.CompareAndSwap(true, false) {
		o.wake()
	}
}

// load is the number of ops that are submitted and not done.
func (o *owner) load() int { return int(max(o.given.Load()-o.ended.Load(), 0)) }

var one = [8]byte{0: 1} // little-endian on all that io_uring and we run on; any number wakes

// wake ends the owner's sleep. The write cannot block, so the scheduler need not know.
func (o *owner) wake() {
	for {
		_, _, errno := unix.RawSyscall(unix.SYS_WRITE, uintptr(o.event), uintptr(unsafe.Pointer(&one)), uintptr(len(one)))
		switch errno {
		case 0:
			return
		case unix.EINTR:
		default:
			panic(fmt.Sprintf("BUG: write to eventfd %d: %v", o.event, errno))
		}
	}
}

// close ends the owner. Every op must be done and every submit must have returned.
func (o *owner) close() {
	if o.stop.Swap(true) {
		<-o.gone
		return
	}
	o.wake()
	<-o.gone
	unix.Close(o.event)
}

// run is the owner's goroutine.
func (o *owner) run(entries uint32, ready chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var err error
	if o.ring, err = newRing(entries, oneThread); err != nil {
		ready <- err
		return
	}
	o.tid = unix.Gettid()
	ready <- nil
	defer close(o.gone)
	defer o.ring.close()
	for {
		o.inbox.Take(&o.backlog)
		more := o.issue()
		if o.stop.Load() && !o.armed && o.idle() {
			return
		}
		o.turn(!more)
	}
}

// issue is the queue's, behind the read of the eventfd.
func (o *owner) issue() (more bool) {
	if !o.armed && !o.stop.Load() {
		if !o.ring.prepareRead(o.event, o.count, wakeID) {
			return true
		}
		o.armed = true
	}
	return o.queue.issue()
}

// turn enters the kernel once and ends what is complete. With wait it sleeps until
// something is complete or somebody submits.
func (o *owner) turn(wait bool) {
	least := 0
	if wait {
		o.asleep.Store(true)
		if o.inbox.Empty() { // else it came before asleep was seen, so nobody will wake us
			least = 1
		}
	}
	err := o.ring.enter(least)
	o.asleep.Store(false)
	o.reap(err, o.complete)
}

// complete is the queue's, but for the read of the eventfd.
func (o *owner) complete(id uint64, res int32) {
	if id == wakeID {
		o.armed = false
		return
	}
	o.queue.complete(id, res)
}
