package system

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
)

// TestExecWithOpenFiles: execve closes the caller's files on the mount, and must not hang. The kernel waits for each
// close, and meanwhile blocks reads of that process's state in /proc.
func TestExecWithOpenFiles(t *testing.T) {
	c := start(t)
	for i := range 200 {
		f, err := os.Create(filepath.Join(c.mnt, fmt.Sprint("f", i)))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
	}
	mounts := c.Processes("mount") // now, since reading /proc could block later
	done := make(chan error, 1)
	go func() { done <- exec.Command("true").Run() }()
	select {
	case err := <-done:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(latency.Bound(30 * time.Second)):
		for _, pid := range mounts {
			_ = syscall.Kill(pid, syscall.SIGKILL) // otherwise the test could not end
		}
		t.Fatal("it hangs")
	}
}
