package calls

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// File holds the descriptors that one test program has for a file. Each is opened when it is first used.
type File struct {
	Path    string
	rows    Selection
	open    map[descriptor]int
	mapping []byte // the mapping that mapOnce keeps until Close
}

// File returns a file whose calls are counted in s.
func (s Selection) File(path string) *File {
	return &File{Path: path, rows: s, open: map[descriptor]int{}}
}

// OpenAll opens the descriptors of the selected rows in advance. An open during the test would refresh the kernel's
// cache of the file.
func (f *File) OpenAll() error {
	for _, r := range f.rows.rows {
		if r.via.brief {
			continue
		}
		if _, err := f.descriptor(r.via); err != nil {
			return fmt.Errorf("open for %s: %w", r.Name, err)
		}
	}
	return nil
}

// Fd returns the descriptor that is opened with O_RDWR and no other flag.
func (f *File) Fd() (int, error) { return f.descriptor(plain) }

func (f *File) descriptor(d descriptor) (int, error) {
	if d == byName {
		return -1, nil
	}
	if fd, ok := f.open[d]; ok {
		return fd, nil
	}
	flags := d.flags
	if f.rows.limits.ReadOnly {
		flags &^= unix.O_ACCMODE
	}
	fd, err := Open(f.Path, flags)
	if err != nil {
		return -1, err
	}
	if f.open[d] = fd; d.toggle != 0 {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_SETFL, d.flags^d.toggle)
	}
	return fd, err
}

// Close closes all descriptors. The file can be used again.
func (f *File) Close() (err error) {
	if f.mapping != nil {
		err, f.mapping = unix.Munmap(f.mapping), nil
	}
	for _, fd := range f.open {
		err = errors.Join(err, unix.Close(fd))
	}
	clear(f.open)
	return err
}

// Do makes the call of row r, which need not be selected. A short write is an error. So is a row with the effect Fail
// that does not fail with the expected errno.
func (f *File) Do(r *Row, a Args) (got Result, err error) {
	fd, err := f.descriptor(r.via)
	if err != nil {
		return got, fmt.Errorf("open for %s: %w", r.Name, err)
	}
	if got, err = f.call(r, fd, a); r.via.brief {
		delete(f.open, r.via)
		err = errors.Join(err, unix.Close(fd))
	}
	if err != nil {
		return got, fmt.Errorf("%s: %w", r.Name, err)
	}
	return got, nil
}

func (f *File) call(r *Row, fd int, a Args) (Result, error) {
	mapped := r.Effect == Load || r.Effect == Store
	if r.Has(OldSize) && !a.SizeKnown {
		now, err := fstat(f, fd, a)
		if err != nil {
			return Result{}, fmt.Errorf("fstat: %w", err)
		}
		if mapped {
			a.N = min(a.N, now.Size-a.Off)
		}
	}
	if mapped && a.N <= 0 {
		return Result{}, nil
	}
	f.rows.counts[r].Add(1)
	got, err := r.call(f, fd, a)
	for tries := 1; err == unix.EINTR && r.Effect == Truncate && r.via != byName && f.rows.limits.Hidden && tries < truncateTries; tries++ {
		got, err = r.call(f, fd, a)
	}
	return got, err
}

// truncateTries bounds the attempts of an ftruncate under Limits.Hidden. Each may meet another mount's change of the size.
const truncateTries = 100

// Open is open(2) with O_CLOEXEC. Unlike package os it makes no other call.
func Open(path string, flags int) (int, error) { return unix.Open(path, flags|unix.O_CLOEXEC, 0o644) }

// again repeats a call while it fails with EINTR.
func again(call func() (int, error)) (int, error) {
	for {
		if n, err := call(); err != unix.EINTR {
			return n, err
		}
	}
}
