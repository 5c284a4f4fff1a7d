// Package servers is the half of test/rig that starts a master and chunkservers. It does not import package client, so
// that the tests inside that package can use it. A Cluster belongs to the goroutine of its test, and has no locks.
package servers

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/chunkd"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/wire"
)

// Key is the cluster key of every cluster that this package starts.
const Key = "0123456789abcdef0123456789abcdef"

// Options say what cluster to start. The zero value is three chunkservers with one disk each and goal 2.
type Options struct {
	Servers int    // chunkservers; default 3
	Disks   int    // per chunkserver; default 1
	Goal    uint8  // of the root directory; default 2, or 1 with one server
	Limit   uint64 // bytes of each disk; default 2 GiB
	Backend string // as in chunkd.Config
	Light   bool   // as in master.Config, and segments of 1 MiB: a new disk reserves 16 of them
	SSD     bool   // the disks count as hard disks, and each chunkserver has an SSD of 64 MiB

	SessionLease time.Duration // default 5 s
	SessionKeep  time.Duration // as in master.Config
	Capabilities int           // as in master.Config
	MemoryLimit  uint64        // as in master.Config, for a master in this process
	RepairDelay  time.Duration // default 2 s
	StripeDelay  time.Duration // as in master.Config
	Trash        time.Duration // how long removed files are kept; default: not at all

	// These run the master or the chunkservers in the test's own process, where they cannot be killed.
	LocalMaster, LocalServers bool

	Tune func(*chunkd.Config) `json:"-"` // changes the configuration of local chunkservers
}

// Cluster is a running cluster.
type Cluster struct {
	Options    Options // for daemons that are started from now on
	ClientAddr string  // of the master, for mounts and tools
	ServerAddr string  // of the master, for chunkservers
	Servers    []*Server

	t      testing.TB
	dir    string
	log    *slog.Logger // of local daemons
	local  *master.Master
	master *process.Process
}

// Server is a chunkserver.
type Server struct {
	Addr   string
	Master string // the address at which it connects to the master
	Dirs   []string
	SSDDir string // with Options.SSD

	Local            *chunkd.Server // set while it runs in the test's process
	*process.Process                // set if it runs in a process of its own

	c    *Cluster
	name string
}

// Start starts a cluster and waits for its chunkservers. It is taken down when the test ends; the logs are shown if the
// test has failed.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	o.Servers, o.Disks, o.Limit = cmp.Or(o.Servers, 3), cmp.Or(o.Disks, 1), cmp.Or(o.Limit, 2<<30)
	o.SessionLease, o.RepairDelay = cmp.Or(o.SessionLease, 5*time.Second), cmp.Or(o.RepairDelay, 2*time.Second)
	c := &Cluster{Options: o, ClientAddr: ports.Free(t), ServerAddr: ports.Free(t), t: t, dir: t.TempDir()}
	log, err := process.OpenLog(filepath.Join(c.dir, "local.log"))
	c.must(err)
	c.log = logger(log)
	t.Cleanup(func() {
		defer log.Close()
		for _, s := range c.Servers {
			s.Stop()
		}
		if c.StopMaster(); t.Failed() {
			t.Log(process.Logs(c.dir))
		}
	})
	c.StartMaster()
	for i := range o.Servers {
		s := &Server{Addr: ports.Free(t), Master: c.ServerAddr, c: c, name: fmt.Sprint("chunkd", i)}
		for d := range o.Disks {
			s.Dirs = append(s.Dirs, filepath.Join(c.dir, fmt.Sprint(s.name, "-disk", d)))
		}
		if o.SSD {
			s.SSDDir = filepath.Join(c.dir, s.name+"-ssd")
			c.must(os.Mkdir(s.SSDDir, 0o700))
		}
		c.Servers = append(c.Servers, s)
		s.Start()
	}
	c.AwaitServers(o.Servers)
	if goal := cmp.Or(o.Goal, uint8(min(2, o.Servers))); goal != 2 {
		c.SetGoal(inode.Root, goal)
	}
	return c
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *Cluster) report(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Error(err)
	}
}

// Masters are the addresses for client.Config and admin.Dial.
func (c *Cluster) Masters() []string { return []string{c.ClientAddr} }

// Key is the cluster key.
func (c *Cluster) Key() []byte { return []byte(Key) }

// Dir is the directory with the daemons' state and logs.
func (c *Cluster) Dir() string { return c.dir }

// Log is for a part of the test's own process. It is shown with those of the daemons.
func (c *Cluster) Log(who string) *slog.Logger { return c.log.With("who", who) }

// startLocal starts a daemon in the test's process. It retries while the port or lock is in use: a child that another
// test is just starting may have inherited it from the daemon's previous run.
func startLocal[D *master.Master | *chunkd.Server](c *Cluster, name string, start func(*slog.Logger) (D, error)) (d D) {
	c.t.Helper()
	var err error
	Eventually(c.t, name+" starts", func() bool {
		d, err = start(c.Log(name))
		return err == nil || !strings.Contains(err.Error(), "in use")
	})
	c.must(err)
	return d
}

// End stops a process from Launch with SIGTERM, if it still runs.
func (c *Cluster) End(p *process.Process) {
	c.t.Helper()
	if p != nil && p.Running() {
		c.report(p.Stop(syscall.SIGTERM))
	}
}

// StartMaster starts the master, also again after it was stopped or killed.
func (c *Cluster) StartMaster() {
	c.t.Helper()
	r := &masterRole{c.Options, filepath.Join(c.dir, "master"), c.ClientAddr, c.ServerAddr}
	if c.Options.LocalMaster {
		c.local = startLocal(c, "master", r.start)
	} else {
		c.master = c.Launch("master", r)
	}
}

// StopMaster shuts the master down cleanly.
func (c *Cluster) StopMaster() {
	c.t.Helper()
	if c.End(c.master); c.local != nil {
		c.report(c.local.Close())
		c.local = nil
	}
}

// KillMaster kills the master's process without a clean shutdown.
func (c *Cluster) KillMaster() { c.master.Kill() }

// Start starts the chunkserver, also again after it was stopped or killed.
func (s *Server) Start() {
	s.c.t.Helper()
	r := &serverRole{s.c.Options, s.Dirs, s.Addr, s.Master, s.SSDDir}
	if s.c.Options.LocalServers {
		s.Local = startLocal(s.c, s.name, r.start)
	} else {
		s.Process = s.c.Launch(s.name, r)
	}
}

// Stop shuts the chunkserver down cleanly.
func (s *Server) Stop() {
	s.c.t.Helper()
	if s.c.End(s.Process); s.Local != nil {
		s.c.report(s.Local.Close())
		s.Local = nil
	}
}

// StartServer starts chunkserver i again.
func (c *Cluster) StartServer(i int) { c.Servers[i].Start() }

// KillServer ends chunkserver i as a power cut would.
func (c *Cluster) KillServer(i int) { c.Servers[i].Kill() }

// AwaitServers waits until n chunkservers are up.
func (c *Cluster) AwaitServers(n int) {
	c.t.Helper()
	Eventually(c.t, fmt.Sprintf("%d chunkservers are up", n), func() bool {
		s, err := c.askStatus()
		return err == nil && len(slices.DeleteFunc(s.Servers, func(s wire.ServerStatus) bool { return s.State != "up" })) == n
	})
}

// Admin connects as an operator's tool.
func (c *Cluster) Admin() (*admin.Client, error) {
	ctx, cancel := context.WithTimeout(context.Background(), process.Patience)
	defer cancel()
	return admin.Dial(ctx, c.Masters(), c.Key())
}

func (c *Cluster) askStatus() (*wire.Status, error) {
	a, err := c.Admin()
	if err != nil {
		return nil, err
	}
	defer a.Close()
	ctx, cancel := context.WithTimeout(context.Background(), process.Patience)
	defer cancel()
	return a.Status(ctx)
}

// Status asks the master for the cluster's status, and fails the test on an error.
func (c *Cluster) Status() *wire.Status {
	c.t.Helper()
	s, err := c.askStatus()
	c.must(err)
	return s
}

// SetGoal sets the number of copies of an inode and all below it.
func (c *Cluster) SetGoal(ino inode.Ino, goal uint8) {
	c.t.Helper()
	a, err := c.Admin()
	c.must(err)
	defer a.Close()
	_, err = a.SetGoal(context.Background(), ino, goal, true)
	c.must(err)
}

// Eventually polls until cond holds, and fails the test if that hangs.
func Eventually(t testing.TB, what string, cond func() bool) {
	t.Helper()
	if err := process.Await(latency.Bound(time.Minute), what, cond); err != nil {
		t.Fatal(err)
	}
}
