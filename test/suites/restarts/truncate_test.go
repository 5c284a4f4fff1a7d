package restarts

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/process"
)

// A new worker that cannot see the caller's system call uses the kernel's size to distinguish a truncation from the
// rollback of a failed write.
func TestTruncationAfterReload(t *testing.T) {
	process.Need(t, "setpriv")
	c, blind := rig.Start(t, rig.Options{Servers: 1}), t.TempDir()+"/varve"
	script := fmt.Appendf(nil, "#!/bin/sh\nexec setpriv --bounding-set -sys_ptrace %s \"$@\"\n", program(t))
	must(t, os.WriteFile(blind, script, 0o700))
	m := c.MountWith(t, rig.MountOptions{Program: blind})
	f := open(t, m.Dir+"/f", os.O_CREATE|os.O_RDWR)
	must(t, write(f, "long"), m.Reload(), unix.Ftruncate(int(f.Fd()), 2))
	if got, err := os.ReadFile(m.Dir + "/f"); string(got) != "lo" {
		t.Errorf("the file has %q: %v", got, err)
	}
}
