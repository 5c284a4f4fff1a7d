package chunks

import (
	"maps"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/class"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Replicator carries out what placement plans in the background: it has copies made, verified and deleted.
//
// A chunk can be copied only while it has no lease. So the writer of a chunk that has lost a copy is preempted: it must
// end its lease. A database asks for the next one at once; that lease waits until the copy is made.
type Replicator struct {
	*term
	servers  *Servers
	orders   *orders
	replicas *Replicas

	preempted   map[chunk.ID]*preemption
	lastPreempt time.Time

	copied uint64  // since the last Measure
	rate   float64 // see Rate
}

const (
	preemptEvery = 5 * time.Second // between two rounds of preemption
	maxPreempts  = 256             // in one round
	copyWait     = 3 * time.Second // the longest that a writer waits for the copy
	copyRetry    = time.Minute     // when that was not enough, it does not wait again for so long
)

type preemption struct {
	at    time.Time
	until time.Time // the writer waits; zero: it has not asked for the next lease yet
}

func newReplicator(t *term, servers *Servers, orders *orders, replicas *Replicas) *Replicator {
	return &Replicator{
		term: t, servers: servers, orders: orders, replicas: replicas, preempted: map[chunk.ID]*preemption{},
	}
}

// dispatch sends the orders that are due.
func (r *Replicator) dispatch() {
	for _, o := range r.replicas.plan.Next(r.nanos()) {
		r.send(o)
	}
}

// send sends an order, and returns its result to placement.
func (r *Replicator) send(o placement.Order) {
	r.orders.send(o.Server, r.cfg.OrderLimit, r.message(&o), nil, func(err error) {
		if err != nil {
			r.log.Warn("order failed", "order", o.Kind, "server", o.Server, "chunk", o.Chunk, "err", err)
		} else if o.Kind == placement.Replicate {
			r.copied++
		}
		r.replicas.plan.Done(r.nanos(), o.ID, status.CodeOf(err))
	})
}

func (r *Replicator) message(o *placement.Order) wire.Message {
	epoch := r.host.Epoch()
	switch o.Kind {
	case placement.Delete:
		m := &wire.Delete{Epoch: epoch, Copies: make([]wire.Copy, len(o.Deletes))}
		for i, c := range o.Deletes {
			m.Copies[i] = wire.Copy{Chunk: c.Chunk, Version: c.Version}
		}
		return m
	case placement.Verify:
		return &wire.SetVersion{Epoch: epoch, Chunk: o.Chunk, Min: o.Version, Max: o.Version, Version: o.Version}
	case placement.Replicate:
		return &wire.Replicate{Epoch: epoch, Version: o.Version, Loc: wire.ChunkLoc{
			Chunk: o.Chunk, Version: o.Version, Min: o.Version, Valid: chunk.Size,
			Replicas: r.servers.sources(nil, o.From), Token: r.token(o.Chunk, o.Version, o.Version, false),
		}}
	}
	panic("BUG: an order of unknown kind")
}

// Postpone puts off the next round of preemption by a whole period.
func (r *Replicator) Postpone() { r.lastPreempt = r.host.Now() }

// preemptWriters revokes W, once in a period, from mounts that write to chunks which could have more copies.
func (r *Replicator) preemptWriters() {
	now := r.host.Now()
	if now.Sub(r.lastPreempt) <= preemptEvery {
		return
	}
	r.Postpone()
	maps.DeleteFunc(r.preempted, func(_ chunk.ID, p *preemption) bool { return now.Sub(p.at) > copyRetry })
	ready, n := r.servers.count((*server).ready), 0
	r.host.State().Leases(func(c state.ChunkInfo) bool {
		if valid := len(r.replicas.Valid(c.ID)); valid >= ready || !class.Of(c.Goal).Need(valid).Repairable() {
			return true
		}
		if r.preempted[c.ID] == nil {
			r.preempted[c.ID] = &preemption{at: now}
		}
		r.host.RevokeWrite(c.Ino)
		n++
		return n < maxPreempts
	})
}

// awaitCopy makes a request for the lease of a preempted chunk wait while the missing copy is being made, and reports
// whether it waits.
func (r *Replicator) awaitCopy(w Waiter, id chunk.ID) bool {
	p, now := r.preempted[id], r.host.Now()
	if p == nil {
		return false
	}
	if p.until.IsZero() {
		p.until = now.Add(copyWait)
	}
	if now.After(p.until) {
		return false
	}
	orders, copying := r.replicas.plan.Hasten(r.nanos(), id)
	for _, o := range orders {
		r.send(o)
	}
	if !copying {
		delete(r.preempted, id)
		return false
	}
	r.host.Waits().UntilDeadline(wait.For(wait.ServerBack), r.nanos(), w.Retry) // until the next tick at most
	return true
}

// Measure ends an interval of about a second for Rate.
func (r *Replicator) Measure(seconds float64) {
	const weight = 0.1
	r.rate += weight * (float64(r.copied)/seconds - r.rate)
	if r.copied = 0; r.rate < 0.01 {
		r.rate = 0
	}
}

// Rate is how many copies are made in a second, as a moving average over some ten intervals.
func (r *Replicator) Rate() float64 { return r.rate }
