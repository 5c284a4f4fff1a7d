package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/perf/internal/systems"
	"github.com/varvefs/varve/test/rig/lan"
)

const chunkservers = 3

// cluster is a network with one host for all servers. Both systems keep two copies by default.
type cluster struct {
	name, dir string
	system    systems.System
	admit     *exec.Cmd // makes the clients' credential; nil: they need none
	mount     func(dir string) *exec.Cmd

	lan     *lan.LAN
	host    *lan.Host
	daemons sync.WaitGroup
}

func newVarve(home string) *cluster {
	v := systems.Varve{Program: *binary, Dir: home + "/varve"}
	credential := v.Dir + "/credential"
	return &cluster{name: "Varve", dir: v.Dir, system: v,
		admit: v.Command("client", "add", "programs", "--masters", systems.Address, "--path", "/", "--out", credential),
		mount: func(dir string) *exec.Cmd {
			return exec.Command(v.Program, "mount", "--credential", credential, "-o", "noshortcircuit", dir)
		}}
}

func newMooseFS(home string) *cluster {
	m := systems.MooseFS{Dir: home + "/moosefs"}
	return &cluster{name: "MooseFS", dir: m.Dir, system: m, mount: m.Mount}
}

// start returns when all disks serve.
func (c *cluster) start(ctx context.Context) (err error) {
	if c.lan, err = lan.New(systems.Address + "/24"); err != nil {
		return err
	}
	if c.host, err = c.boot(ctx, "servers", systems.Address); err != nil {
		return err
	}
	if err := c.launch(c.system.Master()); err != nil {
		return err
	}
	if err := c.awaitDisks(ctx, 0); err != nil {
		return err
	}
	for n := range chunkservers {
		disk := fmt.Sprint(c.dir, "/disks/", n)
		if err := errors.Join(os.MkdirAll(disk, 0o755), c.launch(c.system.Chunkserver(n, []string{disk}))); err != nil {
			return err
		}
	}
	if err := c.awaitDisks(ctx, chunkservers); err != nil || c.admit == nil {
		return err
	}
	return runOn(c.host, c.admit)
}

// boot adds a host, which an interrupt switches off.
func (c *cluster) boot(ctx context.Context, name, addr string) (*lan.Host, error) {
	h, err := c.lan.Host(name, addr, filepath.Join(c.dir, name))
	if err == nil {
		context.AfterFunc(ctx, h.PowerOff)
	}
	return h, err
}

func (c *cluster) launch(daemon *exec.Cmd, err error) error {
	if err != nil {
		return err
	}
	c.daemons.Go(func() {
		if err := runOn(c.host, daemon); err != nil && c.host.Root() != "" { // the host is still on
			fmt.Fprintln(os.Stderr, err)
		}
	})
	return nil
}

func (c *cluster) awaitDisks(ctx context.Context, want int) error {
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		var n int
		err := c.host.Do(func() (err error) { n, err = c.system.ReadyDisks(); return err })
		if err == nil && n == want {
			return nil
		}
		if ctx.Err() != nil || time.Since(began) > time.Minute {
			return errors.Join(fmt.Errorf("%s does not start: %d of %d disks serve", c.name, n, want), err)
		}
	}
}

// evict drops the chunks from the page cache. The programs themselves stay in it.
func (c *cluster) evict() error {
	unix.Sync()
	return filepath.WalkDir(c.dir+"/disks", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) { // the chunkserver has just removed it
			return nil
		} else if err != nil {
			return err
		}
		return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
	})
}

func (c *cluster) close() {
	if c.lan != nil {
		c.lan.Close()
	}
	c.daemons.Wait()
}
