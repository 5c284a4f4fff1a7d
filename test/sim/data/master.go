package data

import (
	"errors"
	"fmt"
	"time"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/test/sim/disk"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// masterHost is a host with a master: the real one, on the real changelog, both driven by hand.
type masterHost struct {
	*host
	id   uint64
	disk *disk.Disk
	boot int

	run *masterRun // nil: the process is dead
}

// masterRun is one process of a master.
type masterRun struct {
	*process
	h       *masterHost
	log     *journal.Manual
	m       *master.Manual
	driving bool
	writing bool
	awake   bool
	slow    seed.Nanos // that its writes take longer than those of the others
	taken   [][]journal.Committed
	goals   demands // see demanded
	era     era     // of goals
}

// tick is raft's clock: slower than in the product, since a tick costs time here.
const tick = 50 * seed.Ms

func (w *world) newMaster(id uint64) *masterHost {
	return &masterHost{host: w.newHost(fmt.Sprint("master ", id)), id: id, disk: disk.New(w.Rng.Uint64())}
}

// start begins the process. It reads the whole changelog.
func (h *masterHost) start() {
	w := h.w
	if !h.power || h.run != nil {
		return
	}
	r := &masterRun{process: h.newProcess(wire.RoleMaster), h: h}
	cfg := journal.Config{
		ID: h.id, Addrs: map[uint64]string{}, SyncMode: journal.SyncFsync, FileSize: 64 * 4096, BackLogs: -1,
		Transport: r, Tick: time.Duration(tick), Clock: func() int64 { return int64(w.Now) },
		Files: h.disk, Boot: func() string { return fmt.Sprint("boot ", h.boot) }, Log: w.Log.With("host", h.name), Metrics: set,
		Fetch: func(uint64, uint64) { w.Failf("%s lacks entries of a changelog that is never cut", h) },
	}
	for _, o := range w.masters {
		cfg.Peers = append(cfg.Peers, o.id)
		cfg.Addrs[o.id] = o.addr()
	}
	var err error
	if r.log, err = journal.OpenManual(cfg); err != nil {
		w.Failf("%s: open the changelog: %v", h, err)
	}
	chunkSize := uint32(pageSize) // the files are long, and nearly all holes
	if w.plan.ruinous {
		chunkSize = 0 // theirs are not
	}
	keep := 2 * sessionLease
	if w.Seed%2 == 1 {
		keep = 8 * sessionLease // longer than any mount is cut off
	}
	r.m, err = master.NewManual(master.Config{
		Dir: "/", Key: key, ClientAddr: h.addr(), ServerAddr: h.addr(), ID: h.id, Log: w.Log.With("host", h.name), Metrics: set,
		SessionLease: time.Duration(sessionLease), SessionKeep: time.Duration(keep), RepairDelay: time.Duration(400 * seed.Ms),
		ServerWait: 30 * time.Second, Beat: time.Duration(beat), OrderLimit: 2 * time.Second,
		RepairChunkSize: chunkSize,
		BalanceSettle:   time.Duration(2 * beat),
		StripeDelay:     time.Duration(w.plan.delay), StripeMin: w.plan.shortest,
		Disabled: h.drawDisabled(), NameLogBytes: w.plan.nameLog,
	}, r.log, w.wall, func(d time.Duration, do func()) { r.After(seed.Nanos(d), do) }, r.hangUp)
	if err != nil {
		w.Failf("%s: %v", h, err)
	}
	r.accept = func(from wire.Role) link.Handler { return arrivals{r, r.m.Handler(from)} }
	h.run = r
	w.Notef("%s starts", h)
	r.After(w.Between(0, tick), r.tickLog)
	r.After(w.Between(0, seed.Nanos(master.TickTime)), r.tickMaster)
	r.wakeDriver()
}

// arrivals has the master look when something has come for it.
type arrivals struct {
	r *masterRun
	link.Handler
}

func (a arrivals) Opened(c *link.Conn) { a.Handler.(link.Watcher).Opened(c) }

func (a arrivals) Closed(c *link.Conn, err error) {
	a.Handler.(link.Watcher).Closed(c, err)
	a.r.wake()
}

func (a arrivals) Pause(c *link.Conn) {
	a.Handler.(link.Batcher).Pause(c)
	a.r.wake()
}

// hangUp closes all connections of mounts and chunkservers.
func (r *masterRun) hangUp() {
	for _, e := range r.ends {
		if !e.over {
			e.conn.Close()
		}
	}
}

// end ends the process; whatever it has written stays.
func (h *masterHost) end() {
	if r := h.run; r != nil {
		h.run = nil
		r.log.Kill()
		r.kill()
		h.disk.Die()
	}
}

// cutPower ends everything on the host. What was not synced may be gone.
func (h *masterHost) cutPower() {
	h.power = false
	h.boot++
	h.end()
	h.disk = h.disk.PowerCut(h.w.Rng.Uint64(), h.w.Rng.IntN)
}

func (h *masterHost) powerOn() {
	h.power = true
	h.start()
}

// fail ends the run, since no disk of a master fails here.
func (r *masterRun) fail(err error) {
	if err != nil && !errors.Is(err, disk.ErrPower) {
		r.w.Failf("%s: %v", r.h, err)
	}
}

// The changelog: what test/sim does with more care.

func (r *masterRun) tickLog() {
	r.After(tick, r.tickLog)
	r.drive(r.log.Tick)
}

func (r *masterRun) wakeDriver() {
	if !r.driving {
		r.driving = true
		r.After(r.w.Between(1, 20*seed.Us), func() {
			r.driving = false
			r.drive(r.log.Turn)
		})
	}
}

// drive runs one step of the changelog and passes on what came of it.
func (r *masterRun) drive(step func() error) {
	r.fail(step())
	for r.log.Waiting() > 0 {
		list, err := r.log.Take()
		r.fail(err)
		r.taken = append(r.taken, list)
	}
	if len(r.taken) > 0 || len(r.log.Leading()) > 0 {
		r.wake()
	}
	if r.log.Writing() && !r.writing {
		r.writing = true
		r.After(r.w.Rare(100*seed.Us)+r.w.plan.log+r.slow, func() {
			r.writing = false
			r.fail(r.log.Write())
			r.drive(r.log.Turn)
		})
	}
}

// Send implements journal.Transport.
func (r *masterRun) Send(msgs []*raftpb.Message) {
	w := r.w
	for _, m := range msgs {
		for _, to := range w.masters {
			if to.id != m.GetTo() || to == r.h {
				continue
			}
			copied, q := proto.Clone(m).(*raftpb.Message), to.run // a connection ends with its process
			w.After(w.latency(), func() {
				if q != nil && q == to.run && !w.cut(r.h.host, to.host) {
					q.After(0, func() {
						r.fail(q.log.Step(copied))
						q.wakeDriver()
					})
				}
			})
		}
	}
}

// wake has the master take a turn.
func (r *masterRun) wake() {
	if !r.awake {
		r.awake = true
		r.After(r.w.Between(1, 20*seed.Us), r.turn)
	}
}

// turn gives the master one thing of what waits, whichever, and comes back if there is more.
func (r *masterRun) turn() {
	r.awake = false
	var ready []func() error
	if len(r.taken) > 0 {
		ready = append(ready, func() error {
			list := r.taken[0]
			r.taken = r.taken[1:]
			r.w.truth.committed(list, r.m.Ready())
			return r.m.Committed(list)
		})
	}
	if len(r.log.Leading()) > 0 {
		ready = append(ready, func() error { return r.m.Leadership(<-r.log.Leading()) })
	}
	if r.m.Waiting() {
		ready = append(ready, r.m.Serve)
	}
	if len(ready) > 0 {
		r.fail(ready[r.w.Rng.IntN(len(ready))]())
		r.fail(r.m.Check())
	}
	r.wakeDriver()
	if len(r.taken) > 0 || len(r.log.Leading()) > 0 || r.m.Waiting() {
		r.wake()
	} else if r.w.access != nil && r.m.Ready() {
		r.checkHoldings()
	}
}

func (r *masterRun) tickMaster() {
	r.After(seed.Nanos(master.TickTime), r.tickMaster)
	r.fail(r.m.Tick())
	r.fail(r.m.Check())
	r.wakeDriver()
	if r.m.Waiting() {
		r.wake()
	}
}
