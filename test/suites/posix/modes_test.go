package posix_test

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
)

// A mount that lacks Linux capabilities, or is read-only, still sees the bytes and modes that another mount has set.
func TestSlowerModes(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	there, few := c.Mount(t), []uintptr{unix.CAP_DAC_READ_SEARCH, unix.CAP_SYS_PTRACE}
	for name, way := range map[string]struct {
		rig.MountOptions
		mode string
	}{
		"direct":    {rig.MountOptions{Lacks: few}, "direct,hidden-callers"},
		"no-owner":  {rig.MountOptions{Lacks: []uintptr{unix.CAP_FOWNER}, OwnPIDs: true}, "hidden-callers"},
		"read-only": {rig.MountOptions{Options: "ro", OwnPIDs: true}, "hidden-callers"},
	} {
		m := c.MountWith(t, way.MountOptions)
		p := pair{m.Dir + "/" + name, there + "/" + name}
		must(t, os.Mkdir(p.b, 0o755))
		t.Run(name+"/Shown", func(t *testing.T) {
			for mode := range strings.SplitSeq(way.mode, ",") {
				must(t, m.AwaitLog("mode="+mode))
			}
			shown := map[string]string{}
			for _, s := range c.Status().Mounts {
				shown[s.Mount] = s.Mode
			}
			want(t, "the mode in the status", shown[m.Dir], way.mode)
		})
		t.Run(name+"/RewrittenWhileRead", func(t *testing.T) {
			if name == "direct" {
				needMappableDirect(t)
			}
			testRewrittenWhileRead(t, p)
		})
		t.Run(name+"/NewModeOfClosedFile", func(t *testing.T) { testNewModeOfClosedFile(t, p) })
		t.Run(name+"/NewModeOfOpenFile", func(t *testing.T) { testNewModeOfOpenFile(t, p) })
		if way.Options != "ro" {
			t.Run(name+"/ModeBesideWriter", func(t *testing.T) { testModeBesideWriter(t, p) })
			t.Run(name+"/RefreshKeepsRights", func(t *testing.T) { testRefreshKeepsRights(t, p) })
			t.Run(name+"/TruncationAfterAppend", func(t *testing.T) { testTruncationAfterAppend(t, p) })
		}
	}
	t.Run("RefreshByName", func(t *testing.T) {
		testModeBesideWriter(t, pair{c.MountWith(t, rig.MountOptions{Lacks: few[:1]}).Dir, there})
	})
}

// A truncation to a size that the kernel has had is not taken for the rollback of a failed write.
func testTruncationAfterAppend(t *testing.T, p pair) {
	here, there := p.at("log")
	write(t, there, "")
	must(t, os.Chown(there, 1001, 1001))
	f := open(t, here, os.O_RDWR)
	for _, looks := range []bool{false, true} {
		must(t, appendText(there, "record", 0))
		if looks {
			stat(t, here)
		}
		must(t, unix.Ftruncate(int(f.Fd()), 0))
		wantText(t, there, "")
	}
	for _, allocates := range []bool{false, true} {
		must(t, unix.Ftruncate(int(f.Fd()), 3))
		if allocates { // the kernel then no longer asks for the file's capabilities before a truncation
			must(t, unix.Fallocate(int(f.Fd()), 0, 0, 3))
		}
		must(t, os.Truncate(there, 0))
		err := unix.Ftruncate(int(f.Fd()), 3)
		for tries := 0; allocates && err == unix.EINTR && tries < 100; tries++ {
			err = unix.Ftruncate(int(f.Fd()), 3)
		}
		must(t, err)
		wantText(t, there, "\x00\x00\x00")
	}
}

// A mount that cannot lower the kernel's size says so, since a second ftruncate would fare no better.
func TestExtensionOnACoveredMount(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	dir, there := c.MountWith(t, rig.MountOptions{Lacks: []uintptr{unix.CAP_SYS_PTRACE}}).Dir, c.Mount(t)+"/f"
	write(t, there, "long")
	f := open(t, dir+"/f", os.O_RDWR)
	must(t, unix.Mount("none", dir, "tmpfs", 0, ""))
	defer func() { must(t, unix.Unmount(dir, 0)) }()
	must(t, os.Truncate(there, 1))
	want(t, "ftruncate", unix.Ftruncate(int(f.Fd()), 4), error(unix.EIO))
	must(t, unix.Truncate("/proc/self/fd/"+strconv.Itoa(int(f.Fd())), 4))
	wantText(t, there, "l\x00\x00\x00")
}

// A new mode takes effect although another mount is writing the file, so that a revocation overtakes the answer with
// that mode.
func testNewModeOfClosedFile(t *testing.T, p pair) {
	here, there := p.at("written")
	keepWriting(t, there)
	must(t, os.Chown(there, 1001, 1001))
	read := func() error {
		fd, err := unix.Open(here, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		return unix.Close(fd)
	}
	for range 10 {
		must(t, os.Chmod(there, 0o600))
		stat(t, here)
		wantDenied(t, "an open after chmod 600", as(1000, 1000, read))
		must(t, os.Chmod(there, 0o644))
		must(t, as(1000, 1000, read))
	}
}

// A new mode takes effect on an open file although its growing size makes the kernel discard the answer with that mode.
func testNewModeOfOpenFile(t *testing.T, p pair) {
	here, there := p.at("open")
	writer := open(t, there, os.O_WRONLY|os.O_CREATE|os.O_APPEND)
	must(t, writer.Chown(1001, 1001))
	open(t, here, os.O_RDONLY)
	beside(t, func() {
		for range 10 {
			for mode, refusal := range map[os.FileMode]error{0o600: unix.EACCES, 0o644: nil} {
				must(t, writer.Chmod(mode))
				err := as(1000, 1000, func() error { return unix.Faccessat2(unix.AT_FDCWD, here, unix.R_OK, unix.AT_EACCESS) })
				want(t, "access under "+mode.String(), err, refusal)
			}
		}
	}, func() error { _, err := writer.WriteString("record\n"); return err })
}

// Taking a lock refreshes the kernel's size of another user's file. The system call by which the mount does that must
// not change the file's mode, ctime or Linux capabilities.
func testRefreshKeepsRights(t *testing.T, p pair) {
	here, there := p.at("program")
	write(t, there, "a long text")
	must(t, os.Chown(there, 1001, 1001))
	f := open(t, here, os.O_RDWR)
	must(t, os.Truncate(there, 1))
	must(t, unix.Chmod(there, 0o6777))
	capabilities := append([]byte{0, 0, 0, 2, 1}, make([]byte, 15)...)
	must(t, unix.Setxattr(there, "security.capability", capabilities, 0))
	before := stat(t, there)
	must(t, unix.Flock(int(f.Fd()), unix.LOCK_EX))
	want(t, "the kernel's size", kernelSize(t, f), 1)
	after := stat(t, there)
	want(t, "the mode", after.Mode, before.Mode)
	want(t, "the ctime", after.Ctim, before.Ctim)
	_, err := unix.Getxattr(there, "security.capability", nil)
	must(t, err)
}
