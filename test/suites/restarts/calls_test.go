package restarts

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/process"
)

// These tests keep files open on a mount that does not answer. They are not parallel: a child of another test would
// wait to close them.

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, path string, flags int) *os.File {
	t.Helper()
	f, err := os.OpenFile(path, flags, 0o644)
	must(t, err)
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func write(f *os.File, text string) error {
	_, err := f.WriteString(text)
	return err
}

// waiting starts a system call in the background, and returns once the call blocks.
func waiting(t *testing.T, call func() error) <-chan error {
	t.Helper()
	threads, result := make(chan int, 1), make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		threads <- unix.Gettid()
		result <- call()
	}()
	name := fmt.Sprintf("/proc/self/task/%d/syscall", <-threads)
	rig.Eventually(t, "the call waits", func() bool {
		line, _ := os.ReadFile(name)
		number := -1
		_, _ = fmt.Sscan(string(line), &number)
		return number >= 0 && number != unix.SYS_FUTEX
	})
	return result
}

func dump(t *testing.T, m *rig.Mount) string {
	out, err := exec.Command(program(t), "inspect", "mount", m.Dir).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// A worker crashes while the kernel, which has an old size and a cached page, asks for the size. The next worker raises
// the size, and must not harm the page. If another mount has written meanwhile, it has to drop the page first.
func TestSizeAcrossCrash(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m, other := c.MountWith(t, rig.MountOptions{Program: program(t)}), c.Mount(t)
	for _, meanwhile := range []string{"", "c"} {
		there := open(t, other+"/f"+meanwhile, os.O_CREATE|os.O_WRONLY|os.O_SYNC)
		must(t, write(there, "a"))
		here, got := open(t, m.Dir+"/f"+meanwhile, os.O_RDONLY), make([]byte, 2)
		must(t, write(there, "b"))
		_, err := here.Read(got[:1])
		crash := stopWorker(t, m, process.Patience)
		read := waiting(t, func() error {
			_, err := here.Read(got[1:])
			return err
		})
		must(t, err, write(there, meanwhile)) // returns when the stopped mount's session lease has expired
		if must(t, crash(), <-read); string(got) != "ab" {
			t.Errorf("read %q", got)
		}
	}
}

func TestOpenDirectories(t *testing.T) {
	m := rig.Start(t, rig.Options{Servers: 1}).MountWith(t, rig.MountOptions{Program: program(t)})
	must(t, os.MkdirAll(m.Dir+"/d/e", 0o755), os.Mkdir(m.Dir+"/removed", 0o755))
	d, removed := open(t, m.Dir+"/d", os.O_RDONLY), open(t, m.Dir+"/removed", os.O_RDONLY)
	must(t, os.Remove(m.Dir+"/removed"))
	list := func() string { // with the number of ".."
		b := make([]byte, 1024)
		_, err1 := d.Seek(0, io.SeekStart)
		n, err2 := unix.Getdents(int(d.Fd()), b)
		must(t, err1, err2)
		return string(b[:n])
	}
	want := list()
	for _, disturb := range []func() error{m.Reload, m.Crash} {
		var st unix.Statx_t
		must(t, disturb(), unix.Statx(int(removed.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_FORCE_SYNC, unix.STATX_NLINK, &st),
			removed.Sync(), d.Sync())
		if got := list(); got != want || st.Nlink != 0 {
			t.Errorf("listed %q, and before %q; %d links", got, want, st.Nlink)
		}
	}
	if text := dump(t, m); strings.Count(text, "\nhandle ") != 2 || strings.Count(text, "\nfile ") != 2 {
		t.Errorf("two directories are open:\n%s", text)
	}
}

// After a worker's crash, the mapped pages that it had received are reported as lost. Those that the kernel still has
// are written.
func TestMappingsAcrossCrash(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m := c.MountWith(t, rig.MountOptions{Program: program(t)})
	taken := stored(t, m.Dir+"/taken")
	c.KillServer(0)
	must(t, unix.SyncFileRange(int(taken.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT), m.Crash())
	c.StartServer(0)
	for range 2 {
		if err := taken.Sync(); !errors.Is(err, unix.EIO) {
			t.Errorf("fsync over a lost page: %v", err)
		}
	}
	must(t, m.AwaitLog(m.Dir+"/taken"))
	kept, mapped := mapFile(t, m.Dir+"/kept")
	// The kernel may send a dirty page at any time, also during the store's fault. Then the store waits for the next worker.
	crash := stopWorker(t, m, time.Second)
	var resident [1]byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), 1, uintptr(unsafe.Pointer(&resident)))
	if errno != 0 || resident[0]&1 == 0 {
		t.Errorf("the mapped page was dropped: %v", errno)
	}
	zero(t, mapped)
	must(t, crash(), kept.Sync())
	if got, err := os.ReadFile(c.Mount(t) + "/kept"); string(got) != "\x00\x00\x00" {
		t.Errorf("another mount reads %q: %v", got, err)
	}
}
