package system

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/fuse"
	"github.com/varvefs/varve/test/rig/seeds"
)

// second mounts the cluster once more, until unmount is called or the test ends.
func (c *cluster) second(args ...string) string {
	c.t.Helper()
	dir := filepath.Join(c.t.TempDir(), "second")
	c.must(c.Mount(nil, dir, args...))
	c.t.Cleanup(func() { c.unmount(dir) })
	return dir
}

func (c *cluster) unmount(dir string) {
	c.t.Helper()
	c.must(c.Unmount(dir))
}

// mountOf returns the PID of the worker that serves dir.
func (c *cluster) mountOf(dir string) int {
	c.t.Helper()
	for _, pid := range c.Processes(dir) {
		env, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
		if bytes.Contains(env, []byte("VARVE_MOUNT_WORKER=")) && !fuse.Ended(pid) {
			return pid
		}
	}
	c.t.Fatalf("no process serves %s", dir)
	return 0
}

// TestTwoMounts: what is done on one mount is seen on the other at once.
func TestTwoMounts(t *testing.T) {
	needTool(t, "flock")
	c := start(t)
	words := fmt.Sprintf("O=%s N=%d", c.second(), seeds.Count(12, 50))
	c.sh(words + `
		ls $M $O; test ! -e $O/a
		for i in $(seq $N); do echo $i > $M/a; grep -qx $i $O/a; echo $i.$i >> $O/a; test "$(tail -1 $M/a)" = $i.$i; done
		mv $M/a $O/b; test ! -e $M/a; test -e $M/b; test ! -e $O/a
		rm $O/b; test ! -e $M/b
		mkdir $M/d; touch $O/d/x; test "$(ls $M/d)" = x; chmod 600 $M/d/x; test "$(stat -c %a $O/d/x)" = 600
		ln $M/d/x $M/d/y; test "$(stat -c %h $O/d/x)" = 2
		exec 9> $M/lock; flock -n 9; fails flock -n $O/lock true; exec 9>&-; flock -n $O/lock true`)
	c.sh(words + `
		for m in $M $M $M $M $O $O $O $O; do n=$((${n:-0}+1)); (for i in $(seq $((4*N))); do echo "$n $i" >> $m/log; done) & done; wait
		test $(wc -l < $M/log) = $((32*N)); test $(sort -u $O/log | wc -l) = $((32*N))`)
}

// TestMountOfNewDirectory: a directory can be mounted as soon as mkdir has returned.
func TestMountOfNewDirectory(t *testing.T) {
	c := start(t)
	f, err := conf.Load(c.Config(), nil)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	t.Cleanup(func() { c.unmount(dir) })
	for i := range seeds.Count(5, 20) {
		path := fmt.Sprintf("/new/%d/in", i)
		c.sh("mkdir -p $M" + path + "; touch $M" + path + "/a")
		c.varve("mount", f.Cluster.Masters[0]+":"+path, dir)
		c.sh("test -e " + dir + "/a")
		c.unmount(dir)
	}
}

// TestMountHelper: called as mount(8) calls mount.TYPE, the binary mounts, and the
// mount has the name that the line of fstab has.
func TestMountHelper(t *testing.T) {
	c := start(t)
	f, err := conf.Load(c.Config(), nil)
	if err != nil {
		t.Fatal(err)
	}
	c.sh("mkdir $M/sub; echo here > $M/sub/a")
	dir, source := filepath.Join(t.TempDir(), "dir"), f.Cluster.Masters[0]+":/sub"
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	helper := exec.Command(program)
	helper.Args = []string{"/sbin/mount.varve", source, dir, "-v", "-o", "rw,noexec,_netdev", "--config", c.Config()}
	if out, err := helper.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { c.unmount(dir) })
	c.sh("D=" + dir + " S=" + source + `
		grep -qx here $D/a
		grep -q "^$S $D fuse.varve rw,nosuid,nodev,noexec" /proc/mounts`)
}
