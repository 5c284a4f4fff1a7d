package restarts

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/test/rig/process"
)

// wantLoss waits for the end of a mount that has lost writes to a file.
func wantLoss(t *testing.T, m *rig.Mount, name string) {
	t.Helper()
	m.AwaitEnd()
	exit, _ := errors.AsType[*exec.ExitError](m.Result())
	if exit == nil || exit.ExitCode() != 3 || !strings.Contains(m.Log(), "path="+m.Dir+name+" ") {
		t.Errorf("%v after\n%s", m.Result(), m.Log())
	}
}

// stored creates a file of three bytes, and zeroes them through a mapping.
func stored(t *testing.T, path string) *os.File {
	f, mapped := mapFile(t, path)
	zero(t, mapped)
	return f
}

// mapFile makes a file of three bytes and maps its page.
func mapFile(t *testing.T, path string) (f *os.File, mapped []byte) {
	f = open(t, path, os.O_CREATE|os.O_RDWR)
	must(t, write(f, "old"), f.Sync())
	mapped, err := unix.Mmap(int(f.Fd()), 0, 3, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_POPULATE)
	must(t, err)
	t.Cleanup(func() { _ = unix.Munmap(mapped) })
	return f, mapped
}

// zero stores by a system call: a page fault outside of one can block the Go runtime.
func zero(t *testing.T, mapped []byte) {
	_, err := io.ReadFull(open(t, "/dev/zero", os.O_RDONLY), mapped)
	must(t, err)
}

// On a signal after a lazy unmount, the mount writes its mapped pages, and leaves a new mount on its mount point alone.
func TestSignalsAfterLazyUnmount(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m := c.MountWith(t, rig.MountOptions{Program: program(t)})
	stored(t, m.Dir+"/f")
	must(t, unix.Unmount(m.Dir, unix.MNT_DETACH), unix.Mount("next", m.Dir, "tmpfs", 0, ""))
	must(t, m.Signal(unix.SIGTERM), m.Signal(unix.SIGINT), m.Wait(process.Patience), unix.Unmount(m.Dir, 0))
	must(t, m.Result())
	if got, err := os.ReadFile(c.Mount(t) + "/f"); string(got) != "\x00\x00\x00" {
		t.Errorf("another mount reads %q: %v", got, err)
	}
}

func TestAbortNamesMappedFiles(t *testing.T) {
	m := rig.Start(t, rig.Options{Servers: 1}).MountWith(t, rig.MountOptions{Program: program(t)})
	stored(t, m.Dir+"/mapped")
	must(t, write(open(t, m.Dir+"/written", os.O_CREATE|os.O_RDWR), "a"), unix.Unmount(m.Dir, unix.MNT_FORCE|unix.MNT_DETACH))
	if wantLoss(t, m, "/mapped"); strings.Contains(m.Log(), "/written") {
		t.Errorf("a file without a loss is in\n%s", m.Log())
	}
}

func TestLossAfterUnmount(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m := c.MountWith(t, rig.MountOptions{Program: program(t)})
	f := open(t, m.Dir+"/f", os.O_CREATE|os.O_WRONLY)
	must(t, write(f, "a"), f.Sync())
	c.KillServer(0)
	must(t, write(f, "b"), unix.Unmount(m.Dir, unix.MNT_FORCE|unix.MNT_DETACH), m.AwaitLog("msg=unmounted"), m.Crash())
	wantLoss(t, m, "/f")
}

func TestStopDelay(t *testing.T) {
	m := rig.Start(t, rig.Options{Servers: 1}).MountWith(t, rig.MountOptions{Program: program(t), Options: "stop_delay=600"})
	must(t, os.Mkdir(m.Dir+"/d", 0o755), m.Signal(unix.SIGTERM), m.Signal(unix.SIGINT), m.AwaitLog("stop_delay"))
	must(t, os.WriteFile(m.Dir+"/d/f", []byte("a"), 0o644), unix.Unmount(m.Dir, unix.MNT_FORCE|unix.MNT_DETACH))
	m.AwaitEnd()
	must(t, m.Result())
}

// After a signal the host may go down at any moment, so close waits for the disks.
func TestNoDeferringAfterSignal(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m := c.MountWith(t, rig.MountOptions{Program: program(t), Options: "stop_delay=600"})
	f := open(t, m.Dir+"/f", os.O_CREATE|os.O_WRONLY)
	must(t, write(f, "a"), f.Sync(), m.Signal(unix.SIGTERM), m.AwaitLog("stop_delay"))
	c.KillServer(0)
	must(t, write(f, "b"))
	closed := make(chan error, 1)
	go func() { closed <- f.Close() }()
	select {
	case err := <-closed:
		t.Fatalf("close has returned without a chunkserver: %v", err)
	case <-time.After(300 * time.Millisecond):
	}
	c.StartServer(0)
	must(t, <-closed, unix.Unmount(m.Dir, unix.MNT_DETACH))
	m.AwaitEnd()
	must(t, m.Result())
}

// A mount whose port for metrics is taken works all the same, and gets the port when it is free.
func TestPortForMetricsIsTaken(t *testing.T) {
	addr := ports.Free(t)
	other, err := net.Listen("tcp", addr)
	must(t, err)
	m := rig.Start(t, rig.Options{Servers: 1}).MountWith(t, rig.MountOptions{Program: program(t), Options: "http=" + addr})
	must(t, os.Mkdir(m.Dir+"/d", 0o755), other.Close())
	rig.Eventually(t, "the mount has the port", func() bool {
		c, err := net.Dial("tcp", addr)
		return err == nil && c.Close() == nil
	})
}
