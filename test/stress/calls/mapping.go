package calls

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// The rows that use mappings let the kernel do the loads and stores, as copies to and from a memfd. So a bad page gives
// an error instead of SIGBUS, and the Go runtime knows that the thread may block on the mount.

// mapper maps the bytes from the beginning of a page to end.
type mapper func(f *File, fd int, begin, end int64, protection int) (pages []byte, unmap func() error, err error)

func mapAnew(flags int) mapper {
	return func(_ *File, fd int, begin, end int64, protection int) ([]byte, func() error, error) {
		pages, err := unix.Mmap(fd, begin, int(end-begin), protection, flags)
		return pages, func() error { return unix.Munmap(pages) }, err
	}
}

// mapOnce is a mapper that maps the file at its first call, and reuses that mapping until File.Close.
func mapOnce(f *File, fd int, begin, end int64, _ int) (pages []byte, unmap func() error, err error) {
	const size = 256 << 20 // larger than any test file
	if f.mapping == nil {
		protection := unix.PROT_READ
		if !f.rows.limits.ReadOnly {
			protection |= unix.PROT_WRITE
		}
		if f.mapping, err = unix.Mmap(fd, 0, size, protection, unix.MAP_SHARED); err != nil {
			return nil, nil, err
		}
	}
	return f.mapping[begin:end], func() error { return nil }, nil
}

// loads returns a call that reads through a mapping. The data ends before the first page that faults.
func loads(m mapper) call {
	return func(f *File, fd int, a Args) (Result, error) {
		inside := a.Off % int64(os.Getpagesize())
		pages, unmap, err := m(f, fd, a.Off-inside, a.Off+a.N, unix.PROT_READ)
		if err != nil {
			return Result{}, err
		}
		b := make([]byte, a.N)
		n, err := withMemory(nil, func(memory int) (int, error) {
			if _, err := unix.Pwrite(memory, pages[inside:], inside); err != nil && err != unix.EFAULT {
				return 0, err
			}
			return unix.Pread(memory, b, inside)
		})
		return Result{Data: b[:max(n, 0)]}, errors.Join(err, unmap())
	}
}

func stores(m mapper) call {
	return func(f *File, fd int, a Args) (Result, error) {
		inside := a.Off % int64(os.Getpagesize())
		pages, unmap, err := m(f, fd, a.Off-inside, a.Off+a.N, unix.PROT_READ|unix.PROT_WRITE)
		if err != nil {
			return Result{}, err
		}
		got, err := a.wrote(withMemory(a.Data, func(memory int) (int, error) { return unix.Pread(memory, pages[inside:], 0) }))
		if err == nil && !a.NoMsync {
			err = unix.Msync(pages, unix.MS_SYNC)
		}
		return got, errors.Join(err, unmap())
	}
}
