// Package testbed runs clusters of the real program: on this machine, mostly by 'varve up', or on hosts of
// test/rig/lan. test/suites/system, test/stress/torment and the six-machine plan of test/rig/plan use it. It also
// builds the programs, those of releases included.
//
// Clusters share no directory, port or network, so any number of them can run side by side. One goroutine at a time may
// start and end processes; any may run tools. Where a method takes a host, nil is this machine.
package testbed

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/varvefs/varve/test/rig/lan"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// Key is the cluster key for clusters on test/rig/lan hosts, in hex as in a key file.
const Key = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

// Cluster is the processes and hosts of one cluster. It is ready for use when Program and Dir are set.
type Cluster struct {
	Program string   // path of varve, for all that is started from now on
	Dir     string   // for state, logs and the hosts' files
	Env     []string // further environment of daemons

	Supervisor *process.Process     // 'varve up', after Up
	LAN        *lan.LAN             // after AddHost
	Hosts      map[string]*lan.Host // by name

	started []*process.Process
}

// SmallSegments returns a Cluster.Env that gives chunkservers segments of 4 MiB. In a soak it keeps the default size,
// with which each store preallocates 516 MiB.
func SmallSegments() []string {
	return []string{fmt.Sprint("VARVE_CHUNKD_SEGMENT_SIZE=", seeds.Count(4<<20, 0))}
}

// UseSSDs makes the disks of the chunkservers that Up starts count as hard disks, and gives each server an SSD.
func (c *Cluster) UseSSDs() {
	c.Env = append(c.Env, "VARVE_CHUNKD_DISK_KIND=hdd", "VARVE_CHUNKD_SSD="+c.SSD(""), "VARVE_CHUNKD_SSD_SIZE=64MiB")
}

// SSD returns the path of the SSD that UseSSDs gives a chunkserver, such as chunkd1.
func (c *Cluster) SSD(server string) string { return filepath.Join(c.Dir, "ssd", server) }

// AddHost switches on a host with these files. All hosts of a cluster are in one /24 network.
func (c *Cluster) AddHost(name, addr string, files map[string]string) (h *lan.Host, err error) {
	if c.LAN == nil {
		if c.LAN, err = lan.New(addr + "/24"); err != nil {
			return nil, err
		}
		c.Hosts = map[string]*lan.Host{}
	}
	if h, err = c.LAN.Host(name, addr, filepath.Join(c.Dir, name)); err != nil {
		return nil, err
	}
	c.Hosts[name] = h
	for file, text := range files {
		path := h.Root() + file
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
	}
	return h, err
}

// Daemon starts varve with args in the background, and appends its output to NAME.log.
func (c *Cluster) Daemon(on *lan.Host, name string, args ...string) (*process.Process, error) {
	return c.Background(on, name, exec.Command(c.Program, args...))
}

// Background starts any command in the background, and appends its output to NAME.log. Close kills it.
func (c *Cluster) Background(on *lan.Host, name string, cmd *exec.Cmd) (*process.Process, error) {
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, err
	}
	cmd.Env = append(cmd.Environ(), c.Env...)
	p, err := process.Start(on, filepath.Join(c.Dir, name+".log"), cmd)
	if err == nil {
		c.started = append(c.started, p)
	}
	return p, err
}

// Up starts or restarts 'varve up' in c.Dir, and waits until the cluster is ready.
func (c *Cluster) Up(args ...string) (err error) {
	if c.Supervisor, err = c.Daemon(nil, "up", append([]string{"up", "--dir", c.Dir}, args...)...); err != nil {
		return err
	}
	return c.Supervisor.AwaitLog("Ctrl-C stops it.")
}

// Down stops 'varve up' as Ctrl-C does, if it runs. If processes of the cluster are left, it kills them and fails.
func (c *Cluster) Down() (err error) {
	if c.Supervisor != nil && c.Supervisor.Running() {
		err = c.Supervisor.Stop(syscall.SIGINT)
	}
	if left := c.Processes(""); len(left) > 0 {
		return errors.Join(err, fmt.Errorf("processes %v are left", left), c.Kill(""))
	}
	return err
}

// Close kills what still runs, and switches the hosts off.
func (c *Cluster) Close() {
	for _, p := range slices.Backward(c.started) {
		p.Kill()
	}
	if c.LAN != nil {
		c.LAN.Close()
	}
}

// Config returns the path of the configuration file for tools and mounts on this machine.
func (c *Cluster) Config() string { return filepath.Join(c.Dir, "client.toml") }

// Logs returns the end of each log file of the cluster.
func (c *Cluster) Logs() string { return process.Logs(c.Dir) }

// Tool runs the program to its end, and returns what it has printed.
func (c *Cluster) Tool(on *lan.Host, args ...string) (string, error) {
	if on == nil {
		args = append(slices.Clone(args), "--config", c.Config())
	}
	return on.RunFor(latency.Bound(time.Minute), c.Program, args...)
}

// Status runs 'varve status' and returns the parsed result.
func (c *Cluster) Status(on *lan.Host) (*wire.Status, error) {
	s := new(wire.Status)
	out, err := c.Tool(on, "status", "--json")
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal([]byte(out), s)
}

// Await polls until cond holds. limit is the time allowed on an idle machine; latency.Bound extends it elsewhere.
func (c *Cluster) Await(limit time.Duration, what string, cond func() bool) error {
	return process.Await(latency.Bound(limit), what, cond)
}

// AwaitStatus polls 'varve status' until ok accepts the result. On a timeout the error includes the status.
func (c *Cluster) AwaitStatus(on *lan.Host, limit time.Duration, what string, ok func(*wire.Status) bool) error {
	err := c.Await(limit, what, func() bool {
		s, err := c.Status(on)
		return err == nil && ok(s)
	})
	if err != nil {
		out, _ := c.Tool(on, "status")
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// ServersUp counts the chunkservers that are up.
func ServersUp(s *wire.Status) (n int) {
	for i := range s.Servers {
		if s.Servers[i].State == "up" {
			n++
		}
	}
	return n
}

// Processes returns the PIDs of the varve processes whose arguments name the cluster's directory. The role is a command
// (master, chunkd, mount), a chunkserver of 'varve up' (chunkd1), a mount point, or "" for all.
//
// Of a mount it lists the worker, and not the parent.
func (c *Cluster) Processes(role string) []int {
	pids, parents := c.withParents(role), map[int]bool{}
	for _, pid := range pids {
		if env, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid)); strings.Contains(string(env), "VARVE_MOUNT_WORKER=") {
			text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			_, rest, _ := strings.Cut(string(text), "PPid:")
			_, _ = fmt.Sscan(rest, &pid) // fails only if the worker has ended
			parents[pid] = true
		}
	}
	return slices.DeleteFunc(pids, func(pid int) bool { return parents[pid] })
}

func (c *Cluster) withParents(role string) (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		line, _ := os.ReadFile(filepath.Join("/proc", e.Name(), "cmdline"))
		args := strings.Split(string(line), "\x00")
		inside := func(arg string) bool { return strings.HasPrefix(arg+"/", c.Dir+"/") }
		if filepath.Base(args[0]) != filepath.Base(c.Program) || !slices.ContainsFunc(args[1:], inside) {
			continue
		}
		if role == "" || role == args[1] || args[1] == "mount" && slices.Contains(args, role) ||
			args[1] == "chunkd" && slices.Contains(args, filepath.Join(c.Dir, role)) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// Kill kills the Processes of a role at once, and returns when they are gone.
func (c *Cluster) Kill(role string) error {
	if role == "" && c.Supervisor != nil {
		_ = c.Supervisor.Signal(syscall.SIGSTOP) // so that it restarts no child
	}
	pids := c.withParents(role)
	for _, pid := range pids {
		if c.Supervisor == nil || pid != c.Supervisor.Pid() {
			_ = syscall.Kill(pid, syscall.SIGKILL) // the process may have ended
		}
	}
	if role == "" && c.Supervisor != nil {
		c.Supervisor.Kill()
	}
	return process.AwaitEnd(pids...)
}

// Mount makes a directory and mounts the cluster there, as a user does: the process goes to the background.
func (c *Cluster) Mount(on *lan.Host, dir string, args ...string) error {
	log := "mount-" + filepath.Base(dir) + ".log"
	if on != nil {
		log = on.Name + "-" + log
	}
	if err := os.MkdirAll(on.Root()+dir, 0o755); err != nil {
		return err
	}
	_, err := c.Tool(on, append([]string{"mount", dir, "--log-file", filepath.Join(c.Dir, log)}, args...)...)
	return err
}

// Unmount unmounts dir on this machine, if it is still mounted, and waits for the mount's process to end. umount(2)
// does not wait, and the cluster must stay up until the mount has written its data.
func (c *Cluster) Unmount(dir string) error {
	if err := syscall.Unmount(dir, 0); err != nil && err != syscall.EINVAL {
		return fmt.Errorf("unmount %s: %w", dir, err)
	}
	return c.Await(time.Minute, "the process of "+dir+" ends", func() bool { return len(c.Processes(dir)) == 0 })
}

// Mounted reports whether something is mounted on a directory of this machine, without touching it.
func Mounted(dir string) bool {
	text, _ := os.ReadFile("/proc/thread-self/mounts")
	return strings.Contains(string(text), " "+dir+" ")
}
