package transport

import (
	"errors"
	"fmt"
	"sync/atomic"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
)

// aio sends the answers in a batch and begins its disk reads with one system call, io_submit(2). One goroutine at a
// time may use it.
//
// It is not an io_uring on purpose. That completes an operation on the thread that has submitted it, and not while this
// thread sleeps in the kernel uninterruptibly. Go gives the thread to any goroutine meanwhile: to a notification that
// waits for the very page which the read is to fill, to a pread of a disk that hangs, to a read of /proc for a program
// that is in execve(2). Native AIO completes a read in the disk's interrupt and needs no thread of ours.
type aio struct {
	ring  *aioRing // the kernel's memory; its address names the context
	event int      // eventfd that the kernel signals for each read

	slots    [maxBatch]*Frame // keep the memory alive that the kernel uses
	blocks   [maxBatch]iocb   // by slot
	prepared []*iocb
	reads    bool // among prepared
}

// iocb is struct iocb of linux/aio_abi.h.
type iocb struct {
	slot    uint64 // aio_data
	rwFlags uint64 // in the upper half, in either byte order; the lower one is aio_key
	opcode  uint16
	_       int16
	fd      uint32
	buf     uint64
	size    uint64
	off     int64
	_       uint64
	flags   uint32
	event   uint32
}

// ioEvent is struct io_event.
type ioEvent struct {
	slot, _   uint64
	result, _ int64
}

// aioRing is the header of the completion ring, struct aio_ring of fs/aio.c. The events follow it.
type aioRing struct {
	_, size    uint32
	head, tail atomic.Uint32
	magic, _   uint32
	incompat   uint32
	_          uint32
}

const (
	iocbRead  = 0 // IOCB_CMD_PREAD
	iocbWrite = 1 // IOCB_CMD_PWRITE
	iocbEvent = 1 // IOCB_FLAG_RESFD
	aioMagic  = 0xa10a10a1
)

// newAIO makes a context, and checks that the kernel takes answers through it on device, a descriptor of /dev/fuse.
func newAIO(device int) (*aio, error) {
	event, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	a := &aio{event: event}
	if _, _, e := unix.Syscall(unix.SYS_IO_SETUP, maxBatch, uintptr(unsafe.Pointer(&a.ring)), 0); e != 0 {
		_ = unix.Close(event) // nothing was written to it
		if e == unix.EAGAIN {
			return nil, errors.New("io_setup: other programs use up fs.aio-max-nr; raise it with sysctl")
		}
		return nil, fmt.Errorf("io_setup: %w", e)
	}
	if err := a.probe(device); err != nil {
		a.close()
		return nil, err
	}
	return a, nil
}

// probe answers a request that was never made, to which FUSE says ENOENT.
func (a *aio) probe(device int) error {
	if a.ring.magic != aioMagic || a.ring.incompat != 0 {
		return errors.New("the kernel's AIO ring has an unknown layout")
	}
	const never = 1 << 62
	b := &Frame{Out: make([]byte, abi.OutHeaderSize)}
	b.fd, b.m = device, abi.Refuse(b.Out, never, gofuse.EIO)
	a.answer(b)
	result := 0
	done := func(_ *Frame, n int) { result = n }
	a.submit(done)
	a.reap(done)
	if result != -int(unix.ENOENT) {
		return fmt.Errorf("io_submit does not reach /dev/fuse: result %d", result)
	}
	return nil
}

// close gives the context back. Nothing may be in flight.
func (a *aio) close() {
	_ = unix.Close(a.event) // only the kernel has written to it
	// It takes the kernel two RCU grace periods, and fails only for a context that does not exist.
	context := uintptr(unsafe.Pointer(a.ring))
	a.ring = nil
	go func() { _, _, _ = unix.Syscall(unix.SYS_IO_DESTROY, context, 0, 0) }()
}

// answer prepares to send the answer to b. The kernel does that within submit.
func (a *aio) answer(b *Frame) { a.prepare(b, iocbWrite, b.fd, b.Out[:b.m]) }

// read prepares to read what b wants from a disk. A read that the kernel cannot begin without waiting fails.
func (a *aio) read(b *Frame) {
	cb := a.prepare(b, iocbRead, b.Disk.FD, b.Disk.Buf)
	cb.off, cb.rwFlags, cb.flags, cb.event = b.Disk.Off, unix.RWF_NOWAIT<<32, iocbEvent, uint32(a.event)
	a.reads = true
}

func (a *aio) prepare(b *Frame, opcode uint16, fd int, buf []byte) *iocb {
	for i, other := range a.slots {
		if other == nil {
			a.slots[i] = b
			a.blocks[i] = iocb{
				slot: uint64(i), opcode: opcode, fd: uint32(fd),
				buf: uint64(uintptr(unsafe.Pointer(&buf[0]))), size: uint64(len(buf)),
			}
			a.prepared = append(a.prepared, &a.blocks[i])
			return &a.blocks[i]
		}
	}
	panic("BUG: more in flight than a batch has")
}

// submit begins what is prepared. It calls done, with the negative errno, for each operation that the kernel refuses.
func (a *aio) submit(done func(b *Frame, result int)) {
	for left := a.prepared; len(left) > 0; {
		var n uintptr
		var e unix.Errno
		context, count := uintptr(unsafe.Pointer(a.ring)), uintptr(len(left))
		if a.reads { // a file system may have to read its extent tree first
			n, _, e = unix.Syscall(unix.SYS_IO_SUBMIT, context, count, uintptr(unsafe.Pointer(&left[0])))
		} else { // see quickAnswer
			n, _, e = unix.RawSyscall(unix.SYS_IO_SUBMIT, context, count, uintptr(unsafe.Pointer(&left[0])))
		}
		if e != 0 || n == 0 {
			n = 1
			done(a.release(left[0].slot), -int(e))
		}
		left = left[n:]
	}
	a.prepared, a.reads = a.prepared[:0], false
}

// reap calls done for each operation that is complete, with the number of bytes or the negative errno.
func (a *aio) reap(done func(b *Frame, result int)) {
	events := unsafe.Slice((*ioEvent)(unsafe.Add(unsafe.Pointer(a.ring), unsafe.Sizeof(*a.ring))), a.ring.size)
	for head := a.ring.head.Load(); head != a.ring.tail.Load(); {
		e := events[head]
		head = (head + 1) % a.ring.size
		a.ring.head.Store(head)
		done(a.release(e.slot), int(e.result))
	}
}

func (a *aio) release(slot uint64) *Frame {
	b := a.slots[slot]
	a.slots[slot] = nil
	return b
}

// await sleeps until a read may be complete or, unless device is -1, the kernel has a request there, which it returns.
// It may return early.
func (a *aio) await(device int) (requests bool) {
	fds := [2]unix.PollFd{{Fd: int32(a.event), Events: unix.POLLIN}, {Fd: int32(device), Events: unix.POLLIN}}
	if _, err := unix.Ppoll(fds[:], nil, nil); err != nil {
		return false
	}
	if fds[0].Revents != 0 {
		var count [8]byte
		_, _ = tryRead(a.event, count[:]) // resets it; the ring has the results
	}
	return fds[1].Revents != 0
}
