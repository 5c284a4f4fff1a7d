package posix_test

import (
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/process"
)

// TestRootDuringOutage: mount(8) and its relatives need no master, and the answers that they get do not affect other
// callers.
func TestRootDuringOutage(t *testing.T) {
	process.Need(t, "umount")
	c := rig.Start(t, rig.Options{Servers: 1})
	there, m, unused := c.Mount(t), c.MountWith(t, rig.MountOptions{}), c.MountWith(t, rig.MountOptions{})
	write(t, there+"/file", "text")
	must(t, os.Chmod(there, 0o750))
	before := stat(t, m.Dir)
	must(t, os.Chmod(there, 0o755)) // the other kernels keep the old mode until they ask
	must(t, open(t, there, os.O_RDONLY).Sync())
	c.KillMaster()

	read, unmounted := make(chan error, 1), make(chan error, 1)
	go func() { read <- as(1000, 1000, func() error { return readable(m.Dir + "/file") }) }()
	go func() { unmounted <- exec.Command("umount", unused.Dir).Run() }()
	var st unix.Stat_t
	must(t, as(0, 0, func() error {
		name := []byte("mountpoint\x00")
		defer runtime.KeepAlive(name)
		if err := unix.Prctl(unix.PR_SET_NAME, uintptr(unsafe.Pointer(&name[0])), 0, 0, 0); err != nil {
			return err
		}
		return unix.Stat(m.Dir, &st)
	}))
	if st.Mode != before.Mode || st.Mtim != before.Mtim || st.Nlink != before.Nlink || st.Ino != before.Ino {
		t.Errorf("the root during the outage: got %+v, want %+v", st, before)
	}
	must(t, <-unmounted)
	c.StartMaster()
	must(t, <-read)
	unused.AwaitEnd()
}

// TestPagesEndWithTheLease: the kernel shows the pages of an open file without asking, and other mounts may change it.
func TestPagesEndWithTheLease(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1, SessionLease: 2 * time.Second})
	name := c.Mount(t) + "/file"
	write(t, name, "text")
	f := open(t, name, os.O_RDONLY)
	must(t, f.Sync())
	page, got := mapPage(t, f, 0, unix.PROT_READ), make([]byte, 4)
	_, err := f.ReadAt(got, 0)
	must(t, err)
	c.StopMaster()
	rig.Eventually(t, "the page is dropped", func() bool { return !resident(page) })
	c.StartMaster()
	if _, err = f.ReadAt(got, 0); err != nil || string(got) != "text" {
		t.Errorf("the file has %q afterwards: %v", got, err)
	}
}
