package systemd

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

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

// IsWatcher reports whether a Watch has started this process.
func IsWatcher() bool { return os.Getenv(dirEnv) != "" }

// watcher is the process that holds up a shutdown for one mount.
type watcher struct {
	dir        string
	connection uint32 // of the mount
	mountUnit  string // the mount unit that has started the mount; "": something else has
	parent     int
	gone       chan struct{} // closed when the parent has ended
	killed     bool          // it had not said saysEnded; set before gone is closed
}

// RunWatcher is all that a process does for which IsWatcher holds.
func RunWatcher() {
	stops := make(chan os.Signal, 1)
	signal.Notify(stops, syscall.SIGTERM)
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	_ = os.WriteFile("/proc/self/comm", []byte("mount-watcher"), 0) // for ps(1)
	w := &watcher{dir: os.Getenv(dirEnv), parent: os.Getppid(), gone: make(chan struct{})}
	w.connection, _, _ = fuse.ConnectionAt(w.dir) // it may be unmounted already
	if unit := os.Getenv(unitEnv); strings.HasSuffix(unit, ".mount") {
		w.mountUnit = unit
	}
	go func() {
		said, _ := io.ReadAll(os.Stdin)
		w.killed = string(said) != saysEnded
		close(w.gone)
	}()
	select {
	case <-stops:
		if Stopping() {
			w.holdShutdown()
		}
	case <-w.gone:
		if w.killed && w.mountUnit != "" { // which stays active on a dead mount; a service restarts by itself
			_, _ = run("systemctl", "try-restart", "--no-block", "--", w.mountUnit) // it fails during a shutdown
		}
	}
}

func (w *watcher) holdShutdown() {
	fmt.Println(saysShutdown)
	done := make(chan struct{})
	if w.awaitOtherUnits() {
		go func() {
			// The unit of a service or a login has further programs, which it stops along with the mount. A mount unit
			// may come after the network.
			if w.mountUnit == "" && w.sync() {
				close(done)
			} else if os.Getppid() == w.parent {
				_ = syscall.Kill(w.parent, syscall.SIGTERM) // it may just have ended
			}
		}()
	}
	select {
	case <-done:
	case <-w.gone:
	case <-time.After(writePatience):
	}
}

// awaitOtherUnits returns when the shutdown waits only for watchers; false: the mount has ended before.
func (w *watcher) awaitOtherUnits() bool {
	var before string
	for {
		jobs, err := run("systemctl", "list-jobs", "--no-legend", "--no-pager", "--full")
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

// sync makes all writes of the mount durable, if it is still at its mount point and root may open that.
func (w *watcher) sync() bool {
	if now, _, err := fuse.ConnectionAt(w.dir); err != nil || now != w.connection {
		return false
	}
	root, err := os.Open(w.dir)
	if err != nil {
		return false
	}
	defer root.Close()
	return root.Sync() == nil
}
