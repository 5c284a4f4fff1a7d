package restarts

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/latency"
	"github.com/varvefs/varve/test/rig"
)

// While overlayfs copies extended attributes up, an open(2) asks for the attributes of a file whose lock it holds. A
// successor, which does not know what the kernel has, must not wait for that lock.
func TestReloadDuringCopyUp(t *testing.T) {
	if filesystems, _ := os.ReadFile("/proc/filesystems"); !strings.Contains(string(filesystems), "overlay") {
		t.Skip("no overlayfs")
	}
	source := rig.Start(t, rig.Options{Servers: 1})
	file := open(t, source.Mount(t)+"/file", os.O_CREATE|os.O_WRONLY)
	_, err := file.WriteString("lower\n")
	must(t, err)
	const acl = "\x02\x00\x00\x00" + "\x01\x00\x06\x00\xff\xff\xff\xff" + "\x02\x00\x06\x00\x01\x00\x00\x00" +
		"\x04\x00\x04\x00\xff\xff\xff\xff" + "\x10\x00\x06\x00\xff\xff\xff\xff" + "\x20\x00\x04\x00\xff\xff\xff\xff"
	must(t, unix.Fsetxattr(int(file.Fd()), "system.posix_acl_access", []byte(acl), 0)) // its copy changes the mode
	must(t, unix.Fsetxattr(int(file.Fd()), "user.a", []byte("b"), 0))
	must(t, file.Sync())
	must(t, file.Close())
	lower := source.MountWith(t, rig.MountOptions{})
	must(t, source.Servers[0].Signal(unix.SIGSTOP))
	thaw := func() { must(t, source.Servers[0].Signal(unix.SIGCONT)) }
	defer thaw()

	upper := rig.Start(t, rig.Options{Servers: 1})
	m := upper.MountWith(t, rig.MountOptions{Program: program(t)})
	ctx, stop := context.WithTimeout(t.Context(), latency.Bound(20*time.Second))
	defer stop()
	cmd := exec.CommandContext(ctx, "unshare", "-m", "sh", "-ec", `
		mkdir merged "$0/upper" "$0/work"
		mount -t overlay o -o "lowerdir=$1,upperdir=$0/upper,workdir=$0/work" merged
		: >mounted
		echo upper >>merged/file
		cat merged/file`, m.Dir, lower.Dir)
	var out strings.Builder
	cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), &out, &out
	must(t, cmd.Start())
	rig.Eventually(t, "the copy has its temporary file", func() bool {
		_, err := os.Stat(cmd.Dir + "/mounted")
		return err == nil && upper.Status().Inodes.Orphans > 0
	})
	must(t, m.Reload())
	thaw()
	if err := cmd.Wait(); err != nil || out.String() != "lower\nupper\n" {
		t.Errorf("%v: %s", err, &out)
	}
}
