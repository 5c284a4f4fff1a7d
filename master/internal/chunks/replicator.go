package chunks

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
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
	recoder  *recoder
	trimmer  *trimmer

	preempted   map[chunk.ID]*preemption
	lastPreempt time.Time

	sharing   bool // see checkSharing
	refilling bool // a call of refill is on its way
	progress  [placement.Reasons]progress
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

func newReplicator(t *term, servers *Servers, orders *orders, replicas *Replicas, recoder *recoder) *Replicator {
	return &Replicator{
		term: t, servers: servers, orders: orders, replicas: replicas, recoder: recoder,
		trimmer: newTrimmer(t, servers, orders, replicas), preempted: map[chunk.ID]*preemption{},
	}
}

// stepsPerTick is how often placement goes on in a tick while it is behind, as after the loss of a chunkserver. Each
// step is a turn of the loop, of a few milliseconds.
const stepsPerTick = 10

// dispatch sends the orders that are due, in so many steps at most.
func (r *Replicator) dispatch(steps int) {
	plan := r.replicas.plan
	if r.sendAll(plan.Next(r.nanos())); steps > 1 && plan.Background().Behind(r.nanos()) {
		r.host.Post(func() {
			if !r.ended {
				r.dispatch(steps - 1)
			}
		})
	}
}

// refillSoon has the servers whose orders have ended get new ones, in a turn of the loop of its own. All orders that
// end until then share that turn.
func (r *Replicator) refillSoon() {
	if r.refilling {
		return
	}
	r.refilling = true
	r.host.Post(func() {
		if r.refilling = false; !r.ended {
			r.sendAll(r.replicas.plan.Refill(r.nanos()))
		}
	})
}

// sendAll sends orders, those of a batch in one message.
func (r *Replicator) sendAll(orders []placement.Order) {
	batches := map[uint64][]placement.Order{}
	for _, o := range orders {
		if o.Batch != 0 {
			batches[o.Batch] = append(batches[o.Batch], o)
		}
	}
	for _, o := range orders {
		switch batch := batches[o.Batch]; {
		case o.Kind == placement.Rebuild:
			r.rebuild(o)
		case o.Batch == 0:
			r.send(o)
		case o.ID == o.Batch:
			r.sendChecked(batch)
		}
	}
	r.askAboutExcess()
}

// sendCopies sends what is left of a batch.
func (r *Replicator) sendCopies(batch []placement.Order) {
	switch {
	case len(batch) == 1 && batch[0].Kind != placement.Move:
		r.send(batch[0])
	case len(batch) > 0:
		r.sendBatch(batch)
	}
}

// send sends an order, and returns its result to placement.
func (r *Replicator) send(o placement.Order) {
	if o.Heal && !r.servers.allHeal(append([]chunk.Server{o.Server}, o.From...)) {
		r.host.Later(func() { r.done(&o, status.Corrupt, wire.DiskOfReply{}) }) // until they are upgraded
		return
	}
	m := r.message(&o)
	var where wire.DiskOfReply
	var reply wire.Message
	if copying, ok := m.(*wire.Replicate); ok && r.servers.byID[o.Server].knowsDisks() {
		copying.NameDisk, reply = true, &where
	}
	r.orders.send(o.Server, r.cfg.OrderLimit, m, reply, func(err error) {
		if err != nil {
			r.log.Warn("order failed", "order", o.Kind, "server", o.Server, "chunk", o.Chunk, "err", err)
		}
		r.done(&o, status.CodeOf(err), where)
	})
}

// rebuild is send for parts that are made anew.
func (r *Replicator) rebuild(o placement.Order) {
	r.recoder.rebuild(&o, func(err error) {
		if err == nil {
			r.progress[o.Reason].copied(o.Size)
		}
		r.refillSoon()
	})
}

// sendBatch is send for copies that have the same sources and the same target.
func (r *Replicator) sendBatch(batch []placement.Order) {
	slices.SortFunc(batch, func(a, b placement.Order) int { return cmp.Compare(a.Chunk, b.Chunk) })
	var reply wire.ReplicateManyReply
	r.orders.send(batch[0].Server, r.cfg.OrderLimit, r.batchMessage(batch), &reply, func(err error) {
		if err == nil && len(reply.Codes) != len(batch) {
			err = status.Errorf(status.BadMessage, "%d results for %d chunks", len(reply.Codes), len(batch))
		}
		var failed []placement.Order
		for i := range batch {
			code := status.CodeOf(err)
			if err == nil {
				code = reply.Codes[i]
			}
			var disk uint64
			if i < len(reply.Disks) {
				disk = reply.Disks[i]
			}
			if r.done(&batch[i], code, wire.DiskOfReply{Disk: disk}); code != status.OK {
				failed = append(failed, batch[i])
			}
		}
		if len(failed) > 0 {
			if err == nil {
				err = reply.Codes[slices.IndexFunc(reply.Codes, func(c status.Code) bool { return c != status.OK })]
			}
			r.log.Warn("order failed", "order", failed[0].Kind, "server", failed[0].Server,
				"chunks", len(failed), "of", len(batch), "first", failed[0].Chunk, "err", err)
		}
	})
}

func (r *Replicator) batchMessage(batch []placement.Order) wire.Message {
	copies, valid := make([]wire.Copy, len(batch)), make([]uint32, len(batch))
	for i, o := range batch {
		copies[i], valid[i] = wire.Copy{Chunk: o.Chunk, Version: o.Version}, r.trimmer.counted(o.Chunk)
	}
	o := &batch[0]
	if o.Kind == placement.Move {
		return &wire.MoveCopies{Epoch: r.host.Epoch(), Copies: copies, Disks: o.Disks}
	}
	return &wire.ReplicateMany{
		Epoch: r.host.Epoch(), From: r.servers.sources(nil, o.From), Copies: copies, Disks: o.Disks, Valid: valid,
		Families: r.familiesOf(batch),
	}
}

// done returns the result of an order to placement, with what the answer says of the copy.
func (r *Replicator) done(o *placement.Order, code status.Code, made wire.DiskOfReply) {
	if code == status.OK && (o.Kind == placement.Replicate || o.Kind == placement.Move) {
		r.progress[o.Reason].copied(o.Size)
		r.trimmer.add(o.Chunk) // it may have been cut meanwhile
	}
	if made.Incomplete && !r.replicas.plan.Healing().Incomplete(o.Chunk) {
		r.log.Error("no copy of a chunk has all its blocks", "chunk", o.Chunk, "copies", o.From)
	}
	r.replicas.plan.Healing().Done(r.nanos(), o.ID, code, made.Disk, made.Incomplete)
	if o.Kind != placement.Delete {
		r.refillSoon()
	}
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
		return &wire.Replicate{Epoch: epoch, Version: o.Version, Heal: o.Heal, Kin: r.basesOf(o), Loc: wire.ChunkLoc{
			Chunk: o.Chunk, Version: o.Version, Min: o.Version, Valid: r.trimmer.counted(o.Chunk), Disks: o.Disks,
			Replicas: r.servers.sources(nil, o.From), Token: r.token(o.Chunk, o.Version, o.Version, false),
		}}
	}
	panic("BUG: an order of unknown kind")
}

// preemptWriters revokes W, once in a period, from mounts that write to chunks which could have more copies, or
// one on a second host, or must be healed, or leave a server or disk that drains. An overlay without copies hides its stripe,
// though it may never have been written: the end of its lease tells.
func (r *Replicator) preemptWriters() {
	now := r.host.Now()
	if now.Sub(r.lastPreempt) <= preemptEvery {
		return
	}
	r.lastPreempt = now
	maps.DeleteFunc(r.preempted, func(_ chunk.ID, p *preemption) bool { return now.Sub(p.at) > copyRetry })
	ready, n := r.servers.count((*server).ready), 0
	r.host.State().Leases(func(c state.ChunkInfo) bool {
		valid := r.replicas.current(c.ID)
		short := valid < ready && class.Of(c.Goal).Need(valid).Repairable() || c.Coded && c.Fresh && valid == 0
		short = short || valid == 0 && r.replicas.damaged(c.ID)
		if !short && !r.replicas.plan.MustMove(c.ID) {
			return true
		}
		r.preempt(&c)
		n++
		return n < maxPreempts
	})
}

// preempt has the writer of a chunk end its lease.
func (r *Replicator) preempt(c *state.ChunkInfo) {
	if r.preempted[c.ID] == nil {
		r.preempted[c.ID] = &preemption{at: r.host.Now()}
	}
	r.host.RevokeWrite(c.Ino)
}

// awaitCopy makes a request for the lease of a preempted chunk wait while the missing copy is being made, and reports
// whether it waits.
//
// It also waits for the replacement of a damaged copy. A write would make that one stale, and it may have the only good
// bytes of a block that is bad on the others. The repair finds that out by failing, some time before they are reported.
func (r *Replicator) awaitCopy(w Waiter, id chunk.ID) bool {
	p, now, unreplaced := r.preempted[id], r.host.Now(), r.unreplaced(id)
	if p == nil && (unreplaced || r.withheld(id)) {
		p = &preemption{at: now}
		r.preempted[id] = p
	}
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
	r.sendAll(orders)
	if !copying && !unreplaced && !r.withheld(id) {
		delete(r.preempted, id)
		return false
	}
	r.host.Waits().UntilDeadline(wait.For(wait.ServerBack), r.nanos(), w.Retry) // until the next tick at most
	return true
}

// withheld reports whether a chunk has too few copies to be written, and the Reserve keeps it from getting more.
func (r *Replicator) withheld(id chunk.ID) bool {
	if !r.replicas.plan.Background().Withheld() {
		return false
	}
	c, _ := r.host.State().Chunk(id)
	return len(r.replicas.Valid(id)) < c.Policy().Quorum(r.cfg.MinCopies)
}

// unreplaced reports whether a chunk has a damaged copy, and too few valid ones.
func (r *Replicator) unreplaced(id chunk.ID) bool {
	if !r.replicas.damaged(id) {
		return false
	}
	c, _ := r.host.State().Chunk(id)
	return len(r.replicas.Valid(id)) < class.Of(c.Goal).Copies()
}

// Measure ends an interval of about a second for Speed and for the log.
func (r *Replicator) Measure(seconds float64) {
	for reason := range placement.Reasons {
		active := r.replicas.plan.Background().Work(reason) != placement.Work{}
		r.progress[reason].measure(r.log.With("reason", wire.MoveReasons[reason]), seconds, active)
	}
}

// Speed is how fast copies have been made lately for a reason.
func (r *Replicator) Speed(reason placement.Reason) Speed { return r.progress[reason].speed() }
