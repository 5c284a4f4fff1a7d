// Command build is "go build" for the measuring binary, whose locks report to package locks. It takes the same
// arguments, and runs in the root of the repository; see "make varve-locks".
//
// It makes an overlay from the installed Go's package sync and from the daemons' HTTP server, so the product has none of
// this. The first build compiles nearly all packages again.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// edit replaces text that a file must have exactly once.
type edit struct{ file, old, new string }

// syncEdits rename the methods that hooks wraps.
var syncEdits = []edit{
	{"mutex.go", "type Mutex struct {", "type Mutex struct {\npc uintptr\nsince int64"},
	{"mutex.go", "*Mutex) Lock()", "*Mutex) lock()"},
	{"mutex.go", "*Mutex) TryLock()", "*Mutex) tryLock()"},
	{"mutex.go", "*Mutex) Unlock()", "*Mutex) unlock()"},
	{"rwmutex.go", "*RWMutex) Lock()", "*RWMutex) lock()"},
	{"rwmutex.go", "*RWMutex) TryLock()", "*RWMutex) tryLock()"},
	{"rwmutex.go", "*RWMutex) RLock()", "*RWMutex) rLock()"},
	{"rwmutex.go", "*RWMutex) TryRLock()", "*RWMutex) tryRLock()"},
	{"rwmutex.go", "rw.w.Lock()", "rw.w.lock()"},
	{"rwmutex.go", "rw.w.TryLock()", "rw.w.tryLock()"},
	{"cond.go", "\n\tc.L.Unlock()", "\n\tpc := siteOf(c.L)\n\tc.L.Unlock()"},
	{"cond.go", "\tc.L.Lock()\n}", "\trelock(c.L, pc)\n}"},
}

// hooks is a further file of package sync. What follows a Cond's Wait counts for the site that took the lock.
const hooks = `package sync

import (
	"internal/runtime/sys"
	_ "unsafe"
)

var (
	Count = func(pc uintptr) (timed bool) { return false }
	Held  = func(pc uintptr, ns int64) {}
)

//go:linkname nanotime runtime.nanotime
func nanotime() int64

func (m *Mutex) begin(pc uintptr) bool {
	if m.pc = pc; Count(pc) {
		m.since = nanotime()
	}
	return true
}

func (m *Mutex) Unlock() {
	if m.since == 0 {
		m.unlock()
		return
	}
	pc, ns := m.pc, nanotime()-m.since
	m.since = 0
	m.unlock()
	Held(pc, ns)
}

//go:noinline
func (m *Mutex) Lock() { m.lock(); m.begin(sys.GetCallerPC()) }

//go:noinline
func (m *Mutex) TryLock() bool { return m.tryLock() && m.begin(sys.GetCallerPC()) }

//go:noinline
func (rw *RWMutex) Lock() { rw.lock(); rw.w.begin(sys.GetCallerPC()) }

//go:noinline
func (rw *RWMutex) TryLock() bool { return rw.tryLock() && rw.w.begin(sys.GetCallerPC()) }

//go:noinline
func (rw *RWMutex) RLock() { Count(sys.GetCallerPC()); rw.rLock() }

//go:noinline
func (rw *RWMutex) TryRLock() bool { Count(sys.GetCallerPC()); return rw.tryRLock() }

func siteOf(l Locker) uintptr {
	if m, ok := l.(*Mutex); ok {
		return m.pc
	}
	return 0
}

func relock(l Locker, pc uintptr) {
	if m, ok := l.(*Mutex); ok {
		m.lock()
		m.begin(pc)
	} else {
		l.Lock()
	}
}
`

const monitorDir = "cmd/varve/internal/monitor"

var monitorEdits = []edit{{"monitor.go", "\tm.server = ", "\tm.serveLocks()\n\tm.server = "}}

// wiring is a further file of package monitor.
const wiring = `package monitor

import (
	"sync"

	"github.com/varvefs/varve/perf/locks"
)

func init() { sync.Count, sync.Held = locks.Count, locks.Held }

func (m *Server) serveLocks() { m.Mux.HandleFunc("GET "+locks.Path, loopbackOnly(locks.Serve)) }
`

func main() {
	if err := build(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "perf/locks/build:", err)
		os.Exit(1)
	}
}

func build(args []string) error {
	files, err := overlay()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "varve-overlay")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	replace := map[string]string{}
	for name, text := range files {
		replace[name] = filepath.Join(dir, strconv.Itoa(len(replace)))
		if err := os.WriteFile(replace[name], []byte(text), 0o600); err != nil {
			return err
		}
	}
	list, _ := json.Marshal(map[string]any{"Replace": replace}) // strings never fail
	listFile := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(listFile, list, 0o600); err != nil {
		return err
	}
	c := exec.Command("go", append([]string{"build", "-overlay", listFile}, args...)...)
	c.Stdout, c.Stderr = os.Stdout, os.Stderr
	return c.Run()
}

// overlay returns the text of each file that differs.
func overlay() (map[string]string, error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("go env GOROOT: %w", err)
	}
	syncDir := filepath.Join(strings.TrimSpace(string(root)), "src", "sync")
	files := map[string]string{filepath.Join(syncDir, "hooks.go"): hooks, filepath.Join(monitorDir, "wiring.go"): wiring}
	if err := apply(files, syncDir, syncEdits); err != nil {
		return nil, err
	}
	return files, apply(files, monitorDir, monitorEdits)
}

// apply edits files of a directory, and reads those that are not in the map yet.
func apply(files map[string]string, dir string, edits []edit) error {
	for _, e := range edits {
		name := filepath.Join(dir, e.file)
		if files[name] == "" {
			text, err := os.ReadFile(name)
			if err != nil {
				return err
			}
			files[name] = string(text)
		}
		if n := strings.Count(files[name], e.old); n != 1 {
			return fmt.Errorf("%s has changed: it has %q %d times, not once; adapt perf/locks/build/main.go", name, e.old, n)
		}
		files[name] = strings.Replace(files[name], e.old, e.new, 1)
	}
	return nil
}
