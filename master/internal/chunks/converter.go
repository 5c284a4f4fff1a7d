package chunks

import (
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Converter gives chunks the form of their class: it has copies coded, overlays folded into their stripes, and stripes
// made into copies again. The bytes stay the same, so mounts are not told.
//
// A conversion reads a chunk without a lease, and must not count if one was granted since. Leases.Prepare comes right
// before each grant is logged, and abandons the conversion, or waits if its entry is in flight. A grant that is in
// flight when a conversion begins is applied before the conversion has its numbers, and it looks at the chunk again.
type Converter struct {
	*term
	orders     *orders
	replicas   *Replicas
	replicator *Replicator
	health     *Health
	recovery   *Recovery
	clones     *clones
	recoder    *recoder
	finder     *finder
	backlog    *backlog

	running   map[chunk.ID]*conversion
	preempted map[chunk.ID]*preemption // for a fold
	unsized   map[chunk.Server][]*candidate
	posted    bool // a call of dispatch is on its way

	recalled time.Time // when the unplaced candidates were last made due
	changes  uint64    // of health and space, at that time
}

// conversion is one that is under way.
type conversion struct {
	first     bool // the chunk gets its first stripe
	abandoned bool
	switching bool     // its entry is in flight
	waiters   []func() // for its end
}

const (
	looksPerTurn = 256              // candidates that one dispatch looks at
	maxRefusals  = 16               // by placement, after which it ends
	busyRetry    = time.Second      // at least, between two looks at a chunk that is being written, or cannot be read
	maxFoldWaits = 4                // chunks whose writers are preempted at a time
	retryMost    = time.Hour        // between two attempts that fail
	recallEvery  = 10 * time.Second // at least, between two looks at all that are unplaced
	sharedFor    = 10 * time.Minute // after which a chunk may have lost its clones
	repeatSoon   = time.Millisecond // behind the others that are due
)

func newConverter(coding *Coding, r *Replicator, h *Health, recovery *Recovery, clones *clones) *Converter {
	list := newBacklog(backlogSize)
	return &Converter{
		term: r.term, orders: r.orders, replicas: r.replicas, replicator: r, health: h, recovery: recovery,
		clones: clones, recoder: r.recoder, finder: &finder{term: r.term, coding: coding, backlog: list}, backlog: list,
		running: map[chunk.ID]*conversion{}, preempted: map[chunk.ID]*preemption{},
		unsized: map[chunk.Server][]*candidate{},
	}
}

// Stats is cheap enough for every tick.
func (c *Converter) Stats() CodingStats {
	s := c.recoder.stats
	s.Running, s.Blocked = uint64(len(c.running)), c.finder.last.blocked
	s.Waiting = uint64(len(c.backlog.byID)) + c.finder.last.leftOut
	s.Waiting -= min(s.Waiting, s.Running)
	return s
}

func (c *Converter) tick() {
	if c.replicas.counting || !c.replicas.warm || c.host.InGrace() {
		return
	}
	maps.DeleteFunc(c.preempted, func(_ chunk.ID, p *preemption) bool { return c.host.Now().Sub(p.at) > copyRetry })
	c.recall()
	// First: the scan has placement look again at chunks that cannot be coded. Until it has, they count as waiting for
	// repair, which goes before all conversions.
	c.dispatch()
	c.finder.tick()
}

// recall tries those again that found no place, when a chunkserver has come, may be well again or has gained space.
// Else they would pause for as long again as they have waited.
func (c *Converter) recall() {
	changes := c.health.changes + c.replicas.plan.Stripes().Reliefs()
	if now := c.host.Now(); c.changes != changes && now.Sub(c.recalled) >= recallEvery {
		c.recalled, c.changes = now, changes
		c.backlog.recall(now)
	}
}

// leaseEnded follows an entry that has ended the lease on a chunk.
func (c *Converter) leaseEnded(info *state.ChunkInfo) {
	c.finder.written(info)
	if k := c.backlog.byID[info.ID]; k != nil && k.at >= 0 && c.preempted[info.ID] != nil {
		c.backlog.put(k, c.host.Now())
		c.dispatchSoon()
	}
}

// freed forgets a chunk.
func (c *Converter) freed(id chunk.ID) {
	c.backlog.remove(id)
	delete(c.preempted, id)
	delete(c.recoder.wrong, id)
}

func (c *Converter) dispatchSoon() {
	if !c.posted {
		c.posted = c.host.Post(func() {
			if c.posted = false; !c.ended {
				c.dispatch()
			}
		})
	}
}

// dispatch looks at the candidates that are due.
func (c *Converter) dispatch() {
	for looks, refusals := 0, 0; looks < looksPerTurn && refusals < maxRefusals; looks++ {
		k := c.backlog.take(c.host.Now())
		if k == nil {
			break
		}
		if c.look(k) == placement.NoCapacity {
			refusals++
		}
	}
	for _, server := range slices.Sorted(maps.Keys(c.unsized)) {
		c.measure(server, c.unsized[server])
	}
	clear(c.unsized)
}

// look decides on a candidate that was taken from the backlog.
func (c *Converter) look(k *candidate) placement.Verdict {
	info, ok := c.host.State().Chunk(k.id)
	var of form
	if ok {
		of = c.finder.coding.formOf(&info)
	}
	now, measured := c.host.Now(), k.measured
	k.measured, k.unplaced = false, false
	busy := info.Lease != 0 || now.Sub(k.written) < c.cfg.StripeDelay
	switch {
	case of.final(), info.Lease != 0 && !info.Coded, !c.finder.possible(&info, &of):
		c.backlog.remove(k.id)
	case c.recovery.Has(k.id), c.running[k.id] != nil:
		c.backlog.shelve(k, now.Add(busyRetry))
	case info.Lease == 0 && c.preempted[k.id] != nil:
		return c.start(k, &info, &of)
	case of.overlay && !measured && (busy || !of.pressing()):
		c.toMeasure(k)
	case !busy && of.wasteful(k.overlay):
		c.backlog.remove(k.id)
	case busy && k.passedOver && of.urgent(k.overlay):
		c.preempt(k, &info)
	case info.Lease != 0:
		k.passedOver = true
		c.backlog.shelve(k, now.Add(max(c.cfg.StripeDelay, busyRetry)))
	case busy:
		k.passedOver = true
		c.backlog.put(k, k.written.Add(c.cfg.StripeDelay))
	case now.Sub(k.written) < of.rest(c.cfg.StripeDelay, k.overlay):
		c.backlog.shelve(k, k.written.Add(of.rest(c.cfg.StripeDelay, k.overlay)))
	default:
		return c.start(k, &info, &of)
	}
	return placement.NoPlace
}

// toMeasure has the next order to a chunkserver with the overlay ask for its size.
func (c *Converter) toMeasure(k *candidate) {
	valid := c.replicas.Valid(k.id)
	if len(valid) == 0 {
		c.backlog.shelve(k, c.host.Now().Add(max(c.cfg.StripeDelay, busyRetry)))
		return
	}
	c.unsized[valid[0]] = append(c.unsized[valid[0]], k)
}

func (c *Converter) measure(server chunk.Server, list []*candidate) {
	m, reply := &wire.Measure{Epoch: c.host.Epoch()}, new(wire.MeasureReply)
	for _, k := range list {
		m.Chunks = append(m.Chunks, k.id)
	}
	c.orders.send(server, digestLimit, m, reply, func(err error) {
		for i, k := range list {
			if err != nil || len(reply.Bytes) != len(list) {
				c.retry(k)
				continue
			}
			k.overlay, k.measured = min(reply.Bytes[i], chunk.Size), true
			c.backlog.put(k, k.due)
		}
		c.dispatchSoon()
	})
}

// preempt has a large overlay, or a stripe that falls short, converted though it is never at rest: its writer must end
// its lease, and waits for the next one.
func (c *Converter) preempt(k *candidate, info *state.ChunkInfo) {
	now := c.host.Now()
	if c.preempted[k.id] == nil && len(c.preempted) < maxFoldWaits {
		c.preempted[k.id] = &preemption{at: now}
		if info.Lease == 0 {
			c.backlog.put(k, now)
			return
		}
		c.host.RevokeWrite(info.Ino)
	}
	c.backlog.put(k, now.Add(preemptEvery))
}

// retry has a candidate tried again after a pause that doubles with each failure.
func (c *Converter) retry(k *candidate) {
	pause := min(busyRetry<<min(k.failures, 12), retryMost)
	k.failures = min(k.failures, 12) + 1
	k.doubted = k.doubted || !c.replicas.plan.Stripes().Restarting(c.nanos())
	c.backlog.shelve(k, c.host.Now().Add(pause))
	c.replicas.plan.Changed(k.id) // see finder.awaitsCoding
}

// start asks placement for a conversion, and carries that out.
func (c *Converter) start(k *candidate, info *state.ChunkInfo, of *form) placement.Verdict {
	if !info.Coded && c.host.CheckMemory(0) != nil { // each part takes as much memory as a chunk
		delete(c.preempted, k.id)
		c.backlog.shelve(k, c.host.Now().Add(recallEvery))
		return placement.NoPlace
	}
	from := c.recoder.source(info)
	if !Readable(&from) || !info.Bare && len(c.replicas.Valid(k.id)) == 0 || c.replicas.plan.Healing().Incomplete(k.id) {
		k.unplaced = true
		c.retry(k)
		return placement.NoPlace
	}
	freed := len(from.Replicas)
	if c.host.Now().Sub(k.shared) < sharedFor {
		freed = 0
	}
	ask := placement.Conversion{
		Chunk: k.id, Sources: sourcesOf(&from), Holders: holdersOf(&from), Size: of.size(k.overlay), Rule: info.Rule,
		Claim: of.claim(info, freed, k.overlay, c.stripes().Shared(k.id)),
	}
	if !of.want.Coded() {
		ask.Copies = int(info.Goal)
	}
	if from.Stripe != nil {
		ask.Replaces = from.Stripe.Parts[0].Chunk
	}
	if c.cfg.RepairChunkSize > 0 {
		ask.Size = c.cfg.RepairChunkSize
	}
	order, verdict := c.replicas.plan.Stripes().Convert(c.nanos(), ask)
	switch verdict {
	case placement.NoCapacity:
		k.measured = true
		c.backlog.put(k, c.host.Now().Add(repeatSoon))
	case placement.NoPlace:
		delete(c.preempted, k.id)
		k.unplaced = true
		c.retry(k)
	case placement.Ordered:
		c.run(k, info, *of, &order, ask.Claim)
	}
	return verdict
}

// sourcesOf lists the chunkservers that a conversion reads from.
func sourcesOf(from *wire.ChunkLoc) (list []chunk.Server) {
	for _, r := range from.Replicas {
		list = append(list, r.Server)
	}
	if t := from.Stripe; t != nil {
		needed := t.K
		for _, p := range t.Parts {
			if needed > 0 && len(p.Replicas) > 0 {
				needed--
				if server := p.Replicas[0].Server; !slices.Contains(list, server) {
					list = append(list, server)
				}
			}
		}
	}
	return list
}

// holdersOf lists the chunkservers on which a conversion frees about as much as a part takes, or more.
func holdersOf(from *wire.ChunkLoc) (list []chunk.Server) {
	replicas := from.Replicas
	if from.Stripe != nil {
		replicas = nil
		for _, p := range from.Stripe.Parts {
			replicas = append(replicas, p.Replicas...)
		}
	}
	for _, r := range replicas {
		list = append(list, r.Server)
	}
	return list
}

// run carries out an order of placement.
func (c *Converter) run(k *candidate, info *state.ChunkInfo, of form, o *placement.Order, claim placement.Claim) {
	job := c.begin(*info, of.want, o, func(bytes uint32, err error, failed chunk.Server) {
		c.replicas.plan.Stripes().Done(c.nanos(), o.ID, status.CodeOf(err), failed)
		switch status.CodeOf(err) {
		case status.OK:
			c.recoder.stats.count(&of, bytes)
			c.backlog.remove(k.id)
		case wire.NoReclaim:
			k.shared = c.host.Now()
			fallthrough
		case status.Interrupted:
			c.backlog.put(k, c.host.Now().Add(repeatSoon))
		default:
			k.unplaced = status.CodeOf(err) == status.NoSpace
			c.retry(k)
		}
	})
	job.reclaims = claim == placement.Reclaim
	c.recoder.run(job)
}

// begin makes the job that converts a chunk to a geometry, or to copies, on the targets of an order. The caller has the
// recoder run it.
func (c *Converter) begin(
	was state.ChunkInfo, to stripe.Geometry, o *placement.Order,
	done func(bytes uint32, err error, failed chunk.Server),
) *recoding {
	job := &conversion{first: to.Coded() && !was.Coded}
	c.running[was.ID] = job
	var length uint32
	return &recoding{
		layout: layout{targets: o.Targets, whole: !to.Coded(), rule: was.Rule}, by: o.Server, about: was.ID,
		order: func(set *reservation) (*wire.Recode, error) {
			if !c.unchanged(job, &was) {
				return nil, errAbandoned
			}
			m := &wire.Recode{What: wire.RecodeCopies, From: c.recoder.source(&was), To: set.parts}
			if length = m.From.Valid; to.Coded() {
				m.What, m.K = wire.RecodeStripe, to.K
			}
			return m, nil
		},
		written: func(m *wire.Recode, reply *wire.RecodeReply, next func(error)) {
			if reply.Zeroed > 0 { // these are not the bytes of the chunk
				next(nil)
				return
			}
			c.recoder.origins.converted(&was, m, min(length, reply.Length), next)
		},
		entry: func(set *reservation, reply *wire.RecodeReply) (state.Op, error) {
			if !c.unchanged(job, &was) {
				return nil, errAbandoned
			}
			if job.switching, length = true, min(length, reply.Length); !to.Coded() {
				return &state.Unstripe{Chunk: was.ID, Version: was.Version, Whole: set.ids[0]}, nil
			}
			made := state.NewStripe{K: to.K, Length: length, Parts: set.ids}
			return &state.SetStripe{Chunk: was.ID, Version: was.Version, NewStripe: made}, nil
		},
		done: func(err error, failed chunk.Server) {
			c.end(was.ID)
			done(length, err, failed)
		},
	}
}

// unchanged reports whether a conversion may go on. A clone that is being made has the copies that it would replace.
// The origin names the chunk's file, to which a restore would give what another one writes there.
func (c *Converter) unchanged(job *conversion, was *state.ChunkInfo) bool {
	is, ok := c.host.State().Chunk(was.ID)
	return ok && !job.abandoned && is.Lease == 0 && is.Version == was.Version && is.Policy() == was.Policy() &&
		is.Ino == was.Ino && is.Index == was.Index &&
		!c.recovery.Has(is.ID) && !c.clones.cloning(is.ID) && (!job.first || c.finder.coding.Lacking() == nil)
}

// end resumes those who wait for a conversion.
func (c *Converter) end(id chunk.ID) {
	job := c.running[id]
	delete(c.running, id)
	delete(c.preempted, id)
	job.resume(c.host)
	c.dispatchSoon()
	c.replicator.refillSoon()
}

func (job *conversion) resume(host Host) {
	for _, f := range job.waiters {
		host.Later(f)
	}
	job.waiters = nil
}

func (s *CodingStats) count(converted *form, bytes uint32) {
	switch s.Bytes += uint64(bytes); {
	case !converted.want.Coded():
		s.Uncoded++
	case converted.have.Coded():
		s.Folded++
	default:
		s.Coded++
	}
}

// yield makes way for a lease on a chunk, or has its request wait; it reports whether that waits. A writer that was
// preempted gives the fold copyWait.
func (c *Converter) yield(w Waiter, id chunk.ID) bool {
	p, now := c.preempted[id], c.host.Now()
	if p != nil && p.until.IsZero() {
		p.until = now.Add(copyWait)
		c.hasten(id)
	}
	job := c.running[id]
	switch {
	case job == nil:
		delete(c.preempted, id)
		return false
	case job.switching:
	case p != nil && !job.abandoned && now.Before(p.until):
		c.host.After(p.until.Sub(now), func() {
			if !c.ended {
				job.resume(c.host)
			}
		})
	default:
		job.abandoned = true
		return false
	}
	job.waiters = append(job.waiters, w.Retry)
	return true
}

// hasten starts the fold of a preempted chunk, whose writer is back already.
func (c *Converter) hasten(id chunk.ID) {
	if k := c.backlog.byID[id]; k != nil && k.at >= 0 {
		c.look(c.backlog.lift(k))
	}
}
