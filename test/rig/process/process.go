// Package process starts, watches and ends the processes of tests. Both rigs, test/rig and test/rig/testbed, are built
// on it. Any goroutine may use a Process; there are no locks.
package process

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/varvefs/varve/test/rig/lan"
)

// Patience is how long a process may take to start or to end. It is long, since it is only meant to catch hangs.
const Patience = 2 * time.Minute

// Process is a child whose output goes to a log file.
type Process struct {
	cmd   *exec.Cmd
	log   string
	from  int64 // offset in the log file at which this process's output begins
	ended chan struct{}
	err   error // result of cmd.Wait, valid once ended is closed
}

// Start starts a command on a host, or on this machine if on is nil, and appends its output to the file log. The child
// does not outlive the calling process.
func Start(on *lan.Host, log string, cmd *exec.Cmd) (*Process, error) {
	out, err := OpenLog(log)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	p := &Process{cmd: cmd, log: log, ended: make(chan struct{})}
	if p.from, err = out.Seek(0, io.SeekEnd); err != nil {
		return nil, err
	}
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = new(syscall.SysProcAttr)
	}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr.Setpgid = out, out, true
	if on == nil {
		cmd.SysProcAttr.Pdeathsig = syscall.SIGTERM
	}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the kernel sends Pdeathsig when the thread ends that started the process
		defer runtime.UnlockOSThread()
		err := on.Start(cmd)
		if started <- err; err == nil {
			p.err = cmd.Wait()
			close(p.ended)
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// OpenLog opens a log file for appending.
func OpenLog(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
}

// Pid returns the PID in the caller's PID namespace.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Signal sends a signal to the process. After SIGSTOP it waits until the process has stopped, which on a busy machine
// takes a while.
func (p *Process) Signal(sig syscall.Signal) error {
	if err := p.cmd.Process.Signal(sig); err != nil || sig != syscall.SIGSTOP {
		return err
	}
	return Await(Patience, "the process stops", func() bool {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p.Pid()))
		return !p.Running() || slices.ContainsFunc(threads, func(name string) bool { // one stopped thread stops all
			line, _ := os.ReadFile(name)
			return strings.Contains(string(line), ") T ")
		})
	})
}

// Running reports whether the process has not ended yet.
func (p *Process) Running() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

// Wait waits for the process to end. It fails only if the limit passes, whatever the exit status.
func (p *Process) Wait(limit time.Duration) error {
	select {
	case <-p.ended:
		return nil
	case <-time.After(limit):
		return fmt.Errorf("%s does not end within %v", p.cmd, limit)
	}
}

// Result waits for the process to end. If it has failed, the error includes the end of its log.
func (p *Process) Result() error {
	if <-p.ended; p.err != nil {
		return fmt.Errorf("%s: %w\n%s", p.cmd, p.err, tail(p.Log()))
	}
	return nil
}

// Stop sends a signal and returns the Result. A process that hangs is made to log its goroutines, and is killed.
func (p *Process) Stop(sig syscall.Signal) error {
	_ = p.Signal(sig) // the process may have ended
	if err := p.Wait(Patience); err != nil {
		_ = p.Signal(syscall.SIGQUIT)
		_ = p.Wait(5 * time.Second)
		p.Kill()
		return fmt.Errorf("%w\n%s", err, p.Log())
	}
	return p.Result()
}

// Kill kills the process and its children at once, as a power cut would. It stops the process first, so that the
// process cannot restart a child, and its death cannot make a child shut down cleanly.
func (p *Process) Kill() {
	if p.cmd.Process.Signal(syscall.SIGSTOP) != nil {
		return
	}
	children := p.Children()
	for _, pid := range children {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	_ = p.Signal(syscall.SIGKILL)
	_ = p.Wait(Patience) // the kernel may keep a mount's process until it is unmounted
	_ = AwaitEnd(children...)
}

// Children returns the PIDs of the process's children.
func (p *Process) Children() (pids []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", p.Pid()))
	for _, name := range lists {
		text, _ := os.ReadFile(name)
		for word := range strings.FieldsSeq(string(text)) {
			pid, _ := strconv.Atoi(word)
			pids = append(pids, pid)
		}
	}
	return pids
}

// KillChildren kills the children of the process, such as a supervisor's, and waits until they are gone.
func (p *Process) KillChildren() error {
	children := p.Children()
	if len(children) == 0 {
		return fmt.Errorf("%s has no child", p.cmd)
	}
	for _, pid := range children {
		_ = syscall.Kill(pid, syscall.SIGKILL) // the child may have ended
	}
	return AwaitEnd(children...)
}

// Child returns the PID of the process's first child, or 0 if it has none.
func (p *Process) Child() int { return append(p.Children(), 0)[0] }

// Log returns what the process has printed so far.
func (p *Process) Log() string {
	text, _ := os.ReadFile(p.log)
	return string(text[min(int(p.from), len(text)):])
}

// Await polls until cond holds, and fails at once if the process ends first.
func (p *Process) Await(what string, cond func() bool) error {
	met := false
	err := Await(Patience, what, func() bool {
		ended := !p.Running()
		met = cond()
		return met || ended
	})
	if err == nil && !met {
		return errors.Join(fmt.Errorf("the process has ended before this: %s", what), p.Result())
	}
	return err
}

// AwaitLog waits until the process has printed text.
func (p *Process) AwaitLog(text string) error {
	return p.Await(fmt.Sprintf("%s has %q", p.log, text), func() bool { return strings.Contains(p.Log(), text) })
}

// Await polls until cond holds. Many conditions start a program, so the pauses grow, also with the time that cond
// takes.
func Await(limit time.Duration, what string, cond func() bool) error {
	const longest = 400 * time.Millisecond
	begun := time.Now()
	for asked := begun; !cond(); asked = time.Now() {
		if time.Since(begun) > limit {
			return fmt.Errorf("not within %v: %s", limit, what)
		}
		time.Sleep(min(time.Millisecond+time.Since(begun)/6, longest) + min(3*time.Since(asked), longest))
	}
	return nil
}

// Ended reports whether all these processes are gone, or only wait to be reaped.
func Ended(pids ...int) bool {
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err == nil && !strings.Contains(string(stat), ") Z ") {
			return false
		}
	}
	return true
}

// AwaitEnd waits until killed processes have Ended, and for their last threads, which hold their locks and ports.
func AwaitEnd(pids ...int) error {
	err := Await(Patience, "killed processes end", func() bool { return Ended(pids...) })
	for _, pid := range pids {
		_ = Await(10*time.Second, "", func() bool { // a mount's thread may stay until the unmount
			threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
			return len(threads) <= 1
		})
	}
	return err
}

// Logs returns the end of each log file in a directory.
func Logs(dir string) string {
	var all strings.Builder
	names, _ := filepath.Glob(filepath.Join(dir, "*.log"))
	for _, name := range names {
		text, _ := os.ReadFile(name)
		fmt.Fprintf(&all, "--- %s\n%s", filepath.Base(name), tail(string(text)))
	}
	return all.String()
}

func tail(text string) string { return text[max(0, len(text)-8<<10):] }
