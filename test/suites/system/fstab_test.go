package system

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

// helpers gives a host the links by which mount(8) and umount(8) find the program, and lines in its fstab.
func (m machine) helpers(fstab ...string) {
	m.t.Helper()
	needTool(m.t, "mount", "umount", "findmnt")
	if err := os.WriteFile(m.Root()+"/etc/fstab", []byte(strings.Join(fstab, "\n")+"\n"), 0o644); err != nil {
		m.t.Fatal(err)
	}
	m.sh(fmt.Sprintf(`sbin=$(readlink -f /sbin); mkdir -p /run/own; mount -t tmpfs own /run/own; mkdir /run/own/upper /run/own/work
		mount -t overlay sbin -o lowerdir=$sbin,upperdir=/run/own/upper,workdir=/run/own/work $sbin
		for name in mount.varve mount.fuse.varve umount.fuse.varve; do ln -sf %s $sbin/$name; done`, program))
}

// fails runs a script that must fail, and returns its output.
func (m machine) fails(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	if err == nil {
		m.t.Errorf("%s: it does not fail:\n%s", script, out)
	}
	return out
}

// TestFstab: a line of fstab is mounted once, made read-only and writable again, and unmounted, by mount(8) and
// umount(8).
func TestFstab(t *testing.T) {
	a, b, _ := machines(t)
	a.daemon("master")
	a.daemon("chunkd")
	a.await(1)
	b.helpers("mfs#10.77.2.1,10.77.2.9:9421:/ /mnt/varve varve defaults,noatime,_netdev,nofail,x-systemd.automount,mfspreflabels=A 0 0",
		"mfs#10.77.2.1:/ /mnt/meta varve noauto,mfsmeta 0 0", "10.77.2.1:/d /mnt/sub varve noauto,suid,dev 0 0")
	b.sh("mkdir -p /mnt/varve /mnt/sub /mnt/meta; mount /mnt/meta; test -d /mnt/meta/trash/undel; umount /mnt/meta; mount -a -t varve; mount -a -t varve; echo text >/mnt/varve/f; mkdir /mnt/varve/d")
	if out := b.sh("findmnt -n -o SOURCE,FSTYPE /mnt/varve"); strings.Join(strings.Fields(out), " ") != "mfs#10.77.2.1,10.77.2.9:9421:/ fuse.varve" {
		t.Errorf("mounted as %s", out)
	}
	b.sh("mount -o remount,ro /mnt/varve; grep text /mnt/varve/f")
	if out := b.fails("touch /mnt/varve/f"); !strings.Contains(out, "Read-only") {
		t.Error(out)
	}
	b.sh("mount -o remount,rw /mnt/varve; touch /mnt/varve/f; umount /mnt/varve")

	// mount(8) does not pass suid and dev on.
	for mount, want := range map[string]string{
		"mount /mnt/sub":                              "rw,relatime",
		"mount -o nodev /mnt/sub":                     "rw,nodev,relatime",
		"mount 10.77.2.1:/ /mnt/sub -t varve -o suid": "rw,nodev,relatime",
		"mount -t varve 10.77.2.1:/d /mnt/sub":        "rw,nosuid,nodev,relatime",
		"mount -t varve -o noexec 10.77.2.1:/ /mnt/sub; mount -t varve -o remount,dev,exec 10.77.2.1:/ /mnt/sub": "rw,nosuid,relatime",
	} {
		if out := b.sh(mount + "; findmnt -n -o VFS-OPTIONS /mnt/sub; umount /mnt/sub"); strings.TrimSpace(out) != want {
			t.Errorf("%s: %s, want %s", mount, out, want)
		}
	}

	// After a remount from read-only to writable, both the mount and the master must allow writes.
	b.sh("mount -r -t varve 10.77.2.1:/d /mnt/sub; findmnt -n -O ro /mnt/sub; mount -o remount,rw /mnt/sub; echo more >/mnt/sub/g; umount /mnt/sub")
	b.sh("mount -t fuse.varve 10.77.2.1:/d /mnt/sub; grep more /mnt/sub/g")
	if out := b.fails("mount -t varve 10.77.2.1:/ /mnt/sub"); !strings.Contains(out, "is mounted there") {
		t.Error("mounted twice: ", out)
	}
	b.sh("umount /mnt/sub; mount -t tmpfs empty /mnt/sub; mount -t varve 10.77.2.1:/d /mnt/sub; grep more /mnt/sub/g; umount /mnt/sub; umount /mnt/sub")
	if out := b.fails("mount -t varve 10.77.2.1:/ /mnt/sub -o mfspassword=x"); !strings.Contains(out, "no exports are loaded") {
		t.Error("with a password: ", out)
	}
	if out := b.sh("mount -v -t varve 10.77.2.1:/ /mnt/sub -o mfspreflabels=A 2>&1; umount /mnt/sub"); !strings.Contains(out, "no effect of mount option mfspreflabels=A: ") {
		t.Error("nothing is said of a hint: ", out)
	}
}

// TestMountBeforeMasters: with mfsdelayedinit a machine boots although no master is up. Calls on the mount wait. umount
// does not wait, nor does it after the masters have gone down again.
func TestMountBeforeMasters(t *testing.T) {
	a, b, _ := machines(t)
	b.helpers("10.77.2.1:/ /mnt/varve varve mfsdelayedinit,_netdev 0 0")
	b.sh("mkdir /mnt/varve; mount /mnt/varve; findmnt /mnt/varve; umount /mnt/varve; mount /mnt/varve")
	wrote := make(chan error, 1)
	go func() {
		_, err := b.try("echo text >/mnt/varve/f")
		wrote <- err
	}()
	b.sh("timeout 1 ls /mnt/varve && exit 1 || [ $? = 124 ]") // the waiting call can be killed
	select {
	case err := <-wrote:
		t.Fatalf("written without a master: %v", err)
	default:
	}
	kill := a.daemon("master")
	a.daemon("chunkd")
	if err := <-wrote; err != nil {
		t.Error(err)
	}
	b.sh("sync -f /mnt/varve/f; grep text /mnt/varve/f")
	kill()
	_, err := b.RunFor(latency.Bound(30*time.Second), "umount", "/mnt/varve")
	b.c.must(err)
}

// TestMountGivesUp: a mount ends when its retries are used up, and a background mount ends when the master refuses it.
func TestMountGivesUp(t *testing.T) {
	a, b, _ := machines(t)
	b.sh("mkdir /mnt/varve")
	if out := b.fails(program + " mount -o retry=0 /mnt/varve"); !strings.Contains(out, "connect to 10.77.2.1:9421") {
		t.Error(out)
	}
	a.daemon("master")
	a.status("nothing", func(*wire.Status) bool { return true })
	b.sh(program + " mount -o bg 10.77.2.1:/none /mnt/varve")
	b.sh("until ! findmnt /mnt/varve; do sleep 0.05; done")
}

// TestAutofs: an automounter mounts at the first access, and unmounts after a while without any.
func TestAutofs(t *testing.T) {
	if os.Getenv("VARVE_AUTOFS") == "" {
		t.Skip("make test-autofs runs it")
	}
	needTool(t, "automount")
	if kinds, err := os.ReadFile("/proc/filesystems"); err != nil || !strings.Contains(string(kinds), "\tautofs\n") {
		t.Fatal("this kernel has no autofs, or has not loaded it: modprobe autofs4")
	}
	a, b, _ := machines(t)
	a.daemon("master")
	a.await(0)
	b.helpers()
	b.sh(`echo '/mnt/auto /etc/auto.varve --timeout=1' >/etc/auto.master; echo 'all -fstype=varve,noatime 10.77.2.1:/' >/etc/auto.varve
		mkdir /mnt/auto; automount --pid-file /run/automount.pid; until [ -s /run/automount.pid ]; do sleep 0.05; done
		echo text >/mnt/auto/all/f; findmnt -t fuse.varve /mnt/auto/all
		while findmnt -t fuse.varve; do sleep 0.1; done
		grep text /mnt/auto/all/f; kill $(cat /run/automount.pid)`)
}

// TestOrdinaryUser: an unprivileged user mounts through fusermount3, which parses option values in its own way.
func TestOrdinaryUser(t *testing.T) {
	needTool(t, "fusermount3", "setpriv")
	a, b, _ := machines(t)
	a.daemon("master")
	a.await(0)
	b.sh(`mkdir /run/joe; mount -t tmpfs user /run/joe; cd /run/joe; mknod -m 666 fuse c 10 229; mount --bind fuse /dev/fuse
		mkdir "mnt, 1" state; cp ` + program + ` varve; cp /etc/varve/cluster.key key; printf '[cluster]\nkey-file = "/run/joe/key"\n[mount]\nstate = "/run/joe/state"\n' >varve.toml
		chown -R 65534 .`)
	as := "cd /run/joe; setpriv --reuid 65534 --regid 65534 --clear-groups "
	for _, option := range []string{"", `-o 'fsname=größe \\ 1\,2'`} {
		b.sh(as + "./varve mount --config varve.toml " + option + " '10.77.2.1,10.77.2.9' 'mnt, 1'")
		out := b.sh("findmnt -n -o SOURCE '/run/joe/mnt, 1'")
		if want := map[string]string{"": "varve#10.77.2.1:9421,10.77.2.9:9421"}[option]; want != "" && strings.TrimSpace(out) != want {
			t.Errorf("mounted as %s", out)
		} else if want == "" && !strings.HasPrefix(out, "größe") {
			t.Errorf("mounted as %s", out)
		}
		b.sh(as + "./varve mount --reload 'mnt, 1'")
		b.sh(as + "fusermount3 -u 'mnt, 1'")
	}
}

// TestLeavesLate: the mount's process stays in its caller's process group until it has mounted, since an automounter
// lets only its own group reach the mount point. Then it leaves the group and the working directory.
func TestLeavesLate(t *testing.T) {
	a, b, _ := machines(t)
	b.sh(`mkdir /mnt/varve
		group() { cut -d ' ' -f 5 /proc/$1/stat; }
		child() { sed -n "s/^\\([0-9]*\\) ([^)]*) . $1 .*/\\1/p" /proc/[0-9]*/stat 2>/dev/null || true; }
		` + program + ` mount -o retry=1 /mnt/varve & parent=$!
		# Before the worker, Go starts a short-lived child with one thread, to probe the kernel.
		until child=$(child $parent); [ -n "$child" ] && [ $(ls "/proc/$child/task" 2>/dev/null | wc -l) -gt 1 ]; do sleep 0.02; done
		[ $(group $child) = $(group $parent) ]
		kill $child; ! wait $parent`)
	a.daemon("master")
	b.mount()
	b.sh(`for exe in /proc/[0-9]*/exe; do
			[ "$(readlink $exe)" = ` + program + ` ] || continue
			pid=$(basename $(dirname $exe)); found=1
			[ $(cut -d ' ' -f 5 /proc/$pid/stat) = $pid ]; [ $(readlink /proc/$pid/cwd) = / ]
		done; [ $found = 1 ]`)
}
