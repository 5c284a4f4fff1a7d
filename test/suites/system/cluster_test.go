package system

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// program is the path of the varve binary with which clusters are started.
var program string

// slow are the tests that take longest, mostly by waiting.
var slow = []string{
	"TestHealthChecks", "TestFull", "TestPrometheus", "TestNeverReached", "TestReleasedTrash", "TestKillWaiting",
	"TestMaintenance", "TestSick", "TestLittleMemory", "TestPrograms", "TestMooseFSTools", "TestMirrorCommands",
	"TestDayAfterAPowerCut",
	"TestClusterNetwork", "TestStalledLeader",
}

// Each test has a process of its own, and may change the environment and the variables of this package.
func TestMain(m *testing.M) {
	if call, dir, ok := strings.Cut(os.Getenv(waiterEnv), " "); ok {
		waits(call, dir)
		return
	}
	if os.Getenv(oldKernelEnv) != "" {
		panic(execOnLinux310(os.Args[1:]))
	}
	program = testbed.Program()
	os.Exit(testbed.Main(m, slow...))
}

// needTool fails a test that could mount if a program is not installed.
func needTool(t *testing.T, names ...string) {
	t.Helper()
	process.NeedFuse(t)
	process.Need(t, names...)
}

// pace sleeps between two steps of a background load. In a soak it does not sleep.
func pace(d time.Duration) { time.Sleep(time.Duration(seeds.Count(int(d), 0))) }

// cluster is a cluster of the testbed whose errors fail a test.
type cluster struct {
	*testbed.Cluster
	t    *testing.T
	mnt  string   // where 'varve up' mounts it
	args []string // of 'varve up'
}

// newCluster makes a cluster without starting it. Whatever runs in it is stopped when the test ends.
func newCluster(t *testing.T, args ...string) *cluster {
	t.Helper()
	process.NeedFuse(t)
	bed := &testbed.Cluster{Program: program, Dir: filepath.Join(t.TempDir(), "state")}
	if program == testbed.Program() {
		bed.Env = testbed.SmallSegments()
	}
	c := &cluster{bed, t, filepath.Join(t.TempDir(), "mnt"), args}
	c.must(os.Mkdir(c.Dir, 0o700))
	// Not the usual ports: only another 'varve up' heeds the claims on those.
	own := fmt.Appendf(nil, `{"clients": %q, "chunkservers": %q, "http": %q}`, ports.Free(t), ports.Free(t), ports.Free(t))
	c.must(os.WriteFile(filepath.Join(c.Dir, "ports.json"), own, 0o600))
	t.Cleanup(func() {
		if c.Supervisor != nil {
			c.down()
		}
		if c.Close(); t.Failed() {
			t.Log(c.Logs())
		}
	})
	return c
}

// start runs 'varve up' in a new directory until the test ends.
func start(t *testing.T, args ...string) *cluster {
	t.Helper()
	c := newCluster(t, args...)
	c.up()
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// up starts the cluster on its directory.
func (c *cluster) up() {
	c.t.Helper()
	c.must(c.Up(append([]string{"--mount", c.mnt}, c.args...)...))
}

// down stops the cluster as Ctrl-C does and checks that nothing is left.
func (c *cluster) down() {
	c.t.Helper()
	if err := c.Down(); err != nil {
		c.t.Error(err)
	}
	if testbed.Mounted(c.mnt) {
		c.t.Errorf("%s is still mounted", c.mnt)
		_ = syscall.Unmount(c.mnt, syscall.MNT_DETACH)
	}
}

// background starts a command with the log NAME.log, and kills it when the test ends.
func (c *cluster) background(name string, command ...string) *process.Process {
	c.t.Helper()
	p, err := c.Background(nil, name, exec.Command(command[0], command[1:]...))
	c.must(err)
	c.t.Cleanup(p.Kill)
	return p
}

// kill sends SIGKILL to a daemon, and returns when it is gone. If the daemon is still down from an earlier kill, it
// first waits for the restart.
func (c *cluster) kill(role string) {
	c.t.Helper()
	c.until(time.Minute, "there is a process "+role+" to kill", func() bool { return len(c.Processes(role)) > 0 })
	c.must(c.Kill(role))
}

// killAll sends SIGKILL to everything at once.
func (c *cluster) killAll() { c.must(c.Kill("")) }

// until waits for something that takes no longer than limit on an idle machine.
func (c *cluster) until(limit time.Duration, what string, cond func() bool) {
	c.t.Helper()
	c.must(c.Await(limit, what, cond))
}

// varve runs a tool on the cluster and gives its output.
func (c *cluster) varve(args ...string) string {
	c.t.Helper()
	out, err := c.try(args...)
	c.must(err)
	return out
}

func (c *cluster) try(args ...string) (string, error) { return c.Tool(nil, args...) }

// status returns the leader's status. It retries, since on a loaded machine an election can come at any time.
func (c *cluster) status() (st *wire.Status) {
	c.t.Helper()
	c.must(c.AwaitStatus(nil, 0, "a master leads", func(s *wire.Status) bool { st = s; return true }))
	return st
}

// healed waits until every chunk has its copies.
func (c *cluster) healed(patience time.Duration) {
	c.t.Helper()
	c.until(patience, "all chunks have their copies", func() bool {
		st := c.status()
		return st.Chunks.UnderGoal == 0 && st.Chunks.Missing == 0 && st.Chunks.Replicating == 0
	})
}

// shellWords begins every script. It defines "fails COMMAND", which ends the script if COMMAND succeeds; "! COMMAND"
// never would. It also makes grep read all its input, so that SIGPIPE does not kill the writer.
const shellWords = `trap 'echo "this failed: $BASH_COMMAND" >&2' ERR
fails() { ! "$@"; }
grep() { command grep "$@" && cat > /dev/null; }
`

// sh runs a shell script in the mount with $M as the mount point.
func (c *cluster) sh(script string) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", shellWords+script)
	cmd.Dir = "/"
	cmd.Env = append(os.Environ(), "M="+c.mnt, "LC_ALL=C")
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s\n%v\n%s", script, err, out)
	}
	return string(out)
}

// stop sends SIGSTOP to the processes of a role, as if their hosts were gone. It waits until all their threads have
// stopped.
func (c *cluster) stop(role string) []int {
	c.t.Helper()
	pids := c.Processes(role)
	for _, pid := range pids {
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
			c.t.Fatal(err)
		}
		c.t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGCONT) })
		c.until(time.Minute, role+" stands still", func() bool { return standsStill(pid) })
	}
	return pids
}

// standsStill reports whether all threads of a process are stopped.
func standsStill(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	for _, name := range threads {
		if b, err := os.ReadFile(name); err == nil && !bytes.Contains(b, []byte("State:\tT")) {
			return false
		}
	}
	return true
}
