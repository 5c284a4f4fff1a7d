package system

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/testbed"
)

// mountWith mounts on a new directory of a cluster.
func mountWith(c *cluster, args ...string) *takeover {
	m := &takeover{cluster: c, dir: filepath.Join(c.t.TempDir(), "replaced")}
	m.must(m.Mount(nil, m.dir, args...))
	// The test may have unmounted already.
	m.t.Cleanup(func() { _ = unix.Unmount(m.dir, unix.MNT_FORCE|unix.MNT_DETACH) })
	return m
}

// writeUninherited writes a file while no child starts. One of another subtest would keep it open until its exec ends,
// which makes umount fail with EBUSY, and an exec of the file with ETXTBSY.
func writeUninherited(path, text string, mode os.FileMode) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, []byte(text), mode)
}

// makeFiles makes files in a new directory, and reads them on the other mount.
func (c *takeover) makeFiles(dir string) {
	c.t.Helper()
	c.must(os.Mkdir(filepath.Join(c.dir, dir), 0o755))
	for i := range 20 {
		c.must(writeUninherited(fmt.Sprintf("%s/%s/%d", c.dir, dir, i), dir, 0o644))
	}
	for i := range 20 {
		if text, err := os.ReadFile(fmt.Sprintf("%s/%s/%d", c.mnt, dir, i)); string(text) != dir {
			c.t.Fatalf("%s/%d has %q: %v", dir, i, text, err)
		}
	}
}

// diskFault has a script that breaks the file system on $1, and one that repairs it, if that is possible.
type diskFault struct {
	mkfs, size, begin, end string
	mayPass                bool // small writes may still succeed
	contained              bool // the mount has its own IPC namespace, and so writes through
}

const fillDisk = `for n in 1M 4k; do sync -f $1; dd if=/dev/zero of=$1/fill$n bs=$n 2>/dev/null; done; sync -f $1`

var diskFaults = map[string]diskFault{
	"full":                    {mkfs: "mkfs.ext4", size: "16M", begin: fillDisk, end: "rm $1/fill*"},
	"full with copy on write": {mkfs: "mkfs.btrfs", size: "128M", begin: fillDisk, mayPass: true},
	"frozen":                  {mkfs: "mkfs.ext4", size: "16M", begin: "fsfreeze -f $1", end: "fsfreeze -u $1"},
	"frozen in a container": {
		mkfs: "mkfs.ext4", size: "16M", begin: "fsfreeze -f $1", end: "fsfreeze -u $1", contained: true,
	},
	"read-only after an error": {
		mkfs: "mkfs.ext4 -e remount-ro", size: "16M",
		begin: "echo test >/sys/fs/ext4/$(basename $(findmnt -no SOURCE $1))/trigger_fs_error",
	},
	"EIO": {
		mkfs: "mkfs.ext4", size: "16M",
		begin: "truncate -s 0 $1.image; losetup -c $(findmnt -no SOURCE $1); touch $1/x; sync -f $1; :",
	},
}

// TestSickSystemDisk: whatever happens to the disk of mount.state, a mount keeps working, can be reloaded and survives
// a crash, and a new mount can start. The mount warns once, and uses the disk again when that works.
func TestSickSystemDisk(t *testing.T) {
	needTool(t, "mkfs.ext4", "mkfs.btrfs", "fsfreeze", "findmnt", "unshare")
	var wg sync.WaitGroup
	for name, fault := range diskFaults {
		wg.Go(func() { t.Run(name, fault.test) })
	}
	wg.Wait()
}

func (f diskFault) test(t *testing.T) {
	const warning, recovery = "will wait for the master", "can be written again"
	c, disk := start(t, "--servers", "1", "--goal", "1"), t.TempDir()
	sh := func(script string) error {
		if out, err := exec.Command("sh", "-c", script, "sh", disk).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", script, err, out)
		}
		return nil
	}
	c.must(sh(fmt.Sprintf("truncate -s %s $1.image && %s -q $1.image", f.size, f.mkfs)))
	if err := sh("mount -o loop $1.image $1"); err != nil {
		t.Skip("no loop device, or no such file system: ", err)
	}
	t.Cleanup(func() { c.must(sh("fsfreeze -u $1; umount -l $1")) })
	if f.contained {
		c.Program = filepath.Join(t.TempDir(), filepath.Base(program))
		c.must(writeUninherited(c.Program, "#!/bin/sh\nexec unshare --ipc "+program+` "$@"`, 0o755))
	}
	m := mountWith(c, "--state", disk+"/state")
	c.Program = program
	m.makeFiles("before")
	c.must(sh(f.begin))
	round := 0
	c.until(time.Minute, "the mount notices", func() bool {
		round++
		m.makeFiles(fmt.Sprint("sick", round))
		return m.logged(warning) > 0 || f.mayPass
	})
	if m.makeFiles("noticed"); m.logged(warning) > 1 && m.logged(recovery) == 0 {
		t.Errorf("%d warnings", m.logged(warning))
	}
	m.reload()
	m.makeFiles("reloaded")
	m.crash()
	m.makeFiles("crashed")
	late := mountWith(c, "--state", disk+"/state") // shares the log file of the first mount
	late.makeFiles("late")
	if f.end != "" {
		c.must(sh(f.end))
		c.until(time.Minute, "both mounts recover", func() bool { return m.logged(recovery) >= 2 })
		m.makeFiles("healed")
	}
	c.must(errors.Join(m.Unmount(m.dir), m.Unmount(late.dir)))
	if m.logged("started again") != 1 || m.logged("lost") > 0 {
		t.Error("a worker has crashed by itself, or has lost something")
	}
}

// TestReloadBesideScanner: an on-access scanner waits for the mount, and so lets no file be opened on the disk with the
// mount's state, key and log.
func TestReloadBesideScanner(t *testing.T) {
	c, disk := start(t, "--servers", "1", "--goal", "1"), t.TempDir()
	c.must(unix.Mount("tmpfs", disk, "tmpfs", 0, ""))
	t.Cleanup(func() { c.must(unix.Unmount(disk, unix.MNT_DETACH)) })
	c.varve("client", "add", "scanned", "--path", "/", "--out", disk+"/credential")
	m := mountWith(c, "--state", disk+"/state", "--credential", disk+"/credential", "--log-file", disk+"/log")
	m.makeFiles("d")
	defer scan(t, m.dir, disk)()
	stop, stopped := make(chan struct{}), make(chan struct{})
	defer func() { close(stop); <-stopped }()
	go func() {
		defer close(stopped)
		for ; ; time.Sleep(time.Millisecond) {
			select {
			case <-stop:
				return
			default:
				_ = exec.Command("cat", m.dir+"/d/0").Run() // the reads below check the result
			}
		}
	}()
	defer time.AfterFunc(time.Minute, func() { _ = unix.Unmount(m.dir, unix.MNT_FORCE) }).Stop()
	m.reload()
	c.must(exec.Command("cat", m.dir+"/d/1").Run())
}

// scan imitates an on-access scanner with one thread: it reads each file that is opened on the given mounts before it
// allows the open.
func scan(t *testing.T, dirs ...string) (stop func()) {
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_CONTENT|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK, unix.O_RDONLY|unix.O_CLOEXEC)
	if err != nil {
		t.Skip("no fanotify with permission events: ", err)
	}
	events := os.NewFile(uintptr(fd), "fanotify")
	for _, dir := range dirs {
		if err := unix.FanotifyMark(fd, unix.FAN_MARK_ADD|unix.FAN_MARK_MOUNT, unix.FAN_OPEN_PERM, unix.AT_FDCWD, dir); err != nil {
			t.Fatal(errors.Join(err, events.Close()))
		}
	}
	go func() {
		var e unix.FanotifyEventMetadata
		for {
			if _, err := events.Read(unsafe.Slice((*byte)(unsafe.Pointer(&e)), unsafe.Sizeof(e))); err != nil {
				return
			}
			_, _ = unix.Pread(int(e.Fd), make([]byte, 100), 0)
			allow := unix.FanotifyResponse{Fd: e.Fd, Response: unix.FAN_ALLOW}
			_, _ = events.Write(unsafe.Slice((*byte)(unsafe.Pointer(&allow)), unsafe.Sizeof(allow)))
			_ = unix.Close(int(e.Fd))
		}
	}()
	return func() { _ = events.Close() }
}

// TestReloadBackAndForth: 0.6.0 keeps its intent log in the file alone. Each version must find the intent log of the
// other.
func TestReloadBackAndForth(t *testing.T) {
	_, old := testbed.Released(t, "0.6.0")
	c := newTakeover(t)
	for i, next := range []string{old, program, old, program} {
		c.makeFiles(fmt.Sprint("before", i))
		c.Program = next
		c.reload()
		c.Program = program
		made := fmt.Sprint("/made", i)
		c.must(errors.Join(os.Mkdir(c.dir+made, 0o755), os.Mkdir(c.dir+made+"/a", 0o755), os.Mkdir(c.dir+made+"/a/b", 0o755)))
		c.crash()
		_, err := os.Stat(c.mnt + made + "/a/b")
		c.must(err)
	}
	if c.logged("lost") > 0 {
		t.Error("something was lost")
	}
}
