package calls

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// transfer moves bytes between buffers and a file. A call that is not vectored gets one buffer.
type transfer func(fd int, buffers [][]byte, off int64) (int, error)

func pread(fd int, b [][]byte, off int64) (int, error)  { return unix.Pread(fd, b[0], off) }
func pwrite(fd int, b [][]byte, off int64) (int, error) { return unix.Pwrite(fd, b[0], off) }
func read(fd int, b [][]byte, _ int64) (int, error)     { return unix.Read(fd, b[0]) }
func write(fd int, b [][]byte, _ int64) (int, error)    { return unix.Write(fd, b[0]) }
func readv(fd int, b [][]byte, _ int64) (int, error)    { return unix.Readv(fd, b) }
func writev(fd int, b [][]byte, _ int64) (int, error)   { return unix.Writev(fd, b) }

func pwritev2(flags int) transfer {
	return func(fd int, b [][]byte, off int64) (int, error) { return unix.Pwritev2(fd, b, off, flags) }
}

// seeking returns a transfer that seeks to the offset and then calls t.
func seeking(t transfer) transfer {
	return func(fd int, b [][]byte, off int64) (int, error) {
		if _, err := unix.Seek(fd, off, io.SeekStart); err != nil {
			return 0, err
		}
		return t(fd, b, off)
	}
}

// aligned returns n bytes of page-aligned memory.
func aligned(n int64) []byte {
	page := uintptr(os.Getpagesize())
	b := make([]byte, n+int64(page))
	return b[-uintptr(unsafe.Pointer(&b[0]))%page:][:n]
}

// split cuts b into even parts, some of which may be empty.
func split(b []byte, parts int) (list [][]byte) {
	for i := range parts {
		list = append(list, b[i*len(b)/parts:(i+1)*len(b)/parts])
	}
	return list
}

func reads(t transfer, buffers int) call {
	return func(_ *File, fd int, a Args) (Result, error) {
		b := aligned(a.N)
		n, err := t(fd, split(b, buffers), a.Off)
		return Result{Data: b[:max(n, 0)]}, err
	}
}

func writes(t transfer, buffers int) call {
	return func(_ *File, fd int, a Args) (Result, error) {
		b := aligned(a.N)
		copy(b, a.Data)
		return a.wrote(t(fd, split(b, buffers), a.Off))
	}
}

// wrote makes a Result from a write's count and error. Writing fewer than a.N bytes is an error.
func (a Args) wrote(n int, err error) (Result, error) {
	if err == nil && int64(n) != a.N {
		err = fmt.Errorf("only %#x of %#x bytes", n, a.N)
	}
	return Result{N: int64(n)}, err
}

func withPosition(c call) call {
	return func(f *File, fd int, a Args) (Result, error) {
		got, err := c(f, fd, a)
		if err == nil {
			got.Size, err = unix.Seek(fd, 0, io.SeekCurrent)
		}
		return got, err
	}
}

// fails returns a call that succeeds only if c fails with one of the wanted errors.
func fails(c call, want ...error) call {
	return func(f *File, fd int, a Args) (Result, error) {
		if _, err := c(f, fd, a); !slices.Contains(want, err) {
			return Result{}, fmt.Errorf("the error is %v instead of %v", err, want)
		}
		return Result{}, nil
	}
}

// writesJunk returns a call that writes filler bytes at Args.Off + distance.
func writesJunk(t transfer, distance int64) call {
	return func(f *File, fd int, a Args) (Result, error) {
		return writes(t, 1)(f, fd, Args{Off: a.Off + distance, N: a.N, Data: bytes.Repeat([]byte{0xfd}, int(a.N))})
	}
}

// badBuffer writes from memory that cannot be read.
func badBuffer(t transfer) call {
	return func(_ *File, fd int, a Args) (Result, error) {
		b, err := unix.Mmap(-1, 0, int(a.N), unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON)
		if err != nil {
			return Result{}, err
		}
		defer unix.Munmap(b)
		return a.wrote(t(fd, [][]byte{b}, a.Off))
	}
}

// withMemory creates a memfd with the data, calls use with it, and closes it.
func withMemory(data []byte, use func(fd int) (int, error)) (int, error) {
	fd, err := unix.MemfdCreate("calls", unix.MFD_CLOEXEC)
	if err != nil {
		return 0, err
	}
	return fillAndUse(fd, data, use)
}

// fillAndUse writes data to fd, calls use, and closes fd.
func fillAndUse(fd int, data []byte, use func(fd int) (int, error)) (n int, err error) {
	if _, err = (Args{N: int64(len(data))}).wrote(unix.Pwrite(fd, data, 0)); err == nil {
		n, err = use(fd)
	}
	return n, errors.Join(err, unix.Close(fd))
}
