package system

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Flags of FS_IOC_SETFLAGS.
const (
	appendFlag    = 0x20
	immutableFlag = 0x10
)

// flagged is a directory in which calls are tried, with descriptors that were opened before any flag was set.
type flagged struct {
	dir       string
	write     int    // file f, for reading and writing
	add       int    // file f, with O_APPEND
	other     int    // file g
	f, g, d   string // in dir; d is a directory
	x, sub, h string // a file and a directory in d; free names
}

// tried lists the calls to try, each on files of its own. Those with f in their name test a flag of the file f, those
// with d a flag of the directory d.
var tried = []struct {
	name string
	call func(*flagged) error
}{
	{"f open to read", opens("f", unix.O_RDONLY)},
	{"f open to write", opens("f", unix.O_WRONLY)},
	{"f open to read and write", opens("f", unix.O_RDWR)},
	{"f open to append", opens("f", unix.O_WRONLY|unix.O_APPEND)},
	{"f open to cut", opens("f", unix.O_WRONLY|unix.O_TRUNC)},
	{"f open to append and cut", opens("f", unix.O_WRONLY|unix.O_TRUNC|unix.O_APPEND)},
	{"f create", opens("f", unix.O_RDWR|unix.O_CREAT)},
	{"f read", func(e *flagged) error { _, err := unix.Pread(e.write, make([]byte, 5), 0); return err }},
	{"f write, open before", func(e *flagged) error { _, err := unix.Pwrite(e.write, []byte("x"), 0); return err }},
	{"f append, open before", func(e *flagged) error { _, err := unix.Write(e.add, []byte("x")); return err }},
	{"f truncate", func(e *flagged) error { return unix.Truncate(e.f, 1) }},
	{"f truncate to more", func(e *flagged) error { return unix.Truncate(e.f, 100) }},
	{"f truncate, open before", func(e *flagged) error { return unix.Ftruncate(e.write, 1) }},
	{"f truncate to more, open before", func(e *flagged) error { return unix.Ftruncate(e.write, 100) }},
	{"f fallocate", func(e *flagged) error { return unix.Fallocate(e.write, 0, 0, 10000) }},
	{"f fallocate behind the end", func(e *flagged) error { return unix.Fallocate(e.write, unix.FALLOC_FL_KEEP_SIZE, 0, 10000) }},
	{"f punch a hole", func(e *flagged) error {
		return unix.Fallocate(e.write, unix.FALLOC_FL_KEEP_SIZE|unix.FALLOC_FL_PUNCH_HOLE, 0, 3)
	}},
	{"f copy_file_range", func(e *flagged) error {
		_, err := unix.CopyFileRange(e.other, new(int64), e.write, new(int64), 3, 0)
		return err
	}},
	{"f chmod", func(e *flagged) error { return unix.Chmod(e.f, 0o600) }},
	{"f chmod, open before", func(e *flagged) error { return unix.Fchmod(e.write, 0o600) }},
	{"f chown", func(e *flagged) error { return unix.Chown(e.f, 1, 2) }},
	{"f set times", func(e *flagged) error {
		return unix.UtimesNanoAt(unix.AT_FDCWD, e.f, []unix.Timespec{{Sec: 1}, {Sec: 2}}, 0)
	}},
	{"f set times to now", func(e *flagged) error { return unix.UtimesNanoAt(unix.AT_FDCWD, e.f, nil, 0) }},
	{"f set one time to now", func(e *flagged) error {
		return unix.UtimesNanoAt(unix.AT_FDCWD, e.f, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, {Nsec: unix.UTIME_NOW}}, 0)
	}},
	{"f setxattr", func(e *flagged) error { return unix.Setxattr(e.f, "user.b", nil, 0) }},
	{"f removexattr", func(e *flagged) error { return unix.Removexattr(e.f, "user.a") }},
	{"f getxattr", func(e *flagged) error { _, err := unix.Getxattr(e.f, "user.a", make([]byte, 5)); return err }},
	{"f unlink", func(e *flagged) error { return unix.Unlink(e.f) }},
	{"f link", func(e *flagged) error { return unix.Link(e.f, e.h) }},
	{"f rename", func(e *flagged) error { return unix.Rename(e.f, e.h) }},
	{"f rename into d", func(e *flagged) error { return unix.Rename(e.f, e.x) }},
	{"f be replaced", func(e *flagged) error { return unix.Rename(e.g, e.f) }},
	{"f exchange", func(e *flagged) error {
		return unix.Renameat2(unix.AT_FDCWD, e.g, unix.AT_FDCWD, e.f, unix.RENAME_EXCHANGE)
	}},

	{"d list", func(e *flagged) error { _, err := os.ReadDir(e.d); return err }},
	{"d create", opens("d/new", unix.O_RDWR|unix.O_CREAT)},
	{"d create without name", opens("d", unix.O_RDWR|unix.O_TMPFILE)},
	{"d create what exists", opens("d/x", unix.O_RDWR|unix.O_CREAT|unix.O_EXCL)},
	{"d write to a file", opens("d/x", unix.O_RDWR|unix.O_TRUNC)},
	{"d mkdir", func(e *flagged) error { return unix.Mkdir(e.d+"/new", 0o700) }},
	{"d mkfifo", func(e *flagged) error { return unix.Mkfifo(e.d+"/new", 0o600) }},
	{"d symlink", func(e *flagged) error { return unix.Symlink("x", e.d+"/new") }},
	{"d link", func(e *flagged) error { return unix.Link(e.g, e.d+"/new") }},
	{"d link of a file in it", func(e *flagged) error { return unix.Link(e.x, e.h) }},
	{"d unlink", func(e *flagged) error { return unix.Unlink(e.x) }},
	{"d unlink what is not there", func(e *flagged) error { return unix.Unlink(e.d + "/none") }},
	{"d rmdir in it", func(e *flagged) error { return unix.Rmdir(e.sub) }},
	{"d rename in it", func(e *flagged) error { return unix.Rename(e.x, e.d+"/new") }},
	{"d rename out of it", func(e *flagged) error { return unix.Rename(e.x, e.h) }},
	{"d rename into it", func(e *flagged) error { return unix.Rename(e.g, e.d+"/new") }},
	{"d replace in it", func(e *flagged) error { return unix.Rename(e.g, e.x) }},
	{"d exchange in it", func(e *flagged) error {
		return unix.Renameat2(unix.AT_FDCWD, e.g, unix.AT_FDCWD, e.x, unix.RENAME_EXCHANGE)
	}},
	{"d chmod", func(e *flagged) error { return unix.Chmod(e.d, 0o700) }},
	{"d chmod of a file in it", func(e *flagged) error { return unix.Chmod(e.x, 0o700) }},
	{"d chown", func(e *flagged) error { return unix.Chown(e.d, 1, 2) }},
	{"d set times", func(e *flagged) error {
		return unix.UtimesNanoAt(unix.AT_FDCWD, e.d, []unix.Timespec{{Sec: 1}, {Sec: 2}}, 0)
	}},
	{"d set times to now", func(e *flagged) error { return unix.UtimesNanoAt(unix.AT_FDCWD, e.d, nil, 0) }},
	{"d setxattr", func(e *flagged) error { return unix.Setxattr(e.d, "user.b", nil, 0) }},
	{"d rename", func(e *flagged) error { return unix.Rename(e.d, e.h) }},
	{"d rmdir", func(e *flagged) error { return errors.Join(os.RemoveAll(e.x), os.Remove(e.sub), os.Remove(e.d)) }},
}

func opens(name string, flags int) func(*flagged) error {
	return func(e *flagged) error {
		fd, err := unix.Open(filepath.Join(e.dir, name), flags|unix.O_CLOEXEC, 0o600)
		if err == nil {
			_ = unix.Close(fd)
		}
		return err
	}
}

// errnoOf is the first errno in an error, 0: none.
func errnoOf(err error) (errno unix.Errno) {
	errors.As(err, &errno)
	return errno
}

// prepare makes the files for one call.
func prepare(t *testing.T, dir string) *flagged {
	t.Helper()
	e := &flagged{dir: dir, f: dir + "/f", g: dir + "/g", d: dir + "/d", x: dir + "/d/x", sub: dir + "/d/sub", h: dir + "/h"}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.MkdirAll(e.sub, 0o755))
	for _, path := range []string{e.f, e.g, e.x} {
		must(os.WriteFile(path, []byte("hello"), 0o644))
	}
	must(unix.Setxattr(e.f, "user.a", []byte("b"), 0))
	var err error
	e.write, err = unix.Open(e.f, unix.O_RDWR|unix.O_CLOEXEC, 0)
	must(err)
	e.add, err = unix.Open(e.f, unix.O_RDWR|unix.O_APPEND|unix.O_CLOEXEC, 0)
	must(err)
	e.other, err = unix.Open(e.g, unix.O_RDWR|unix.O_CLOEXEC, 0)
	must(err)
	return e
}

func (e *flagged) close() {
	for _, fd := range []int{e.write, e.add, e.other} {
		_ = unix.Close(fd)
	}
}

// chattr sets the flags of a file.
func chattr(t *testing.T, path string, flags int) {
	t.Helper()
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Close(fd) }()
	old, err := unix.IoctlGetInt(fd, unix.FS_IOC_GETFLAGS)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.FS_IOC_SETFLAGS, old&^(appendFlag|immutableFlag)|flags)
	}
	if err != nil {
		t.Fatalf("set flags %#x of %s: %v", flags, path, err)
	}
	if now, err := unix.IoctlGetInt(fd, unix.FS_IOC_GETFLAGS); err != nil || now&(appendFlag|immutableFlag) != flags {
		t.Fatalf("the flags of %s became %#x, not %#x: %v", path, now, flags, err)
	}
}

// ext4 mounts a new ext4 until the test ends.
func ext4(t *testing.T) string {
	t.Helper()
	needTool(t, "mkfs.ext4", "mount", "umount")
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, 32<<20)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mkfs.ext4", "-q", image).CombinedOutput(); err != nil {
		t.Fatalf("mkfs.ext4: %v: %s", err, out)
	}
	if out, err := exec.Command("mount", "-o", "loop", image, dir).CombinedOutput(); err != nil {
		t.Skipf("no loop device: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return dir
}

// TestFlagsAsExt4: with chattr +i and +a every call gives what it gives on ext4, on the mount where the flag was set
// and on another one.
func TestFlagsAsExt4(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1")
	local, second := ext4(t), c.second()
	for flag, name := range map[int]string{appendFlag: "append-only", immutableFlag: "immutable"} {
		for i, try := range tried {
			results := map[string]unix.Errno{}
			for _, on := range []struct{ who, sets, calls string }{{"ext4", local, local}, {"this mount", c.mnt, c.mnt}, {"another mount", c.mnt, second}} {
				dir := strings.ReplaceAll(on.who+name, " ", "-") + string(rune('A'+i))
				if err := os.Mkdir(filepath.Join(on.sets, dir), 0o755); err != nil {
					t.Fatal(err)
				}
				e := prepare(t, filepath.Join(on.calls, dir))
				target := filepath.Join(on.sets, dir, try.name[:1])
				chattr(t, target, flag)
				results[on.who] = errnoOf(try.call(e))
				e.close()
				chattr(t, target, 0)
			}
			for who, got := range results {
				if want := results["ext4"]; got != want {
					t.Errorf("%s, %s: %s gives %v, ext4 %v", name, try.name, who, got, want)
				}
			}
		}
	}
}

// TestFlagsAndMappings: what is written through a mapping that was there before the file became immutable never reaches
// it. A local file system ends the program with SIGBUS; on Varve msync reports the error.
func TestFlagsAndMappings(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1")
	second := c.second()
	e := prepare(t, c.mnt)
	defer e.close()
	mem, err := unix.Mmap(e.write, 0, 5, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(mem)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	mem[0] = 'H' // before the flag is set, so this store is kept
	chattr(t, e.f, immutableFlag)
	mem[1] = 'E'
	if err := unix.Msync(mem, unix.MS_SYNC); err == nil {
		t.Error("msync of what cannot be written succeeds")
	}
	for _, dir := range []string{second, c.mnt} {
		c.until(time.Minute, dir+"/f is as it was", func() bool {
			b, err := os.ReadFile(filepath.Join(dir, "f"))
			return err == nil && string(b) == "Hello"
		})
	}
	chattr(t, filepath.Join(second, "f"), 0)
	mem[1] = 'A'
	if err := unix.Msync(mem, unix.MS_SYNC); err != nil {
		t.Errorf("msync when the file can be written again: %v", err)
	}
	if b, err := os.ReadFile(filepath.Join(second, "f")); err != nil || string(b) != "HAllo" {
		t.Errorf("then it has %q, %v", b, err)
	}
}
