package calls

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// The kernel does the loads and stores, as copies to and from a file in memory. So a fault is an error and no SIGBUS, and
// Go knows that the thread may wait for the mount.

// mapper maps the bytes from the beginning of a page to end.
type mapper func(f *File, fd int, begin, end int64, protection int) (pages []byte, unmap func() error, err error)

func mapAnew(flags int) mapper {
	return func(_ *File, fd int, begin, end int64, protection int) ([]byte, func() error, error) {
		pages, err := unix.Mmap(fd, begin, int(end-begin), protection, flags)
		return pages, func() error { return unix.Munmap(pages) }, err
	}
}

// mapOnce uses a mapping that stays until Close.
func mapOnce(f *File, fd int, begin, end int64, _ int) (pages []byte, unmap func() error, err error) {
	const size = 256 << 20 // more than any file has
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

// loads ends before the first page that faults.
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
