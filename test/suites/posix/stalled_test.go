package posix_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/stress/calls"
)

// A cached append has taken the kernel's size, and stalls before it copies its record there. Another mount has appended
// meanwhile. However long that lasts, no call may raise the size: readers would get the record in the wrong place.
func TestCallsBesideStalledAppend(t *testing.T) {
	const first, other, stalled = "first\n", "other\n", "stalled\n"
	c := rig.Start(t, rig.Options{Servers: 1})
	here, there, source := c.Mount(t), c.MountWith(t, rig.MountOptions{}), c.MountWith(t, rig.MountOptions{})
	write(t, filepath.Join(source.Dir, "record"), stalled)
	asyncRead := asyncReader(t, filepath.Join(here, "aio"))
	calls := map[string]func(*os.File) error{
		"aio":   func(*os.File) error { return asyncRead() },
		"read":  func(*os.File) error { return nil },
		"fstat": func(f *os.File) error { _, err := f.Stat(); return err },
		"open":  func(f *os.File) error { return openAnd(f.Name(), os.O_RDONLY, func(*os.File) error { return nil }) },
		"inotify": func(f *os.File) error {
			fd, err := unix.InotifyInit1(unix.IN_CLOEXEC)
			if err != nil {
				return err
			}
			_, err = unix.InotifyAddWatch(fd, f.Name(), unix.IN_MODIFY)
			return errors.Join(err, unix.Close(fd))
		},
		"flock": func(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_SH) },
	}
	logs, record := map[string]*os.File{}, mapUnread(t, filepath.Join(source.Dir, "record"), len(stalled))
	for name := range calls {
		write(t, filepath.Join(here, name), first)
		logs[name] = open(t, filepath.Join(here, name), os.O_RDWR) // O_APPEND would bypass the page cache
		must(t, openAnd(filepath.Join(there.Dir, name), os.O_WRONLY|os.O_APPEND, func(f *os.File) error {
			_, err := f.WriteString(other)
			return err
		}))
	}

	thawSource := source.Freeze()
	defer thawSource()
	var appenders, callers sync.WaitGroup
	var over atomic.Bool
	for name, call := range calls {
		f := logs[name]
		awaitSleep(t, &appenders, func() {
			if _, err := unix.Pwritev2(int(f.Fd()), [][]byte{record}, 0, unix.RWF_APPEND); err != nil {
				t.Error(name, err)
			}
		})
		callers.Go(func() {
			err := call(f)
			for text, n := make([]byte, 100), 0; err == nil && !over.Load(); time.Sleep(time.Millisecond) {
				if n, err = unix.Pread(int(f.Fd()), text, 0); err == nil && !strings.HasPrefix(first+other+stalled, string(text[:n])) {
					t.Errorf("after %s: read %q", name, text[:n])
					return
				}
			}
			if err != nil {
				t.Error(name, err)
			}
		})
	}
	time.Sleep(3 * time.Second) // longer than the mount waits for a kernel that is stuck
	for name, f := range logs {
		want(t, "the kernel's size beside "+name, kernelSize(t, f), int64(len(first)))
	}
	thawThere := there.Freeze() // the records stay in their pages until the frozen mount hands the files over
	thawSource()
	time.Sleep(200 * time.Millisecond)
	thawThere()
	appenders.Wait()
	over.Store(true)
	callers.Wait()
	for name := range calls {
		wantText(t, filepath.Join(here, name), first+other+stalled)
	}
}

// A mount that cannot open its files by handle lowers a size while a call holds the lock of its root.
func TestSizeBesideLockedRoot(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	here, source := c.MountWith(t, rig.MountOptions{Lacks: []uintptr{unix.CAP_DAC_READ_SEARCH}}), c.MountWith(t, rig.MountOptions{})
	p := pair{here.Dir, c.Mount(t)}
	write(t, filepath.Join(source.Dir, "record"), "record")
	record, stalled := mapUnread(t, filepath.Join(source.Dir, "record"), 6), open(t, p.a+"/stalled", os.O_WRONLY|os.O_CREATE)
	a, b := openBoth(t, p, "f")
	putAt(t, a, 0, 100)
	must(t, a.Sync())

	var group sync.WaitGroup
	defer group.Wait()
	defer source.Freeze()()
	awaitSleep(t, &group, func() { _, _ = unix.Pwritev2(int(stalled.Fd()), [][]byte{record}, 0, 0) })
	awaitSleep(t, &group, func() { _ = unix.Unlinkat(unix.AT_FDCWD, stalled.Name(), 0) })
	must(t, b.Truncate(1))
	must(t, unix.Flock(int(a.Fd()), unix.LOCK_SH))
	want(t, "the kernel's size", kernelSize(t, a), 1)
}

// asyncReader creates and opens a file, and returns a function that reads it by io_submit.
func asyncReader(t *testing.T, path string) func() error {
	write(t, path, "")
	row := calls.Named("read/aio/O_RDWR")
	reader := calls.All().Where(func(r *calls.Row) bool { return r == row }).File(path)
	must(t, reader.OpenAll())
	t.Cleanup(func() { must(t, reader.Close()) })
	return func() error {
		_, err := reader.Do(row, calls.Args{N: 100, SizeKnown: true})
		return err
	}
}

// mapUnread maps a file of which the kernel has no page.
func mapUnread(t *testing.T, path string, size int) (data []byte) {
	must(t, openAnd(path, os.O_RDONLY, func(f *os.File) (err error) {
		if data, err = unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED); err != nil {
			return err
		}
		return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	}))
	t.Cleanup(func() { must(t, unix.Munmap(data)) })
	return data
}

// awaitSleep runs a read, write or unlink in the background, and returns once the call stays blocked.
func awaitSleep(t *testing.T, group *sync.WaitGroup, call func()) {
	t.Helper()
	thread := make(chan int)
	var over atomic.Bool
	group.Go(func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer over.Store(true)
		thread <- unix.Gettid()
		call()
	})
	dir := fmt.Sprint("/proc/self/task/", <-thread)
	read := func(name string) string {
		text, _ := os.ReadFile(filepath.Join(dir, name))
		return string(text)
	}
	rig.Eventually(t, "the call stalls", func() bool {
		number, _, _ := strings.Cut(read("syscall"), " ")
		inCall := slices.Contains(strings.Fields(fmt.Sprint(unix.SYS_PREAD64, unix.SYS_PWRITEV2, unix.SYS_UNLINKAT)), number)
		status := read("status")
		_, switches, _ := strings.Cut(status, "voluntary_ctxt_switches")
		time.Sleep(50 * time.Millisecond)
		return over.Load() || inCall && strings.Contains(status, "State:\tD") && strings.HasSuffix(read("status"), switches)
	})
	if over.Load() {
		t.Fatal("the call has not stalled")
	}
}

// The kernel has locked a page for a READ that it cannot send yet. A revocation gives up waiting for that page, and so
// has not dropped the later pages. fstat must wait until they are dropped.
func TestStatBehindStalledDrop(t *testing.T) {
	const page = 4096
	c := rig.Start(t, rig.Options{Servers: 1})
	here, there := c.MountWith(t, rig.MountOptions{Options: "max_background=1,noshortcircuit"}).Dir, c.Mount(t)
	files := map[string]*os.File{}
	for _, name := range []string{"slow", "changed"} {
		must(t, openAnd(filepath.Join(there, name), os.O_WRONLY|os.O_CREATE, func(f *os.File) error {
			_, err := f.WriteString(strings.Repeat("o", 512*page))
			return errors.Join(err, f.Sync())
		}))
		// O_RDWR, since a read-only open would bypass the cache while another mount writes.
		files[name] = open(t, filepath.Join(here, name), os.O_RDWR)
		must(t, unix.Fadvise(int(files[name].Fd()), 0, 0, unix.FADV_RANDOM))
	}
	readPage := func(name string, index int64) string {
		text := make([]byte, 3)
		if _, err := unix.Pread(int(files[name].Fd()), text, index*page); err != nil {
			t.Error(name, err)
		}
		return string(text)
	}
	readPage("slow", 300) // makes the other mount hand its files over
	want(t, "before", readPage("changed", 300), "ooo")
	writer := open(t, filepath.Join(there, "changed"), os.O_WRONLY)

	must(t, c.Servers[0].Signal(unix.SIGSTOP))
	thaw := func() { _ = c.Servers[0].Signal(unix.SIGCONT) }
	var readers sync.WaitGroup
	defer readers.Wait()
	defer thaw()
	awaitSleep(t, &readers, func() { readPage("slow", 0) })
	awaitSleep(t, &readers, func() { readPage("changed", 256) })
	_, err := writer.WriteAt([]byte("new"), 300*page)
	must(t, err)
	defer time.AfterFunc(500*time.Millisecond, thaw).Stop()
	_, err = files["changed"].Stat()
	must(t, err)
	want(t, "after fstat", readPage("changed", 300), "new")
}

// chattr must not hang, although the kernel opens the file for it while holding the inode's lock.
func TestFlagsOfFileThatHasGrown(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	a, b := pair{c.Mount(t), c.Mount(t)}.at("log")
	f := open(t, a, os.O_RDWR|os.O_CREATE)
	write(t, b, "grown")
	finishes(t, func() {
		const appendOnly = 0x20
		_ = unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, appendOnly) // the call only has to return
	})
	wantText(t, a, "grown")
}
