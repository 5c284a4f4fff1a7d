package posix_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
)

// TestUnusualCalls has calls that few programs make, each seen from a second mount.
func TestUnusualCalls(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1, Trash: time.Hour})
	a, b := c.Mount(t), c.Mount(t)
	for name, test := range map[string]func(*testing.T, pair){
		"FarTimes":        testFarTimes,
		"SgidOfStrangers": testSgidOfStrangers,
		"Petabyte":        testPetabyte,
		"HandleOfRemoved": testHandleOfRemoved,
	} {
		t.Run(name, func(t *testing.T) {
			p := pair{filepath.Join(a, name), filepath.Join(b, name)}
			must(t, os.Mkdir(p.a, 0o777))
			test(t, p)
		})
	}
}

// Times reach from 1677 to 2262; those beyond become the nearest that fits, as on a local disk.
func testFarTimes(t *testing.T, p pair) {
	const last = (1<<63 - 1) / 1_000_000_000
	for _, c := range []struct{ set, shown unix.Timespec }{
		{unix.Timespec{Sec: -315619200, Nsec: 5}, unix.Timespec{Sec: -315619200, Nsec: 5}},
		{unix.Timespec{Sec: -1, Nsec: 999999999}, unix.Timespec{Sec: -1, Nsec: 999999999}},
		{unix.Timespec{}, unix.Timespec{}},
		{unix.Timespec{Sec: 7258118400, Nsec: 7}, unix.Timespec{Sec: 7258118400, Nsec: 7}},
		{unix.Timespec{Sec: -1 << 40}, unix.Timespec{Sec: -last}},
		{unix.Timespec{Sec: 1 << 40}, unix.Timespec{Sec: last}},
	} {
		a, b := p.at(fmt.Sprint(c.set.Sec))
		f := open(t, a, os.O_RDWR|os.O_CREATE)
		_, err := f.WriteString("text")
		must(t, err)
		must(t, os.Mkdir(a+".d", 0o755))
		must(t, os.Symlink("nowhere", a+".l"))
		for _, suffix := range []string{"", ".d", ".l"} {
			must(t, unix.UtimesNanoAt(unix.AT_FDCWD, a+suffix, []unix.Timespec{c.set, c.set}, unix.AT_SYMLINK_NOFOLLOW))
			must(t, f.Sync())
			for _, path := range []string{a + suffix, b + suffix, a + suffix} {
				var st unix.Stat_t
				must(t, unix.Lstat(path, &st))
				want(t, "atime of "+path, st.Atim, c.shown)
				want(t, "mtime of "+path, st.Mtim, c.shown)
				want(t, "ctime of "+path+" is now", isRecent(st.Ctim), true)
			}
		}
		_, err = f.WriteString("more")
		must(t, err)
		st := stat(t, b)
		want(t, "a write brings mtime and ctime of "+b+" to now", isRecent(st.Mtim) && isRecent(st.Ctim), true)
	}
}

func isRecent(ts unix.Timespec) bool { return time.Since(time.Unix(ts.Unix())).Abs() < time.Hour }

// A change by a user outside the file's group takes sgid away, also where the group may not execute the file.
func testSgidOfStrangers(t *testing.T, p pair) {
	source, _ := p.at("source")
	write(t, source, "text")
	from := open(t, source, os.O_RDONLY)
	for name, change := range map[string]func(path string, fd int) error{
		"fallocate": func(_ string, fd int) error { return unix.Fallocate(fd, 0, 0, 1<<16) },
		"punch": func(_ string, fd int) error {
			return unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, 2)
		},
		"copy": func(_ string, fd int) error {
			_, err := unix.CopyFileRange(int(from.Fd()), new(int64), fd, nil, 4, 0)
			return err
		},
		"write":    func(path string, _ int) error { return appendText(path, "x", 0) },
		"append":   func(path string, _ int) error { return appendText(path, "x", os.O_APPEND) },
		"O_TRUNC":  func(path string, _ int) error { return appendText(path, "", os.O_TRUNC) },
		"truncate": func(_ string, fd int) error { return unix.Ftruncate(fd, 1) },
		"chgrp":    func(path string, _ int) error { return os.Chown(path, -1, unix.Getegid()) },
	} {
		for gid, mode := range map[int]uint32{1000: 0o2666, 2000: 0o666} {
			a, b := p.at(fmt.Sprint(name, gid))
			write(t, a, "text")
			must(t, os.Chown(a, 1000, 1000))
			must(t, unix.Chmod(a, 0o6666))
			f := open(t, a, os.O_RDWR)
			must(t, as(1000, gid, func() error { return change(a, int(f.Fd())) }))
			want(t, "mode of "+a, stat(t, a).Mode&0o7777, mode)
			want(t, "mode of "+b, stat(t, b).Mode&0o7777, mode)
		}
	}
}

// Operations on a whole file skip its holes: for a sparse petabyte, asking for each chunk would take days.
func testPetabyte(t *testing.T, p pair) {
	const size, beyondOneLayout = 100 << 50, 1500 << 26
	a, b := p.at("sparse")
	f := open(t, a, os.O_RDWR|os.O_CREATE)
	must(t, f.Truncate(size))
	places := []int64{0, beyondOneLayout, 1 << 50, size - 1<<40}
	for _, at := range places {
		_, err := f.WriteAt([]byte("text"), at)
		must(t, err)
	}
	wantData := func(f *os.File, places []int64) {
		t.Helper()
		at := int64(0)
		for _, place := range places {
			data, err := unix.Seek(int(f.Fd()), at, unix.SEEK_DATA)
			must(t, err)
			want(t, "data", data, place)
			at, err = unix.Seek(int(f.Fd()), data, unix.SEEK_HOLE)
			must(t, err)
		}
		_, err := unix.Seek(int(f.Fd()), at, unix.SEEK_DATA)
		want(t, "behind the last data", err, error(unix.ENXIO))
	}
	wantData(f, places)
	g := open(t, b, os.O_RDWR)
	wantData(g, places)
	_, err := g.WriteAt([]byte("dirty"), 2<<50)
	must(t, err)
	must(t, unix.Fallocate(int(g.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 1<<20, 50<<50))
	for _, file := range []*os.File{g, f} {
		wantData(file, []int64{places[0], places[3]})
		got := make([]byte, 4)
		_, err = file.ReadAt(got, beyondOneLayout)
		must(t, err)
		want(t, "in the hole", string(got), "\x00\x00\x00\x00")
	}
}

// The handle of a removed file is stale, though the trash has the inode, and whether or not the kernel has it cached.
func testHandleOfRemoved(t *testing.T, p pair) {
	a, b := p.at("file")
	write(t, a, "text")
	write(t, a+".open", "text")
	must(t, os.Mkdir(a+".d", 0o755))
	write(t, a+".d/inside", "text")
	file, kept, dir := handleOf(t, b), handleOf(t, b+".open"), handleOf(t, b+".d")
	open(t, a+".open", os.O_RDONLY)
	for _, suffix := range []string{"", ".open", ".d"} {
		must(t, os.RemoveAll(a+suffix))
	}
	wantStale := func(when string) {
		t.Helper()
		for _, mount := range []string{p.a, p.b} {
			for _, flags := range []int{unix.O_RDONLY, unix.O_WRONLY, unix.O_RDWR | unix.O_TRUNC} {
				_, err := byHandle(t, mount, file, flags)
				want(t, fmt.Sprintf("%s: %s, flags %#o", when, mount, flags), err, error(unix.ESTALE))
			}
			_, err := byHandle(t, mount, dir, unix.O_RDONLY|unix.O_DIRECTORY)
			want(t, when+": a directory on "+mount, err, error(unix.ESTALE))
		}
	}
	rig.Eventually(t, "the kernel has reported the last close", func() bool {
		f, err := byHandle(t, p.a, file, unix.O_RDONLY)
		return err != nil || f.Close() != nil
	})
	wantStale("removed")
	inTrash := func(mount string) string {
		return filepath.Join(filepath.Dir(mount), ".trash", filepath.Base(mount), "file")
	}
	wantText(t, inTrash(p.a), "text")
	wantText(t, inTrash(p.b), "text")
	wantStale("read in the trash")

	f, err := byHandle(t, p.a, kept, unix.O_RDONLY)
	must(t, err)
	text, err := io.ReadAll(f)
	must(t, err)
	want(t, "a removed file that is still open", string(text), "text")
	must(t, os.Rename(inTrash(p.a), a))
	for _, mount := range []string{p.a, p.b} {
		_, err = byHandle(t, mount, file, unix.O_RDWR)
		want(t, "restored, on "+mount, err, nil)
	}
}
