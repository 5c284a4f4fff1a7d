package fairness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/process"
)

func TestMain(m *testing.M) { rig.Main(m) }

// measuring reports whether the tests run at their full length.
var measuring = os.Getenv("VARVE_FAIRNESS") != ""

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// load is a set of goroutines that each repeat a step as fast as they can.
type load struct {
	done atomic.Int64 // sum of the amounts that the steps have returned
	stop func()
}

// startLoad runs each step in a loop until stop, or the end of the test.
func startLoad(t *testing.T, steps ...func(n int) (int, error)) *load {
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	l := &load{stop: func() { cancel(); all.Wait() }}
	t.Cleanup(l.stop)
	for _, step := range steps {
		all.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				amount, err := step(n)
				if l.done.Add(int64(amount)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	return l
}

// rate measures for the given time, and returns the amount that the load does per second.
func (l *load) rate(over time.Duration) float64 {
	began, before := time.Now(), l.done.Load()
	time.Sleep(over)
	return float64(l.done.Load()-before) / time.Since(began).Seconds()
}

// creates makes a new directory, and returns a step that creates an empty file in it.
func creates(t *testing.T, dir string) func(int) (int, error) {
	must(t, os.Mkdir(dir, 0o755))
	return func(n int) (int, error) { return 1, os.WriteFile(filepath.Join(dir, fmt.Sprint(n)), nil, 0o644) }
}

// sample repeats a step with short pauses, and returns its times, sorted.
func sample(t *testing.T, over time.Duration, step func(int) (int, error)) (times []time.Duration) {
	for end := time.Now().Add(over); len(times) == 0 || time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		began := time.Now()
		_, err := step(len(times))
		must(t, err)
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times
}

func p99(times []time.Duration) time.Duration { return times[len(times)*99/100] }

func quantiles(times []time.Duration) string {
	const grain = 100 * time.Microsecond
	return fmt.Sprintf("median %v, p99 %v of %d", times[len(times)/2].Round(grain), p99(times).Round(grain), len(times))
}

// The mount that is measured has dirsync, so each of its creates waits for the master. The other mounts and their
// programs get only idle processor time: on hosts of their own they would take none from it or from the master.
func TestCreateBesideTwentyMounts(t *testing.T) {
	if !measuring {
		t.Skip("make fairness")
	}
	c := rig.Start(t, rig.Options{Servers: 1, SessionLease: 10 * time.Second})
	light := c.MountWith(t, rig.MountOptions{Options: "dirsync"}).Dir
	t.Logf("a create alone: %s", quantiles(sample(t, 2*time.Second, creates(t, light+"/alone"))))
	step := creates(t, light+"/beside")
	for i := range 20 {
		m := c.MountWith(t, rig.MountOptions{})
		p, err := process.Start(nil, filepath.Join(t.TempDir(), "log"), exec.Command("sh", "-c",
			`chrt --all-tasks --idle --pid 0 "$0" && chrt --idle --pid 0 $$ && mkdir "$1" && cd "$1" && while :; do : >$((n += 1)); done`,
			fmt.Sprint(m.Pid()), fmt.Sprint(m.Dir, "/", i)))
		must(t, err)
		t.Cleanup(p.Kill)
	}
	files := func() uint64 {
		a, err := c.Admin()
		must(t, err)
		defer a.Close()
		st, err := a.Status(t.Context())
		must(t, err)
		return st.Inodes.Files
	}
	time.Sleep(time.Second)
	before := files()
	times := sample(t, 10*time.Second, step)
	t.Logf("beside twenty mounts that make %d files a second: %s", (files()-before)/10, quantiles(times))
	if p99(times) > latency.Bound(50*time.Millisecond) {
		t.Error("that is over 50 ms")
	}
}
