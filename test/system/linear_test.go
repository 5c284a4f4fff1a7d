package system

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/linear"
	"github.com/varvefs/varve/test/ports"
	"github.com/varvefs/varve/test/seeds"
	"github.com/varvefs/varve/test/testbed"
)

// TestLinearizable checks histories of four mounts; package linear says against what. VARVE_LINEAR is for how long
// each subtest goes on.
func TestLinearizable(t *testing.T) { seeds.Run(t, testLinearizable) }

func testLinearizable(t *testing.T, seed uint64) {
	long, _ := time.ParseDuration(os.Getenv("VARVE_LINEAR"))
	_, released := testbed.Released(t, "0.4.0")
	c := start(t, "--ha")
	mounts := []linear.Mount{{Dir: c.mnt}}
	metrics := ports.Free(t)
	for i, with := range []string{program, program, program, released} {
		t.Setenv("VARVE_MOUNT_HTTP", map[int]string{0: metrics}[i])
		m := linear.Mount{Dir: filepath.Join(t.TempDir(), fmt.Sprint(i+1)), Released: with == released}
		c.Program = with
		c.must(c.Mount(nil, m.Dir))
		c.Program = program
		t.Cleanup(func() { c.unmount(m.Dir) })
		mounts = append(mounts, m)
	}
	for name, mounts := range map[string][]linear.Mount{"quiet": mounts[:4], "with 0.4.0": mounts[1:]} {
		t.Run(name, func(t *testing.T) {
			begun := time.Now()
			checkHistories(t, mounts, &seed, func() bool { return time.Since(begun) < long })
		})
	}
	t.Run("sharing W", func(t *testing.T) {
		none := func() bool {
			return strings.Contains(get(t, "http://"+metrics+"/metrics"), "varve_client_recalled_chunks_total 0\n")
		}
		for tries := 0; none() && !t.Failed(); tries++ {
			if tries == 20 {
				t.Fatal("a mount has never handed a chunk over")
			}
			checkHistories(t, mounts[:4], &seed, func() bool { return false })
		}
	})
	t.Run("failovers", func(t *testing.T) {
		var histories sync.WaitGroup
		var over atomic.Bool
		defer histories.Wait()
		defer over.Store(true)
		c := &cluster{Cluster: c.Cluster, t: t}
		lead := c.awaitWhole()
		histories.Go(func() { checkHistories(t, mounts[:4], &seed, func() bool { return !over.Load() }) })
		for begun, again := time.Now(), true; again; again = time.Since(begun) < long && !t.Failed() {
			time.Sleep(200 * time.Millisecond) // into a history
			c.must(syscall.Kill(int(lead.Pid), syscall.SIGKILL))
			for killed := lead.Pid; lead.Pid == killed; {
				lead = c.awaitWhole()
			}
		}
	})
}

// checkHistories checks one history of each mix, and then goes on while more are wanted.
func checkHistories(t *testing.T, mounts []linear.Mount, seed *uint64, more func() bool) {
	// Only a long run truncates: the kernel makes the exceptions of the model there, and it may have further ones.
	mixes := []linear.Mix{{}, {Parallel: true}, {Names: true}}
	if os.Getenv("VARVE_LINEAR") != "" {
		mixes = append(mixes, linear.Mix{Truncations: true}, linear.Mix{Parallel: true, Truncations: true})
	}
	checkMixes(t, mounts, mixes, seed, more)
}

func checkMixes(t *testing.T, mounts []linear.Mount, mixes []linear.Mix, seed *uint64, more func() bool) {
	n, undecided := 0, 0
	for ; !t.Failed() && (n < len(mixes) || more()); n++ {
		*seed++
		h, err := linear.Record(mounts, fmt.Sprint(*seed), mixes[n%len(mixes)], *seed)
		if err == nil {
			err = h.Check(time.Duration(seeds.Count(1, 5)) * time.Second)
		}
		if errors.Is(err, linear.ErrUndecided) {
			undecided++
		} else if err != nil {
			t.Error(err)
		}
	}
	t.Logf("%d histories, %d of them undecided", n, undecided)
}

// TestTailBesideStat follows logs of two other mounts with tail, while another program on its mount looks at them.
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
