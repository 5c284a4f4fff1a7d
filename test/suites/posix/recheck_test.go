package posix_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// TestCurrentRights changes permissions on mount b, while the kernel of mount a has the old ones cached.
func TestCurrentRights(t *testing.T) {
	visibleAndHidden(t, func(t *testing.T, p pair, hidden bool) {
		t.Run("FormerOwner", func(t *testing.T) { testFormerOwner(t, p) })
		t.Run("BesideWriter", func(t *testing.T) { testRightsBesideWriter(t, p) })
		t.Run("BusyDirectory", func(t *testing.T) { testRightsOfBusyDirectory(t, p) })
		t.Run("StillAllowed", func(t *testing.T) { testStillAllowed(t, p, hidden) })
	})
}

func wantDenied(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, os.ErrPermission) {
		t.Errorf("%s: got %v, want a refusal", what, err)
	}
}

// keepDoing repeats a call until the test ends.
func keepDoing(t *testing.T, do func() error) {
	var over atomic.Bool
	var doing sync.WaitGroup
	doing.Go(func() {
		for !over.Load() && !t.Failed() {
			if err := do(); err != nil {
				t.Error(err)
			}
		}
	})
	t.Cleanup(func() {
		over.Store(true)
		doing.Wait()
	})
}

func keepWriting(t *testing.T, path string) {
	f := open(t, path, os.O_WRONLY|os.O_CREATE)
	keepDoing(t, func() error {
		_, err := f.WriteAt([]byte("x"), 0)
		return err
	})
}

// A former owner loses the owner's rights, although the kernel checks ownership without asking for new attributes.
func testFormerOwner(t *testing.T, p pair) {
	dir, _ := p.at("sticky")
	must(t, os.Mkdir(dir, 0o777))
	must(t, unix.Chmod(dir, 0o1777))
	list := acl([3]uint32{aclUserObj, 6, aclNone}, [3]uint32{aclGroupObj, 6, aclNone}, [3]uint32{aclOther, 6, aclNone})
	changes := map[string]func(path string) error{
		"chmod":  func(path string) error { return unix.Chmod(path, 0o666) },
		"chown":  func(path string) error { return unix.Chown(path, 1000, 1000) },
		"utimes": func(path string) error { return unix.Utimes(path, make([]unix.Timeval, 2)) },
		"acl":    func(path string) error { return unix.Setxattr(path, "system.posix_acl_access", list, 0) },
		"unlink": unix.Unlink,
		"rename": func(path string) error { return unix.Rename(path, path+"2") },
	}
	if text, _ := os.ReadFile("/proc/sys/fs/protected_hardlinks"); string(text) == "1\n" {
		changes["link"] = func(path string) error { return unix.Link(path, path+"2") }
	}
	for name, change := range changes {
		a, b := p.at("sticky/" + name)
		must(t, as(1000, 1000, func() error { return os.WriteFile(a, nil, 0o600) }))
		stat(t, b)
		stat(t, a)
		must(t, os.Chown(b, 1001, 1001))
		wantDenied(t, name, as(1000, 1000, func() error { return change(a) }))
		must(t, os.Chown(b, 1000, 1000))
		stat(t, a)
		must(t, as(1000, 1000, func() error { return change(a) }))
	}
}

// New permissions take effect, although each write makes the kernel discard the attributes in a pending answer.
func testRightsBesideWriter(t *testing.T, p pair) {
	a, b := p.at("written")
	keepWriting(t, a)
	must(t, unix.Setxattr(a, "user.a", nil, 0))
	for name, use := range map[string]func() error{
		"read":        func() error { return readable(a) },
		"write":       func() error { return appendText(a, "x", 0) },
		"truncate":    func() error { return unix.Truncate(a, 1) },
		"touch":       func() error { return unix.Utimes(a, nil) },
		"setxattr":    func() error { return unix.Setxattr(a, "user.b", nil, 0) },
		"removexattr": func() error { return unix.Removexattr(a, "user.a") },
		"getxattr": func() error {
			_, err := unix.Getxattr(a, "user.a", nil)
			return err
		},
	} {
		for range 3 {
			must(t, unix.Chmod(a, 0o666))
			must(t, unix.Chmod(b, 0o600))
			wantDenied(t, name, as(1000, 1000, use))
		}
	}
}

// New permissions of a busy directory take effect, although each notification makes the kernel discard the attributes
// in a pending answer.
func testRightsOfBusyDirectory(t *testing.T, p pair) {
	a, b := p.at("busy")
	must(t, os.Mkdir(a, 0o777))
	write(t, a+"/file", "")
	keepDoing(t, func() error { return errors.Join(unix.Mkdir(b+"/other", 0o777), unix.Rmdir(b+"/other")) })
	for name, use := range map[string]func() error{
		"list":   func() error { return openAnd(a, os.O_RDONLY, func(*os.File) error { return nil }) },
		"mkdir":  func() error { return unix.Mkdir(a+"/new", 0o777) },
		"unlink": func() error { return unix.Unlink(a + "/file") },
	} {
		for range 3 {
			must(t, unix.Chmod(a, 0o777))
			must(t, unix.Chmod(b, 0o700))
			wantDenied(t, name, as(1000, 1000, use))
		}
	}
}

// Access by a supplementary group or a Linux capability still works, although a FUSE request names neither.
func testStillAllowed(t *testing.T, p pair, hidden bool) {
	a, b := p.at("shared")
	keepWriting(t, a)
	must(t, os.Chown(a, 1001, 1001))
	user := func(groups ...uint32) *syscall.Credential {
		return &syscall.Credential{Uid: 1000, Gid: 1000, Groups: groups}
	}
	rootOver := func(users int) syscall.SysProcAttr {
		ids := []syscall.SysProcIDMap{{HostID: 1000, Size: users}}
		return syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids,
			GidMappingsEnableSetgroups: true, Credential: &syscall.Credential{}}
	}
	for name, c := range map[string]struct {
		who     syscall.SysProcAttr
		allowed bool
	}{
		"member":                 {syscall.SysProcAttr{Credential: user(1001)}, true},
		"capability":             {syscall.SysProcAttr{Credential: user(), AmbientCaps: []uintptr{unix.CAP_DAC_READ_SEARCH}}, true},
		"root over the owner":    {rootOver(2), true},
		"stranger":               {syscall.SysProcAttr{Credential: user(1002)}, false},
		"root over himself only": {rootOver(1), false},
	} {
		if hidden && !c.allowed { // the mount cannot see these callers' groups, so it admits them
			continue
		}
		must(t, unix.Chmod(a, 0o644))
		must(t, unix.Chmod(b, 0o640))
		cmd := exec.Command("head", "-c1", a)
		cmd.SysProcAttr = &c.who
		if err := cmd.Start(); err != nil {
			t.Logf("%s: %v", name, err) // the host forbids user namespaces
			continue
		}
		want(t, name+" reads "+filepath.Base(a), cmd.Wait() == nil, c.allowed)
	}
}
