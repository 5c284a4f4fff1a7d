package posix_test

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

// TestRenameBesideLockedDirectory: the kernel cannot expire a name while programs hold the lock of its directory. No call
// may find the replaced file meanwhile, and none may fail.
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

func renameBesideLockers(t *testing.T, p pair, changes bool) {
	for i := range 300 {
		must(t, unix.Mknod(fmt.Sprint(p.b, "/", i), unix.S_IFIFO|0o644, 0))
	}
	write(t, p.b+"/file", "old")
	write(t, p.b+"/next", "new")
	dir := open(t, p.a, os.O_RDONLY)
	list := func() error { _, err := os.ReadDir(p.a); return err }
	lockers := []func() error{list, list, list}
	if changes { // these ask for the directory's attributes while they hold its lock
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
