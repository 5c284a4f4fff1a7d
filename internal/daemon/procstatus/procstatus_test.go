package procstatus

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"
)

// TestNumber runs itself again in a PID namespace that has kept the /proc of its parent.
func TestNumber(t *testing.T) {
	if self, _ := os.Readlink("/proc/self"); strconv.Itoa(Number(os.Getpid())) != self {
		t.Errorf("process %d has the number %d, want %s", os.Getpid(), Number(os.Getpid()), self)
	}
	if n := Number(1<<22 + 1); n != 0 {
		t.Errorf("a process that cannot exist has the number %d", n)
	}
	if os.Getpid() == 1 || os.Getuid() != 0 {
		return
	}
	inside := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestNumber$")
	inside.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	if out, err := inside.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
