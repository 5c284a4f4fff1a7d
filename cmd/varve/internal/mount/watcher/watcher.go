// Package watcher fits a mount into the shutdown of a host with systemd, however the mount was made.
//
// The mount's parent starts a second child, the watcher, in a scope unit of its own. That scope is ordered after the
// network, the servers on the host, the mount point's unit and the unit that has the mount's processes. Nothing is
// ordered after it. So at a shutdown it is stopped first, and all those stay until the watcher exits:
//
//  1. The watcher reports the shutdown to the parent, and the mount stops deferring writes.
//  2. It waits for all other units that can stop meanwhile, since their programs may still write.
//  3. It waits until the mount has written everything.
//
// The watcher also restarts the mount unit of a parent that was killed. The package owns no state.
package watcher

import (
	"bufio"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/varvefs/varve/cmd/varve/internal/mount/parent"
	"github.com/varvefs/varve/cmd/varve/internal/systemd"
	"github.com/varvefs/varve/fuse"
)

// The environment of a watcher has the mount point, and the unit of the mount's processes.
const (
	dirEnv  = "VARVE_WATCHER_DIR"
	unitEnv = "VARVE_WATCHER_UNIT"
)

const (
	// jobsEvery is the pause between two looks at systemd's jobs.
	jobsEvery = 200 * time.Millisecond
	// writePatience is how long a shutdown waits for servers that are away. The next mount names what is lost then.
	writePatience = 5 * time.Minute
)

// IsProcess reports whether a Watch has started this process.
func IsProcess() bool { return os.Getenv(dirEnv) != "" }

// watcher is the process that holds up a shutdown for one mount.
type watcher struct {
	dir, unit string
	parent    int
	synced    chan struct{} // closed at saysSynced
	gone      chan struct{} // closed when the parent has ended
	ended     bool          // in order; set before gone is closed
}

// Run is all that a process does for which IsProcess holds.
func Run() {
	stops := make(chan os.Signal, 1)
	signal.Notify(stops, syscall.SIGTERM)
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	_ = os.WriteFile("/proc/self/comm", []byte("mount-watcher"), 0) // for ps(1)
	w := &watcher{
		dir: os.Getenv(dirEnv), unit: os.Getenv(unitEnv), parent: os.Getppid(),
		synced: make(chan struct{}), gone: make(chan struct{}),
	}
	go w.listen()
	select {
	case <-stops:
		if systemd.Stopping() {
			w.holdShutdown()
		}
	case <-w.gone:
		if !w.ended && strings.HasSuffix(w.unit, ".mount") { // which stays active; a service restarts by itself
			w.restart()
		}
	}
}

func (w *watcher) listen() {
	defer close(w.gone)
	synced := sync.OnceFunc(func() { close(w.synced) }) // each worker says it
	for line := bufio.NewScanner(os.Stdin); line.Scan(); {
		if w.ended = line.Text() == saysEnded; line.Text() == saysSynced {
			synced()
		}
	}
}

// restartFile exists from a watcher's restart of a unit until its next mount.
func restartFile(unit string) string { return "/run/varve-restart-" + unit }

// TakeRestart reports whether a watcher has restarted the unit of this process. It says so only once.
func TakeRestart() bool { return os.Remove(restartFile(systemd.OwnUnit())) == nil }

// restart restarts the mount unit, unless another mount has taken the place of the dead one.
func (w *watcher) restart() {
	for range 15 { // the worker ends a moment after its parent
		if fuse.IsDead(w.dir) {
			_ = os.WriteFile(restartFile(w.unit), nil, 0o600)                          // else the mount gives up if the masters are away
			_, _ = systemd.Run("systemctl", "try-restart", "--no-block", "--", w.unit) // it fails during a shutdown
			return
		}
		time.Sleep(jobsEvery)
	}
}

func (w *watcher) holdShutdown() {
	fmt.Println(parent.Begun)
	if !w.awaitOtherUnits() {
		return
	}
	// The unit of a service or a login has further programs, which it stops along with the mount. A mount unit has none,
	// and may be stopped after the network, when the mount could no longer end its session.
	synced := w.synced
	if strings.HasSuffix(w.unit, ".mount") && os.Getppid() == w.parent {
		synced = nil
		_ = syscall.Kill(w.parent, syscall.SIGTERM) // it may just have ended
	} else {
		fmt.Println(parent.Quiet)
	}
	select {
	case <-synced:
	case <-w.gone:
	case <-time.After(writePatience):
	}
}

// awaitOtherUnits returns when the shutdown waits only for watchers; false: the mount has ended before.
func (w *watcher) awaitOtherUnits() bool {
	var before string
	for {
		jobs, err := systemd.Run("systemctl", "list-jobs", "--no-legend", "--no-pager", "--full")
		if err == nil && jobs == before && !othersRun(jobs) { // twice, since a job that waits may be about to run
			return true
		}
		before = jobs
		select {
		case <-w.gone:
			return false
		case <-time.After(jobsEvery):
		}
	}
}

// othersRun reports whether 'systemctl list-jobs' shows a running job that is not a watcher's.
func othersRun(jobs string) bool {
	for line := range strings.Lines(jobs) {
		if f := strings.Fields(line); len(f) >= 4 && f[3] == "running" && !strings.HasPrefix(f[1], scopePrefix) {
			return true
		}
	}
	return false
}
