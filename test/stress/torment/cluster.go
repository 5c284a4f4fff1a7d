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

// ownCluster starts a 'varve up', which starts daemons again that were killed, and the mounts. For a class it has room
// for ec(4,2) while a chunkserver is away, and codes what has rested for a moment.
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
	c.Env = append(slices.Clone(common), a.disabler.env("up", 0, "starts")) // its masters inherit that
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

// getFromMaster returns a page of the first master, or nothing if that does not answer.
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
	text, _ := io.ReadAll(answer.Body) // what has come will do
	return text
}

// countShared adds the chunks that mounts have acquired from the running master, if that answers.
func (a *arena) countShared(c *testbed.Cluster) {
	if m := acquiredChunks.FindSubmatch(getFromMaster(c, "/metrics")); m != nil {
		n, _ := strconv.ParseInt(string(m[1]), 10, 64)
		a.sharedChunks.Add(n)
	}
}

// takeDown ends the cluster, by force what does not end, and removes its directory. After a failure the logs stay.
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

// mount is a mount of the cluster, or a directory that somebody else has mounted.
type mount struct {
	dir  string
	args []string         // further ones of 'varve mount'
	c    *testbed.Cluster // nil: somebody else's
	*testbed.Mount
	setting atomic.Pointer[testbed.Setting] // of its next start; it changes while the gate is locked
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
	_ = m.Signal(syscall.SIGTERM) // it may have ended
	return m.Wait(process.Patience)
}

// kill has its process die, and mounts again. A thread that had the kernel drop a page may keep the worker
// until the mount is taken away by force: it waits for a request that nobody answers any more.
func (m *mount) kill() error {
	_ = m.Signal(syscall.SIGKILL)
	err := m.Wait(process.Patience)
	_ = unix.Unmount(m.dir, unix.MNT_FORCE|unix.MNT_DETACH)
	return errors.Join(err, m.start())
}

// crash kills its worker, and waits for the next one.
func (m *mount) crash() error {
	if m.crashes.Add(1)%4 == 0 { // else the parent may give up
		time.Sleep(4 * time.Second)
	}
	return errors.Join(m.KillChildren(), unix.Statfs(m.dir, new(unix.Statfs_t)))
}

// reload may be refused while the master is away. Programs must notice nothing either way.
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

// again unmounts and mounts. Where somebody has made a mount namespace since it was mounted, that has
// a copy, which only the process itself can end.
func (m *mount) again() error {
	err := m.Await("unmount "+m.dir, func() bool { return unix.Unmount(m.dir, 0) == nil }) // somebody may look at it
	if err != nil {
		return err
	}
	if m.Wait(moment) != nil {
		err = m.end()
	}
	return errors.Join(err, m.start())
}

// free has the kernel give up a mount of the cluster: who waits for it gets an error. Its
// process leaves in its log what each of its goroutines was waiting for.
func (m *mount) free() {
	dumpWorkers(m.Process)
	_ = unix.Unmount(m.dir, unix.MNT_FORCE|unix.MNT_DETACH)
}

// dumpWorkers ends the worker of a mount with its goroutines in the log.
func dumpWorkers(parent *process.Process) {
	for _, worker := range parent.Children() {
		_ = syscall.Kill(worker, syscall.SIGQUIT)
	}
}
