package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// patience bounds the start and the end of a process.
const patience = 90 * time.Second

// cluster is a 'varve up' without a mount. It starts chunkservers again that were killed.
type cluster struct {
	program string
	dir     string // of its state
	up      *daemon
	roles   map[string]int // the daemons that can be killed, and how many there are
}

// daemon is a process of this one.
type daemon struct {
	pid   int
	ended chan struct{}
	err   error // of its end, valid then
}

// launch starts a process that ends with this one.
func launch(log string, program string, args ...string) (*daemon, error) {
	out, err := os.OpenFile(log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	d, started := &daemon{ended: make(chan struct{})}, make(chan error)
	go func() {
		runtime.LockOSThread() // the kernel sends Pdeathsig when the thread ends that started it
		defer out.Close()
		err := cmd.Start()
		if err == nil {
			d.pid = cmd.Process.Pid
		}
		started <- err
		if err == nil {
			d.err = cmd.Wait()
			close(d.ended)
		}
	}()
	return d, <-started
}

func (d *daemon) running() bool {
	select {
	case <-d.ended:
		return false
	default:
		return true
	}
}

// ends says whether the process ends by itself within a moment.
func (d *daemon) ends() bool {
	select {
	case <-d.ended:
		return true
	case <-time.After(10 * time.Second):
		return false
	}
}

// end sends a signal and waits.
func (d *daemon) end(signal syscall.Signal) error {
	if d.running() {
		_ = syscall.Kill(d.pid, signal)
	}
	select {
	case <-d.ended:
		return nil
	case <-time.After(patience):
		_ = syscall.Kill(d.pid, syscall.SIGQUIT) // it leaves in its log what each of its goroutines waits for
		return fmt.Errorf("process %d does not end", d.pid)
	}
}

// until waits for what a process does.
func (d *daemon) until(what string, cond func() bool) error {
	for deadline := time.Now().Add(patience); !cond(); time.Sleep(10 * time.Millisecond) {
		if !d.running() {
			return fmt.Errorf("%s: the process ended: %v", what, d.err)
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("not within %v: %s", patience, what)
		}
	}
	return nil
}

// startCluster starts a cluster with its state below dir. Other clusters of this host may take a port
// between the moment when it was chosen and that when it is used: then it tries again. A wide one has room for
// ec(4,2) while a chunkserver is away, and codes what has rested for a moment.
func startCluster(program, dir string, wide bool) (c *cluster, err error) {
	servers, command := 3, []string{program}
	if wide {
		servers, command = 7, []string{"env", "VARVE_MASTER_STRIPE_DELAY=10ms", program}
	}
	command = append(command, "up", "--dir", filepath.Join(dir, "state"), "--limit", "8GiB",
		"--servers", strconv.Itoa(servers))
	for range 5 {
		c = &cluster{program: program, dir: dir, roles: map[string]int{"chunkd": servers, "master": 1}}
		log := filepath.Join(dir, "up.log")
		if c.up, err = launch(log, command[0], command[1:]...); err != nil {
			return nil, err
		}
		var said []byte
		err = c.up.until("start the cluster", func() bool {
			said, _ = os.ReadFile(log)
			return strings.Contains(string(said), "Varve is up.")
		})
		if err == nil {
			return c, nil
		}
		err = errors.Join(fmt.Errorf("%w\n%s", err, said), c.up.end(syscall.SIGTERM), os.RemoveAll(filepath.Join(dir, "state")), os.Remove(log))
		if !strings.Contains(string(said), "address already in use") {
			break
		}
	}
	return nil, err
}

// clean removes the cluster's directory, but for the logs if they are wanted.
func (c *cluster) clean(keepLogs bool) error {
	if !keepLogs {
		return os.RemoveAll(c.dir)
	}
	names, err := filepath.Glob(filepath.Join(c.dir, "state", "*.log"))
	for _, name := range names {
		err = errors.Join(err, os.Rename(name, filepath.Join(c.dir, filepath.Base(name))))
	}
	return errors.Join(err, os.RemoveAll(filepath.Join(c.dir, "state")), fmt.Errorf("the logs of the cluster are in %s", c.dir))
}

// setClass gives a directory a new class with a rule.
func (c *cluster) setClass(dir, rule string) error {
	for _, args := range [][]string{{"create", "torment", rule}, {"set", "torment", dir}} {
		cmd := exec.Command(c.program, "class", "--config", filepath.Join(c.dir, "state", "client.toml"))
		cmd.Args = append(cmd.Args, args...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", cmd, err, out)
		}
	}
	return nil
}

// kill sends SIGKILL to one of the daemons with a role if all are there.
func (c *cluster) kill(role string, rnd *rand.Rand) error {
	var pids []int
	lists, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", c.up.pid))
	if err != nil || !c.up.running() {
		return errors.Join(errors.New("'varve up' has ended"), err)
	}
	for _, name := range lists {
		b, _ := os.ReadFile(name)
		for _, text := range strings.Fields(string(b)) {
			args, _ := os.ReadFile("/proc/" + text + "/cmdline")
			if pid, err := strconv.Atoi(text); err == nil && strings.Contains(string(args), "\x00"+role+"\x00") {
				pids = append(pids, pid)
			}
		}
	}
	if len(pids) == c.roles[role] {
		_ = syscall.Kill(pids[rnd.IntN(len(pids))], syscall.SIGKILL)
	}
	return nil
}

// mount is a mount of the cluster, or a directory that somebody else has mounted.
type mount struct {
	dir string
	c   *cluster // nil: somebody else's
	*daemon
	dying atomic.Bool // its process is being killed
}

func (c *cluster) mount(name string) (*mount, error) {
	m := &mount{dir: filepath.Join(c.dir, name), c: c}
	if err := os.MkdirAll(m.dir, 0o755); err != nil {
		return nil, err
	}
	return m, m.start()
}

func device(path string) uint64 {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return 0
	}
	return st.Dev
}

func (m *mount) start() (err error) {
	config := filepath.Join(m.c.dir, "state", "client.toml")
	m.daemon, err = launch(m.dir+".log", m.c.program, "mount", "--foreground", "--config", config, m.dir)
	if err != nil {
		return err
	}
	outside := device(m.c.dir)
	return m.until("mount "+m.dir+" (see "+m.dir+".log)", func() bool {
		d := device(m.dir)
		return d != 0 && d != outside
	})
}

// kill has its process die, and mounts again. A thread that had the kernel drop a page may keep the process
// until the mount is taken away by force: it waits for a request that nobody answers any more.
func (m *mount) kill() error {
	_ = syscall.Kill(m.pid, syscall.SIGKILL)
	if !m.ends() {
		_ = unix.Unmount(m.dir, unix.MNT_FORCE)
	}
	err := m.end(syscall.SIGKILL)
	_ = unix.Unmount(m.dir, unix.MNT_DETACH) // else it may still look alive
	return errors.Join(err, m.start())
}

// again unmounts and mounts. Where somebody has made a mount namespace since it was mounted, that has
// a copy, which only the process itself can end.
func (m *mount) again() error {
	err := m.until("unmount "+m.dir, func() bool { return unix.Unmount(m.dir, 0) == nil }) // somebody may look at it
	if err != nil {
		return err
	}
	if !m.ends() {
		err = m.end(syscall.SIGTERM)
	}
	return errors.Join(err, m.start())
}

// free has the kernel give up a mount of the cluster: who waits for it gets an error. Its
// process leaves in its log what each of its goroutines was waiting for.
func (m *mount) free() {
	if m.c != nil {
		_ = syscall.Kill(m.pid, syscall.SIGQUIT)
		_ = unix.Unmount(m.dir, unix.MNT_FORCE|unix.MNT_DETACH)
	}
}

// stop ends all, by force what does not end.
func (c *cluster) stop(mounts []*mount) error {
	var errs []error
	for _, m := range mounts {
		_ = unix.Unmount(m.dir, 0)
		err := m.end(syscall.SIGTERM)
		if err != nil {
			m.free()
			_ = m.end(syscall.SIGKILL)
		}
		errs = append(errs, err)
	}
	return errors.Join(append(errs, c.up.end(syscall.SIGINT))...)
}
