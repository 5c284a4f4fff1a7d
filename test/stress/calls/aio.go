package calls

import (
	"runtime"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pool reuses AIO contexts or io_urings, which are slow to destroy. Each serves one call at a time.
type pool[Q comparable] struct {
	create func() (Q, error)
	mu     sync.Mutex
	idle   []Q
}

func (p *pool[Q]) get() (q Q, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return p.create()
	}
	q, p.idle = p.idle[0], p.idle[1:]
	return q, nil
}

func (p *pool[Q]) put(q Q) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, q)
}

// outcome converts the results of unix.Syscall to a count and an error.
func outcome(n, _ uintptr, errno unix.Errno) (int, error) {
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// completion converts the result of an asynchronous call, a count or a negative errno, to a count and an error.
func completion(n int64) (int, error) { return outcome(uintptr(n), 0, unix.Errno(max(-n, 0))) }

// vector returns the address of an array of struct iovec, which stays valid while it is pinned.
func vector(buffers [][]byte, pins *runtime.Pinner) uint64 {
	list := make([]unix.Iovec, len(buffers))
	for i, b := range buffers {
		list[i].Base = unsafe.SliceData(b)
		list[i].SetLen(len(b))
	}
	pins.Pin(&list[0])
	return uint64(uintptr(unsafe.Pointer(&list[0])))
}

// aioRequest is struct iocb.
type aioRequest struct {
	_             [2]uint64
	opcode, _     uint16
	fd            uint32
	vector, count uint64
	off           int64
	_             [2]uint64
}

// aioEvent is struct io_event.
type aioEvent struct{ _, _, result, _ int64 }

var aioContexts = pool[uintptr]{create: func() (context uintptr, err error) {
	_, err = outcome(unix.Syscall(unix.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&context)), 0))
	return context, err
}}

var aioRead, aioWrite = aio(7), aio(8) // IOCB_CMD_PREADV, IOCB_CMD_PWRITEV

// aio submits a request as libaio does, and waits for it.
func aio(opcode uint16) transfer {
	return func(fd int, b [][]byte, off int64) (int, error) {
		context, err := aioContexts.get()
		if err != nil {
			return 0, err
		}
		defer aioContexts.put(context)
		var pins runtime.Pinner
		defer pins.Unpin()
		request := &aioRequest{opcode: opcode, fd: uint32(fd), vector: vector(b, &pins), count: uint64(len(b)), off: off}
		pins.Pin(request)
		if _, err := outcome(unix.Syscall(unix.SYS_IO_SUBMIT, context, 1, uintptr(unsafe.Pointer(&request)))); err != nil {
			return 0, err
		}
		var event aioEvent
		if _, err := again(func() (int, error) {
			return outcome(unix.Syscall6(unix.SYS_IO_GETEVENTS, context, 1, 1, uintptr(unsafe.Pointer(&event)), 0, 0))
		}); err != nil {
			return 0, err
		}
		return completion(event.result)
	}
}
