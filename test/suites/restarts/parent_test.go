package restarts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/process"
)

func onlyWorker(t *testing.T, m *rig.Mount) int {
	rig.Eventually(t, "the old worker is gone", func() bool { return len(m.Children()) == 1 })
	return m.Child()
}

func oomScore(pid int) (score int) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid))
	_, _ = fmt.Sscan(string(text), &score)
	return score
}

// stopWorker stops the mount's worker. crash kills it, if need be by itself when the limit has passed or the test ends.
//
// A shell keeps the time. A page fault that waits for the worker holds the lock of this process's address space. That
// can block the Go runtime with all its timers, and no signal ends the wait.
func stopWorker(t *testing.T, m *rig.Mount, limit time.Duration) (crash func() error) {
	worker := onlyWorker(t, m)
	shell := exec.Command("bash", "-c", `read; read -t "$0"; kill -KILL "$1"`, fmt.Sprint(limit.Seconds()), fmt.Sprint(worker))
	input, err := shell.StdinPipe()
	must(t, err, shell.Start())
	crash = sync.OnceValue(func() error { return errors.Join(input.Close(), shell.Wait(), process.AwaitEnd(worker)) })
	t.Cleanup(func() { _ = crash() })
	must(t, syscall.Kill(worker, syscall.SIGSTOP))
	rig.Eventually(t, "all threads of the worker stop", func() bool {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", worker))
		return !slices.ContainsFunc(threads, func(name string) bool {
			text, _ := os.ReadFile(name)
			return !strings.Contains(string(text), "(stopped)")
		})
	})
	_, err = fmt.Fprintln(input)
	must(t, err)
	return crash
}

func TestRollback(t *testing.T) {
	c, old := rig.Start(t, rig.Options{Servers: 1}), program(t)
	m, next := c.MountWith(t, rig.MountOptions{Program: old}), filepath.Join(t.TempDir(), "varve")
	t.Parallel()
	must(t, exec.Command("cp", old, next).Run(), exec.Command(next, "mount", "--reload", m.Dir).Run())
	rig.Eventually(t, "the earlier program is back", func() bool {
		worker := m.Child()
		if name, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", worker)); name == next {
			_ = syscall.Kill(worker, syscall.SIGKILL)
		}
		return strings.Contains(m.Log(), "takes over again")
	})
	must(t, os.Mkdir(m.Dir+"/d", 0o755))
	if name, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", onlyWorker(t, m))); name == next || err != nil {
		t.Errorf("%s serves: %v", name, err)
	}
}

// The mount ends when a call has waited through ten crashes, even if they come too slowly for the parent to give up on
// that account.
func TestSlowCrashes(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m := c.MountWith(t, rig.MountOptions{Program: program(t)})
	t.Parallel()
	c.StopMaster()
	result := waiting(t, func() error { return syscall.Access(m.Dir+"/f", 0) })
	rig.Eventually(t, "the mount has the call", func() bool { return strings.Contains(dump(t, m), "\nrequest ") })
	for i := 1; i < 10; i++ {
		must(t, m.Crash())
		rig.Eventually(t, "the next worker is there", func() bool { return strings.Count(m.Log(), "msg=resumed") == i })
		if i%3 == 0 {
			time.Sleep(4 * time.Second)
		}
	}
	must(t, m.Crash())
	rig.Eventually(t, "the mount ends", func() bool { return !m.Running() })
	if err := <-result; err == nil || !strings.Contains(m.Log(), "waited through 10 crashes") {
		t.Errorf("%v after\n%s", err, m.Log())
	}
}

func TestFailingWorkers(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m := c.MountWith(t, rig.MountOptions{Program: program(t)})
	t.Parallel()
	worker, key := m.Child(), filepath.Join(c.Dir(), "cluster.key")
	refused := func(cause string) {
		t.Helper()
		if err := m.Reload(); err == nil || !strings.Contains(err.Error(), cause) || m.Child() != worker {
			t.Errorf("want %q, got %v; worker %d became %d", cause, err, worker, m.Child())
		}
	}
	err := os.Rename(key, key+".away")
	refused("cluster.key")
	// After a crash, the next worker needs no key file.
	err = errors.Join(err, m.Crash(), m.AwaitLog("took over"), os.Rename(key+".away", key))
	worker = onlyWorker(t, m)
	// The parent may lack the right to lower its OOM score. Then it has the test's.
	if p, w := oomScore(m.Pid()), oomScore(worker); p != oomScore(os.Getpid()) && p >= w {
		t.Errorf("the OOM score of the parent is %d, and of its worker %d", p, w)
	}
	c.StopMaster()
	refused("connect to")
	c.StartMaster()
	if err := errors.Join(err, os.Mkdir(m.Dir+"/d", 0o755)); err != nil {
		t.Fatal(err)
	}

	rig.Eventually(t, "a mount that keeps crashing ends", func() bool { return m.Crash() != nil && !m.Running() })
	if err := os.Mkdir(m.Dir+"/e", 0o755); !errors.Is(err, syscall.ENOTCONN) || !strings.Contains(m.Log(), "keeps crashing") {
		t.Errorf("%v after\n%s", err, m.Log())
	}
}

func TestCrashAfterUnmount(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m := c.MountWith(t, rig.MountOptions{Program: program(t)})
	t.Parallel()
	if err := m.Reload(); err != nil || !strings.Contains(m.Log(), "took over") {
		t.Errorf("a reload has returned %v before its worker had connected", err)
	}
	crash := stopWorker(t, m, process.Patience)
	err := errors.Join(syscall.Unmount(m.Dir, syscall.MNT_FORCE|syscall.MNT_DETACH), crash())
	rig.Eventually(t, "the mount ends", func() bool { return !m.Running() })
	if err != nil || !strings.Contains(m.Log(), "crashed=true") {
		t.Errorf("nobody has finished the session (%v):\n%s", err, m.Log())
	}
}

func TestGivingUpNamesLosses(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	m := c.MountWith(t, rig.MountOptions{Program: program(t)})
	lost, kept := open(t, m.Dir+"/lost", os.O_CREATE|os.O_WRONLY), open(t, m.Dir+"/kept", os.O_CREATE|os.O_WRONLY)
	var st syscall.Stat_t
	must(t, write(kept, "a"), kept.Sync(), write(lost, "a"), lost.Sync(), syscall.Stat(lost.Name(), &st))
	c.KillServer(0)
	must(t, write(lost, "b"))
	rig.Eventually(t, "the mount ends", func() bool { return m.Crash() != nil && !m.Running() })
	_, last, _ := strings.Cut(m.Log(), "keeps crashing")
	if strings.Count(last, "inode=") != 1 || !strings.Contains(last, fmt.Sprintf("inode=%d\n", st.Ino)) {
		t.Errorf("want inode %d alone in%s", st.Ino, last)
	}
}

func TestReloadFromTheMountItself(t *testing.T) {
	m := rig.Start(t, rig.Options{Servers: 1}).MountWith(t, rig.MountOptions{Program: program(t)})
	t.Parallel()
	next := m.Dir + "/varve"
	must(t, exec.Command("cp", program(t), next).Run(), exec.Command(next, "mount", "--reload", m.Dir).Run())
	if name, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", onlyWorker(t, m))); name == next {
		t.Fatal("the worker needs its own mount")
	}
	must(t, m.Crash(), syscall.Statfs(m.Dir, new(syscall.Statfs_t)))
}

func TestRemountRefusesWhatItCannotChange(t *testing.T) {
	const given = "local_lock=flock,strictatime,fsname=a b"
	m := rig.Start(t, rig.Options{Servers: 1}).MountWith(t, rig.MountOptions{Program: program(t), Options: given})
	t.Parallel()
	rig.Eventually(t, "the parent listens", func() bool { return m.Reload() == nil })
	for words, works := range map[string]bool{
		"noexec": true, "ro," + given: true, "relatime": false, "nodiratime": false, "local_lock=none": false, "spin_us=1": false,
		"fsname=other": false, "mfspassword=new": false,
	} {
		if out, err := exec.Command(program(t), "mount", m.Dir, "-o", "remount,"+words).CombinedOutput(); works != (err == nil) {
			t.Errorf("%s: %v: %s", words, err, out)
		}
	}
}
