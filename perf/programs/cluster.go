package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"github.com/varvefs/varve/perf/internal/systems"
	"github.com/varvefs/varve/test/rig/lan"
)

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
	if err := systems.Start(ctx, c.system, c.dir, c.launch, c.readyDisks); err != nil {
		return fmt.Errorf("%s does not start: %w", c.name, err)
	}
	if c.admit == nil {
		return nil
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

func (c *cluster) launch(daemon *exec.Cmd) error {
	c.daemons.Go(func() {
		if err := runOn(c.host, daemon); err != nil && c.host.Root() != "" { // the host is still on
			fmt.Fprintln(os.Stderr, err)
		}
	})
	return nil
}

func (c *cluster) readyDisks() (n int, err error) {
	err = c.host.Do(func() (err error) { n, err = c.system.ReadyDisks(); return err })
	return n, err
}

func (c *cluster) close() {
	if c.lan != nil {
		c.lan.Close()
	}
	c.daemons.Wait()
}
