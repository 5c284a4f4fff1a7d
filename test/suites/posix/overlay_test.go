package posix_test

import (
	"os/exec"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig"
)

// TestOverlay: a mount is the upper layer of an overlayfs, which carries a second one.
func TestOverlay(t *testing.T) {
	mnt := rig.Start(t, rig.Options{Trash: time.Hour}).Mount(t)
	cmd := exec.Command("unshare", "-m", "sh", "-exc", `
		mkdir lower lower/dir empty first second "$0/upper" "$0/work"
		mount -t overlay o -o lowerdir=lower:empty first || exit 77
		umount first
		for name in moved removed changed dir/file; do echo $name >lower/$name; done
		mount -t overlay o -o "lowerdir=lower,upperdir=$0/upper,workdir=$0/work" first
		(cd first; mv moved new; rm -r removed dir; mkdir dir; echo more >>changed)
		test -c "$0/upper/moved"
		umount first
		mount -t overlay o -o "lowerdir=lower,upperdir=$0/upper,workdir=$0/work" first
		mount -t overlay o -o lowerdir=first:empty second
		cd second
		test "$(echo * $(ls dir) $(cat new changed))" = "changed dir new moved changed more"`, mnt)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() == 77 {
		t.Skipf("no overlayfs: %s", out)
	} else if err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
