package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/test/rig/lan"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
)

// moment is how long a mount's process gets to end by itself.
const moment = 10 * time.Second

// ownCluster starts the mounts and a 'varve up', which restarts killed daemons. With -class there are enough
// chunkservers for ec(4,2) while one is down, and chunks are erasure-coded after 10 ms without a write.
func (a *arena) ownCluster(c *testbed.Cluster, o options) error {
	class, limit, ha := o.class, "8GiB", strings.Contains(o.faults, "leader")
	a.daemons = map[string]int{"chunkd": 3, "master": 1}
	switch {
	case o.full != 0 && (class != "" || o.full < 1 || o.full > 90):
		return errors.New("-full wants 1 to 90, and no -class")
	case o.full != 0:
		a.daemons["chunkd"], c.Env, limit = fullServers, []string{"VARVE_MASTER_REPAIR_DELAY=10s"}, fullLimit
	case class != "":
		a.daemons["chunkd"], c.Env = 7, []string{"VARVE_MASTER_STRIPE_DELAY=10ms"}
	}
	if a.voters = 1; ha {
		a.voters = 3
	}
	if slices.Contains(list(o.faults), "ssd") || slices.Contains(list(o.faults), "power") {
		if err := a.mountSSDs(c); err != nil {
			return err
		}
	}
	common := c.Env
	c.Env = append(slices.Clone(common), a.disabler.env("up", 0, "starts")) // the masters inherit this environment
	if err := c.Up("--limit", limit, "--servers", strconv.Itoa(a.daemons["chunkd"]), fmt.Sprint("--ha=", ha)); err != nil {
		return err
	}
	c.Env = common
	if err := a.startMounts(c, o); err != nil {
		return err
	}
	if o.full != 0 {
		return a.fillDisks(c, o.full)
	}
	if class == "" {
		return nil
	}
	_, err := c.Tool(nil, "class", "create", "torment", class)
	if err == nil {
		_, err = c.Tool(nil, "class", "set", "torment", a.mounts[0].dir)
	}
	return err
}

var acquiredChunks = regexp.MustCompile(`varve_master_op_seconds_count\{op="acquire_chunk"\} (\d+)`)

// getFromMaster fetches an HTTP page from the first master. It returns nil if the master does not answer.
func getFromMaster(c *testbed.Cluster, path string) []byte {
	var ports struct {
		HTTP string `json:"http"`
	}
	if text, err := os.ReadFile(filepath.Join(c.Dir, "ports.json")); err != nil || json.Unmarshal(text, &ports) != nil {
		return nil
	}
	answer, err := (&http.Client{Timeout: moment}).Get("http://" + ports.HTTP + path)
	if err != nil {
		return nil
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body) // a partial body will do
	return text
}

// countShared adds the first master's count of acquire_chunk requests to a.sharedChunks, if that master answers.
func (a *arena) countShared(c *testbed.Cluster) {
	if m := acquiredChunks.FindSubmatch(getFromMaster(c, "/metrics")); m != nil {
		n, _ := strconv.ParseInt(string(m[1]), 10, 64)
		a.sharedChunks.Add(n)
	}
}

// takeDown stops the mounts, by force if need be, and the cluster. It then compares the replicas and removes the
// cluster's directory. After a failure the logs stay, and if replicas differ, all files.
func (a *arena) takeDown(c *testbed.Cluster, err error) error {
	mounts := a.mounts
	if a.beside != nil {
		mounts = append(slices.Clone(mounts), a.beside)
	}
	for _, m := range mounts {
		if _ = unix.Unmount(m.dir, 0); m.Process != nil {
			if stuck := m.end(); stuck != nil {
				m.free()
				err = errors.Join(err, stuck)
			}
		}
		err = errors.Join(err, m.Close())
	}
	dir := filepath.Dir(c.Dir)
	err = errors.Join(err, c.Down(), a.eachSSD((*ssdMount).unmount))
	if err == nil {
		var compared int
		compared, err = c.CompareCopies()
		fmt.Fprintf(a.log, "the copies of %d chunks were compared\n", compared)
		if err != nil {
			return fmt.Errorf("%w\nthe cluster's files are in %s", err, c.Dir)
		}
	}
	if err == nil {
		return os.RemoveAll(dir)
	}
	names, _ := filepath.Glob(filepath.Join(c.Dir, "*.log"))
	for _, name := range names {
		err = errors.Join(err, os.Rename(name, filepath.Join(dir, filepath.Base(name))))
	}
	return errors.Join(err, os.RemoveAll(c.Dir), fmt.Errorf("the logs of the cluster are in %s", dir))
}

// mount is a mount of torment's own cluster, or a directory from the command line that is already mounted.
type mount struct {
	dir  string
	args []string         // extra arguments of 'varve mount'
	c    *testbed.Cluster // nil for a directory from the command line
	*testbed.Mount
	setting atomic.Pointer[testbed.Setting] // for the next start; changed only while arena.gate is locked
	dealer  *dealer
	dying   atomic.Bool // its process is being killed
	crashes atomic.Int32

	disabler disabler
	starts   int
}

// newMount describes a mount of the cluster, which is not started yet.
func (a *arena) newMount(c *testbed.Cluster, name string, s *testbed.Setting) (*mount, error) {
	made, err := c.NewMount(name)
	if err != nil {
		return nil, err
	}
	m := &mount{dir: made.Dir, c: c, Mount: made, dealer: a.settings, disabler: a.disabler}
	m.setting.Store(s)
	return m, nil
}

func (m *mount) start() error {
	s := m.setting.Load()
	env := m.disabler.env(filepath.Base(filepath.Dir(m.dir)), m.starts, "starts as "+s.Name)
	m.starts++
	return m.Start(s, []string{env}, m.args...)
}

func (m *mount) end() error {
	_ = m.Signal(syscall.SIGTERM) // the process may have ended
	return m.Wait(process.Patience)
}

// kill kills the mount's process, and mounts again. It unmounts by force, because the worker may not end otherwise: a
// thread that is invalidating a page in the kernel can wait for a request that is never answered.
func (m *mount) kill() error {
	_ = m.Signal(syscall.SIGKILL)
	err := m.Wait(process.Patience)
	_ = unix.Unmount(m.dir, unix.MNT_FORCE|unix.MNT_DETACH)
	return errors.Join(err, m.start())
}

// crash kills the mount's worker, and waits until the next worker answers.
func (m *mount) crash() error {
	if m.crashes.Add(1)%4 == 0 { // the parent may give up after many crashes in a short time
		time.Sleep(4 * time.Second)
	}
	return errors.Join(m.KillChildren(), unix.Statfs(m.dir, new(unix.Statfs_t)))
}

// reload replaces the mount's worker. It retries, since a reload may be refused while the master is unreachable.
// Programs must notice nothing either way.
func (m *mount) reload() error {
	var refusal error
	err := m.Await("reload "+m.dir, func() bool {
		_, refusal = (*lan.Host)(nil).RunFor(process.Patience, m.c.Program, "mount", "--reload", m.dir)
		return refusal == nil
	})
	if err != nil {
		return errors.Join(err, refusal)
	}
	return m.CheckMode()
}

// again unmounts and mounts again. If the old process does not end by itself, it gets SIGTERM: a mount namespace
// created since the mount has a copy of it, which only the process can end.
func (m *mount) again() error {
	// Retry, since another process may be using the mount for a moment.
	err := m.Await("unmount "+m.dir, func() bool { return unix.Unmount(m.dir, 0) == nil })
	if err != nil {
		return err
	}
	if m.Wait(moment) != nil {
		err = m.end()
	}
	return errors.Join(err, m.start())
}

// free aborts a hung mount, so that calls waiting for it get an error. It first makes the worker dump its goroutines to
// the log.
func (m *mount) free() {
	dumpWorkers(m.Process)
	_ = unix.Unmount(m.dir, unix.MNT_FORCE|unix.MNT_DETACH)
}

// dumpWorkers sends SIGQUIT to a mount's worker, which logs its goroutines and ends.
func dumpWorkers(parent *process.Process) {
	for _, worker := range parent.Children() {
		_ = syscall.Kill(worker, syscall.SIGQUIT)
	}
}
