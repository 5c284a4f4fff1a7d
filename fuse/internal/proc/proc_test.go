package proc

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestParseCall(t *testing.T) {
	for line, want := range map[string]int64{
		"": -1, "running": -1, "-1 0x7ffc 0x7f55": -1,
		"332 0xffffff9c 0x7f 0x100 0xfff 0x7f 0x0 0x7ffc1200f000 0x7f5": 332,
		"xyz 0xffffff9c 0x7f 0x80241 0x1a4 0x0 0x0 0x7ffc1200f000 0x7f": -1,
	} {
		if nr, _, ok := ParseCall(line); ok != (want >= 0) || ok && nr != want {
			t.Errorf("%q: %d, %v", line, nr, ok)
		}
	}
}

func TestWalkIn(t *testing.T) {
	const asks = "request_wait_answer fuse_do_getattr fuse_permission inode_permission "
	for frames, want := range map[string]Walk{
		"": Unknown,
		asks + "link_path_walk.part.0.constprop.0 path_openat do_filp_open": Walking,
		asks + "lookup_open.isra.0 path_openat do_filp_open":                Walked,
		asks + "may_delete_dentry vfs_unlink":                               Walked,
		asks + "vfs_mknod unix_bind":                                        Walked,
		asks + "lookup_one_common lookup_one ovl_do_remove vfs_unlink":      Unknown,
		asks + "vfs_linked_in_later":                                        Unknown,
	} {
		var stack []byte
		for name := range strings.FieldsSeq(frames) {
			stack = fmt.Appendf(stack, "[<0>] %s+0xd7/0x1e0\n", name)
		}
		if got := walkIn(stack); got != want {
			t.Errorf("%q: %v, want %v", frames, got, want)
		}
	}
}

func TestFate(t *testing.T) {
	status := func(memory, pending string) string {
		return "Name:\tSigPnd:\\nSigPnd:\t0100\nState:\tS (sleeping)\nGroups:\t1 2 3\n" + memory + "Threads:\t1\nSigQ:\t0/96364\nSigPnd:\t" + pending + "\nSigCgt:\t0000000000004200\n"
	}
	const memory = "VmPeak:\t    3060 kB\nVmSize:\t    3060 kB\n"
	for _, c := range []struct {
		what, status string
		want         Fate
	}{
		{"nothing", status(memory, "0000000000000000"), GoesOn},
		{"SIGUSR1 and SIGTERM, which it handles", status(memory, "0000000000004200"), GoesOn},
		{"SIGKILL", status(memory, "0000000000000100"), Killed},
		{"SIGKILL and SIGTERM", status(memory, "0000000000004100"), Killed},
		{"a real-time signal too", status(memory, "8000000000000100"), Killed},
		{"it ends", status("", "0000000000000000"), Exiting},
		{"it ends and is killed", status("", "0000000000000100"), Killed},
		{"not to be seen", "", GoesOn},
		{"something else", "Name:\ta\nSigPnd\n", GoesOn},
	} {
		if got := fateOf([]byte(c.status)); got != c.want {
			t.Errorf("%s: %d, want %d", c.what, got, c.want)
		}
	}
	if got := FateOfThread(uint32(syscall.Gettid())); got != GoesOn {
		t.Errorf("this thread: %d", got)
	}
}

// In a PID namespace that has kept the /proc of its parent, the threads there have other numbers.
func TestOwnThreads(t *testing.T) {
	if thread := syscall.Gettid(); !slices.Contains(OwnThreads(), thread) {
		t.Errorf("thread %d is not among %v", thread, OwnThreads())
	}
	if os.Getpid() == 1 || !Capable(unix.CAP_SYS_ADMIN) {
		return
	}
	inside := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestOwnThreads$")
	inside.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	if out, err := inside.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func TestUnmask(t *testing.T) {
	ids := filepath.Join(t.TempDir(), "uid_map")
	if err := os.WriteFile(ids, []byte("         0     100000       1000\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ shown, told, want uint32 }{
		{65534, 1000, 1000}, {65534, 100001, 100001},
		{65534, 999, 65534}, // the kernel has yet to take an owner that it would show
		{7, 1000, 7},
	} {
		if got := unmask(c.shown, c.told, ids); got != c.want {
			t.Errorf("%+v: %d", c, got)
		}
	}
}
