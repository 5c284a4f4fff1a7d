package calls

import (
	"cmp"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

func simple(do func(fd int) error) call {
	return func(_ *File, fd int, _ Args) (Result, error) { return Result{}, do(fd) }
}

func fstat(_ *File, fd int, _ Args) (Result, error) {
	var st unix.Stat_t
	err := unix.Fstat(fd, &st)
	return Result{Size: st.Size}, err
}

func stat(f *File, _ int, _ Args) (Result, error) {
	var st unix.Stat_t
	err := unix.Stat(f.Path, &st)
	return Result{Size: st.Size}, err
}

func statx(f *File, _ int, _ Args) (Result, error) {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, f.Path, 0, unix.STATX_SIZE|unix.STATX_BTIME, &st)
	return Result{Size: int64(st.Size)}, err
}

func seekEnd(_ *File, fd int, _ Args) (Result, error) {
	size, err := unix.Seek(fd, 0, io.SeekEnd)
	return Result{Size: size}, err
}

func ftruncate(_ *File, fd int, a Args) (Result, error) { return Result{}, unix.Ftruncate(fd, a.Off) }
func truncate(f *File, _ int, a Args) (Result, error)   { return Result{}, unix.Truncate(f.Path, a.Off) }
func touch(f *File, _ int, _ Args) (Result, error)      { return Result{}, unix.Utimes(f.Path, nil) }

func openTruncating(f *File, _ int, _ Args) (Result, error) {
	fd, err := Open(f.Path, unix.O_WRONLY|unix.O_TRUNC)
	if err == nil {
		err = unix.Close(fd)
	}
	return Result{}, err
}

func fallocate(mode uint32) call {
	return func(_ *File, fd int, a Args) (Result, error) { return Result{}, unix.Fallocate(fd, mode, a.Off, a.N) }
}

// refusedMode returns a call of fallocate with a mode that FUSE lacks, which must fail. The offset is odd, so that ext4
// refuses the call, too.
func refusedMode(mode uint32) call {
	odd := func(_ *File, fd int, a Args) (Result, error) { return Result{}, unix.Fallocate(fd, mode, a.Off|1, a.N) }
	return fails(odd, unix.EOPNOTSUPP, unix.EINVAL)
}

func fadvise(advice int) call {
	return func(_ *File, fd int, a Args) (Result, error) { return Result{}, unix.Fadvise(fd, a.Off, a.N, advice) }
}

func syncRange(_ *File, fd int, a Args) (Result, error) {
	return Result{}, unix.SyncFileRange(fd, a.Off, a.N, unix.SYNC_FILE_RANGE_WRITE)
}

func setAttribute(_ *File, fd int, a Args) (Result, error) {
	return Result{}, unix.Fsetxattr(fd, "user.calls", []byte{byte(a.N)}, 0)
}

// either returns on if a.On is set, and otherwise off.
func (a Args) either(on, off int) int {
	if a.On {
		return on
	}
	return off
}

func flock(f *File, fd int, a Args) (Result, error) {
	kind := unix.LOCK_EX
	if f.rows.limits.ReadOnly {
		kind = unix.LOCK_SH
	}
	_, err := again(func() (int, error) { return 0, unix.Flock(fd, a.either(kind, unix.LOCK_UN)) })
	return Result{}, err
}

func lockRange(f *File, fd int, a Args) (Result, error) {
	kind := unix.F_WRLCK
	if f.rows.limits.ReadOnly {
		kind = unix.F_RDLCK
	}
	lock := unix.Flock_t{Type: int16(a.either(kind, unix.F_UNLCK))}
	_, err := again(func() (int, error) { return 0, unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLKW, &lock) })
	return Result{}, err
}

func replaces(move func(from, to string) error) call {
	return func(f *File, _ int, a Args) (Result, error) {
		path := f.siblingName()
		if err := os.WriteFile(path, a.Data, 0o644); err != nil {
			return Result{}, err
		}
		return Result{N: a.N}, move(path, f.Path)
	}
}

func exchange(from, to string) error {
	return cmp.Or(unix.Renameat2(unix.AT_FDCWD, to, unix.AT_FDCWD, from, unix.RENAME_EXCHANGE), unix.Unlink(from))
}

func linkAndRename(from, to string) error {
	return cmp.Or(unix.Link(from, from+".link"), unix.Rename(from+".link", to), unix.Unlink(from))
}
