package system

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/lan"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/test/stress/linear"
	"github.com/varvefs/varve/wire"
)

// TestLinearizableWriters checks histories of mounts that write one file, beside snapshots and the deaths of a further
// writer, of chunkservers and of leaders. VARVE_LINEAR sets the duration, once for replicas and once for erasure
// coding.
func TestLinearizableWriters(t *testing.T) {
	long, err := time.ParseDuration(os.Getenv("VARVE_LINEAR"))
	if err != nil {
		t.Skip("make linear")
	}
	for _, form := range []struct{ name, rule, servers string }{{"copies", "2*", "3"}, {"stripes", "ec(4,2)", "7"}} {
		t.Run(form.name, func(t *testing.T) {
			seeds.Run(t, func(t *testing.T, seed uint64) { testLinearizableWriters(t, seed, form.rule, form.servers, long) })
		})
	}
}

func testLinearizableWriters(t *testing.T, seed uint64, rule, servers string, long time.Duration) {
	t.Setenv("VARVE_MASTER_STRIPE_DELAY", "10ms")
	c := start(t, "--ha", "--servers", servers)
	pool, mortal := c.newMountPool("mount", "", false), linear.Mount{Dir: filepath.Join(t.TempDir(), "mortal"), Mortal: new(atomic.Int64)}
	c.must(c.Mount(nil, mortal.Dir))
	t.Cleanup(func() { _ = c.Unmount(mortal.Dir) }) // after a failure
	c.varve("class", "create", "tested", rule)
	c.varve("class", "set", "tested", c.mnt)
	template := filepath.Join(c.mnt, "template")
	c.must(os.WriteFile(template, make([]byte, linear.Base), 0o644))
	c.must(c.AwaitStatus(nil, time.Minute, "the template has its form", func(s *wire.Status) bool {
		return rule == "2*" || s.Chunks.Stripes != nil && s.Chunks.Stripes.Chunks > 0
	}))
	clone := func(path string) error {
		on := filepath.Dir(filepath.Dir(path)) // a clone stays on its mount
		_, err := (*lan.Host)(nil).RunFor(process.Patience, program, "clone", filepath.Join(on, "template"), path)
		return err
	}
	mixes := []linear.Mix{{Parallel: true, Make: clone}, {Parallel: true, Truncations: true, Make: clone}}

	check := c.newHistoryCheck(seed, mixes)
	var histories sync.WaitGroup
	var over atomic.Bool
	random := rand.New(rand.NewPCG(seed, 0))
	histories.Go(func() { check.run(t, pool, 4, []linear.Mount{mortal}, func() bool { return !over.Load() }) })
	func() {
		defer histories.Wait()
		defer over.Store(true)
		for begun, n := time.Now(), 0; time.Since(begun) < long && !t.Failed(); n++ {
			time.Sleep(time.Duration(500+random.IntN(1500)) * time.Millisecond)
			c.strike(n, mortal.Dir, random)
		}
	}()
	if mortal.Mortal.Load() == 0 {
		t.Error("the mount that is killed has never written")
	}
	pool.close()
	c.unmount(mortal.Dir)
	c.down()
	compared, err := c.CompareCopies()
	if t.Logf("%d chunks have several copies", compared); err != nil || compared == 0 {
		t.Error("the copies are not equal, or there are none:", err)
	}
}

// strike injects the nth fault of TestLinearizableWriters.
func (c *cluster) strike(n int, mortal string, random *rand.Rand) {
	kill := func(pids ...int) {
		if len(pids) > 0 {
			_ = syscall.Kill(pids[random.IntN(len(pids))], syscall.SIGKILL) // the process may be restarting already
		}
	}
	switch lead := c.awaitWhole(); n % 6 {
	case 0:
		kill(c.Processes(mortal)...)
	case 1, 4:
		c.varve("snap", "create", c.mnt, fmt.Sprint(n))
		if n > 1 {
			c.varve("snap", "remove", c.mnt, fmt.Sprint(n-3))
		}
	case 2, 5:
		kill(c.Processes("chunkd")...)
	default:
		kill(int(lead.Pid))
	}
}
