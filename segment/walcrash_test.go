package segment

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/test/rig/seeds"
)

// walWorld is a world on a hard disk with an SSD. The two lose their power together or apart.
type walWorld struct {
	*world
	ssd    *sim.Disk // what the next start finds
	cutOff bool      // the store has lost it
	old    *sim.Disk // an earlier copy of it
	size   int64
	sum    *walTally
}

// walTally counts the starts after a crash.
type walTally struct{ starts, replayed, cutReplays, lost, outdated, ssdCuts, reattached int }

// onSSD adds an SSD to the configuration of a store. before runs ahead of each operation of either disk.
func onSSD(cfg *Config, disk, ssd *sim.Disk, size int64, rnd *rand.Rand, before func()) {
	onSSDs(cfg, disk, func() *sim.Disk { return ssd }, size, rnd, before)
}

// onSSDs is onSSD for an SSD that may be replaced.
func onSSDs(cfg *Config, disk *sim.Disk, current func() *sim.Disk, size int64, rnd *rand.Rand, before func()) {
	var ssds []*sim.Disk
	stepSSD := func() bool {
		if ssd := current(); ssd != nil && !slices.Contains(ssds, ssd) {
			ssds = append(ssds, ssd)
		}
		return slices.ContainsFunc(ssds, (*sim.Disk).Step)
	}
	cfg.Disk = disk
	cfg.step = func() bool {
		before()
		return rnd.IntN(4) > 0 && stepSSD() || disk.Step() || stepSSD()
	}
	if ssd := current(); ssd != nil {
		cfg.WAL = wal.New(ssd, size)
		cfg.WAL.Do = func(f engine.File, kind engine.Kind, buf []byte, off int64) error {
			return do(f, kind, buf, off, cfg.step)
		}
	}
	find := cfg.walFinder()
	cfg.FindWAL = func(w wal.Wanted, use func([][]byte) error) error {
		if find(w, use) != nil { // as the operator would
			return wal.ErrDiscarded
		}
		return nil
	}
}

func (w *walWorld) open() {
	cfg := w.config(nil)
	onSSDs(&cfg, w.disk, func() *sim.Disk { return w.ssd }, w.size, w.rnd, func() {
		if w.onStep != nil {
			w.onStep()
		}
	})
	s, err := Open(cfg)
	if err != nil {
		w.fatal("%v", err)
	}
	w.s, w.cutOff = s, false
}

func (w *walWorld) tear() sim.Chooser { return sim.Random(w.rnd.Uint64()) }

// checkAcknowledged is check for a store that has had its log, and so has all that was acknowledged.
func (w *walWorld) checkAcknowledged(s *Store) map[chunk.ID]int {
	if (Ledger{s}).LogLost() {
		w.fatal("the log was there, and counts as lost")
	}
	found := w.check(s, false)
	for id, n := range found {
		if h := w.chunks[id]; n < h.acked {
			w.fatal("chunk %v is in state %d, and %d was acknowledged", id, n, h.acked)
		}
	}
	return found
}

// start opens a store on what a crash has left. depth is how many more crashes may come during the start.
func (w *walWorld) start(disk, ssd *sim.Disk, depth int) *Store {
	w.sum.starts++
	cfg := w.config(nil)
	onSSD(&cfg, disk, ssd, w.size, w.rnd, func() {
		if depth > 0 && w.rnd.IntN(8) == 0 {
			again := disk.CrashClone(w.tear())
			if superOf(w.t, again).wal.from != 0 {
				w.sum.cutReplays++
			}
			w.checkAcknowledged(w.start(again, ssd.CrashClone(w.tear()), depth-1))
		}
	})
	cfg.Metrics = metrics.NewSet()
	s, err := Open(cfg)
	if err != nil {
		w.fatal("open after a crash: %v", err)
	}
	if s.stat.entries.Get() > 0 {
		w.sum.replayed++
	}
	return s
}

func superOf(t testing.TB, d *sim.Disk) super {
	f, err := d.Open(superName)
	if err != nil {
		t.Fatal(err)
	}
	p, err := readSuper(f)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// crash checks what a cut of the power would leave, with the SSD, without it, or with an earlier copy of it.
func (w *walWorld) crash() {
	disk := w.disk.CrashClone(w.tear())
	switch n := w.rnd.IntN(6); {
	case n == 0:
		w.sum.lost++
		depends := superOf(w.t, disk).wal.id != 0
		if s := w.start(disk, nil, 0); !depends {
			w.checkAcknowledged(s)
		} else if w.check(s, false); !(Ledger{s}).LogLost() {
			w.fatal("the missing log is not noticed")
		}
	case n == 1 && w.old != nil:
		w.sum.outdated++
		w.check(w.start(disk, w.old.CrashClone(sim.Oldest), 0), false)
	default:
		w.checkAcknowledged(w.start(disk, w.ssd.CrashClone(w.tear()), w.rnd.IntN(5)/2))
	}
}

// restart makes a crash come true.
func (w *walWorld) restart() {
	onStep := w.onStep
	w.disk, w.ssd, w.onStep = w.disk.Crash(w.tear()), w.ssd.Crash(w.tear()), nil
	w.open()
	for id, n := range w.checkAcknowledged(w.s) {
		h := w.chunks[id]
		h.states, h.base, h.acked = []state{h.states[n-h.base]}, n, n
	}
	w.pairs, w.onStep, w.old = nil, onStep, nil
}

// reconnect gives the store its SSD anew, whether that has failed or not. Records for the old log may still be in flight.
func (w *walWorld) reconnect() {
	reconnect(w.s.wal.device, w.ssd, w.size)
	w.cutOff, w.old = false, nil
	if w.rnd.IntN(2) == 0 && w.s.wal.followByHand() { // else the keeper does it, later
		w.sum.reattached++
	}
}

// reconnect ends the use of a device's SSD, and begins that of one which may be the same.
func reconnect(device *wal.Device, ssd engine.Disk, size int64) {
	device.Disconnect()
	ctx, fail := context.WithCancelCause(context.Background())
	device.Connect(ctx, fail, ssd, size)
}

// act does one random thing, to the store or to its disks.
func (w *walWorld) act() {
	switch n := w.rnd.IntN(400); {
	case n < 3:
		w.restart()
	case n == 3 && !w.cutOff: // the SSD alone loses its power; the store meets errors
		w.ssd.Inject(sim.Fault{Effect: sim.Fail})
		w.ssd, w.cutOff = w.ssd.CrashClone(w.tear()), true
		w.sum.ssdCuts++
	case n >= 395: // the SSD has a hiccup, or comes back
		w.reconnect()
	case n == 4:
		w.disk.Inject(sim.Fault{Effect: sim.Fail, Kinds: []engine.Kind{engine.Write, engine.WriteSync}, File: containerName(uint32(w.rnd.IntN(4))), Times: 1})
	case n < 12:
		w.old = w.ssd.CrashClone(sim.Oldest)
	case n < 100:
		w.ssd.Step()
	case n < 180: // a small synced write
		id := chunk.ID(1 + w.rnd.IntN(6))
		h := w.history(id)
		wr := Write{Chunk: id, Version: max(h.last().version, 1), Create: true, Off: uint32(w.rnd.IntN(modelSize - 5000)), Data: w.fill(1 + w.rnd.IntN(5000))}
		if w.write(wr) == nil && w.s.Sync([]chunk.ID{id}) == nil {
			h.ack(h.base + len(h.states) - 1)
		}
	default:
		w.random()
	}
}

func walStorm(t *testing.T, seed uint64, sum *walTally) {
	w := &walWorld{sum: sum, size: wal.MinSize << (2 * (seed % 2)), ssd: sim.New(sim.Config{Seed: seed, Mode: sim.Manual}), world: &world{
		t: t, name: fmt.Sprintf("replay with VARVE_SEED=%d go test -run TestCrashWithWAL ./segment", seed), rnd: rand.New(rand.NewPCG(seed, 7)),
		disk: sim.New(sim.Config{Seed: seed, Mode: sim.Manual}), medium: engine.HDD, chunks: make(map[chunk.ID]*history),
		cache: cacheOf(seed / 2), keepAll: true, segments: 28,
	}}
	w.open()
	w.onStep = func() {
		if w.rnd.IntN(60) == 0 {
			w.crash()
		}
	}
	for range 300 {
		if w.act(); w.rnd.IntN(10) == 0 {
			w.crash()
		}
	}
	w.check(w.s, true)
	if err := w.s.Close(); err != nil {
		w.fatal("close: %v", err)
	}
	s := w.start(w.disk.CrashClone(sim.Oldest), nil, 0)
	w.checkAcknowledged(s)
	w.check(s, true)
}

// TestCrashWithWAL cuts the power of a hard disk and its SSD, each at any sector, also during the replay. It goes on with
// other seeds for as long as VARVE_TORTURE says.
func TestCrashWithWAL(t *testing.T) {
	t.Parallel()
	var sum walTally
	began := time.Now()
	for seed := range seeds.Of(t, 6) {
		walStorm(t, seed, &sum)
	}
	for seed := uint64(began.UnixNano()) >> 10; time.Since(began) < tortureTime(); seed++ {
		walStorm(t, seed, &sum)
	}
	if t.Logf("%+v", sum); !seeds.Replay() && min(sum.replayed, sum.cutReplays, sum.lost, sum.outdated, sum.reattached) == 0 {
		t.Error("a kind of start has never happened")
	}
}
