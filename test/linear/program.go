package linear

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

const (
	recordSize = 1024
	readMost   = 8 // records
	chunkSize  = 64 << 20
)

// program makes calls on one mount, one after the other, and notes them.
type program struct {
	*scene
	dir      string
	mount    int
	released bool
	random   *rand.Rand
	marks    mark // the last one used
	written  int  // the record that it has written last
	size     int  // the last one seen, near which it reads and writes

	cached, direct, appending int // descriptors of the file

	since int64 // when its present call began
	calls []call
}

func (p *program) path() string { return filepath.Join(p.dir, "file") }

func (p *program) name(i int) string { return filepath.Join(p.dir, "names", strconv.Itoa(i)) }

func (p *program) open() error {
	var errs [3]error
	p.cached, errs[0] = unix.Open(p.path(), unix.O_CLOEXEC|unix.O_RDWR, 0)
	p.direct, errs[1] = unix.Open(p.path(), unix.O_CLOEXEC|unix.O_RDWR|unix.O_DIRECT, 0)
	p.appending, errs[2] = unix.Open(p.path(), unix.O_CLOEXEC|unix.O_WRONLY|unix.O_APPEND, 0)
	return errors.Join(errs[:]...)
}

func (p *program) close() error {
	return errors.Join(unix.Close(p.cached), unix.Close(p.direct), unix.Close(p.appending))
}

func (p *program) run() error {
	steps := []func() error{
		p.append, p.append, p.seekEnd, p.seekEnd, p.fstat, p.stat, p.reopen,
		func() error { return p.write(p.cached) },
		func() error { return p.write(p.direct) },
		func() error { return p.read(p.cached, p.near(), 1) },
		func() error { return p.read(p.cached, p.near(), 1) },
		func() error { return p.read(p.cached, p.near(), readMost) },
		func() error { return p.read(p.direct, p.near(), readMost) },
	}
	if p.Parallel {
		steps = append(steps, slices.Repeat([]func() error{
			p.fstat, p.seekEnd,
			func() error { return p.write(p.cached) }, func() error { return p.write(p.direct) },
			p.writePage, func() error { return p.read(p.cached, p.written, 1) },
		}, 6)...)
	}
	if p.Truncations {
		steps = append(steps, p.truncate)
	}
	if p.Names {
		steps = append(steps, p.rename, p.rename, p.rename, p.rename, p.rename, p.rename, p.lookup, p.lookup, p.lookup, p.list, p.list)
	}
	for range callsEach {
		if p.random.IntN(3) == 0 {
			time.Sleep(time.Duration(p.random.IntN(3000)) * time.Microsecond) // another mount takes a turn
		}
		if err := p.do(steps[p.random.IntN(len(steps))]); err != nil {
			return err
		}
	}
	return nil
}

// lookAtAll finds what has stayed wrong in the caches of a mount. It asks for the size last, which would mend them.
func (p *program) lookAtAll() error {
	for at := 0; at <= p.size+readMost; at++ {
		if err := p.do(func() error { return p.read(p.cached, at, 1) }); err != nil {
			return err
		}
	}
	for at := range len(directory{}) {
		if err := p.do(func() error { return p.lookupAt(at) }); err != nil {
			return err
		}
	}
	return errors.Join(p.do(p.seekEnd), p.do(p.fstat), p.do(p.list))
}

func (p *program) do(step func() error) error {
	p.since = int64(time.Since(p.begun))
	return step()
}

// note ends a call.
func (p *program) note(c call) {
	c.mount, c.released, c.begun, c.end = p.mount, p.released, p.since, int64(time.Since(p.begun))
	p.calls = append(p.calls, c)
}

// near is a record near the end of the file.
func (p *program) near() int { return max(p.size+2-p.random.IntN(7), 0) }

func (p *program) offset(record int) int64 { return p.base() + int64(record)*recordSize }

func (p *program) nextRecord() []byte {
	p.marks++
	return bytes.Repeat([]byte{byte(p.marks)}, recordSize)
}

func wrote(n int, err error) error {
	if err == nil && n != recordSize {
		err = io.ErrShortWrite
	}
	return os.NewSyscallError("write", err)
}

func (p *program) append() error {
	err := wrote(unix.Write(p.appending, p.nextRecord()))
	p.note(call{kind: appendCall, mark: p.marks})
	p.size++
	return err
}

func (p *program) write(fd int) error {
	at := p.near()
	err := wrote(unix.Pwrite(fd, p.nextRecord(), p.offset(at)))
	p.note(call{kind: write, at: at, mark: p.marks})
	return err
}

// writePage writes all records of a page, which the kernel then keeps.
func (p *program) writePage() error {
	const records = 4096 / recordSize
	p.written = p.near() / records * records
	n, err := unix.Pwrite(p.cached, bytes.Repeat(p.nextRecord(), records), p.offset(p.written))
	p.note(call{kind: write, at: p.written, more: records - 1, mark: p.marks})
	return wrote(n/records, err)
}

func (p *program) truncate() error {
	p.size = p.near()
	err := unix.Ftruncate(p.cached, p.offset(p.size))
	p.note(call{kind: truncate, at: p.size})
	return os.NewSyscallError("ftruncate", err)
}

func (p *program) read(fd, at, records int) error {
	buf := make([]byte, records*recordSize)
	n, err := unix.Pread(fd, buf, p.offset(at))
	if err != nil || n%recordSize != 0 {
		return errors.Join(fmt.Errorf("a read at record %d gives %d bytes", at, n), err)
	}
	c, short := call{kind: read, at: at + n/recordSize, mark: behind}, n < len(buf)
	if fd == p.direct {
		c.kind = readDirect
	}
	if short && (n == 0 || c.kind == read) {
		p.note(c)
	}
	if n == 0 {
		return nil
	}
	last := buf[n-recordSize : n]
	c.at, c.mark, c.last = c.at-1, mark(last[0]), short && c.kind == readDirect
	if bytes.Count(last, last[:1]) == recordSize {
		p.note(c)
	} else if c.kind == readDirect {
		return fmt.Errorf("a direct read finds record %d torn", c.at)
	}
	return nil
}

// reopen reads through a descriptor of its own.
func (p *program) reopen() error {
	fd, err := unix.Open(p.path(), unix.O_CLOEXEC|unix.O_RDONLY, 0)
	if err != nil {
		return os.NewSyscallError("open", err)
	}
	return errors.Join(p.do(func() error { return p.read(fd, p.near(), readMost) }), unix.Close(fd))
}

func (p *program) sized(k kind, size int64, err error) error {
	if size -= p.base(); err != nil || size%recordSize != 0 {
		return errors.Join(fmt.Errorf("%s gives %d bytes", k, size), err)
	}
	p.size = int(size / recordSize)
	p.note(call{kind: k, at: p.size})
	return nil
}

func (p *program) seekEnd() error {
	size, err := unix.Seek(p.cached, 0, io.SeekEnd)
	return p.sized(seekEnd, size, err)
}

func (p *program) fstat() error {
	var st unix.Stat_t
	err := unix.Fstat(p.cached, &st)
	return p.sized(stat, st.Size, err)
}

func (p *program) stat() error {
	var st unix.Stat_t
	err := unix.Stat(p.path(), &st)
	return p.sized(stat, st.Size, err)
}

func (p *program) rename() error {
	names := p.random.Perm(len(directory{}))
	c := call{kind: rename, at: names[0], to: names[1]}
	switch err := unix.Renameat2(unix.AT_FDCWD, p.name(c.at), unix.AT_FDCWD, p.name(c.to), unix.RENAME_NOREPLACE); err {
	case nil:
		c.outcome = moved
	case unix.ENOENT:
		c.outcome = absent
	case unix.EEXIST:
		c.outcome = taken
	default:
		return os.NewSyscallError("rename", err)
	}
	p.note(c)
	return nil
}

func (p *program) lookup() error { return p.lookupAt(p.random.IntN(len(directory{}))) }

func (p *program) lookupAt(at int) error {
	var st unix.Stat_t
	if err := unix.Lstat(p.name(at), &st); err != nil && err != unix.ENOENT {
		return os.NewSyscallError("lstat", err)
	}
	p.note(call{kind: lookup, at: at, mark: p.files[st.Ino]})
	return nil
}

// list reads the directory with one call, during which ext4 changes no name.
func (p *program) list() error {
	fd, err := unix.Open(filepath.Join(p.dir, "names"), unix.O_CLOEXEC|unix.O_DIRECTORY, 0)
	if err != nil {
		return os.NewSyscallError("open", err)
	}
	buf, c := make([]byte, 4096), call{kind: list}
	n, err := getdentsWhole(fd, buf)
	const lengthAt, nameAt = 16, 19 // in a struct linux_dirent64, which begins with the inode
	for rest := buf[:max(n, 0)]; len(rest) > 0; rest = rest[binary.NativeEndian.Uint16(rest[lengthAt:]):] {
		if rest[nameAt] != '.' {
			c.listed[rest[nameAt]-'0'] = p.files[binary.NativeEndian.Uint64(rest)]
		}
	}
	p.note(c)
	return errors.Join(os.NewSyscallError("getdents", err), unix.Close(fd))
}

// getdentsWhole is getdents(2) with signals blocked. The kernel ends a listing early for a pending one, and the runtime
// sends SIGURG at any time.
func getdentsWhole(fd int, buf []byte) (int, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var all, before unix.Sigset_t
	for i := range all.Val {
		all.Val[i] = ^all.Val[i]
	}
	if err := unix.PthreadSigmask(unix.SIG_BLOCK, &all, &before); err != nil {
		return 0, err
	}
	n, err := unix.Getdents(fd, buf)
	return n, errors.Join(err, unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil))
}
