package restarts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/process"
)

// While overlayfs copies extended attributes up, an open(2) asks for the attributes of a file whose lock it holds. A
// new worker, which does not know what the kernel has, must not wait for that lock.
func TestReloadDuringCopyUp(t *testing.T) {
	source := rig.Start(t, rig.Options{Servers: 1})
	file := open(t, source.Mount(t)+"/file", os.O_CREATE|os.O_WRONLY)
	_, err := file.WriteString("lower\n")
	must(t, err)
	const acl = "\x02\x00\x00\x00" + "\x01\x00\x06\x00\xff\xff\xff\xff" + "\x02\x00\x06\x00\x01\x00\x00\x00" +
		"\x04\x00\x04\x00\xff\xff\xff\xff" + "\x10\x00\x06\x00\xff\xff\xff\xff" + "\x20\x00\x04\x00\xff\xff\xff\xff"
	// Copying this ACL up changes the file's mode.
	must(t, unix.Fsetxattr(int(file.Fd()), "system.posix_acl_access", []byte(acl), 0))
	must(t, unix.Fsetxattr(int(file.Fd()), "user.a", []byte("b"), 0))
	must(t, file.Sync())
	must(t, file.Close())
	lower := source.MountWith(t, rig.MountOptions{})
	upper := rig.Start(t, rig.Options{Servers: 1})
	m := upper.MountWith(t, rig.MountOptions{Program: program(t)})
	unnamed, err := os.OpenFile(m.Dir, os.O_WRONLY|unix.O_TMPFILE, 0o600)
	if errors.Is(err, unix.EOPNOTSUPP) {
		t.Skip("this kernel has no O_TMPFILE for FUSE")
	}
	must(t, err)
	must(t, unnamed.Close())

	ctx, stop := context.WithTimeout(t.Context(), process.Patience)
	defer stop()
	cmd := exec.CommandContext(ctx, "unshare", "-m", "sh", "-ec", `
		mkdir merged empty "$0/upper" "$0/work"
		mount -t overlay o -o "lowerdir=$1:empty" merged || exit 0
		umount merged
		mount -t overlay o -o "lowerdir=$1,upperdir=$0/upper,workdir=$0/work" merged
		echo mounted
		read -r go
		echo upper >>merged/file
		cat merged/file`, m.Dir, lower.Dir)
	cmd.Dir, cmd.Stderr = t.TempDir(), t.Output()
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	must(t, errors.Join(inErr, outErr, cmd.Start()))
	if _, err := fmt.Fscanln(out, new(string)); err != nil {
		must(t, cmd.Wait())
		t.Skip("no overlayfs")
	}
	rig.Eventually(t, "earlier temporary files are gone", func() bool { return upper.Status().Inodes.Orphans == 0 })
	must(t, source.Servers[0].Signal(unix.SIGSTOP))
	thaw := func() { must(t, source.Servers[0].Signal(unix.SIGCONT)) }
	defer thaw()
	_, err = fmt.Fprintln(in)
	must(t, err)
	rig.Eventually(t, "the copy has its temporary file", func() bool { return upper.Status().Inodes.Orphans > 0 })
	must(t, m.Reload())
	thaw()
	text, _ := io.ReadAll(out)
	if err := cmd.Wait(); err != nil || string(text) != "lower\nupper\n" {
		t.Errorf("%v: %q", err, text)
	}
}

// Overlayfs acts with the rights of its mounter, also for a root without Linux capabilities. A new worker must not
// mistake such an access for one that an outdated mode has allowed.
func TestOverlayAfterReload(t *testing.T) {
	m := rig.Start(t, rig.Options{Servers: 1}).MountWith(t, rig.MountOptions{Program: program(t)})
	cmd := exec.Command("unshare", "-m", "sh", "-ec", `
		mkdir merged lower empty "$0/upper" "$0/work"
		touch lower/1 lower/2 lower/3
		mount -t overlay o -o lowerdir=lower:empty merged || exit 77
		umount merged
		mount -t overlay o -o "lowerdir=lower,upperdir=$0/upper,workdir=$0/work" merged
		"$1" mount --reload "$0"
		for f in merged/*; do setpriv --bounding-set=-all --inh-caps=-all sh -ec "echo more >>$f; rm $f"; done`, m.Dir, program(t))
	cmd.Dir, cmd.Stderr = t.TempDir(), t.Output()
	err := cmd.Run()
	if cmd.ProcessState.ExitCode() == 77 {
		t.Skip("no overlayfs")
	}
	must(t, err)
}
