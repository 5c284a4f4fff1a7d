package fuse

import (
	"os"
	"runtime"
	"testing"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/proc"
)

func TestMayUnmount(t *testing.T) {
	owner, other := uint32(os.Geteuid()), uint32(os.Geteuid()+1)
	f := func(who string, thread, uid uint32, want bool) {
		t.Helper()
		if got := mayUnmount(&gofuse.InHeader{Pid: thread, Uid: uid}); got != want {
			t.Errorf("%s of user %d: got %v", who, uid, got)
		}
	}
	f("a hidden thread", 0, 0, true)
	f("a hidden thread", 0, owner, true)
	f("a hidden thread", 0, other, false)

	runtime.LockOSThread() // the thread ends with the test
	thread := uint32(unix.Gettid())
	if !proc.Shows(thread) {
		t.Skip("/proc does not show this process's callers")
	}
	for text, want := range map[string]bool{"umount": true, "umount.fuse.var": true, "varve-csi": true, "df": false} {
		name := new(threadName)
		if copy(name[:], text); !name.control(unix.PR_SET_NAME) {
			t.Fatal("the thread cannot be named")
		}
		f(text, thread, 0, want)
	}
}
