package gateways

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// Each test has a process, a mount namespace and a PID namespace of its own. They run in turn, and share the ports.
func TestMain(m *testing.M) {
	if os.Args[0] == withoutFtruncate {
		panic(execWithoutFtruncate(os.Args[1:]))
	}
	if os.Getenv("VARVE_GATEWAYS") == "" {
		return
	}
	links, _ := net.Interfaces()
	for _, link := range links {
		if link.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp {
			fmt.Fprintf(os.Stderr, "the clients could reach a network by %s; run 'make test-gateways'\n", link.Name)
			os.Exit(1)
		}
	}
	os.Exit(testbed.Main(m))
}

// site is a cluster of three voters and three chunkservers. Its errors fail a test.
type site struct {
	*testbed.Cluster
	t    *testing.T
	work string // where scripts run; every user may enter it
	mnt  string // a mount with the cluster key and no options
}

// startSite runs the cluster until the test ends.
func startSite(t *testing.T) *site {
	t.Helper()
	process.NeedFuse(t)
	work, err := os.MkdirTemp("", "site")
	bed := &testbed.Cluster{Program: testbed.Program(), Dir: filepath.Join(work, "state"), Env: testbed.SmallSegments()}
	s := &site{bed, t, work, filepath.Join(work, "mnt")}
	s.must(err)
	s.must(os.Chmod(work, 0o755))
	t.Cleanup(func() {
		if s.Close(); t.Failed() {
			t.Log(s.Logs())
		}
	})
	s.up()
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) up() {
	s.t.Helper()
	s.must(s.Up("--ha", "--mount", s.mnt))
}

// background starts a command with the log NAME.log, and kills it when the test ends.
func (s *site) background(name string, cmd *exec.Cmd) *process.Process {
	s.t.Helper()
	p, err := s.Background(nil, name, cmd)
	s.must(err)
	s.t.Cleanup(p.Kill)
	return p
}

// mount mounts work/NAME with further arguments, as another host would: with a state of its own.
func (s *site) mount(name string, args ...string) (dir string) {
	s.t.Helper()
	dir = filepath.Join(s.work, name)
	state, err := os.MkdirTemp(s.work, name+"-state")
	s.must(err)
	s.must(os.MkdirAll(dir, 0o755))
	args = append([]string{"mount", "--foreground", "--config", s.Config(), "--state", state, dir}, args...)
	s.must(s.background(name, exec.Command(s.Program, args...)).AwaitLog("msg=mounted"))
	s.t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_FORCE|syscall.MNT_DETACH) })
	return dir
}

// reload replaces the worker of a mount.
func (s *site) reload(dir string) {
	s.t.Helper()
	s.sh("command varve mount --reload " + dir)
}

// leader waits until a master leads and the other voters have caught up.
func (s *site) leader() (lead wire.MasterStatus) {
	s.t.Helper()
	s.must(s.AwaitStatus(nil, time.Minute, "a master leads and the others follow", func(st *wire.Status) bool {
		lead = wire.MasterStatus{}
		for _, m := range st.Masters {
			if m.Down || m.Lag == nil || *m.Lag >= 100 || m.Role == "unknown" {
				return false
			}
			if m.Role == "leader" {
				lead = m
			}
		}
		return len(st.Masters) == 3 && lead.Pid != 0
	}))
	return lead
}

// failover kills the leader, and waits for the next one.
func (s *site) failover() {
	s.t.Helper()
	old := s.leader()
	s.must(syscall.Kill(old.Pid, syscall.SIGKILL))
	s.must(s.Await(time.Minute, "another master leads", func() bool { return s.leader().Epoch > old.Epoch }))
}

// script returns a bash command that runs in s.work. There varve is configured for the cluster, and $M is s.mnt. "fails
// COMMAND" ends the script if COMMAND succeeds.
func (s *site) script(ctx context.Context, text string) *exec.Cmd {
	const words = `trap 'echo "this failed: $BASH_COMMAND" >&2' ERR; fails() { ! "$@"; }
		varve() { command varve "$@" --config "$CONFIG"; }` + "\n"
	cmd := exec.CommandContext(ctx, "bash", "-Eeuo", "pipefail", "-c", words+text)
	cmd.Dir = s.work
	cmd.Env = append(os.Environ(), "M="+s.mnt, "LC_ALL=C", "HOME="+s.work, "CONFIG="+s.Config(),
		"PATH="+filepath.Dir(s.Program)+":/usr/sbin:/usr/bin:/sbin:/bin")
	return cmd
}

// sh runs a script, and returns what it has printed.
func (s *site) sh(text string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Minute)
	defer cancel()
	out, err := s.script(ctx, text).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s\n%v\n%s", text, err, out)
	}
	return string(out)
}

// recipe returns the first code block that contains word, on a page of the manual such as operating/nfs.md.
func recipe(t *testing.T, page, word string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(testbed.Source, "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	for i, block := range strings.Split(string(text), "```") {
		if _, code, _ := strings.Cut(block, "\n"); i%2 == 1 && strings.Contains(code, word) {
			return code
		}
	}
	t.Fatalf("%s has no block with %q", page, word)
	return ""
}
