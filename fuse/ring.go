//go:build giouring

package fuse

import (
	"errors"
	"fmt"
	"time"
	"unsafe"

	"github.com/pawelgaczynski/giouring"
	"golang.org/x/sys/unix"
)

// ring does what is on a tray with one system call. It may be used by one goroutine after the other, but
// not by two at once. Of giouring it uses what package engine/uring has found to be sound: entries are zeroed before
// they are prepared, and their user data is a number.
type ring struct {
	r     *giouring.Ring
	slots [trayMost]*frame // what the kernel is at, and so the memory that it uses
	looks bool             // for a request
}

// lookID is the number of the look for a request; frames have that of their slot.
const lookID = ^uint64(0)

func newRing() (*ring, error) {
	r := giouring.NewRing()
	// The thread that enters may be another one each time, so none of the flags that need one owner.
	if err := r.QueueInit(2*trayMost, 0); err != nil {
		return nil, fmt.Errorf("io_uring_setup: %w", err)
	}
	return &ring{r: r}, nil
}

// close gives the ring back. Nothing but a look may be under way.
func (u *ring) close() { u.r.QueueExit() }

// answer prepares to send the answer to b.
func (u *ring) answer(b *frame) {
	e, id := u.entry(), u.slot(b)
	e.PrepareWrite(b.fd, uintptr(unsafe.Pointer(&b.out[0])), uint32(b.m), 0)
	e.UserData = id
}

// read prepares to read what b wants from a disk.
func (u *ring) read(b *frame) {
	e, id := u.entry(), u.slot(b)
	e.PrepareRead(b.disk.FD, uintptr(unsafe.Pointer(&b.disk.Buf[0])), uint32(len(b.disk.Buf)), uint64(b.disk.Off))
	e.UserData = id
}

// look prepares to wait for a request that can be read from fd, if it does not do so already.
func (u *ring) look(fd int) {
	if u.looks {
		return
	}
	e := u.entry()
	e.PreparePollAdd(fd, unix.POLLIN)
	e.UserData = lookID
	u.looks = true
}

// entry returns a clean entry of the submission queue, which has room for a full tray.
func (u *ring) entry() *giouring.SubmissionQueueEntry {
	e := u.r.GetSQE()
	if e == nil {
		panic("BUG: more for the ring than a tray has")
	}
	*e = giouring.SubmissionQueueEntry{}
	return e
}

func (u *ring) slot(b *frame) uint64 {
	for i, other := range u.slots {
		if other == nil {
			u.slots[i] = b
			return uint64(i)
		}
	}
	panic("BUG: more with the ring than a tray has")
}

// publish shows the kernel what is prepared, and returns how much that is. giouring does it only as part of
// system calls of its own.
//
//go:linkname publish github.com/pawelgaczynski/giouring.(*Ring).internalFlushSQ
func publish(*giouring.Ring) uint32

// begin begins what is prepared, without waiting and without a word to Go's scheduler: see quickAnswer. What
// it could not begin is left for enter, which finds out why.
func (u *ring) begin() {
	_, _, _ = unix.RawSyscall6(unix.SYS_IO_URING_ENTER, uintptr(u.r.RingFd()), uintptr(publish(u.r)), 0, 0, 0, 0)
}

// enter begins what is prepared and waits until so much is through; not always, so that it may have to be called again.
// It calls done for each with its result, and says whether there are requests.
func (u *ring) enter(wait int, done func(b *frame, result int32)) (requests bool) {
	var err error
	if u.r.SQReady() > 0 || int(u.r.CQReady()) < wait {
		_, err = u.r.SubmitAndWait(uint32(wait))
	}
	switch {
	case err == nil, errors.Is(err, unix.EINTR):
	case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EBUSY), errors.Is(err, unix.ENOMEM):
		time.Sleep(100 * time.Microsecond) // the kernel is short of memory
	default:
		panic(fmt.Sprintf("BUG: io_uring_enter: %v", err)) // the kernel goes on to use our memory
	}
	n := uint32(0)
	u.r.ForEachCQE(func(e *giouring.CompletionQueueEvent) {
		n++
		if e.UserData == lookID {
			u.looks, requests = false, true
			return
		}
		b := u.slots[e.UserData]
		u.slots[e.UserData] = nil
		done(b, e.Res)
	})
	u.r.CQAdvance(n)
	return requests
}
