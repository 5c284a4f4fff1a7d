package health

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// Bounds of one examination.
const (
	mostWaits   = 256 // chunks
	mostTargets = 9   // chunkservers, unless one chunk has more
)

// Wait is a chunk for which a request has been waiting for at least Lag.
type Wait struct {
	Chunk    chunk.ID
	Replicas []wire.Replica // never changed
	For      time.Duration
	Write    bool
	Chained  bool // the first replica answers for all
	Part     bool // the chunk is a part of a stripe being written, whose writer can always use other chunkservers
}

// Watchdog examines the chunkservers for which requests of a mount wait.
type Watchdog struct {
	reporter *Reporter
	abort    func(wire.Replica, chunk.ID, error)
	wake     chan struct{}

	mu    sync.Mutex
	waits map[chunk.ID]Wait // since the last look
}

// NewWatchdog makes a Watchdog. abort ends the connection on which a chunk is written to a chunkserver; the writer's
// replica recovery then asks Monitor.Unusable.
func NewWatchdog(r *Reporter, abort func(to wire.Replica, id chunk.ID, why error)) *Watchdog {
	return &Watchdog{reporter: r, abort: abort, wake: make(chan struct{}, 1), waits: map[chunk.ID]Wait{}}
}

// Waits records that a request is waiting. Call it again about every 100 ms while the wait lasts.
func (d *Watchdog) Waits(w Wait) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old, ok := d.waits[w.Chunk]
	if ok && (w.Write || !old.Write) || !ok && (len(d.waits) < mostWaits || w.For >= stallAfter && len(d.waits) < 2*mostWaits) {
		d.waits[w.Chunk] = w
	}
	ring(d.wake)
}

// take returns the waits since the last call, the longest first.
func (d *Watchdog) take() []Wait {
	d.mu.Lock()
	defer d.mu.Unlock()
	list := slices.SortedFunc(maps.Values(d.waits), func(a, b Wait) int { return cmp.Compare(b.For, a.For) })
	clear(d.waits)
	return list
}

// Run examines the chunkservers of waiting requests until ctx is done.
func (d *Watchdog) Run(ctx context.Context) {
	m, p, start := d.reporter.Monitor, newPace(), time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.wake:
		}
		sleep(ctx, look/10) // let the other waits of the same sweep arrive
		waits := d.take()
		known := slices.ContainsFunc(waits, func(w Wait) bool {
			return w.Write && slices.ContainsFunc(w.Replicas, func(r wire.Replica) bool { return m.lagging(r.Server) || m.Blocked(r) != nil })
		})
		if len(waits) > 0 && p.due(time.Since(start), waits[0].For, known) {
			found := d.examine(ctx, waits)
			p.examined(time.Since(start), found)
			d.take() // drop the waits reported meanwhile, which may have ended
		}
		sleep(ctx, look*8/10)
	}
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// targetsOf lists the chunkservers of the longest waits, each with all chunks that wait for it.
func targetsOf(waits []Wait) (list []target) {
	for _, w := range waits {
		room := len(list) == 0 || len(list)+len(w.Replicas) <= mostTargets
		for _, r := range w.Replicas {
			if i := slices.IndexFunc(list, func(t target) bool { return t.Replica == r }); i >= 0 {
				list[i].chunks = append(list[i].chunks, w.Chunk)
			} else if room {
				list = append(list, target{r, []chunk.ID{w.Chunk}})
			}
		}
	}
	return list
}

// examine probes the chunkservers that requests wait for, and reports whether it has aborted a write to an unhealthy
// one.
func (d *Watchdog) examine(ctx context.Context, waits []Wait) (found bool) {
	m, targets := d.reporter.Monitor, targetsOf(waits)
	mayLeave := func(w *Wait) bool { return w.Part || m.replaceable(len(w.Replicas)-1) }
	for _, t := range targets {
		if v, ok := m.verdictOn(part{server: t.Server}); ok { // the Monitor keeps timing it
			found = d.release(waits, t.Replica, v.err(t.Addr), mayLeave) || found
		}
	}
	if found {
		return true
	}
	each(targets, func(t target) {
		if !m.Suspect(t.Replica) {
			m.check(ctx, t.Replica)
		}
	})
	for _, t := range targets {
		if f := m.finding(t.Replica); f.narrow() { // Redial has not ended the chained writes
			found = d.release(waits, t.Replica, f.err, func(w *Wait) bool { return w.Chained }) || found
		}
	}
	if found {
		return true
	}
	targets = slices.DeleteFunc(targets, func(t target) bool { return m.finding(t.Replica).fault != 0 })
	for _, v := range d.compare(ctx, targets) {
		m.slow(ctx, v, targets)
		if err := d.reporter.Report(ctx); err != nil { // the answer says whether there are other chunkservers
			m.cfg.Log.Warn("the master was not told of a slow chunkserver", "server", v.server, "err", err)
			return false
		}
		to := targets[slices.IndexFunc(targets, func(t target) bool { return t.Server == v.server })].Replica
		found = d.release(waits, to, v.err(to.Addr), mayLeave) || found
	}
	return found
}

// compare probes chunkservers round after round, until it is clear whether one is slow.
func (d *Watchdog) compare(ctx context.Context, targets []target) (slow []verdict) {
	m := d.reporter.Monitor
	e := exam{known: m.known}
	for began, more := time.Now(), len(targets) > 1; more && ctx.Err() == nil; {
		samples := measureAll(ctx, m.dialing(), targets)
		if slow, more = e.round(time.Since(began), samples); more {
			sleep(ctx, look)
		}
	}
	return slow
}

// release aborts the writes that wait for the chunkserver sick and for which may is true, and reports whether there
// were any.
func (d *Watchdog) release(waits []Wait, sick wire.Replica, why error, may func(*Wait) bool) (released bool) {
	for i := range waits {
		w := &waits[i]
		if !w.Write || !slices.Contains(w.Replicas, sick) || !may(w) {
			continue
		}
		released = true
		d.abort(sick, w.Chunk, why)
		if w.Chained {
			d.abort(w.Replicas[0], w.Chunk, why)
		}
	}
	return released
}
