package sim

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/test/sim/seed"
)

// nanos is a time of the world, or a span of it.
type nanos = seed.Nanos

const (
	us = seed.Us
	ms = seed.Ms
)

// Options say what to run.
type Options struct {
	Seed  uint64
	Trace io.Writer // nil: none
}

// Stats are what a run went through.
type Stats struct {
	Elections, Kills, PowerCuts, Pauses, Cuts, Wiped, Handovers, Images, Fetched int
	Hangs, Damaged, Refused, Added, Removed                                      int
	Acked, Reads, Resent, Withheld                                               int
	Overlap                                                                      time.Duration // longest with two holders of the address
	Gap                                                                          time.Duration // longest without any acknowledgement
	Virtual                                                                      time.Duration
	Trace                                                                        uint64 // sum over all that happened
}

// world is one run.
type world struct {
	*seed.Run
	mode     string
	plan     plan
	hosts    []*host
	net      network
	client   []*client
	newID    uint64 // of the voter that was made last
	changing bool   // the operator is changing the membership
	ledger   ledger
	stats    Stats
}

// plan is what a seed makes of a run.
type plan struct {
	length       nanos // of the time with faults
	pause        nanos // between two faults, on average
	think        nanos // of a client between two requests
	loss         int   // of so many messages one is lost
	masters      int
	pages        int64  // of a file of the changelog
	imageEntries uint64 // between two images
}

// set is for all logs: a set of each of them would never be collected.
var set = metrics.NewSet()

// Run runs a seed. The error is a *seed.Failure.
func Run(o Options) (Stats, error) {
	w := &world{}
	r, err := seed.Play(o.Seed, o.Trace, func(r *seed.Run) {
		w.Run = r
		defer w.release()
		w.build()
		w.run(w.plan.length)
		w.finish()
	})
	w.stats.Trace, w.stats.Virtual = r.Sum(), time.Duration(r.Now)
	return w.stats, err
}

// build makes the cluster that the seed asks for.
func (w *world) build() {
	r := w.Rng
	w.plan = plan{
		length: w.Between(4000*ms, 9000*ms), pause: w.Between(60*ms, 900*ms), think: w.Between(2*ms, 40*ms),
		loss: []int{20, 100, 1000, 100000}[r.IntN(4)], masters: 2,
		pages: []int64{4, 12, 48}[r.IntN(3)], imageEntries: []uint64{10, 60, 60}[r.IntN(3)],
	}
	w.mode = journal.SyncFsync
	switch r.IntN(10) {
	case 0, 1:
		w.mode = journal.SyncQuorum
	case 2:
		w.plan.masters = 3
	}
	w.newID = 3
	w.ledger.w = w
	w.ledger.begin()
	w.net.w = w
	w.net.cut = map[[2]int]bool{}
	for i := range 3 {
		w.hosts = append(w.hosts, newHost(w, i, i < w.plan.masters))
	}
	w.Notef("%s mode, %d masters, %d metaloggers, faults every %v, one message of %d lost", w.mode, w.plan.masters, 3-w.plan.masters, w.plan.pause, w.plan.loss)
	for _, h := range w.hosts {
		w.After(w.Between(0, 100*ms), h.boot)
	}
	for i := range 3 {
		c := newClient(w, i)
		w.client = append(w.client, c)
		w.After(w.Between(0, 1500*ms), c.begin)
	}
	w.After(1500*ms, w.fault)
	if w.mode == journal.SyncQuorum && w.One(3) {
		w.After(w.Between(2000*ms, w.plan.length-1000*ms), w.lightsOut)
	}
}

// release frees what the processes hold at the end of a run.
func (w *world) release() {
	for _, h := range w.hosts {
		if h.proc != nil {
			h.proc.fibers.Kill()
		}
	}
}

// run lets time pass.
func (w *world) run(d nanos) { w.Pass(d, w.ledger.check) }

// finish heals everything and looks whether all come to the same end.
func (w *world) finish() {
	w.Calm = true
	w.Notef("peace")
	clear(w.net.cut)
	w.net.away = nil
	for _, h := range w.hosts {
		h.heal()
	}
	for _, c := range w.client {
		c.stop = true
	}
	end := w.Now + 60_000*ms
	w.run(1200 * ms)
	for !w.level() {
		if w.Now > end {
			w.Failf("the voters and clients do not come to rest within a minute of peace:\n%s", w.describe())
		}
		w.run(200 * ms)
	}
	for _, h := range w.hosts {
		if !slices.Equal(h.proc.log.Members().List, w.hosts[0].proc.log.Members().List) {
			w.Failf("the voters disagree about the membership:\n%s", w.describe())
		}
	}
	w.ledger.atEnd()
}

// level tells whether all is done and the same everywhere.
func (w *world) level() bool {
	for _, c := range w.client {
		if len(c.open) > 0 {
			return false
		}
	}
	first := w.hosts[0].proc
	for _, h := range w.hosts {
		p := h.proc
		if p == nil || w.changing || p.index != first.index || p.log.Status().Last != p.index || p.log.Status().Leader == 0 || p.index == 0 {
			return false
		}
	}
	return true
}

func (w *world) describe() string {
	var b strings.Builder
	for _, h := range w.hosts {
		if h.proc == nil {
			fmt.Fprintf(&b, "host %d: down\n", h.n)
			continue
		}
		m := h.proc.log.Members()
		fmt.Fprintf(&b, "host %d: voter %d, index %d, life ready=%v, members %v, %+v\n", h.n, h.id, h.proc.index, h.proc.helm.Ready(), m.List, h.proc.log.Status())
	}
	for _, c := range w.client {
		fmt.Fprintf(&b, "client %d: %d open, asks host %d\n", c.n, len(c.open), c.at)
	}
	return b.String()
}
