package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/torment/model"
)

// sideSuffix ends the name of a second file that some steps need.
const sideSuffix = ".side"

// handles are the open descriptors of one file on one mount. They are opened when first used.
type handles struct {
	path string
	open map[model.Via]int
	held []byte // the mapping that stays
}

// heldSize is more than any file gets.
const heldSize = 256 << 20

var flags = map[model.Via]int{
	model.Direct: unix.O_DIRECT, model.Sync: unix.O_SYNC, model.Dsync: unix.O_DSYNC, model.Appending: unix.O_APPEND,
}

func (h *handles) fd(via model.Via) (int, error) {
	if fd, ok := h.open[via]; ok {
		return fd, nil
	}
	fd, err := openFile(h.path, unix.O_RDWR|flags[via])
	if err == nil {
		h.open[via] = fd
	}
	return fd, err
}

func openFile(path string, flags int) (fd int, err error) {
	err = again(func() error {
		fd, err = unix.Open(path, flags|unix.O_CLOEXEC, 0o644)
		return err
	})
	return fd, err
}

// close closes all. What comes of it counts only while the mount lives.
func (h *handles) close() error {
	var errs []error
	if h.held != nil {
		errs = append(errs, unix.Munmap(h.held))
		h.held = nil
	}
	for via, fd := range h.open {
		errs = append(errs, unix.Close(fd))
		delete(h.open, via)
	}
	return errors.Join(errs...)
}

// again makes a call until no signal interrupts it.
func again(call func() error) error {
	for {
		if err := call(); err != unix.EINTR {
			return err
		}
	}
}

// all makes calls that do a part of n bytes each, until all are done; before says what is done already.
func all(n int64, call func(before int64) (int, error)) error {
	for done := int64(0); done < n; {
		part, err := call(done)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return err
		}
		if part == 0 {
			return fmt.Errorf("only %#x of %#x bytes", done, n)
		}
		done += int64(part)
	}
	return nil
}

var fallocModes = map[model.Op]uint32{
	model.Allocate: 0, model.AllocateIn: unix.FALLOC_FL_KEEP_SIZE, model.Punch: unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE,
	model.ZeroRange: unix.FALLOC_FL_ZERO_RANGE, model.ZeroRangeIn: unix.FALLOC_FL_ZERO_RANGE | unix.FALLOC_FL_KEEP_SIZE,
}

// change makes a step that changes the file.
func (h *handles) change(s model.Step) error {
	switch s.Op {
	case model.ResizePath:
		return again(func() error { return unix.Truncate(h.path, s.Off) })
	case model.Empty:
		fd, err := openFile(h.path, unix.O_WRONLY|unix.O_TRUNC)
		if err != nil {
			return err
		}
		return unix.Close(fd)
	}
	fd, err := h.fd(s.Via)
	if err != nil {
		return err
	}
	switch s.Op {
	case model.Write:
		data := s.Data
		if s.Via == model.Direct {
			var free func()
			if data, free, err = aligned(int(s.N)); err != nil {
				return err
			}
			defer free()
			copy(data, s.Data)
		}
		return whole(s.N)(unix.Pwrite(fd, data, s.Off))
	case model.Vector:
		a, b := s.N/3, s.N/2
		return whole(s.N)(unix.Pwritev(fd, [][]byte{s.Data[:a], s.Data[a:b], s.Data[b:]}, s.Off))
	case model.Append:
		return whole(s.N)(unix.Write(fd, s.Data))
	case model.Store:
		return h.store(fd, s)
	case model.Resize:
		return again(func() error { return unix.Ftruncate(fd, s.Off) })
	case model.Copy:
		from, to := s.From, s.Off
		return all(s.N, func(before int64) (int, error) {
			return unix.CopyFileRange(fd, &from, fd, &to, int(s.N-before), 0)
		})
	case model.CopyIn:
		return h.copyIn(fd, s)
	case model.Sendfile:
		return h.sendfile(fd, s)
	case model.Splice:
		return splice(fd, s)
	}
	mode, ok := fallocModes[s.Op]
	if !ok {
		panic("BUG: " + s.String())
	}
	return again(func() error { return unix.Fallocate(fd, mode, s.Off, s.N) })
}

// whole checks that a call has written all of n bytes, which it does to a file on a disk that is not full.
func whole(n int64) func(int, error) error {
	return func(got int, err error) error {
		if err == nil && int64(got) != n {
			err = fmt.Errorf("only %#x of %#x bytes", got, n)
		}
		return err
	}
}

// aligned is memory for O_DIRECT.
func aligned(n int) (b []byte, free func(), err error) {
	b, err = unix.Mmap(-1, 0, n, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	return b, func() { _ = unix.Munmap(b) }, err
}

// mapped gives pages of a shared mapping, the first of which holds the byte at s.Off.
func (h *handles) mapped(fd int, s model.Step, prot int) (pages []byte, free func() error, err error) {
	start := s.Off &^ int64(os.Getpagesize()-1)
	if s.Via != model.Held {
		pages, err = unix.Mmap(fd, start, int(s.Off+s.N-start), prot, unix.MAP_SHARED)
		return pages, func() error { return unix.Munmap(pages) }, err
	}
	if h.held == nil {
		if h.held, err = unix.Mmap(fd, 0, heldSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
			return nil, nil, err
		}
	}
	return h.held[start : s.Off+s.N], func() error { return nil }, nil
}

// between makes a file in memory, by which the kernel copies to and from mapped pages: then a fault (SIGBUS) is an
// error, and Go knows that the thread may wait for the mount.
func between(use func(mem int) error) error {
	mem, err := unix.MemfdCreate("torment", unix.MFD_CLOEXEC)
	if err != nil {
		return err
	}
	return errors.Join(use(mem), unix.Close(mem))
}

func (h *handles) store(fd int, s model.Step) error {
	pages, free, err := h.mapped(fd, s, unix.PROT_READ|unix.PROT_WRITE)
	if err != nil {
		return err
	}
	err = between(func(mem int) error {
		if err := whole(s.N)(unix.Pwrite(mem, s.Data, 0)); err != nil {
			return err
		}
		return whole(s.N)(unix.Pread(mem, pages[len(pages)-int(s.N):], 0))
	})
	if err == nil && s.Msync {
		err = again(func() error { return unix.Msync(pages, unix.MS_SYNC) })
	}
	return errors.Join(err, free())
}

func (h *handles) load(fd int, s model.Step, buf []byte) error {
	pages, free, err := h.mapped(fd, s, unix.PROT_READ)
	if err != nil {
		return err
	}
	err = between(func(mem int) error {
		if err := whole(s.N)(unix.Pwrite(mem, pages[len(pages)-int(s.N):], 0)); err != nil {
			return err
		}
		return whole(s.N)(unix.Pread(mem, buf, 0))
	})
	return errors.Join(err, free())
}

// copyIn copies from another file of the same mount, which was just written.
func (h *handles) copyIn(to int, s model.Step) error {
	from, err := openFile(h.path+sideSuffix, unix.O_RDWR|unix.O_CREAT|unix.O_TRUNC)
	if err != nil {
		return err
	}
	err = whole(s.N)(unix.Pwrite(from, s.Data, 0))
	if err == nil {
		off := s.Off
		err = all(s.N, func(int64) (int, error) { return unix.CopyFileRange(from, nil, to, &off, int(s.Off+s.N-off), 0) })
	}
	return errors.Join(err, unix.Close(from), unix.Unlink(h.path+sideSuffix))
}

// sendfile copies within the file by way of a second descriptor, whose position nobody else uses.
func (h *handles) sendfile(from int, s model.Step) error {
	to, err := openFile(h.path, unix.O_WRONLY)
	if err != nil {
		return err
	}
	defer unix.Close(to)
	if _, err := unix.Seek(to, s.Off, unix.SEEK_SET); err != nil {
		return err
	}
	off := s.From
	return all(s.N, func(before int64) (int, error) { return unix.Sendfile(to, from, &off, int(s.N-before)) })
}

// pipe is a pipe for as long as use runs.
func pipe(use func(r, w int) error) error {
	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_CLOEXEC); err != nil {
		return err
	}
	defer unix.Close(p[0])
	defer unix.Close(p[1])
	return use(p[0], p[1])
}

const pipeRoom = 4096 // fits into any pipe

func splice(fd int, s model.Step) error {
	return pipe(func(r, w int) error {
		to := s.Off
		return all(s.N, func(before int64) (int, error) {
			n, err := unix.Write(w, s.Data[before:min(s.N, before+pipeRoom)])
			if err != nil {
				return 0, err
			}
			return n, all(int64(n), func(before int64) (int, error) {
				part, err := unix.Splice(r, nil, fd, &to, n-int(before), 0)
				return int(part), err
			})
		})
	})
}

// read makes a step that reads and gives what it has read, which ends with the file.
func (h *handles) read(s model.Step) ([]byte, error) {
	fd, err := h.fd(s.Via)
	if err != nil {
		return nil, err
	}
	buf := make([]byte, s.N)
	switch {
	case s.Op == model.Load:
		return buf, h.load(fd, s, buf)
	case s.Op == model.SpliceOut:
		return h.spliceOut(fd, s.Off, buf)
	case s.Via == model.Direct:
		size := (s.N + 4095) &^ 4095
		direct, free, err := aligned(int(size))
		if err != nil {
			return nil, err
		}
		defer free()
		n, err := pread(fd, direct, s.Off)
		return buf[:copy(buf, direct[:n])], err
	}
	n, err := pread(fd, buf, s.Off)
	return buf[:n], err
}

// pread reads with one call: of a regular file it gives all that there is.
func pread(fd int, b []byte, off int64) (n int, err error) {
	err = again(func() error {
		n, err = unix.Pread(fd, b, off)
		return err
	})
	return max(n, 0), err
}

func (h *handles) spliceOut(fd int, off int64, buf []byte) (got []byte, err error) {
	err = pipe(func(r, w int) error {
		for len(got) < len(buf) {
			n, err := unix.Splice(fd, &off, w, nil, min(pipeRoom, len(buf)-len(got)), 0)
			if err == unix.EINTR {
				continue
			}
			if err != nil || n == 0 {
				return err
			}
			part := buf[len(got) : len(got)+int(n)]
			if err := all(n, func(before int64) (int, error) { return unix.Read(r, part[before:]) }); err != nil {
				return err
			}
			got = buf[:len(got)+int(n)]
		}
		return nil
	})
	return got, err
}

// hint makes a step that changes nothing and compares nothing.
func (h *handles) hint(s model.Step) error {
	if s.Op == model.Close {
		return h.close()
	}
	if s.Op == model.List {
		return h.list()
	}
	fd, err := h.fd(s.Via)
	if err != nil {
		return err
	}
	return again(func() error {
		switch s.Op {
		case model.Fsync:
			return unix.Fsync(fd)
		case model.Fdatasync:
			return unix.Fdatasync(fd)
		case model.Chmod:
			return unix.Fchmod(fd, 0o644)
		case model.Syncfs:
			return unix.Syncfs(fd)
		case model.SyncRange:
			return unix.SyncFileRange(fd, s.Off, s.N, unix.SYNC_FILE_RANGE_WRITE)
		case model.Forget:
			return unix.Fadvise(fd, s.Off, s.N, unix.FADV_DONTNEED)
		case model.WillNeed:
			// The kernel reads ahead up to the size that it knows; docs/reference/guarantees.md.
			if err := unix.Fstat(fd, new(unix.Stat_t)); err != nil {
				return err
			}
			return unix.Fadvise(fd, s.Off, s.N, unix.FADV_WILLNEED)
		}
		panic("BUG: " + s.String())
	})
}

// list makes a model.List.
func (h *handles) list() error {
	fd, open := h.open[model.Directory]
	if !open {
		fd, err := openFile(filepath.Dir(h.path), unix.O_DIRECTORY)
		if err == nil {
			h.open[model.Directory] = fd
		}
		return err
	}
	delete(h.open, model.Directory)
	err := again(func() error { _, err := unix.Getdents(fd, make([]byte, 32<<10)); return err })
	return errors.Join(err, unix.Close(fd))
}

// size is that of fstat(2) if the file is open and byName is not set, or else of stat(2).
func (h *handles) size(byName bool) (int64, error) {
	var st unix.Stat_t
	err := again(func() error {
		if fd, open := h.open[model.Plain]; open && !byName {
			return unix.Fstat(fd, &st)
		}
		return unix.Stat(h.path, &st)
	})
	return st.Size, err
}

// end makes a model.End.
func (h *handles) end() (int64, error) {
	fd, err := h.fd(model.Plain)
	if err != nil {
		return 0, err
	}
	return unix.Seek(fd, 0, unix.SEEK_END)
}

// replace makes another file with the data and gives it this one's name; the old one, still open, must keep its bytes.
func (h *handles) replace(s model.Step, old func() error) error {
	if _, err := h.fd(model.Plain); err != nil {
		return err
	}
	path := h.path
	if s.Op == model.Recreate {
		if err := unix.Unlink(path); err != nil {
			return err
		}
	} else {
		path += sideSuffix
		_ = unix.Unlink(path) // a mount that was killed may have left one
	}
	fd, err := openFile(path, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL)
	if err != nil {
		return err
	}
	err = whole(s.N)(unix.Pwrite(fd, s.Data, 0))
	err = errors.Join(err, again(func() error { return unix.Fsync(fd) }), unix.Close(fd))
	if err == nil && path != h.path {
		err = unix.Rename(path, h.path)
	}
	if err == nil {
		err = old()
	}
	return errors.Join(err, h.close(), syncDir(filepath.Dir(path)))
}

func syncDir(dir string) error {
	fd, err := openFile(dir, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	return errors.Join(again(func() error { return unix.Fsync(fd) }), unix.Close(fd))
}
