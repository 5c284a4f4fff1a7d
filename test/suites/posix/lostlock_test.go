package posix_test

import (
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
)

// endSession ends the session of a mount that is frozen, as the operator does.
func endSession(t *testing.T, c *rig.Cluster, m *rig.Mount) {
	t.Helper()
	tool, err := c.Admin()
	must(t, err)
	defer tool.Close()
	rig.Eventually(t, "the session is ended", func() bool {
		for _, s := range c.Status().Mounts {
			if s.Mount == m.Dir {
				return tool.EndSession(t.Context(), s.Session) == nil
			}
		}
		return false
	})
}

// wantFenced checks that all I/O fails with EIO through a descriptor that has lost its lock. other is a file on the
// same mount.
func wantFenced(t *testing.T, f, other *os.File) {
	t.Helper()
	fd, second := int(f.Fd()), func(_ int, err error) error { return err }
	for call, err := range map[string]error{
		"write":     second(unix.Pwrite(fd, []byte("101"), 0)),
		"again":     second(unix.Pwrite(fd, []byte("101"), 0)),
		"fsync":     unix.Fsync(fd),
		"ftruncate": unix.Ftruncate(fd, 1),
		"fallocate": unix.Fallocate(fd, 0, 0, 1<<20),
		"punch":     unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, 2),
		"copy to":   second(unix.CopyFileRange(int(other.Fd()), new(int64), fd, new(int64), 3, 0)),
		"copy from": second(unix.CopyFileRange(fd, new(int64), int(other.Fd()), new(int64), 3, 0)),
		"read":      second(unix.Pread(fd, make([]byte, 3), 0)),
		"flock":     flock(f, unix.LOCK_EX|unix.LOCK_NB),
		"fcntl":     fcntl(f, unix.F_SETLK, record(unix.F_WRLCK, 0, 0)),
	} {
		want(t, f.Name()+": "+call, err, error(unix.EIO))
	}
}

// A mount is frozen while it has locks, and loses them to another one. None of its programs writes over the new holder.
func TestLostLocks(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1, SessionLease: 2 * time.Second})
	a, b := c.MountWith(t, rig.MountOptions{}), c.Mount(t)
	kinds := map[string]func(*os.File) error{
		"/flock":  func(f *os.File) error { return flock(f, unix.LOCK_EX) },
		"/record": func(f *os.File) error { return fcntl(f, unix.F_SETLKW, record(unix.F_WRLCK, 0, 0)) },
		"/ofd":    func(f *os.File) error { return fcntl(f, unix.F_OFD_SETLKW, record(unix.F_WRLCK, 0, 0)) },
		"/mapped": func(f *os.File) error { return flock(f, unix.LOCK_EX) },
	}
	held := map[string]*os.File{}
	for name, lock := range kinds {
		write(t, b+name, "100")
		held[name] = open(t, a.Dir+name, os.O_RDWR)
		must(t, lock(held[name]))
	}
	write(t, b+"/freed", "100")
	freed := open(t, a.Dir+"/freed", os.O_RDWR)
	must(t, flock(freed, unix.LOCK_EX))
	must(t, flock(freed, unix.LOCK_UN))
	sameProcess, bystander := open(t, a.Dir+"/record", os.O_RDWR), open(t, a.Dir+"/flock", os.O_RDWR)
	page, err := unix.Mmap(int(held["/mapped"].Fd()), 0, 3, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	copy(page, "101")

	thaw := a.Freeze()
	defer thaw()
	endSession(t, c, a)
	for name, lock := range kinds {
		f := open(t, b+name, os.O_RDWR)
		must(t, lock(f))
		_, err := f.WriteAt([]byte("150"), 0)
		must(t, err)
		must(t, f.Close())
	}
	thaw()

	if _, err := freed.WriteAt([]byte("102"), 0); err != nil {
		t.Errorf("a descriptor whose lock was freed before: %v", err)
	}
	want(t, "msync", unix.Msync(page, unix.MS_SYNC), error(unix.EIO))
	must(t, unix.Munmap(page))
	for _, f := range held {
		wantFenced(t, f, freed)
	}
	wantFenced(t, sameProcess, freed)
	if _, err := bystander.WriteAt([]byte("1"), 0); err != nil {
		t.Errorf("a descriptor without the lock: %v", err)
	}
	must(t, flock(held["/flock"], unix.LOCK_UN))
	for name, lock := range kinds {
		wantText(t, b+name, "150")
		_ = held[name].Close() // Close reports the dropped writes
		wantText(t, a.Dir+name, "150")
		f := open(t, a.Dir+name, os.O_RDWR)
		must(t, lock(f))
		_, err := f.WriteAt([]byte("151"), 0)
		must(t, err)
		must(t, f.Sync())
		wantText(t, b+name, "151")
	}
}
