package system

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/lan"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/test/stress/calls"
	"github.com/varvefs/varve/test/stress/linear"
	"github.com/varvefs/varve/test/stress/names"
)

// TestLinearizable checks histories of four mounts; package linear describes the model. VARVE_LINEAR sets the duration
// of each subtest. VARVE_ROWS and VARVE_SKIP_ROWS are regular expressions that select rows of test/stress/calls. Each
// history draws its mounts from the settings of test/rig/testbed, or from those that VARVE_SETTINGS names. In a brief
// run only the subtest "names" draws settings.
func TestLinearizable(t *testing.T) { seeds.Run(t, testLinearizable) }

func testLinearizable(t *testing.T, seed uint64) {
	long, _ := time.ParseDuration(os.Getenv("VARVE_LINEAR"))
	c := start(t, "--ha")
	in := func(t *testing.T) *cluster { return &cluster{Cluster: c.Cluster, t: t} }
	mount := func(t *testing.T, m linear.Mount, args ...string) linear.Mount {
		// The directory's name also names the mount's log, so it must be unique.
		m.Dir, m.Setting = filepath.Join(t.TempDir(), fmt.Sprint(len(c.Processes("mount")))), "root"
		in(t).must(c.Mount(nil, m.Dir, args...))
		t.Cleanup(func() { in(t).unmount(m.Dir) })
		return m
	}
	settings := ""
	if long == 0 { // the other settings have rare known faults, which could change the verdict
		settings = testbed.Root.Name
	}
	pool, check := c.newMountPool("mount", settings, false), c.newHistoryCheck(seed, linearMixes(long > 0))
	forLong := func(t *testing.T, pool *mountPool, n int, further ...linear.Mount) {
		begun := time.Now()
		check.run(t, pool, n, further, func() bool { return time.Since(begun) < long })
	}
	t.Run("quiet", func(t *testing.T) { forLong(t, pool, 4) })
	t.Run("names", func(t *testing.T) {
		pool := in(t).newMountPool("names", "", false)
		for begun, n := time.Now(), 0; !t.Failed() && (n < 10 || time.Since(begun) < long); n++ {
			check.roundOfNames(t, pool, 3)
		}
	})
	t.Run("one mount", func(t *testing.T) { forLong(t, pool, 1) })
	t.Run("direct_io", func(t *testing.T) { forLong(t, in(t).newMountPool("exact", settings, true), 3) })
	for _, release := range testbed.ReleasesSince("0.4.0") {
		t.Run("with "+release, func(t *testing.T) {
			if os.Getenv("VARVE_VM") != "" {
				t.Skip("the machine cannot build a release")
			}
			_, c.Program = testbed.Released(t, release)
			defer func() { c.Program = program }()
			forLong(t, pool, 3, mount(t, linear.Mount{Released: true}))
		})
	}
	t.Run("sharing W", func(t *testing.T) {
		metrics := ports.Free(t)
		watched := []linear.Mount{mount(t, linear.Mount{}, "--http", metrics)}
		none := func() bool {
			return strings.Contains(get(t, "http://"+metrics+"/metrics"), "varve_client_recalled_chunks_total 0\n")
		}
		defer func(all []linear.Mix) { check.mixes = all }(check.mixes)
		check.mixes = []linear.Mix{{Parallel: true}}
		for tries := 0; none() && !t.Failed(); tries++ {
			if tries == 20 {
				t.Fatal("a mount has never handed a chunk over")
			}
			check.run(t, pool, 3, watched, func() bool { return false })
		}
	})
	t.Run("failovers", func(t *testing.T) {
		var histories sync.WaitGroup
		var over atomic.Bool
		defer histories.Wait()
		defer over.Store(true)
		c := in(t)
		lead := c.awaitWhole()
		histories.Go(func() { check.run(t, pool, 4, nil, func() bool { return !over.Load() }) })
		for begun, again := time.Now(), true; again; again = time.Since(begun) < long && !t.Failed() {
			time.Sleep(200 * time.Millisecond) // so that it happens during a history
			c.must(syscall.Kill(int(lead.Pid), syscall.SIGKILL))
			for killed := lead.Pid; lead.Pid == killed; {
				lead = c.awaitWhole()
			}
		}
	})
}

// linearMixes are the kinds of histories. A long run has more combinations.
func linearMixes(long bool) []linear.Mix {
	limit := func(dir string) error {
		_, err := (*lan.Host)(nil).RunFor(process.Patience, program, "quota", "set", "--length", fmt.Sprint(int64(calls.QuotaLength)), dir)
		return err
	}
	mixes := []linear.Mix{{Limit: limit}, {Parallel: true}, {Names: true, Rights: calls.Permit}, {Truncations: true}}
	if long {
		mixes = append(mixes, []linear.Mix{
			{}, {Growing: true}, {Growing: true, Parallel: true}, {Rights: calls.Permit},
			{Rights: calls.Own}, {Parallel: true, Truncations: true},
		}...)
	}
	return mixes
}

// historyCheck records and checks the histories of a test, and logs at its end how often each row and setting has run.
type historyCheck struct {
	cluster *testbed.Cluster
	rows    calls.Selection
	mixes   []linear.Mix
	seed    uint64 // of the last history
	names   names.Workload
	tally   testbed.Tally
}

func (c *cluster) newHistoryCheck(seed uint64, mixes []linear.Mix) *historyCheck {
	t := c.t
	rows, err := calls.Select(os.Getenv("VARVE_ROWS"), os.Getenv("VARVE_SKIP_ROWS"))
	if err != nil {
		t.Fatal(err)
	}
	rows = linear.Rows(rows)
	check := &historyCheck{cluster: c.Cluster, rows: rows, mixes: mixes, seed: seed}
	t.Cleanup(func() { t.Logf("%s\n%s\n%s", rows.Counts(), check.names.Counts(), &check.tally) })
	return check
}

// run checks one history of each mix, and goes on while more returns true. An undecided history is replaced by another
// of its mix. That may happen to a tenth of them, plus ten: calls overlap more on a busy machine.
//
// Each history has n mounts of the pool, and the further ones. A round of names follows each one with Mix.Names.
func (c *historyCheck) run(t *testing.T, pool *mountPool, n int, further []linear.Mount, more func() bool) {
	decided, undecided := 0, 0
	var longest time.Duration
	for !t.Failed() && (decided < len(c.mixes) || more()) {
		mix := c.mixes[decided%len(c.mixes)]
		var h linear.History
		mounts, err := c.next(pool, n, "histories")
		if mounts = append(mounts, further...); err == nil {
			begun := time.Now()
			err = c.watch(mounts, func(progress func()) (err error) {
				mix.Progress = progress
				h, err = linear.Record(mounts, fmt.Sprint(c.seed), c.rows, mix, c.seed)
				return err
			})
			longest = max(longest, time.Since(begun))
		}
		if err == nil {
			err = h.Check(seeds.Count(100_000, 500_000))
		}
		if errors.Is(err, linear.ErrUndecided) {
			if undecided++; undecided > 10+(decided+undecided)/10 {
				t.Error("too few histories were decided")
			}
		} else if decided++; err != nil {
			t.Errorf("history %d on %v: %v", c.seed, linear.Places(mounts, ""), err)
		}
		if mix.Names {
			c.roundOfNames(t, pool, n)
		}
	}
	t.Logf("%d histories were decided, and %d were not; the longest took %v", decided, undecided, longest.Round(time.Millisecond))
}

func (c *historyCheck) roundOfNames(t *testing.T, pool *mountPool, n int) {
	mounts, err := c.next(pool, n, "names")
	if err == nil {
		err = c.watch(mounts, func(func()) error {
			_, err := c.names.Round(linear.Places(mounts, fmt.Sprint(c.seed)), c.seed)
			return err
		})
	}
	if err != nil {
		t.Error(err)
	}
}

// next takes the next seed, and draws its mounts.
func (c *historyCheck) next(pool *mountPool, n int, what string) ([]linear.Mount, error) {
	c.seed++
	mounts, settings, err := pool.draw(n, rand.New(rand.NewPCG(2, c.seed)))
	for _, s := range settings {
		c.tally.Add(s, what)
	}
	return mounts, err
}

// watch runs do, and kills the mounts if it neither ends nor reports progress for process.Patience. It keeps their logs,
// with all goroutines.
func (c *historyCheck) watch(mounts []linear.Mount, do func(progress func()) error) error {
	hang := make(chan error, 1)
	watch := time.AfterFunc(process.Patience, func() {
		for _, pid := range c.cluster.Processes("mount") {
			_ = syscall.Kill(pid, syscall.SIGQUIT) // the process may have ended
		}
		time.Sleep(5 * time.Second) // lets the mounts log their goroutines
		kept, err := (*lan.Host)(nil).Run("sh", "-c", `to=$(mktemp -dp /var/tmp) && cp "$0"/*.log "$to" && echo "$to"`, c.cluster.Dir)
		for _, m := range mounts {
			_ = syscall.Unmount(m.Dir, syscall.MNT_FORCE|syscall.MNT_DETACH) // it may be gone
		}
		hang <- errors.Join(fmt.Errorf("HANGS for %v; the logs are in %s", process.Patience, kept), err)
	})
	err := do(func() {
		if watch.Stop() {
			watch.Reset(process.Patience)
		}
	})
	if !watch.Stop() {
		err = errors.Join(<-hang, err)
	}
	return err
}

// TestTailBesideStat follows with tail the logs that two other mounts write, while another program on tail's mount
// stats them.
func TestTailBesideStat(t *testing.T) {
	long, err := time.ParseDuration(os.Getenv("VARVE_LINEAR"))
	if err != nil {
		t.Skip("'make linear' runs it")
	}
	c := start(t)
	other, follower := c.second(), filepath.Join(t.TempDir(), "follower")
	c.must(c.Mount(nil, follower))
	t.Cleanup(func() { c.unmount(follower) })
	for begun := time.Now(); time.Since(begun) < long && !t.Failed(); {
		c.sh(fmt.Sprintf(`O=%q F=%q; cd %q
			repeat() { while ((SECONDS < 10)); do "$@"; sleep 0.04; done; }
			for log in 1 2 3 4 5 6; do (
				: > $M/$log
				{ repeat printf '%%099d\n' 1 >> $M/$log & repeat printf '%%099d\n' 2 >> $O/$log; wait; } &
				writers=$!
				repeat test -e $F/$log &
				tail -n +1 -s 0.05 --pid $writers -f $F/$log > $log
				wait
			) & done
			wait
			for log in 1 2 3 4 5 6; do cmp $log $M/$log; done`, other, follower, t.TempDir()))
	}
}
