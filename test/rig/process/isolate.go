package process

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
)

// isolatedVariable marks a process that Isolate has started.
const isolatedVariable = "VARVE_TEST_ISOLATED"

// verdict matches the final PASS or FAIL line in the output of a test binary.
var verdict = regexp.MustCompile("(?m)^\x16?(PASS|FAIL)\n")

// Isolate replaces m.Run. It runs each test in a process of its own, -parallel of them at a time, or one at a time
// where latency is enforced. The tests named in slow begin first; since they mostly wait, 50% more of them run at a
// time. Each test has its own temporary directory and, for root, its own mount and PID namespaces, so that it leaves
// nothing behind.
//
// t.Parallel cannot do that. Every process that one test starts would inherit the files that another has open on a
// mount, and hang in closing them if that mount is stopped. Every new mount namespace would keep all mounts alive.
func Isolate(m *testing.M, slow ...string) int {
	flag.Parse()
	if os.Getenv(isolatedVariable) != "" || option("list") != "" {
		return m.Run()
	}
	begun, names := time.Now(), chosen(option("run"))
	if len(names) == 0 {
		return m.Run() // reports that no test matches, or that the pattern is invalid
	}
	timeout, _ := time.ParseDuration(option("timeout"))
	rank := func(name string) uint { return uint(slices.Index(slow, name)) }
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	atOnce, _ := strconv.Atoi(option("parallel"))
	if latency.Enforced() {
		atOnce = 1
	}
	var (
		all   sync.WaitGroup
		turns = make(chan struct{}, max(1, atOnce))
		extra = make(chan struct{}, max(0, atOnce/2))
		mu    sync.Mutex // guards the output and code
		code  int
	)
	for _, name := range names {
		if !slices.Contains(slow, name) {
			extra = nil
		}
		turn := turns
		select {
		case turns <- struct{}{}:
		case extra <- struct{}{}:
			turn = extra
		}
		all.Go(func() {
			// Select this test by skipping the others, because the pattern of -run may also select subtests.
			others := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == name })
			skip := strings.TrimSuffix("^("+strings.Join(others, "|")+")$|"+option("skip"), "|")
			left := min(timeout, max(time.Millisecond, timeout-time.Since(begun)))
			out, err := runIsolated(name, len(others) == 0, "-test.skip="+skip, "-test.timeout="+left.String())
			<-turn
			mu.Lock()
			defer mu.Unlock()
			if fmt.Print(verdict.ReplaceAllString(out, "")); err != nil {
				fmt.Printf("%s: %v\n", name, err)
				code = 1
			}
		})
	}
	all.Wait()
	return code
}

// chosen lists the top-level tests that a pattern of -run matches. It cuts each alternative at its first slash.
func chosen(pattern string) []string {
	var top strings.Builder
	depth, below := 0, false
	for _, r := range pattern {
		switch {
		case r == '(' || r == '[':
			depth++
		case r == ')' || r == ']':
			depth--
		case depth == 0 && (r == '/' || r == '|'):
			below = r == '/'
		}
		if !below {
			top.WriteRune(r)
		}
	}
	list, _ := exec.Command(os.Args[0], "-test.list", cmp.Or(top.String(), ".")).Output()
	return slices.DeleteFunc(strings.Fields(string(list)), func(name string) bool { return strings.HasPrefix(name, "Benchmark") })
}

func option(name string) string { return flag.Lookup("test." + name).Value.String() }

// firstProcess is the script that runs as PID 1 in a test's namespaces: it reaps orphans, and all processes end with
// it. It unmounts the namespace's copies of other tests' mounts, which would keep those mounts' processes from ending.
const firstProcess = `mount -t proc proc /proc || exit
while read -r _ dir type _; do case $type:$dir in fuse*:"${TMPDIR%/*}"/*) echo "$dir"; esac; done </proc/mounts |
	xargs -r umount -cil 2>/dev/null
"$@"; exit`

func inNamespaces(args ...string) *exec.Cmd {
	cmd := exec.Command("sh", append([]string{"-c", firstProcess, "sh"}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL,
	}
	return cmd
}

var haveNamespaces = sync.OnceValue(func() bool { return inNamespaces("true").Run() == nil })

// runIsolated runs a test in a new process, and returns its output. If live is set, it prints the output instead.
func runIsolated(name string, live bool, flags ...string) (string, error) {
	dir, err := os.MkdirTemp("", "varve")
	if err = errors.Join(err, os.Chmod(dir, 0o777|os.ModeSticky)); err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	args := append(slices.Concat(os.Args, flags), "-test.testlogfile=")
	cmd := exec.Command(args[0], args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if haveNamespaces() {
		cmd = inNamespaces(args...)
	}
	// Tools find the running clusters of 'varve up' in XDG_RUNTIME_DIR. Daemons collect garbage as they do at a site.
	cmd.Env = append(os.Environ(), isolatedVariable+"=1", "TMPDIR="+dir, "XDG_RUNTIME_DIR="+dir, "GOGC=")
	var out strings.Builder
	if cmd.Stdout, cmd.Stderr = &out, &out; live {
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	}
	if err = cmd.Run(); cmd.ProcessState != nil && testing.Verbose() {
		used := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		fmt.Fprintf(&out, "%s has used %.1f s of processor time\n", name, used.Seconds())
	}
	return out.String(), err
}

// Need fails the test if a program is not installed.
func Need(t testing.TB, programs ...string) {
	t.Helper()
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			t.Fatalf("%s is not installed; 'make needs', as root, installs the programs of 'make test'", name)
		}
	}
}

// NeedFuse skips the test where nothing can be mounted.
func NeedFuse(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting needs root")
	}
	f, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		t.Skip(err)
	}
	_ = f.Close()
}
