package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/varvefs/varve/perf"
	"github.com/varvefs/varve/perf/internal/systems"
	"github.com/varvefs/varve/test/rig/lan"
)

const mountPoint = "/mnt/programs"

// client is a host that mounts a cluster, and works there in a directory of its own.
type client struct {
	Name string     `json:"name"`
	Rows []perf.Row `json:"rows"`

	cluster   *cluster
	roundTrip time.Duration
	host      *lan.Host
}

// plug boots the host, and makes its directory.
func (c *client) plug(ctx context.Context, n int) (err error) {
	c.Name = fmt.Sprint(c.cluster.name, " at ", c.roundTrip)
	if c.host, err = c.cluster.boot(ctx, fmt.Sprint("client", n), fmt.Sprint("10.77.0.", 10+n)); err != nil {
		return err
	}
	if err := c.calibrate(); err != nil {
		return err
	}
	if err := runOn(c.host, exec.Command("mkdir", "-p", mountPoint)); err != nil {
		return err
	}
	if err := c.mount(); err != nil {
		return err
	}
	return errors.Join(runOn(c.host, exec.Command("mkdir", c.dir())), c.unmount())
}

// calibrate adjusts the link's delay until the round trip is right to 3 %, since relaying a frame takes some time, too.
func (c *client) calibrate() error {
	delay := c.roundTrip
	for range 30 {
		if err := c.cluster.lan.Delay(c.host, delay); err != nil {
			return err
		}
		measured, err := c.host.RoundTrip(c.cluster.host, 100)
		if err != nil {
			return err
		}
		if c.roundTrip == 0 || (measured-c.roundTrip).Abs() <= c.roundTrip*3/100 {
			c.record("round_trip", measured)
			return nil
		}
		delay = max(0, delay+(c.roundTrip-measured)/2)
	}
	return fmt.Errorf("the round trip does not settle at %v; run this on an idle machine", c.roundTrip)
}

func (c *client) dir() string    { return filepath.Join(mountPoint, c.host.Name) }
func (c *client) mount() error   { return runOn(c.host, c.cluster.mount(mountPoint)) }
func (c *client) unmount() error { return runOn(c.host, exec.Command("umount", mountPoint)) }

func (c *client) record(name string, took time.Duration) {
	ms := took.Seconds() * 1e3
	c.Rows = append(c.Rows, perf.Row{Name: name, Value: ms, Unit: "ms"})
	fmt.Fprintf(os.Stderr, "%-16s %-15s %6s ms\n", name, c.Name, perf.Figure(ms))
}

// run times a script on the present mount.
func (c *client) run(script string) (time.Duration, error) {
	return shell(c.host, filepath.Dir(c.cluster.dir), c.dir(), script)
}

// runCold times a script on a new mount. It leaves no write-back behind that would slow the next client down.
func (c *client) runCold(script string) (time.Duration, error) {
	if err := c.mount(); err != nil {
		return 0, err
	}
	took, err := c.run(script)
	return took, errors.Join(err, runOn(c.host, exec.Command("sync", mountPoint)), c.unmount(), systems.Evict(c.cluster.dir))
}

// shell runs a script of rows.go in dir. The shell takes the time, so that its own start does not count.
func shell(h *lan.Host, inputs, dir, script string) (time.Duration, error) {
	const timed = `cd "$0"; began=$EPOCHREALTIME; eval "$1" >/dev/null; echo -n $((${EPOCHREALTIME/.} - ${began/.}))us`
	cmd := exec.Command("bash", "-e", "-o", "pipefail", "-c", timed, dir, script)
	cmd.Env = append(os.Environ(), "IN="+inputs, "SOURCES="+*sources, fmt.Sprint("SAMPLES=", *samples), "LOADER="+loader,
		"GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_NOSYSTEM=1", "LC_ALL=C")
	var took strings.Builder
	cmd.Stdout = &took
	if err := runOn(h, cmd); err != nil {
		return 0, err
	}
	return time.ParseDuration(took.String())
}

// runOn runs a command to its end. An error has its complaints.
func runOn(h *lan.Host, cmd *exec.Cmd) error {
	var complaints strings.Builder
	cmd.Stderr = &complaints
	err := h.Start(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return fmt.Errorf("on %s: %s: %w: %s", h.Name, cmd, err, strings.TrimSpace(complaints.String()))
	}
	return nil
}
