package main

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/chunkd/hdd"
	"github.com/varvefs/varve/perf/internal/systems"
)

// runnerVariable is set in the environment of the runner.
const runnerVariable = "HARDDISKS_RUNNER"

// job is what the runner receives first, on descriptor 3.
type job struct {
	Options options
	System  string
	Dir     string
	Devices []string
}

// request is what the runner sends. Without a Result it asks for the work of all disks.
type request struct{ Result *column }

// measure runs the rows on a new cluster of one system.
func measure(ctx context.Context, o options, system string) (c column, err error) {
	dir, err := os.MkdirTemp(o.Dir, "varve-hdd-")
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	disks, err := makeDevices(ctx, dir, o.Servers*o.Disks, o.DiskSize, o.Slow)
	defer func() { err = errors.Join(err, disks.close()) }()
	if err != nil {
		return c, err
	}
	self, err := os.Executable()
	if err != nil {
		return c, err
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return c, err
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "runner"), os.NewFile(uintptr(pair[1]), "runner")
	defer ours.Close()

	runtime.LockOSThread() // Pdeathsig is sent when the thread ends
	defer runtime.UnlockOSThread()
	// The shell is the namespace's init: it reaps the mounts' processes, which leave their parents.
	child := exec.CommandContext(ctx, "sh", "-c", `"$0"; exit $?`, self)
	child.Env, child.Stderr, child.ExtraFiles = runnerEnvironment(), os.Stderr, []*os.File{theirs}
	child.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNET, Unshareflags: unix.CLONE_NEWNS,
		Setsid: true, Pdeathsig: unix.SIGKILL}
	child.Cancel = func() error { disks.stopDelaying(); return child.Process.Kill() }
	if err := errors.Join(child.Start(), theirs.Close()); err != nil {
		return c, fmt.Errorf("start a process in namespaces of its own: %w", err)
	}
	c, err = serve(ours, job{o, system, dir, disks.paths()}, disks)
	disks.stopDelaying()
	if ended := child.Wait(); ended != nil {
		return c, fmt.Errorf("the run failed (%w)", ended)
	}
	return c, err
}

// runnerEnvironment is this process's, without settings of Varve that are meant for another cluster.
func runnerEnvironment() []string {
	// The files behind the loop devices have no path by which a chunkserver could tell their kind.
	env := []string{runnerVariable + "=1", "VARVE_CHUNKD_DISK_KIND=hdd"}
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "VARVE_") {
			env = append(env, v)
		}
	}
	return env
}

// serve answers the runner until it sends its result.
func serve(conn *os.File, j job, disks *devices) (column, error) {
	to, from := gob.NewEncoder(conn), gob.NewDecoder(conn)
	err := to.Encode(j)
	for err == nil {
		var r request
		if err = from.Decode(&r); err == nil && r.Result != nil {
			return *r.Result, nil
		}
		if err == nil {
			err = to.Encode(disks.work())
		}
	}
	return column{}, err
}

// runner is the main function of the process in the namespaces.
func runner() error {
	unix.CloseOnExec(3)
	conn := os.NewFile(3, "parent")
	to, from := gob.NewEncoder(conn), gob.NewDecoder(conn)
	var j job
	if err := from.Decode(&j); err != nil {
		return fmt.Errorf("%s is set, but no job arrives: %w", runnerVariable, err)
	}
	if err := setUpNamespaces(); err != nil {
		return err
	}
	c, err := newCluster(j)
	if err != nil {
		return err
	}
	b := &bench{cluster: c, work: func() (each []hdd.Work, err error) {
		if err = to.Encode(request{}); err == nil {
			err = from.Decode(&each)
		}
		return each, err
	}}
	result, err := b.run()
	if err != nil {
		return fmt.Errorf("%w\n%s", err, lastLines(filepath.Join(j.Dir, "log")))
	}
	return to.Encode(request{&result})
}

func setUpNamespaces() error {
	if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}
	// The daemons shall not read the machine's configuration.
	if err := unix.Mount("tmpfs", filepath.Dir(conf.SystemFile), "tmpfs", 0, ""); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("hide %s: %w", conf.SystemFile, err)
	}
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	own := &netlink.Addr{IPNet: &net.IPNet{IP: net.ParseIP(systems.Address), Mask: net.CIDRMask(24, 32)}}
	return errors.Join(netlink.LinkSetUp(lo), netlink.AddrAdd(lo, own))
}

// lastLines returns the ends of the daemons' logs.
func lastLines(dir string) string {
	var b strings.Builder
	logs, _ := os.ReadDir(dir) // there may be none yet
	for _, log := range logs {
		if text, err := os.ReadFile(filepath.Join(dir, log.Name())); err == nil {
			lines := strings.Split(strings.TrimSpace(string(text)), "\n")
			for _, line := range lines[max(0, len(lines)-4):] {
				fmt.Fprintf(&b, "%s: %s\n", log.Name(), line)
			}
		}
	}
	return b.String()
}
