package system

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/testbed"
)

// beside runs a tool that is configured for this cluster, as on a host that may have another cluster mounted on the
// path in args.
func (c *cluster) beside(program string, args ...string) (string, error) {
	cmd := exec.CommandContext(c.t.Context(), program, args...)
	cmd.Env = append(os.Environ(), "XDG_RUNTIME_DIR="+c.t.TempDir(), // hides the running clusters of 'varve up'
		"VARVE_CLUSTER_MASTERS="+c.status().Masters[0].Addr, "VARVE_CLUSTER_KEY_FILE="+filepath.Join(c.Dir, "cluster.key"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// wantGoals checks the goal of /d in both clusters, each asked by its own configuration.
func wantGoals(t *testing.T, when string, a *cluster, goalA string, b *cluster, goalB string) {
	t.Helper()
	for _, x := range []struct {
		c    *cluster
		goal string
	}{{a, goalA}, {b, goalB}} {
		if out := x.c.varve("goal", "get", "varve:/d"); out != "varve:/d: "+x.goal+"\n" {
			t.Errorf("%s: %swant goal %s", when, out, x.goal)
		}
	}
}

// TestToolsBesideAnotherCluster: a path belongs to the cluster that is mounted there, whatever cluster the
// configuration names; the other one, with the same inode numbers, is never changed.
func TestToolsBesideAnotherCluster(t *testing.T) {
	a, b := start(t, "--servers", "1", "--goal", "1"), start(t, "--servers", "1", "--goal", "1")
	path := filepath.Join(b.mnt, "d")
	for _, c := range []*cluster{a, b} {
		if err := os.Mkdir(filepath.Join(c.mnt, "d"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := a.beside(program, "goal", "set", "3", path); err != nil {
		t.Fatalf("goal set: %v\n%s", err, out)
	}
	wantGoals(t, "a path alone", a, "1", b, "3")

	other := a.Config()
	out, err := a.beside(program, "goal", "set", "--config", other, "4", path)
	if err == nil || !strings.Contains(out, "it is of cluster") {
		t.Errorf("goal set with the configuration of another cluster: %v\n%s", err, out)
	}
	b.varve("goal", "set", "5", path)
	wantGoals(t, "with --config", a, "1", b, "5")

	out, err = a.beside(program, "goal", "get", "/none", path, "/proc/self")
	if err == nil || !strings.Contains(out, path+": 5\n") || !strings.Contains(out, "/none: no such file") || !strings.Contains(out, "not on a Varve mount but on /proc") {
		t.Errorf("one good path of three: %v\n%s", err, out)
	}
}

// TestToolsOnOlderMount: for an older mount that does not answer tools, a tool asks the configured master, but only if
// the mount belongs to that cluster.
func TestToolsOnOlderMount(t *testing.T) {
	a, b := start(t, "--servers", "1", "--goal", "1"), start(t, "--servers", "1", "--goal", "1")
	older := buildDeaf(t)
	dirs := map[*cluster]string{}
	for _, c := range []*cluster{a, b} {
		dirs[c] = t.TempDir()
		if out, err := exec.Command(older, "mount", "--config", c.Config(), dirs[c]).CombinedOutput(); err != nil {
			t.Fatalf("mount: %v\n%s", err, out)
		}
		t.Cleanup(func() { c.unmount(dirs[c]) })
		if err := os.Mkdir(filepath.Join(dirs[c], "d"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := a.beside(program, "goal", "set", "3", filepath.Join(dirs[a], "d")); err != nil {
		t.Errorf("a mount of the configured cluster: %v\n%s", err, out)
	}
	for _, args := range [][]string{
		{"goal", "set", "4", filepath.Join(dirs[b], "d")},
		{"goal", "set", "--config", a.Config(), "4", filepath.Join(dirs[b], "d")},
	} {
		if out, err := a.beside(program, args...); err == nil || !strings.Contains(out, "earlier version") {
			t.Errorf("varve %q on a mount of another cluster: %v\n%s", args, err, out)
		}
	}
	wantGoals(t, "older mounts", a, "3", b, "1")
}

// buildDeaf builds a varve whose mounts know no ioctl.
func buildDeaf(t *testing.T) string {
	t.Helper()
	const ioctl = "../../../fuse/ioctl.go"
	source, err := os.ReadFile(ioctl)
	if err != nil {
		t.Fatal(err)
	}
	deaf := bytes.Replace(source, []byte("in.Cmd != wire.ToolIoctl"), []byte("in.Cmd != 0"), 1)
	if bytes.Equal(deaf, source) {
		t.Fatalf("%s has changed: make this test's change fit", ioctl)
	}
	dir := t.TempDir()
	real, err := filepath.Abs(ioctl)
	if err != nil {
		t.Fatal(err)
	}
	changed, overlay := filepath.Join(dir, "ioctl.go"), filepath.Join(dir, "overlay.json")
	for name, text := range map[string][]byte{changed: deaf, overlay: fmt.Appendf(nil, `{"Replace": {%q: %q}}`, real, changed)} {
		if err := os.WriteFile(name, text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return testbed.Build(t, testbed.Source, "./cmd/varve", "deaf/varve", "-overlay", overlay)
}

// TestToolsInContainer: an ordinary user needs no more than the mount, in a root directory that has nothing else:
// no configuration, no key, no /proc.
func TestToolsInContainer(t *testing.T) {
	c := start(t, "--servers", "1", "--goal", "1")
	root, err := os.MkdirTemp("", "varve-root-") // only root may enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	data := filepath.Join(root, "data")
	binary, err := os.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	const user = 12345
	for _, err := range []error{
		os.WriteFile(filepath.Join(root, "varve"), binary, 0o755),
		os.Chmod(root, 0o755), os.Mkdir(data, 0o755),
		os.Mkdir(filepath.Join(c.mnt, "home"), 0o755), os.Chown(filepath.Join(c.mnt, "home"), user, user),
		os.WriteFile(filepath.Join(c.mnt, "home", "mine"), []byte("x"), 0), os.Chown(filepath.Join(c.mnt, "home", "mine"), user, user),
		os.WriteFile(filepath.Join(c.mnt, "home", "roots"), []byte("x"), 0o644),
		syscall.Mount(c.mnt, data, "", syscall.MS_BIND, ""),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { _ = syscall.Unmount(data, 0) })
	run := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "/varve", args...)
		cmd.Dir, cmd.Env = "/data/home", []string{}
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Chroot: root, Credential: &syscall.Credential{Uid: user, Gid: user}, Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
		}
		cmd.WaitDelay = latency.Hang
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := run("goal", "set", "2", "mine"); err != nil { // a file that the user may not even read
		t.Errorf("his own file: %v\n%s", err, out)
	}
	if out, err := run("goal", "set", "2", "roots"); err == nil || !strings.Contains(out, "not permitted") {
		t.Errorf("root's file: %v\n%s", err, out)
	}
	if out, err := run("goal", "set", "-r", "3", "."); err != nil || !strings.Contains(out, "permission denied:           1\n") {
		t.Errorf("all below: %v\n%s", err, out)
	}
	if out, err := run("goal", "get", ".", "mine", "roots"); err != nil || out != ".: 3\nmine: 3\nroots: 1\n" {
		t.Errorf("goals: %v\n%s", err, out)
	}
}
