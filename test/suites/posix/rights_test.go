package posix_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
)

// TestRights tests the side effects of changes: ACLs follow the mode, and a change of contents clears suid, sgid and
// file capabilities. Both mounts have cached the file before.
func TestRights(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 2})
	mount := func() string { return c.MountWith(t, rig.MountOptions{Options: "suid"}).Dir }
	a, b := mount(), mount()
	for name, test := range map[string]func(*testing.T, pair){
		"ACLFollowsMode": testACLFollowsMode,
		"Content":        testContentTakesRights,
		"Trusted":        testTrusted,
		"WrittenProgram": testWrittenProgram,
	} {
		t.Run(name, func(t *testing.T) {
			p := pair{filepath.Join(a, name), filepath.Join(b, name)}
			must(t, os.Mkdir(p.a, 0o777))
			must(t, os.Chmod(p.a, 0o777))
			test(t, p)
		})
	}
}

func xattr(t *testing.T, path, name string) string {
	t.Helper()
	b := make([]byte, 200)
	n, err := unix.Getxattr(path, name, b)
	if err == unix.ENODATA {
		return ""
	}
	must(t, err)
	return string(b[:n])
}

// xattrNames lists the names with a space between them.
func xattrNames(path string) (string, error) {
	b := make([]byte, 200)
	n, err := unix.Listxattr(path, b)
	return strings.Join(strings.FieldsFunc(string(b[:max(n, 0)]), func(r rune) bool { return r == 0 }), " "), err
}

func testACLFollowsMode(t *testing.T, p pair) {
	const name = "system.posix_acl_access"
	list := func(user, mask, other uint32) string {
		return string(acl([3]uint32{aclUserObj, 6, aclNone}, [3]uint32{aclUser, user, 1000}, [3]uint32{aclGroupObj, 4, aclNone},
			[3]uint32{aclMask, mask, aclNone}, [3]uint32{aclOther, other, aclNone}))
	}
	a, b := p.at("file")
	write(t, a, "text")
	must(t, os.Chown(a, 1001, 1001))
	append1000 := func(path string) error {
		return as(1000, 1000, func() error { return appendText(path, "x", 0) })
	}
	for _, m := range []struct{ mode, mask, other uint32 }{{0o600, 0, 0}, {0o640, 4, 0}, {0o666, 6, 6}, {0o660, 6, 0}} {
		must(t, unix.Setxattr(a, name, []byte(list(6, 6, 0)), 0))
		for _, path := range []string{b, a} { // so mount a has the ACL cached when it changes the mode
			want(t, "list that was set", xattr(t, path, name), list(6, 6, 0))
			must(t, append1000(path))
		}
		must(t, unix.Chmod(a, m.mode))
		for _, path := range []string{a, b} {
			want(t, fmt.Sprintf("list after chmod %o", m.mode), xattr(t, path, name), list(6, m.mask, m.other))
			want(t, fmt.Sprintf("user 1000 may write after chmod %o", m.mode), append1000(path) == nil, m.mask&2 != 0)
		}
	}
}

func testContentTakesRights(t *testing.T, p pair) {
	a, b := p.at("file")
	other := filepath.Join(p.a, "other")
	write(t, other, "some text")
	// struct vfs_cap_data revision 2 with CAP_NET_RAW permitted and effective.
	caps := []byte{1, 0, 0, 2, 0, 0x20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}
	with := func(flags int, do func(fd int) error) func() error {
		return func() error {
			fd, err := unix.Open(a, unix.O_WRONLY|flags, 0)
			if err != nil {
				return err
			}
			defer unix.Close(fd)
			return do(fd)
		}
	}
	text := func(fd int) error { _, err := unix.Write(fd, []byte("text")); return err }
	for what, change := range map[string]func() error{
		"write":   with(0, text),
		"append":  with(unix.O_APPEND, text),
		"direct":  with(unix.O_DIRECT, func(fd int) error { _, err := unix.Write(fd, aligned(4096)); return err }),
		"cut":     with(0, func(fd int) error { return unix.Ftruncate(fd, 3) }),
		"empty":   with(unix.O_TRUNC, func(int) error { return nil }),
		"reserve": with(0, func(fd int) error { return unix.Fallocate(fd, 0, 0, 8192) }),
		"punch": with(0, func(fd int) error {
			return unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0, 4096)
		}),
		"copy": with(0, func(fd int) error {
			from, err := unix.Open(other, unix.O_RDONLY, 0)
			if err != nil {
				return err
			}
			defer unix.Close(from)
			_, err = unix.CopyFileRange(from, nil, fd, nil, 9, 0)
			return err
		}),
	} {
		for uid, mode := range map[int]uint32{0: 0o6777, 1000: 0o777} {
			write(t, a, strings.Repeat("x", 8192))
			must(t, unix.Setxattr(a, "security.capability", caps, 0))
			must(t, unix.Chmod(a, 0o6777))
			for _, path := range []string{a, b} {
				want(t, "capability", xattr(t, path, "security.capability"), string(caps))
			}
			if err := as(uid, uid, change); err != nil {
				t.Fatalf("%s as %d: %v", what, uid, err)
			}
			for _, path := range []string{a, b} {
				want(t, fmt.Sprintf("%s as %d: mode", what, uid), stat(t, path).Mode&0o7777, mode)
				want(t, fmt.Sprintf("%s as %d: capability", what, uid), xattr(t, path, "security.capability"), "")
				names, err := xattrNames(path)
				must(t, err)
				want(t, fmt.Sprintf("%s as %d: names", what, uid), names, "")
			}
		}
	}
}

// testTrusted: only administrators can use the extended attributes trusted.*.
func testTrusted(t *testing.T, p pair) {
	a, _ := p.at("file")
	write(t, a, "")
	for _, name := range []string{"trusted.one", "user.trusted.two"} {
		must(t, unix.Setxattr(a, name, []byte("value"), 0))
	}
	names, err := xattrNames(a)
	must(t, err)
	want(t, "names for root", names, "trusted.one user.trusted.two")
	must(t, as(1000, 1000, func() (err error) { names, err = xattrNames(a); return err }))
	want(t, "names for a user", names, "user.trusted.two")
}

// testWrittenProgram: a program that a user has changed does not run as its owner any more,
// whatever the kernel remembers of its mode.
func testWrittenProgram(t *testing.T, p pair) {
	id, err := exec.LookPath("id")
	must(t, err)
	binary, err := os.ReadFile(id)
	must(t, err)
	a, _ := p.at("id")
	end := int64(len(binary))
	for what, change := range map[string]func(fd int) error{
		"write":   func(fd int) error { _, err := unix.Pwrite(fd, []byte("x"), end); return err },
		"reserve": func(fd int) error { return unix.Fallocate(fd, 0, end, 100) },
		"append":  func(int) error { return appendText(a, "x", os.O_APPEND) },
	} {
		must(t, os.WriteFile(a, binary, 0o755))
		must(t, unix.Chmod(a, 0o4777))
		run := func() string {
			cmd := exec.Command(a, "-u")
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000}}
			cmd.Dir = "/"
			out, err := cmd.CombinedOutput()
			must(t, err)
			return strings.TrimSpace(string(out))
		}
		want(t, "before", run(), "0")
		must(t, as(1000, 1000, func() error {
			fd, err := unix.Open(a, unix.O_WRONLY, 0)
			if err != nil {
				return err
			}
			defer unix.Close(fd)
			return change(fd)
		}))
		want(t, "after "+what, run(), "1000")
	}
}

// TestAccessTimes: which reads move the access time, by the options of the mount.
func TestAccessTimes(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	writer := c.Mount(t)
	for _, m := range []struct {
		options       string
		first, second bool // whether the first and the second read after a change move the atime
		dir           bool
	}{
		{"", true, false, true},
		{"strictatime", true, true, true},
		{"nodiratime", true, false, false},
		{"noatime", false, false, false},
		{"ro", false, false, false},
	} {
		t.Run(m.options, func(t *testing.T) {
			dir := filepath.Join(writer, "dir"+m.options)
			must(t, os.Mkdir(dir, 0o755))
			write(t, filepath.Join(dir, "file"), "text")
			dir = filepath.Join(c.MountWith(t, rig.MountOptions{Options: m.options}).Dir, "dir"+m.options)
			file := filepath.Join(dir, "file")
			moves := func(path string, read func()) bool {
				before := stat(t, path)
				read()
				after := stat(t, path)
				want(t, "ctime after a read", after.Ctim, before.Ctim)
				return after.Atim != before.Atim
			}
			read := func() { wantText(t, file, "text") }
			want(t, "first read counts", moves(file, read), m.first)
			want(t, "second read counts", moves(file, read), m.second)
			want(t, "listing counts", moves(dir, func() { _, err := os.ReadDir(dir); must(t, err) }), m.dir)
			want(t, "stat(2) counts", moves(file, func() { stat(t, file) }), false)
		})
	}
	// The times outlive the mount that has moved them.
	reader := c.MountWith(t, rig.MountOptions{})
	name := "dir/file"
	before := stat(t, filepath.Join(reader.Dir, name))
	must(t, os.Chtimes(filepath.Join(reader.Dir, name), time.Unix(1000, 0), time.Unix(2000, 0)))
	wantText(t, filepath.Join(reader.Dir, name), "text")
	moved := stat(t, filepath.Join(reader.Dir, name)).Atim
	want(t, "moved", moved.Sec >= before.Atim.Sec, true)
	reader.Stop()
	want(t, "on another mount", stat(t, filepath.Join(c.Mount(t), name)).Atim, moved)
}
