package perf

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
)

// ownCluster is a 'varve up' that was started for a measurement.
type ownCluster struct {
	mount, master, keyFile string
	http                   [2]string // by daemon
}

// withCluster runs do beside a new cluster below o.Dir, and removes that.
func withCluster(ctx context.Context, o StagesOptions, do func(*ownCluster) error) (err error) {
	addrs, err := freeAddrs(1)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.Dir, "perf-stages")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c := &ownCluster{mount: filepath.Join(dir, "mnt"), keyFile: filepath.Join(dir, "cluster.key")}
	c.http[inMount] = addrs[0]

	up := exec.Command(o.Program, "up", "--dir", dir, "--mount", c.mount,
		"--servers=1", "--goal=1", "-o", "noshortcircuit")
	// The settings of a mount in the environment may lead to another cluster. Its cache must not hold the file.
	up.Env = slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "VARVE_MOUNT_") })
	up.Env = append(up.Env, "VARVE_MOUNT_HTTP="+addrs[0], fmt.Sprintf("VARVE_MOUNT_CACHE=%d", o.Size/4))
	up.Stderr, up.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	out, err := up.StdoutPipe()
	if err != nil {
		return err
	}
	runtime.LockOSThread() // Pdeathsig comes when the thread ends
	defer runtime.UnlockOSThread()
	if err := up.Start(); err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, up.Process.Signal(syscall.SIGTERM), up.Wait()) }()
	if !bufio.NewScanner(out).Scan() { // it prints nothing until all is ready
		return errors.New("the cluster does not come up")
	}
	if err := cmp.Or(ctx.Err(), c.readPorts(filepath.Join(dir, "ports.json"))); err != nil {
		return err
	}
	return do(c)
}

func (c *ownCluster) readPorts(name string) error {
	b, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	var ports struct {
		Clients string
		Metrics [1]string
	}
	err = json.Unmarshal(b, &ports)
	c.master, c.http[inChunkserver] = ports.Clients, ports.Metrics[0]
	return err
}
