package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/perf/internal/systems"
)

// cluster is a master, chunkservers and a mount, in the runner's namespaces.
type cluster struct {
	job
	system  systems.System
	mnt     string
	disks   []string // directories
	servers []*exec.Cmd
}

func newCluster(j job) (*cluster, error) {
	c := &cluster{job: j, mnt: filepath.Join(j.Dir, "mnt"), servers: make([]*exec.Cmd, j.Options.Servers)}
	c.system = systems.Varve{Program: j.Options.Varve, Dir: j.Dir}
	if j.System == moosefsName {
		c.system = systems.MooseFS{Dir: j.Dir}
	}
	for _, dir := range []string{"mnt", "second", "log", "master"} {
		if err := os.Mkdir(filepath.Join(j.Dir, dir), 0o755); err != nil {
			return nil, err
		}
	}
	for i, device := range j.Devices {
		dir := filepath.Join(j.Dir, fmt.Sprintf("disk%d-%d", 1+i/j.Options.Disks, 1+i%j.Options.Disks))
		if err := os.Mkdir(dir, 0o755); err != nil {
			return nil, err
		}
		if err := unix.Mount(device, dir, "xfs", unix.MS_NOATIME, ""); err != nil {
			return nil, fmt.Errorf("mount %s as XFS (modprobe xfs): %w", device, err)
		}
		c.disks = append(c.disks, dir)
	}
	return c, nil
}

// start returns when the cluster is mounted and all disks serve.
func (c *cluster) start() error {
	master, err := c.system.Master()
	if err == nil {
		err = c.launch("master", master)
	}
	if err == nil { // a chunkserver of MooseFS that finds no master tries again only seconds later
		err = c.await("the master answers", func() (bool, error) { _, err := c.system.ReadyDisks(); return true, err })
	}
	for n := 0; n < len(c.servers) && err == nil; n++ {
		err = c.startServer(n)
	}
	if err == nil {
		err = c.awaitDisks(len(c.disks))
	}
	if err == nil {
		err = c.mount(c.mnt)
	}
	if err == nil {
		_, err = systems.Output(c.system.TwoCopies(c.mnt))
	}
	if v, ok := c.system.(systems.Varve); ok && err == nil && c.Options.Class != "" {
		err = v.SetClass(c.mnt, c.Options.Class)
	}
	return err
}

// launch starts a process that writes to a log.
func (c *cluster) launch(name string, cmd *exec.Cmd) error {
	log, err := os.OpenFile(filepath.Join(c.Dir, "log", name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	cmd.Stdout, cmd.Stderr = log, log
	return errors.Join(cmd.Start(), log.Close())
}

func (c *cluster) startServer(n int) (err error) {
	disks := slices.Clone(c.disks[n*c.Options.Disks:][:c.Options.Disks])
	ssd, asDisk := filepath.Join(c.Dir, fmt.Sprint("ssd", n+1)), c.Options.SSD && strings.Contains(c.Options.Class, "ssd")
	if asDisk {
		disks = append(disks, ssd+" [ssd]")
	}
	if c.servers[n], err = c.system.Chunkserver(n, disks); err != nil {
		return err
	}
	if _, varve := c.system.(systems.Varve); varve && c.Options.SSD && !asDisk {
		if err := os.MkdirAll(ssd, 0o700); err != nil {
			return err
		}
		c.servers[n].Args = append(c.servers[n].Args, "--ssd", ssd, "--ssd-size", "2GiB")
	}
	return c.launch(fmt.Sprintf("chunkserver%d", n+1), c.servers[n])
}

// endServer returns when the master has noticed it.
func (c *cluster) endServer(n int, signal syscall.Signal) error {
	if err := c.servers[n].Process.Signal(signal); err != nil {
		return err
	}
	if err := c.servers[n].Wait(); err != nil && signal != syscall.SIGKILL {
		return fmt.Errorf("stop chunkserver %d: %w", n+1, err)
	}
	return c.awaitDisks(len(c.disks) - c.Options.Disks)
}

func (c *cluster) patience() time.Duration {
	return time.Duration(c.Options.Slow * float64(5*time.Minute))
}

func (c *cluster) awaitDisks(want int) error {
	return systems.AwaitDisks(context.Background(), c.patience(), want, c.system.ReadyDisks)
}

func (c *cluster) await(what string, holds func() (bool, error)) error {
	return systems.Await(context.Background(), c.patience(), what, holds)
}

func (c *cluster) mount(dir string) error {
	cmd := c.system.Mount(dir)
	if err := c.launch("mount", cmd); err != nil {
		return err
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%s: %w", cmd, err)
	}
	return nil
}

// flush puts onto the disks what the chunkservers' kernel has cached: MooseFS acknowledges from there.
func (c *cluster) flush() error {
	errs := make([]error, len(c.disks))
	var wg sync.WaitGroup
	for i, dir := range c.disks {
		wg.Go(func() {
			f, err := os.Open(dir)
			if err == nil {
				err = errors.Join(unix.Syncfs(int(f.Fd())), f.Close())
			}
			errs[i] = err
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// remountCold empties the caches of the mount, the kernel and the chunkservers.
func (c *cluster) remountCold() error {
	if err := unix.Unmount(c.mnt, 0); err != nil {
		return fmt.Errorf("unmount %s: %w", c.mnt, err)
	}
	if err := errors.Join(c.flush(), dropCaches()); err != nil {
		return err
	}
	time.Sleep(500 * time.Millisecond) // Varve's chunkservers look ten times a second whether the kernel has done so
	return c.mount(c.mnt)
}

func dropCaches() error { return os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0) }
