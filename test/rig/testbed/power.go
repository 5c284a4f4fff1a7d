package testbed

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/wire"
)

// Server is a master, metalogger or chunkserver as 'varve up' runs it.
type Server struct {
	Name string   // names its log file; for a chunkserver, such as chunkd1, also its disk and its SSD
	Args []string // its command line, beginning with the role
	pid  int
}

// Servers lists the running servers, sorted by name.
func (c *Cluster) Servers() []Server {
	return slices.CompactFunc(c.serverProcesses(), func(a, b Server) bool { return a.Name == b.Name })
}

// serverProcesses lists the processes of all servers, sorted by name. In a cluster with several voters a master appears
// twice, as a parent and a child.
func (c *Cluster) serverProcesses() (list []Server) {
	for _, pid := range c.withParents("") {
		line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // empty if the process has ended
		args := strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")[1:]
		if !slices.Contains(args, filepath.Join(c.Dir, "daemons.toml")) {
			continue
		}
		s := Server{Name: args[0], Args: args, pid: pid}
		if i := slices.IndexFunc(args, func(arg string) bool { return arg == "--dirs" || arg == "--dir" }); i >= 0 {
			s.Name = filepath.Base(args[i+1])
		}
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b Server) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// CutPower stops and then kills all servers, so that none sees another one die. Data that was only in the logs on the
// SSDs is then missing from the hard disks. 'varve up' is suspended until RestorePower.
func (c *Cluster) CutPower() error {
	if err := c.Supervisor.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	var pids []int
	for _, s := range c.serverProcesses() {
		pids = append(pids, s.pid)
	}
	for _, sig := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
		for _, pid := range pids {
			_ = syscall.Kill(pid, sig) // the process may have ended
		}
	}
	return process.AwaitEnd(pids...)
}

// RestorePower lets 'varve up' start its servers again.
func (c *Cluster) RestorePower() error { return c.Supervisor.Signal(syscall.SIGCONT) }

// Prepare starts a waiting shell for each server, outside 'varve up'. Calling start makes the shells execute the
// servers. more returns extra flags for a chunkserver.
//
// The shells are started in advance because a program with files open on a mount cannot start a process while the
// servers are down: the child closes those files, which waits for the servers.
func (c *Cluster) Prepare(servers []Server, more func(chunkserver string) []string) (start func() error, err error) {
	gate, opener, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer gate.Close()
	for _, s := range servers {
		args := slices.Concat([]string{"-c", `read -r _ && exec "$0" "$@"`, c.Program}, s.Args)
		if s.Args[0] == "chunkd" && more != nil {
			args = append(args, more(s.Name)...)
		}
		cmd := exec.Command("sh", args...)
		cmd.Stdin = gate
		if _, err := c.Background(nil, s.Name, cmd); err != nil {
			return nil, errors.Join(err, opener.Close())
		}
	}
	return func() error {
		_, err := opener.WriteString(strings.Repeat("\n", len(servers)))
		return errors.Join(err, opener.Close())
	}, nil
}

// DisksServing counts the disks that serve on chunkservers that are up.
func DisksServing(s *wire.Status) (n int) {
	for i := range s.Servers {
		for _, d := range s.Servers[i].Disks {
			if s.Servers[i].State == "up" && d.State == "ok" {
				n++
			}
		}
	}
	return n
}
