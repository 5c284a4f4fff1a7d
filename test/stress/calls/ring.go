package calls

import (
	"errors"
	"runtime"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ring is an io_uring with one entry. Package giouring would need a flag of the linker in every test that uses the
// table.
type ring struct {
	fd              int
	params          ringParams
	queues, entries []byte
}

// ringParams is struct io_uring_params. The fields of sq and cq are offsets in ring.queues.
type ringParams struct {
	_, cqEntries uint32
	_            [8]uint32
	sq           struct{ head, tail, _, _, _, _, array, _, _, _ uint32 }
	cq           struct{ head, tail, _, _, _, entries, _, _, _, _ uint32 }
}

// ringRequest is struct io_uring_sqe.
type ringRequest struct {
	opcode  uint8
	fd      int32
	off     int64
	address uint64
	count   uint32
	_       [9]uint32
}

const (
	opReadv, opWritev, opFallocate = 1, 2, 17

	entriesOffset            = 0x10000000 // IORING_OFF_SQES
	getEvents                = 1          // IORING_ENTER_GETEVENTS
	completionSize, resultAt = 16, 8      // of struct io_uring_cqe
)

var rings = pool[*ring]{create: func() (r *ring, err error) {
	r = new(ring)
	if r.fd, err = outcome(unix.Syscall(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&r.params)), 0)); err != nil {
		return nil, err
	}
	var errs [2]error
	const protection = unix.PROT_READ | unix.PROT_WRITE
	r.queues, errs[0] = unix.Mmap(r.fd, 0, int(r.params.sq.array)+4, protection, unix.MAP_SHARED)
	r.entries, errs[1] = unix.Mmap(r.fd, entriesOffset, int(unsafe.Sizeof(ringRequest{})), protection, unix.MAP_SHARED)
	return r, errors.Join(errs[:]...)
}}

func (r *ring) word(at uint32) *atomic.Uint32 { return (*atomic.Uint32)(unsafe.Pointer(&r.queues[at])) }

// submit runs the request on an io_uring, and waits for its result.
func (q ringRequest) submit() (int, error) {
	r, err := rings.get()
	if err != nil {
		return 0, err
	}
	runtime.LockOSThread() // the thread that submits a request also completes it
	defer runtime.UnlockOSThread()
	sq, cq := r.params.sq, r.params.cq
	*(*ringRequest)(unsafe.Pointer(&r.entries[0])) = q
	tail, head := r.word(sq.tail).Add(1), r.word(cq.head).Load()
	for r.word(cq.tail).Load() == head {
		unsent := uintptr(tail - r.word(sq.head).Load())
		if _, err := outcome(unix.Syscall6(unix.SYS_IO_URING_ENTER, uintptr(r.fd), unsent, 1, getEvents, 0, 0)); err != nil && err != unix.EINTR {
			return 0, err
		}
	}
	result := int32(r.word(cq.entries + head%r.params.cqEntries*completionSize + resultAt).Load())
	r.word(cq.head).Add(1)
	rings.put(r)
	return completion(int64(result))
}

var ringRead, ringWrite = ringTransfer(opReadv), ringTransfer(opWritev)

func ringTransfer(opcode uint8) transfer {
	return func(fd int, b [][]byte, off int64) (int, error) {
		var pins runtime.Pinner
		defer pins.Unpin()
		return ringRequest{opcode: opcode, fd: int32(fd), off: off, address: vector(b, &pins), count: uint32(len(b))}.submit()
	}
}

func ringAllocate(_ *File, fd int, a Args) (Result, error) {
	_, err := ringRequest{opcode: opFallocate, fd: int32(fd), off: a.Off, address: uint64(a.N)}.submit()
	return Result{}, err
}
