package mirror

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
)

func check(t testing.TB, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// describe returns a line for each name of a tree.
func describe(t *testing.T, top string) (lines []string) {
	t.Helper()
	first := map[uint64]string{}
	check(t, filepath.WalkDir(top, func(p string, d fs.DirEntry, err error) error {
		var st unix.Statx_t
		check(t, err, unix.Statx(unix.AT_FDCWD, p, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_ALL, &st))
		name, more := "."+p[len(top):], ""
		if first[st.Ino] == "" {
			first[st.Ino] = name
		}
		if more, _ = os.Readlink(p); d.Type().IsRegular() {
			more = fmt.Sprint(st.Size, " ", content(t, p))
		}
		lines = append(lines, fmt.Sprintf("%q = %q: %o %d:%d device %d,%d times %v %q %q", name, first[st.Ino], st.Mode, st.Uid,
			st.Gid, st.Rdev_major, st.Rdev_minor, []unix.StatxTimestamp{st.Atime, st.Mtime, st.Ctime, st.Btime}, xattrs(t, p), more))
		return nil
	}))
	return lines
}

func xattrs(t *testing.T, p string) (list []string) {
	buf := make([]byte, 4096)
	n, err := unix.Llistxattr(p, buf)
	check(t, err)
	for name := range strings.FieldsFuncSeq(string(buf[:n]), func(r rune) bool { return r == 0 }) {
		n, err := unix.Lgetxattr(p, name, buf)
		check(t, err)
		list = append(list, name+"="+string(buf[:n]))
	}
	slices.Sort(list)
	return list
}

// spots are the offsets at which test files have data, for up to reach bytes each.
var spots = []int64{0, 0, chunk.Size - reach/2, 1 << 40}

const reach = 96 << 10

// content describes a file: its flags, its bytes, and whether the long range before the last of spots is a hole.
func content(t *testing.T, p string) string {
	f, err := os.Open(p)
	check(t, err)
	defer f.Close()
	h := sha256.New()
	for _, off := range spots[1:] {
		_, err := io.Copy(h, io.NewSectionReader(f, off, reach))
		check(t, err)
	}
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	check(t, err)
	next, err := unix.Seek(int(f.Fd()), chunk.Size+8<<20, unix.SEEK_DATA)
	return fmt.Sprintf("%.8x flags %x hole %v", h.Sum(nil), flags, err != nil || next >= 1<<40)
}

func equal(t *testing.T, top string, want []string) {
	t.Helper()
	only := func(a, b []string) string {
		return strings.Join(slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) }), "\n")
	}
	if got := describe(t, top); !slices.Equal(got, want) {
		t.Fatalf("%s has\n%s\nin place of\n%s", top, only(got, want), only(want, got))
	}
}

func oneOf[T any](rng *rand.Rand, list ...T) T { return list[rng.IntN(len(list))] }

var someACL = inode.ACL{
	{Tag: inode.ACLUserObj, Perm: 7, ID: inode.ACLNoID}, {Tag: inode.ACLUser, Perm: 4, ID: 7},
	{Tag: inode.ACLGroupObj, Perm: 4, ID: inode.ACLNoID}, {Tag: inode.ACLMask, Perm: 5, ID: inode.ACLNoID},
	{Tag: inode.ACLOther, ID: inode.ACLNoID},
}.Encode()

// change makes n random calls that succeed, in some trees and between them.
func change(t *testing.T, rng *rand.Rand, n int, tops ...string) {
	for n > 0 {
		var all, dirs, files []string
		for _, top := range tops {
			check(t, filepath.WalkDir(top, func(p string, d fs.DirEntry, err error) error {
				if check(t, err); p != top {
					all = append(all, p)
				}
				if d.IsDir() {
					dirs = append(dirs, p)
				} else if d.Type().IsRegular() {
					files = append(files, p)
				}
				return nil
			}))
		}
		dir := oneOf(rng, dirs...)
		name := filepath.Join(dir, oneOf(rng, "a", "b", "c", "d e", "\xff\n", strings.Repeat("n", 100)))
		all, files = append(all, name), append(files, filepath.Join(dir, "f"))
		if oneOf(rng, calls(rng, name, oneOf(rng, all...), oneOf(rng, all...), dir, oneOf(rng, files...))...)() == nil {
			n--
		}
	}
}

func calls(rng *rand.Rand, name, old, other, dir, file string) []func() error {
	off, size, either := oneOf(rng, spots...)+rng.Int64N(reach/2), 1+rng.Int64N(reach/2), oneOf(rng, dir, file)
	data := bytes.Repeat([]byte{byte(rng.Int())}, int(size))
	for i := range oneOf(rng, 1, size) {
		data[i] = byte(rng.Int())
	}
	with := func(p string, flags int, do func(fd int) error) func() error {
		return func() error {
			fd, err := unix.Open(p, flags|unix.O_CLOEXEC|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o644)
			if err != nil {
				return err
			}
			defer unix.Close(fd)
			return do(fd)
		}
	}
	write := func(fd int) error { _, err := unix.Pwrite(fd, data, off); return err }
	create, mkdir := with(name, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL, write), func() error { return os.Mkdir(name, 0o755) }
	return []func() error{
		create, create, create, mkdir, mkdir,
		with(file, unix.O_RDWR, write), with(file, unix.O_RDWR|oneOf(rng, 0, unix.O_TRUNC), write),
		with(file, unix.O_RDWR, func(fd int) error { // size and mtime are put back
			var st unix.Stat_t
			return errors.Join(unix.Fstat(fd, &st), write(fd), unix.Ftruncate(fd, st.Size),
				unix.UtimesNano(file, []unix.Timespec{st.Atim, st.Mtim}))
		}),
		with(file, unix.O_RDWR, func(fd int) error { return unix.Ftruncate(fd, off) }),
		with(file, unix.O_RDWR, func(fd int) error {
			return unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, size)
		}),
		with(file, unix.O_RDONLY, func(fd int) error { // immutable, append-only
			return unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, oneOf(rng, 0, 0, 0x10, 0x20))
		}),
		func() error { return os.Symlink(fmt.Sprint("none/\xfe", off), name) },
		func() error {
			return unix.Mknod(name, oneOf[uint32](rng, unix.S_IFCHR, unix.S_IFBLK, unix.S_IFIFO, unix.S_IFSOCK), int(unix.Mkdev(60, 300)))
		},
		func() error { return os.Link(old, name) },
		func() error { return unix.Rename(old, name) }, func() error { return unix.Rename(old, name) },
		func() error { return unix.Renameat2(unix.AT_FDCWD, old, unix.AT_FDCWD, other, unix.RENAME_EXCHANGE) },
		func() error { return oneOf(rng, os.Remove, os.RemoveAll)(old) },
		func() error { return unix.Chmod(either, rng.Uint32N(0o10000)) },
		func() error { return os.Lchown(old, rng.IntN(3), rng.IntN(3)) },
		func() error {
			return unix.UtimesNano(either, []unix.Timespec{{Sec: -size, Nsec: 1}, {Sec: size, Nsec: 2}})
		},
		func() error { return unix.Lsetxattr(old, oneOf(rng, "user.a", "trusted.\xfd"), data[:size%9], 0) },
		func() error {
			return unix.Setxattr(either, oneOf(rng, inode.XattrAccess, inode.XattrDefault), someACL, 0)
		},
		func() error { return unix.Lremovexattr(old, oneOf(rng, "user.a", inode.XattrAccess)) },
	}
}

// removeAll also removes immutable files.
func removeAll(t *testing.T, top string) {
	check(t, filepath.WalkDir(top, func(p string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		fd, err := unix.Open(p, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		return errors.Join(err, unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, 0), unix.Close(fd))
	}), os.RemoveAll(top))
}
