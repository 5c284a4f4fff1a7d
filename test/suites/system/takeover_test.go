package system

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/test/rig/testbed"
)

// takeover is a test with a mount whose worker is replaced. The cluster's own mount serves as the second mount.
type takeover struct {
	*cluster
	dir      string
	released bool // the first worker runs a released version
}

func newTakeover(t *testing.T) *takeover { return newTakeoverFrom(t, program) }

// newTakeoverFrom returns a takeover whose first worker runs the program first.
func newTakeoverFrom(t *testing.T, first string) *takeover {
	c := &takeover{start(t), filepath.Join(t.TempDir(), "replaced"), first != program}
	c.Program = first
	c.must(c.Mount(nil, c.dir))
	c.Program = program
	t.Cleanup(func() {
		if err := c.Unmount(c.dir); err != nil {
			t.Error(err, unix.Unmount(c.dir, unix.MNT_FORCE|unix.MNT_DETACH))
		}
	})
	return c
}

// bothWays runs a test with a reload and with a crash of the worker. It also tests a reload from the last release, and
// in a soak from each release that can reload.
func bothWays(t *testing.T, test func(c *takeover, replace func(), crashes bool)) {
	t.Run("reload", func(t *testing.T) { c := newTakeover(t); test(c, c.reload, false) })
	t.Run("crash", func(t *testing.T) { c := newTakeover(t); test(c, c.crash, true) })
	for _, release := range testbed.ReleasesSince("0.4.0") {
		t.Run("reload from "+release, func(t *testing.T) {
			_, old := testbed.Released(t, release)
			c := newTakeoverFrom(t, old)
			test(c, c.reload, false)
		})
	}
}

func (c *takeover) reload() {
	if out, err := exec.Command(c.Program, "mount", "--reload", c.dir).CombinedOutput(); err != nil {
		c.t.Fatalf("reload: %v: %s", err, out)
	}
}

func (c *takeover) logged(text string) int {
	log, _ := os.ReadFile(filepath.Join(c.Dir, "mount-replaced.log"))
	return bytes.Count(log, []byte(text))
}

func (c *takeover) crash() {
	before := c.logged("resumed")
	c.must(unix.Kill(c.mountOf(c.dir), unix.SIGKILL))
	c.until(time.Minute, "the next worker has resumed", func() bool { return c.logged("resumed") > before })
}

// open opens a file that Go's poller does not know, until the test ends.
func (c *takeover) open(name string, flags int) *os.File {
	c.t.Helper()
	fd, err := unix.Open(name, flags|unix.O_CLOEXEC, 0o644)
	c.must(err)
	f := os.NewFile(uintptr(fd), name)
	c.t.Cleanup(func() { _ = f.Close() })
	return f
}

// synced makes a file with a text that is durable.
func (c *takeover) synced(name string, flags int, text string) *os.File {
	c.t.Helper()
	f := c.open(filepath.Join(c.dir, name), unix.O_RDWR|flags)
	_, err := f.WriteString(text)
	c.must(errors.Join(err, f.Sync()))
	return f
}

func (c *takeover) wantText(f *os.File, want string) {
	c.t.Helper()
	got := make([]byte, 100)
	if n, err := f.ReadAt(got, 0); string(got[:n]) != want {
		c.t.Errorf("%s has %q (%v), want %q", f.Name(), got[:n], err, want)
	}
}

// blocked starts call in the background, and returns once the call waits for a mount.
func (c *takeover) blocked(call func() error) <-chan error {
	thread, done := make(chan int), make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		var mask unix.Sigset_t // a signal would end the wait for a lock
		_ = unix.PthreadSigmask(unix.SIG_BLOCK, &unix.Sigset_t{Val: [16]uint64{^uint64(0)}}, &mask)
		defer unix.PthreadSigmask(unix.SIG_SETMASK, &mask, nil)
		thread <- unix.Gettid()
		done <- call()
	}()
	c.awaitRequest(<-thread)
	return done
}

func (c *takeover) awaitRequest(thread int) {
	c.until(time.Minute, "the call waits for the mount", func() bool {
		where, _ := os.ReadFile(fmt.Sprintf("/proc/%d/wchan", thread))
		return bytes.Contains(where, []byte("request")) || bytes.Contains(where, []byte("folio_wait"))
	})
}

func TestTakeoverKeepsWhatIsOpen(t *testing.T) {
	bothWays(t, func(c *takeover, replace func(), _ bool) {
		const names = 400
		c.must(errors.Join(os.MkdirAll(c.dir+"/a/b/c", 0o755), os.MkdirAll(c.dir+"/list", 0o755), os.MkdirAll(c.dir+"/from/job", 0o755)))
		c.must(os.Mkdir(c.dir+"/removed", 0o755))
		for i := range names {
			c.must(os.Symlink("x", fmt.Sprintf("%s/list/%0100d", c.dir, i)))
		}
		c.must(c.synced("a/b/c/f", unix.O_CREAT, "past").Close())
		c.varve("snap", "create", c.dir+"/a", "s")
		view, list := c.open(c.dir+"/a/b/.snapshot/s/c", unix.O_PATH), c.open(c.dir+"/list", unix.O_DIRECTORY)
		head, err := list.Readdirnames(10)
		c.must(err)
		cached, unlinked := c.synced("cached", unix.O_CREAT, "old"), c.synced("unlinked", unix.O_CREAT, "unlinked")
		unnamed := c.synced("", unix.O_TMPFILE, "unnamed")
		c.must(os.Remove(unlinked.Name()))
		c.wantText(cached, "old")
		memory, err := unix.Mmap(int(c.synced("mapped", unix.O_CREAT, "clean").Fd()), 0, 5, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		c.must(err)
		defer unix.Munmap(memory)
		copy(memory, "dirty")
		removed := c.open(c.dir+"/removed", unix.O_PATH)
		c.must(os.Remove(removed.Name()))

		replace()

		c.must(errors.Join(os.WriteFile(c.mnt+"/cached", []byte("newer"), 0), os.Rename(c.mnt+"/from/job", c.mnt+"/a/job")))
		c.wantText(cached, "newer")
		if _, err := os.Stat(c.dir + "/from/job"); !os.IsNotExist(err) {
			c.t.Errorf("a name that the other mount has moved: %v", err)
		}
		c.must(unix.Rename(c.dir+"/a/job", c.dir+"/job"))
		for f, want := range map[*os.File]string{unlinked: "unlinked", unnamed: "unnamed"} {
			_, err := f.WriteString("!")
			c.must(errors.Join(err, f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)))
			c.wantText(f, want+"!")
		}
		c.must(unix.Msync(memory, unix.MS_SYNC))
		c.wantText(c.open(c.mnt+"/mapped", 0), "dirty")
		c.wantText(c.open(fmt.Sprintf("/proc/self/fd/%d/f", view.Fd()), 0), "past") // as from a working directory
		if !c.released {
			c.must(os.Chmod(fmt.Sprint("/proc/self/fd/", removed.Fd()), 0o700))
		}
		if rest, err := list.Readdirnames(0); len(head)+len(rest) != names {
			c.t.Errorf("the listing has %d names (%v), want %d", len(head)+len(rest), err, names)
		}
	})
}

func TestTakeoverKeepsLocksAndWaiters(t *testing.T) {
	bothWays(t, func(c *takeover, replace func(), _ bool) {
		take := func(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) }
		held, wanted := c.synced("held", unix.O_CREAT, ""), c.synced("wanted", unix.O_CREAT, "")
		rival, holder := c.open(c.mnt+"/held", 0), c.open(c.mnt+"/wanted", 0)
		c.must(errors.Join(take(held), take(holder)))
		waiter := c.blocked(func() error { return unix.Flock(int(wanted.Fd()), unix.LOCK_EX) })
		replace()
		replace()
		if err := take(rival); err != unix.EWOULDBLOCK || len(waiter) > 0 {
			c.t.Errorf("a lock that is held: %v; %d waiters have returned", err, len(waiter))
		}
		c.must(errors.Join(held.Close(), holder.Close(), <-waiter))
		c.until(time.Minute, "the lock of the closed file is free", func() bool { return take(rival) == nil })
	})
}

// TestCrashDuringReads: the kernel learns the size that another mount has set from a request that outlives the worker.
func TestCrashDuringReads(t *testing.T) {
	c := newTakeover(t)
	const old = 20000
	files := map[int]*os.File{}
	for _, size := range []int{10, 2 * old} {
		files[size] = c.synced(fmt.Sprint(size), unix.O_CREAT, strings.Repeat("x", old))
		c.must(os.Truncate(fmt.Sprint(c.mnt, "/", size), int64(size)))
	}
	worker := c.mountOf(c.dir)
	c.must(unix.Kill(worker, unix.SIGSTOP))
	c.until(time.Minute, "the worker stands still", func() bool { return standsStill(worker) })
	var reads []<-chan error
	for size, f := range files {
		reads = append(reads, c.blocked(func() error {
			if n, err := unix.Pread(int(f.Fd()), make([]byte, size+100), 0); n != size {
				return fmt.Errorf("read %d bytes (%v), want %d", n, err, size)
			}
			return nil
		}))
	}
	c.crash()
	c.must(errors.Join(<-reads[0], <-reads[1]))
}

// TestCrashWithCallsUnderWay crashes the worker while calls wait for a stopped master.
func TestCrashWithCallsUnderWay(t *testing.T) {
	c := newTakeover(t)
	c.must(errors.Join(os.WriteFile(c.mnt+"/log", nil, 0o644), os.MkdirAll(c.mnt+"/d/unseen", 0o755)))
	log, dirty := c.open(c.dir+"/log", unix.O_WRONLY|unix.O_APPEND), c.synced("dirty", unix.O_CREAT, "kept")
	locked, dir := c.synced("locked", unix.O_CREAT, ""), c.open(c.dir+"/d", unix.O_PATH)
	c.must(unix.Flock(int(locked.Fd()), unix.LOCK_EX))
	victim := exec.Command("sh", "-c", `echo; read go; test -e "$0"`, c.dir+"/d/never")
	begin, err := victim.StdinPipe()
	c.must(err)
	ready, err := victim.StdoutPipe()
	c.must(errors.Join(err, victim.Start()))
	_, err = ready.Read(make([]byte, 1)) // by now the child has closed its copies of the files
	c.must(err)

	masters := c.stop("master")
	_, err = dirty.WriteAt([]byte("lost"), 1<<30)
	c.must(errors.Join(err, locked.Close()))
	synced := c.blocked(dirty.Sync)
	appended := c.blocked(func() error { _, err := log.WriteString("x"); return err })
	found := c.blocked(func() error { return unix.Fstatat(int(dir.Fd()), "unseen", new(unix.Stat_t), 0) })
	c.crash()
	c.must(begin.Close())
	c.awaitRequest(victim.Process.Pid)
	c.crash()
	c.must(victim.Process.Kill())
	_ = victim.Wait() // the killed process ends without a master
	for _, pid := range masters {
		c.must(unix.Kill(pid, unix.SIGCONT))
	}

	c.must(<-found)
	if first, again := <-synced, dirty.Sync(); !errors.Is(first, unix.EIO) || !errors.Is(again, unix.EIO) {
		t.Errorf("fsync over a lost write: %v, then %v", first, again)
	}
	c.until(time.Minute, "the log names the file", func() bool { return c.logged(dirty.Name()) > 0 })
	c.wantText(c.open(dirty.Name(), 0), "kept")
	if err := <-appended; err == nil { // the first worker had not begun the append
		c.wantText(c.open(c.mnt+"/log", 0), "x")
	} else if c.wantText(c.open(c.mnt+"/log", 0), ""); !errors.Is(err, unix.EIO) {
		t.Errorf("the append: %v", err)
	}
	rival := c.open(c.mnt+"/locked", 0)
	c.until(time.Minute, "the lock of the closed file is free", func() bool { return unix.Flock(int(rival.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil })
}

// TestTakeoverUnderLoad has both mounts append to one file and read it, so that revocations are under way. A worker of
// 0.4.0 may end a read before a finished append, and so may a read that has begun with one. No other read may.
func TestTakeoverUnderLoad(t *testing.T) {
	bothWays(t, func(c *takeover, replace func(), crashes bool) {
		var programs sync.WaitGroup
		var serial, served atomic.Int64
		var stop, released atomic.Bool
		released.Store(c.released)
		defer programs.Wait()
		defer stop.Store(true)
		for _, dir := range []string{c.dir, c.dir, c.mnt} {
			mayEndEarly := func() bool { return dir == c.dir && released.Load() }
			programs.Go(func() {
				for !stop.Load() {
					err := appendAndFind(dir+"/log", fmt.Sprintf("<%d>", serial.Add(1)), mayEndEarly)
					if err != nil && !(crashes && dir == c.dir && errors.Is(err, unix.EIO)) {
						c.t.Error(err)
					}
					if dir == c.dir {
						served.Add(1)
					}
					pace(5 * time.Millisecond)
				}
			})
		}
		for range seeds.Count(2, 4) {
			replace()
			released.Store(false)
			before := served.Load()
			c.until(time.Minute, "programs go on", func() bool { return served.Load() > before+10 })
		}
	})
}

func appendAndFind(name, record string, mayEndEarly func() bool) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(record)
	err = errors.Join(err, f.Sync(), f.Close())
	for {
		excused := mayEndEarly()
		text, readErr := os.ReadFile(name)
		switch n := strings.Count(string(text), record); {
		case n == 1, n == 0 && (err != nil || readErr != nil):
			return errors.Join(err, readErr)
		case n > 1 || !excused:
			again, _ := os.ReadFile(name) // distinguishes a short read from a lost append
			return fmt.Errorf("%s has %s %d times in %d bytes; a second read finds it at %d of %d",
				name, record, n, len(text), bytes.Index(again, []byte(record)), len(again))
		}
	}
}
