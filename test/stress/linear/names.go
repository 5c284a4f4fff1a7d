package linear

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/stress/calls"
)

func (p *program) name(i int) string { return filepath.Join(p.dir, "names", strconv.Itoa(i)) }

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

// lookupAt records which file has the name with the index at, using lstat or open at random.
func (p *program) lookupAt(at int) (err error) {
	var st unix.Stat_t
	flags := []int{unix.O_RDONLY, unix.O_WRONLY | unix.O_APPEND}[p.random.IntN(2)]
	if p.ReadOnly {
		flags = unix.O_RDONLY
	}
	if p.Released || p.random.IntN(2) == 0 {
		p.row, err = "lstat", unix.Lstat(p.name(at), &st)
	} else {
		p.row, err = "open", statOpened(p.name(at), flags, &st)
	}
	if err != nil && err != unix.ENOENT {
		return os.NewSyscallError(p.row, err)
	}
	p.note(call{kind: lookup, at: at, mark: p.files[st.Ino]})
	return nil
}

func statOpened(path string, flags int, st *unix.Stat_t) error {
	fd, err := calls.Open(path, flags)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fstat(fd, st), unix.Close(fd))
}

// list reads the directory with a single getdents, which on ext4 is atomic against renames.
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

// getdentsWhole is getdents(2) with signals blocked. The kernel ends a listing early if a signal is pending, and the Go
// runtime sends SIGURG at any time.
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
