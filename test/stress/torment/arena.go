package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/test/stress/calls"
	"github.com/varvefs/varve/test/stress/names"
	"github.com/varvefs/varve/test/stress/torment/model"
)

// arena is the state of a torment run: the mounts of one file system, the files under test, and the faults so far.
type arena struct {
	// These fields are used only with -full.
	ballast  *ballast
	beside   *mount // the ballast's own mount, which no fault hits
	nextLoss time.Time

	// These fields are used only with the faults "ssd" and "power".
	ssds         []*ssdMount
	devices      bool // the SSDs are whole devices
	deviceSize   int64
	mishaps      []string
	powerCuts    int   // how often the fault "power" has struck
	syncedWrites int64 // synced writes that were verified after power cuts

	mounts   []*mount
	readers  int // how many mounts are read-only; they come last in mounts
	settings *dealer
	paths    names.Workload
	only     []model.Op
	rows     calls.Selection
	long     bool      // files are long enough to be erasure-coded
	log      io.Writer // receives the reports

	disabler disabler
	daemons  map[string]int // number of daemons of each role in torment's own cluster
	voters   int            // number of masters and metaloggers

	names sync.RWMutex // held for reading by steps that the death of a mount must not cut off; taken before gate
	gate  sync.RWMutex // held for reading by each step, and for writing by faults that pause all steps
	mu    sync.Mutex   // guards what follows
	files map[*file]bool
	found int
	kills []kill // the daemons killed so far

	hung    atomic.Bool            // a hang has been reported
	overdue atomic.Pointer[string] // describes the shared file whose test has exceeded its deadline

	sharedFiles, sharedCalls atomic.Int64
	doneFiles, doneSteps     atomic.Int64
	slowest                  atomic.Int64 // duration of the slowest step, in nanoseconds
	sharedChunks             atomic.Int64 // acquire_chunk requests, summed by countShared
}

// kill records when a daemon was killed, for reports. The calls on the test files must not notice such a kill.
type kill struct {
	at   time.Time
	role string
}

const (
	enough  = 20              // a run ends after this many differences
	longest = 3 * time.Minute // a step that takes longer counts as hung, even on a busy machine
)

// run tests atOnce files at a time, until ctx ends or too many differences were found. The files get consecutive seeds,
// beginning with seed.
func (a *arena) run(ctx context.Context, seed uint64, atOnce int) {
	var next atomic.Uint64
	next.Store(seed)
	var wg sync.WaitGroup
	for range atOnce {
		wg.Go(func() {
			for ctx.Err() == nil && a.differences() < enough {
				a.test(ctx, next.Add(1)-1)
			}
		})
	}
	wg.Wait()
}

// writers counts the mounts that are not read-only.
func (a *arena) writers() int { return len(a.mounts) - a.readers }

func (a *arena) differences() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.found
}

// test creates a file, runs the steps that the seed gives, and reports any failure.
func (a *arena) test(ctx context.Context, seed uint64) {
	f, err := a.newFile(seed)
	for err == nil && !f.plan.Over() && ctx.Err() == nil {
		err = f.next()
	}
	if err == nil {
		err = f.finish()
	}
	if err != nil && !a.hung.Load() {
		a.tell(f.report(err))
	}
	a.leave(f, err)
	a.doneFiles.Add(1)
	a.doneSteps.Add(int64(len(f.made)))
}

// tell logs the report of a failure, and counts it.
func (a *arena) tell(report string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.found++
	fmt.Fprintln(a.log, report)
}

// leave unregisters a file from the arena. If its test has failed with err, it also removes the file.
func (a *arena) leave(f *file, err error) {
	a.names.RLock()
	defer a.names.RUnlock()
	a.gate.RLock()
	defer a.gate.RUnlock()
	a.mu.Lock()
	delete(a.files, f)
	a.mu.Unlock()
	if err != nil {
		_ = f.remove()
	}
}

// each calls do for all files in parallel, and stores errors in file.failure. The caller must have locked a.gate.
func (a *arena) each(do func(f *file) error) {
	a.mu.Lock()
	files := slices.Collect(maps.Keys(a.files))
	a.mu.Unlock()
	var wg sync.WaitGroup
	for _, f := range files {
		wg.Go(func() {
			if err := f.timed(func() error { return do(f) }); f.failure == nil {
				f.failure = err
			}
		})
	}
	wg.Wait()
}

const allFaults = "host,mount,worker,remount,reload,snapshot,master,chunkd,chunkd,chunkd,chunkd"

// disturb injects a random one of the faults every few seconds, until ctx ends.
func (a *arena) disturb(ctx context.Context, c *testbed.Cluster, faults []string, rnd *rand.Rand) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Duration(1000+rnd.IntN(5000)) * time.Millisecond):
		}
		var err error
		on := rnd.IntN(len(a.mounts))
		switch fault := faults[rnd.IntN(len(faults))]; fault {
		case "host", "none": // loseHosts runs the fault "host" in its own goroutine
		case "mount":
			err = a.killMount(on, (*mount).kill)
		case "worker":
			err = a.killMount(on, (*mount).crash)
		case "remount":
			err = a.remount(on)
		case "reload":
			err = a.mounts[on].reload()
		case "snapshot":
			err = a.snapshot(c, on)
		case "ssd":
			err = a.loseSSD(ctx, c, rnd)
		case "power":
			err = a.cutPower(c, rnd)
		case "leader":
			err = a.killLeader(c)
		case "master", "chunkd":
			err = a.killDaemon(c, fault, rnd)
		default:
			err = fmt.Errorf("-faults has %q, which is not one of none,leader,ssd,power,%s", fault, allFaults)
		}
		if err == nil {
			err = a.loseDisk(ctx, c, rnd)
		}
		if err != nil {
			return err
		}
	}
}

// killDaemon kills a random daemon of the role, unless one is already down. The files' steps go on meanwhile.
func (a *arena) killDaemon(c *testbed.Cluster, role string, rnd *rand.Rand) error {
	a.mu.Lock()
	a.kills = append(a.kills, kill{time.Now(), role})
	a.mu.Unlock()
	if !c.Supervisor.Running() {
		return errors.New("'varve up' has ended")
	}
	if role == "master" {
		a.countShared(c)
	}
	victim := rnd.IntN(a.daemons[role]) // drawn in any case, so that a seed repeats the faults that follow
	if pids := c.Processes(role); len(pids) == a.daemons[role] {
		_ = syscall.Kill(pids[victim], syscall.SIGKILL)
	}
	return nil
}

// killLeader kills the leading master of several, if one answers.
func (a *arena) killLeader(c *testbed.Cluster) error {
	s, _ := c.Status(nil) // after an error the status lists no masters
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, m := range s.Masters {
		if m.Role == "leader" && m.Pid != 0 {
			if a.kills = append(a.kills, kill{time.Now(), "leader"}); m.ID == 1 {
				a.countShared(c) // only the first master's metrics are known
			}
			_ = syscall.Kill(int(m.Pid), syscall.SIGKILL)
		}
	}
	return nil
}

// killMount kills a mount's process in the midst of the files' steps.
func (a *arena) killMount(on int, kill func(*mount) error) error {
	a.names.Lock()
	defer a.names.Unlock()
	locked := make(chan struct{})
	go func() {
		a.gate.Lock() // no new step begins; running ones are cut off, or wait until the mount is back
		close(locked)
	}()
	m := a.mounts[on]
	parent := m.Process
	m.dying.Store(true)
	err := kill(m)
	<-locked
	defer a.gate.Unlock()
	m.dying.Store(false)
	if err != nil {
		return err
	}
	a.each(func(f *file) error {
		f.note(fmt.Sprintf("mount %d was killed", on+1))
		return f.survive(on, m.Process != parent)
	})
	return nil
}

func (a *arena) remount(on int) error {
	a.names.Lock()
	defer a.names.Unlock()
	a.gate.Lock()
	defer a.gate.Unlock()
	a.each(func(f *file) error { return f.on[on].close() })
	m := a.mounts[on]
	if on < a.writers() { // the setting changes only here: after a kill, the next process must find the intent log
		m.setting.Store(a.settings.next())
	}
	if err := m.again(); err != nil {
		return err
	}
	a.each(func(f *file) error {
		f.note(fmt.Sprintf("mount %d was unmounted and mounted again, as %v", on+1, m.setting.Load()))
		f.on[on] = f.newHandles(on)
		if err := f.settle(on); err != nil {
			return err
		}
		return f.whole(on, model.Plain)
	})
	return nil
}

// watch returns the next result from ends. If a step hangs meanwhile, it reports that and aborts the cluster's mounts,
// since they may block any process on the host. It cannot abort mounts that torment did not start, and then returns
// errHangs.
func (a *arena) watch(ends <-chan error) error {
	for {
		select {
		case err := <-ends:
			return err
		case <-time.After(time.Second):
		}
		report := a.stuck()
		if report == nil || a.hung.Swap(true) {
			continue
		}
		a.tell(report(fmt.Errorf("HANGS for %v", longest)))
		for _, m := range a.mounts {
			if m.c == nil {
				return errHangs
			}
			m.free()
		}
	}
}

// stuck returns a function that formats the report of a hung step, or nil if no step hangs.
func (a *arena) stuck() func(error) string {
	if what := a.overdue.Load(); what != nil {
		return func(err error) string { return fmt.Sprint(*what, ": ", err) }
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for f := range a.files {
		if began := f.began.Load(); began > 0 && time.Since(time.Unix(0, began)) > longest {
			return f.steps
		}
	}
	return nil
}

var errHangs = errors.New("a step does not end")

var errFound = errors.New("files did not hold what they should")
