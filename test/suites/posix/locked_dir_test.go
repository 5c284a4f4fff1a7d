package posix_test

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

// TestRenameBesideLockedDirectory: the kernel cannot expire a name while programs hold the lock of its directory. No
// call may find the replaced file meanwhile, and none may fail.
func TestRenameBesideLockedDirectory(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1, Trash: time.Hour})
	there := c.Mount(t)
	all := c.AddCredential(t, wire.CredentialArgs{Name: "all", Path: new("/"), Mapping: mappingOf(wire.MapAll)})
	for name, o := range map[string]rig.MountOptions{"Seen": {}, "Unseen": {OwnPIDs: true}, "MapAll": {Credential: all}} {
		here := c.MountWith(t, o).Dir
		t.Run(name, func(t *testing.T) {
			for i := range 6 { // a directory that has just changed has no cached names
				p := pair{fmt.Sprint(here, "/", name, i), fmt.Sprint(there, "/", name, i)}
				must(t, errors.Join(os.Mkdir(p.b, 0), os.Chmod(p.b, 0o777)))
				renameBesideLockers(t, p, i%2 == 1)
			}
		})
	}
}

// TestRenameBesideStarvedLookup: a replaced name must not stay cached, although the kernel starts a name's TTL only
// when the thread that has looked it up gets a processor again.
func TestRenameBesideStarvedLookup(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1, Trash: time.Hour})
	here, there := c.Mount(t), c.Mount(t)
	var allowed, one unix.CPUSet
	must(t, unix.SchedGetaffinity(0, &allowed))
	for cpu := 0; one.Count() == 0; cpu++ {
		if allowed.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	pin := func() { // the thread ends with its goroutine
		runtime.LockOSThread()
		if err := unix.SchedSetaffinity(0, &one); err != nil {
			t.Error(err)
		}
	}
	var dirs []pair
	for i := range 4 {
		p := pair{fmt.Sprint(here, "/", i), fmt.Sprint(there, "/", i)}
		must(t, os.Mkdir(p.b, 0o755))
		write(t, p.b+"/old", "")
		for name := range starvedNames {
			must(t, unix.Link(p.b+"/old", fmt.Sprint(p.b, "/", name)))
		}
		stat(t, p.a+"/old")
		must(t, os.Remove(p.b+"/old"))
		write(t, p.b+"/next", "new")
		// Cache the names without a TTL: the kernel renews a TTL without the directory's lock.
		for name := range starvedNames {
			stat(t, fmt.Sprint(p.a, "/", name))
		}
		dirs = append(dirs, p)
	}
	time.Sleep(inode.ContendedFor)
	for _, p := range dirs {
		name := renameBesideStarved(t, p, pin)
		if stat(t, p.a+name).Size == 0 {
			t.Fatal("the kernel has the replaced file")
		}
	}
}

const starvedNames = 100

// renameBesideStarved lets a thread of the lowest priority look up names, on one processor with a busy thread. When the
// first thread stalls, it replaces the name being looked up through the other mount, and returns that name.
func renameBesideStarved(t *testing.T, p pair, pin func()) (name string) {
	var all sync.WaitGroup
	var stop atomic.Bool
	var at atomic.Int32
	defer all.Wait()
	defer stop.Store(true)
	all.Go(func() {
		pin()
		for at.Load() == 0 && !stop.Load() {
			time.Sleep(time.Millisecond)
		}
		err := unix.Setpriority(unix.PRIO_PROCESS, 0, -15)
		for err == nil && !stop.Load() {
		}
	})
	all.Go(func() {
		pin()
		err := unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_IDLE}, 0)
		for ; err == nil && !stop.Load(); at.Add(1) {
			err = unix.Stat(fmt.Sprint(p.a, "/", at.Load()%starvedNames), new(unix.Stat_t))
		}
		if err != nil {
			t.Error(err)
		}
	})
	for last := int32(-1); !t.Failed() && (last <= 0 || at.Load() != last); time.Sleep(10 * time.Millisecond) {
		last = at.Load()
		name = fmt.Sprint("/", last%starvedNames)
	}
	must(t, os.Rename(p.b+"/next", p.b+name))
	time.Sleep(20 * time.Millisecond) // enough for an expiry that does not wait for the stalled thread
	return name
}

func renameBesideLockers(t *testing.T, p pair, changes bool) {
	for i := range 300 {
		must(t, unix.Mknod(fmt.Sprint(p.b, "/", i), unix.S_IFIFO|0o644, 0))
	}
	write(t, p.b+"/file", "old")
	write(t, p.b+"/next", "new")
	dir := open(t, p.a, os.O_RDONLY)
	list := func() error { _, err := os.ReadDir(p.a); return err }
	lockers := []func() error{list, list, list}
	if changes { // these calls ask for the directory's attributes while they hold its lock
		lockers = append(lockers[:1],
			func() error { return errors.Join(unix.Mkdir(p.a+"/sub", 0o755), unix.Rmdir(p.a+"/sub")) },
			func() error { _, err := dir.Stat(); return errors.Join(err, touch(dir)) })
	}
	var stop atomic.Bool
	var running, all sync.WaitGroup
	for _, lock := range lockers {
		running.Add(1)
		all.Go(func() {
			err := lock()
			for running.Done(); err == nil && !stop.Load(); {
				err = lock()
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	defer all.Wait()
	defer stop.Store(true)
	running.Wait()
	wantText(t, p.a+"/file", "old")
	must(t, os.Rename(p.b+"/next", p.b+"/file"))
	text := make([]byte, 3)
	_, err := open(t, p.a+"/file", os.O_RDONLY|os.O_CREATE).Read(text)
	must(t, err)
	want(t, "the file after the rename", string(text), "new")
}

// touch is futimens(3) with the current time.
func touch(f *os.File) error {
	if _, _, errno := unix.Syscall6(unix.SYS_UTIMENSAT, f.Fd(), 0, 0, 0, 0, 0); errno != 0 {
		return errno
	}
	return nil
}
