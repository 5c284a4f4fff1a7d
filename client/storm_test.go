package client

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// sleepyKernel is a Notifier that takes a moment, at random.
type sleepyKernel struct{}

func (sleepyKernel) Entry(inode.Ino, string) { nap() }
func (sleepyKernel) Attr(inode.Ino)          {}
func (sleepyKernel) Data(inode.Ino)          { nap() }

func nap() { time.Sleep(time.Duration(rand.IntN(2000)) * time.Microsecond) }

// TestStorm lets several goroutines of two clients do everything at once in one
// directory. Whatever happens, every call must come back and no error may be
// one that the others' doings don't explain.
func TestStorm(t *testing.T) {
	seeds.Run(t, func(t *testing.T, seed uint64) { storm(t, seed, startCluster(t, 3, false), func(int) {}) })
}

// TestStormOfKills is TestStorm while chunkservers are killed and come back, one
// at a time. Nothing that is written may be lost.
func TestStormOfKills(t *testing.T) { seeds.Run(t, testStormOfKills) }

func testStormOfKills(t *testing.T, seed uint64) {
	if testing.Short() {
		t.Skip("starts processes; not with -short")
	}
	cl := startCluster(t, 3, true)
	storm(t, seed, cl, cl.bounce)
}

// bounce kills a chunkserver, the next one in each round, and starts it again.
func (c *cluster) bounce(round int) {
	d := c.Servers[round%len(c.Servers)]
	d.Kill()
	d.Start()
}

// stormPlan measures a storm in steps, so that a slow machine does no fewer than a fast one.
type stormPlan struct {
	seed    uint64
	workers int
	rounds  int
	steps   int             // of all workers together in each round, at least
	disturb func(round int) // ends a round, while the workers go on
}

func (p stormPlan) run(t *testing.T, step func(worker int, rnd *rand.Rand) error) {
	var wg sync.WaitGroup
	var steps atomic.Int64
	var over atomic.Bool
	defer wg.Wait()
	defer over.Store(true)
	for worker := range p.workers {
		wg.Go(func() {
			limit := latency.Bound(40 * time.Second)
			watch := time.AfterFunc(limit, func() {
				_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2)
				panic("a step of the storm does not end: something waits in a circle")
			})
			defer watch.Stop()
			for rnd := rand.New(rand.NewPCG(p.seed, uint64(worker))); !over.Load() && !t.Failed(); steps.Add(1) {
				watch.Reset(limit)
				if err := step(worker, rnd); err != nil {
					t.Errorf("worker %d: %v", worker, err)
				}
			}
		})
	}
	for round := range p.rounds {
		for goal := steps.Load() + int64(p.steps); steps.Load() < goal && !t.Failed(); {
			time.Sleep(20 * time.Millisecond)
		}
		p.disturb(round)
	}
}

func storm(t *testing.T, seed uint64, cl *cluster, disturb func(round int)) {
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})) // says why bytes are lost
	clients := []*Client{
		cl.connect(func(c *Config) { c.Notify, c.Log = sleepyKernel{}, log }),
		cl.connect(func(c *Config) { c.Notify, c.Log = sleepyKernel{}, log; c.WriteBuffer = 4 << 20; c.Inodes = 16 }),
	}
	d := mkdir(t, clients[0], clients[0].Root(), "d")
	plan := stormPlan{seed: seed, workers: 8, rounds: seeds.Count(6, 30), steps: 160, disturb: disturb}
	if testing.Short() {
		plan.rounds = 2
	}
	plan.run(t, func(worker int, rnd *rand.Rand) error {
		if err := stormStep(clients[worker%2], rnd, d); !expected(err) {
			return err
		}
		return nil
	})
	for i, c := range clients {
		list(t, c, d)
		if n := c.met.lost.Get(); n != 0 {
			t.Errorf("client %d lost %d bytes", i, n)
		}
	}
}

// expected says whether an error is what a race of the workers explains.
func expected(err error) bool {
	switch status.CodeOf(err) {
	case status.NotFound, status.Exists, status.Stale, status.NoDevice:
		return true
	}
	return false
}

func stormStep(c *Client, rnd *rand.Rand, d inode.Ino) error {
	name := fmt.Sprintf("f%d", rnd.IntN(6))
	switch rnd.IntN(12) {
	case 0:
		return c.Remove(bg, d, name, false)
	case 1:
		return c.Rename(bg, d, name, d, fmt.Sprintf("f%d", rnd.IntN(6)), 0)
	case 2:
		dir, err := c.OpenDir(bg, d)
		if err != nil {
			return err
		}
		defer dir.Close()
		return dir.Read(bg, 0, func(DirEntry) bool { return true })
	case 3:
		n, err := c.Lookup(bg, d, name)
		if err != nil {
			return err
		}
		_, err = c.SetAttr(bg, n.Attr.Ino, wire.SetAttr{Valid: wire.SetSize, Size: uint64(rnd.IntN(300000))})
		return err
	case 4:
		n, err := c.Lookup(bg, d, name)
		if err != nil {
			return err
		}
		_, err = c.SetAttr(bg, n.Attr.Ino, wire.SetAttr{Valid: wire.SetMtime, Mtime: 1})
		return err
	case 5:
		n, err := c.Lookup(bg, d, name)
		if err != nil {
			return err
		}
		_, err = c.Link(bg, n.Attr.Ino, d, fmt.Sprintf("f%d", rnd.IntN(6)))
		return err
	}
	_, f, err := c.Create(bg, wire.Make{Parent: d, Name: name, Mode: 0o644}, syscall.O_RDWR)
	if err != nil {
		return err
	}
	defer f.Close()
	for range rnd.IntN(5) {
		off := int64(rnd.IntN(200000))
		switch rnd.IntN(7) {
		case 0:
			err = f.Sync(bg, false)
		case 1:
			err = f.Flush(bg)
		case 2:
			_, err = f.Seek(bg, off, SeekData)
		case 3:
			_, err = f.ReadAt(bg, make([]byte, rnd.IntN(100000)), off)
		case 4:
			err = f.Allocate(bg, AllocPunchHole|AllocKeepSize, off, 50000)
		default:
			_, err = f.WriteAt(bg, pattern(rnd.IntN(50000), 1), off, WriteFlags{Append: rnd.IntN(3) == 0})
		}
		if err != nil && !errors.Is(err, status.NoDevice) {
			// An open file lives, whoever removes its names.
			return status.Errorf(status.Unknown, "inode %d: %v", f.Ino(), err)
		}
	}
	return nil
}
