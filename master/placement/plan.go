package placement

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
)

// How much one Next looks at.
const (
	wakeLimit    = 5000   // slots whose waiting time is over, or that wait no more
	refusalLimit = 256    // slots in a row that no server has capacity for
	fillLimit    = 1024   // the same while a batch has room
	effortLimit  = 30_000 // of a round of planning; see Layout.effort
	sweepEffort  = 12_000 // of a step of a sweep, with the slots that are woken
	lookEffort   = 10     // of a chunk whose turn it is, beside the search for a target
	orderEffort  = 60     // of an order that begins a batch
	viewEffort   = 8      // of a question to the View, or of waking a slot
	verifyLimit  = 16     // Verify orders of a server at once
	crowded      = 10 * second
)

// order is an Order in flight.
type order struct {
	kind    OrderKind
	server  int
	batch   *batch  // Replicate
	shift   *shift  // Move
	family  *family // Replicate, Move; nil: none
	size    uint32  // Replicate
	chunk   chunk.ID
	version chunk.Version
	deletes []Copy
	disk    uint64 // Replicate, Move: where the answer says that the copy is

	incomplete bool // Replicate: the answer says that the copy has lost blocks
	outdone    bool // Replicate: a copy has appeared that is not among its sources
}

// retry is the back-off of a chunk whose order has failed.
type retry struct {
	until   int64
	fails   uint8
	passing bool // a source has said that its error may pass
}

// verdict is what became of a slot whose turn it was.
type verdict uint8

const (
	settled verdict = iota // an order was made, it waits elsewhere, or nothing is to be done
	busy                   // the servers in question have no capacity now
	stuck                  // there is no server or disk in question
)

// Next carries on with what has to be done and returns the orders that may go
// out now. now must not be less than in earlier calls.
func (p *Placement) Next(now int64) []Order {
	if p.hold != 0 && !p.held(now) {
		p.hold = 0
		p.startSweep()
	}
	p.countAbsent(now)
	p.flow.families.forget(now)
	stop := p.layout.effort + sweepEffort
	p.sweep()
	stop = max(stop, p.layout.effort+sweepEffort/4)
	for n := 0; n < wakeLimit && p.layout.effort < stop && p.delayed.due(now); n++ {
		ref := p.delayed.pop().ref
		p.layout.effort += viewEffort
		s := p.table.at(ref)
		if !s.live() || s.place != placeLate && s.place != placeHotLate {
			continue
		}
		s.place = placeNone
		if s.flags&slotOrphan != 0 {
			p.considerOrphan(now, ref)
		} else {
			p.recount(ref)
		}
	}
	p.flow.now = now
	p.balance.tick(now)
	return p.deletes(now, p.Refill(now))
}

// Behind reports whether Next has left work for which the time has come, so that the next call need not wait.
func (b Background) Behind(now int64) bool { return b.p.sweeping() || b.p.delayed.due(now) }

// Sweep is the part of Next that brings the counts up to date: of a small cluster all, of a large one some.
func (b Background) Sweep() { b.p.sweep() }

// Overcounted reports whether the counts may still have copies of a server that has gone.
func (b Background) Overcounted() bool { return b.p.overcounted }

// Refill is the part of Next that is worth doing whenever orders have ended: it returns orders for the chunks that wait
// for a server with capacity, the most endangered first.
func (p *Placement) Refill(now int64) (out []Order) {
	p.flow.now = now
	defer p.flow.endRound()
	passed, stop := 0, p.layout.effort+effortLimit
	for _, place := range turns {
		q := &p.queues[place]
		n, refused := q.len(), 0
		for ; n > 0 && refused < p.refusals() && passed < wakeLimit && p.layout.effort < stop; n-- {
			ref := q.pop()
			s := p.table.at(ref)
			if !s.live() || s.place != place {
				passed++
				continue
			}
			p.layout.effort += lookEffort
			s.place = placeNone
			if p.consider(now, ref, &out) == busy {
				refused++
				s.place = place
				q.push(ref)
			}
		}
		if repairs(place) {
			p.flow.urgent = p.flow.urgent || n > 0 || p.flow.outrun
		}
	}
	p.balance.plan(&out)
	return out
}

// refusals is after how many chunks for which no server has capacity a round leaves their queue.
func (p *Placement) refusals() int {
	if len(p.flow.open) > 0 {
		return fillLimit
	}
	return refusalLimit
}

// survey is what consider finds in a slot.
type survey struct {
	valid  []copyRef // usable now
	bad    []int     // places of stale and damaged copies that are here
	unsure int       // place of a copy to be asked; -1: none
	coming int       // copies that are away and may come back
	known  int       // copies that are here or away, given up or not
	until  int64     // when the next of them is given up
	held   []site    // of the valid copies
	moves  []tier    // not nil: it has all its copies, and one more is wanted in one of these
}

func (p *Placement) survey(now int64, s *slot) survey {
	v := survey{unsure: -1}
	away := make([]copyRef, 0, maxCopies)
	for i := range int(s.n) {
		c := *p.table.copyAt(s, i)
		switch {
		case p.counts(s, c):
			v.valid = append(v.valid, c)
		case p.void(c) || c.has(refGoing):
		case !p.here(c):
			if c.state() == Valid || c.state() == Unsure {
				away = append(away, c)
			}
		case c.state() == Unsure:
			v.unsure = i
		case c.state() == Stale || c.state() == Damaged:
			v.bad = append(v.bad, i)
		}
	}
	v.known = len(v.valid) + len(away)
	for _, c := range away {
		delay := p.cfg.Delay
		if len(v.valid) == 0 || len(v.valid) == 1 && !p.hosts.onlyBeside(v.valid[0], c) {
			delay = p.cfg.EndangeredDelay
		}
		until := p.givenUp(now, p.serverOf(c), delay)
		if until <= now {
			continue
		}
		if v.coming == 0 || until < v.until {
			v.until = until
		}
		v.coming++
	}
	return v
}

// givenUp says until when a copy that is not here is waited for, with some delay of repair.
func (p *Placement) givenUp(now int64, srv *server, delay int64) int64 {
	if srv.up { // it is telling what it has
		return srv.at + tellingLimit
	}
	if kept := p.kept[srv.info.ID]; kept > now {
		return max(srv.at+delay, min(kept, now+keptLook))
	}
	return srv.at + delay
}

// consider decides what to do about one slot.
func (p *Placement) consider(now int64, ref uint32, out *[]Order) verdict {
	s := p.table.at(ref)
	id := p.table.id(ref)
	w, ok := p.view.Chunk(id)
	if !ok || s.flags&(slotLeased|slotBusy|slotOrphan) != 0 || w.Leased {
		return settled // LeaseEnd or Done will come back to it
	}
	if w.Part {
		return p.Stripes().consider(now, ref, &w, out)
	}
	if p.layout.setRule(s, w.Rule) || s.goal() != w.Goal { // the sweep of Reclassify has not come by yet
		p.Changed(id)
	}
	if p.hold == 0 && p.Stripes().supersede(now, ref, &w) {
		return settled
	}
	hot := s.need() == class.Endangered
	if r, ok := p.retries[id]; ok && r.until > now {
		p.postpone(ref, r.until, hot)
		return settled
	}
	v := p.survey(now, s)
	if p.Healing().Incomplete(id) {
		p.Healing().spareStale(s, &v)
	}
	v.held = p.layout.policyIn(s).held(s, &p.layout.held)
	goal := class.Of(w.Goal).Copies()
	if p.absent > 0 && !p.doubt && v.known < goal {
		if v.coming == 0 {
			v.until = now + keptLook
		}
		v.coming += min(p.absent, goal-v.known)
	}
	switch {
	case v.unsure >= 0:
		return p.verify(ref, v.unsure, &w, out)
	case p.hold != 0: // there will be a sweep
		return settled
	case len(v.valid) == 0:
		return p.Healing().heal(now, ref, &v, &w, out)
	case len(v.valid)+v.coming < goal:
		p.flow.reason = ForRepair
		if verdict := p.replicate(now, ref, &v, &w, out); verdict != stuck {
			return verdict
		}
		return p.move(now, ref, &v, &w, out)
	case len(v.valid) < goal:
		p.postpone(ref, min(v.until, now+p.patience()), hot)
		return settled
	}
	p.Healing().spareOriginals(s, id, &v)
	return p.arrange(now, ref, &v, &w, out)
}

// arrange is consider for a chunk with enough valid copies. One that drains is deleted only when the others meet the
// class as well without it, or no move can help them to.
func (p *Placement) arrange(now int64, ref uint32, v *survey, w *Want, out *[]Order) verdict {
	s, goal := p.table.at(ref), int(w.Goal)
	if w.Doubted {
		p.postpone(ref, now+p.cfg.RetryMin, false)
		return settled
	}
	for _, k := range v.bad {
		p.doom(ref, p.table.copyAt(s, k))
	}
	excess := len(v.valid) > goal && !vague(v.held)
	if !excess || p.layout.policyIn(s).relies(v.held, goal) {
		if len(v.bad) > 0 {
			return settled // Done will come back to it
		}
		if verdict := p.move(now, ref, v, w, out); verdict != stuck || !excess {
			return verdict
		}
	}
	return p.doomExcess(ref, v)
}

// move orders the move that takes most faults from a chunk: to another disk of the same server if that is as good and
// not much fuller, or else to another server. A copy that is away may be just what is lacking, and is waited for.
func (p *Placement) move(now int64, ref uint32, v *survey, w *Want, out *[]Order) verdict {
	s, goal := p.table.at(ref), int(w.Goal)
	if vague(v.held) || !p.layout.review(s) && len(v.valid) <= goal {
		return stuck
	}
	if v.coming > 0 {
		p.postpone(ref, min(v.until, now+p.patience()), false)
		return settled
	}
	if p.flow.reason = ForMisplaced; s.flaws()&flawDraining != 0 {
		p.flow.reason = ForDrain
	}
	pol := p.layout.policyIn(s)
	if len(v.valid) >= goal {
		v.moves = pol.moves(v.held, goal, &p.layout.moves)
	}
	which, to, local := pol.localMove(v.held, goal)
	if len(v.moves) > 0 && (to == nil || v.leaves(p, to, local)) {
		if verdict := p.replicate(now, ref, v, w, out); verdict != stuck {
			return verdict
		}
	}
	if to == nil || p.diskOf(v.valid[which]) == nil {
		return stuck
	}
	return p.shift(now, ref, v.valid[which], identities(to.groups), w, out)
}

// issue sends an order on its way.
func (p *Placement) issue(o *order, out *[]Order) {
	p.lastOrder++
	p.orders[p.lastOrder] = o
	sent := Order{
		ID: p.lastOrder, Kind: o.kind, Server: p.servers[o.server].info.ID,
		Chunk: o.chunk, Version: o.version, Size: o.size, Deletes: o.deletes,
	}
	if b := o.batch; b != nil {
		sent.Batch, sent.From, sent.Disks, sent.Reason = b.id, b.from, b.disks, b.reason
	} else if b := o.shift; b != nil {
		sent.Batch, sent.Disks, sent.Reason = b.id, b.to, b.reason
	}
	*out = append(*out, sent)
}

func (p *Placement) verify(ref uint32, k int, w *Want, out *[]Order) verdict {
	s := p.table.at(ref)
	i := p.table.copyAt(s, k).server()
	if p.servers[i].verifies >= verifyLimit {
		return busy
	}
	p.servers[i].verifies++
	s.flags |= slotBusy
	p.issue(&order{kind: Verify, server: i, chunk: p.table.id(ref), version: w.Version}, out)
	return settled
}

// replicate orders one more copy of a chunk.
func (p *Placement) replicate(now int64, ref uint32, v *survey, w *Want, out *[]Order) verdict {
	heal := len(v.valid) == 0 || p.Healing().Incomplete(p.table.id(ref))
	s, id, families := p.table.at(ref), p.table.id(ref), &p.flow.families
	if families.underWay(id) {
		return busy
	}
	homes := families.homes(id, s)
	grows := p.flow.reason == ForRepair && len(v.bad) == 0 && s.flaws()&flawDraining == 0 // else it replaces a copy
	critical := len(v.valid) == 1 && s.goal() > 2
	allowed := !grows || p.flow.reserve.allows(critical)
	if allowed && !heal && len(homes) == 0 && p.join(ref, w, out) {
		return settled
	}
	sources := make([]int, 0, len(v.valid))
	for _, c := range v.valid {
		sources = append(sources, c.server())
	}
	for i := 0; len(v.valid) == 0 && i < len(v.bad); i++ {
		sources = append(sources, p.table.copyAt(s, v.bad[i]).server())
	}
	sources = prefer(sources, func(i int) bool { return !p.health.sick(p.servers[i]) })
	p.flow.leastLoadedFirst(s, sources)
	if families.sharingFirst(id, sources); !p.flow.canSend(s, sources[0]) {
		return busy
	}
	q := search{p: p, now: now, slot: s, survey: v, homes: homes, pol: p.layout.policyIn(s), held: v.held, sources: sources}
	var to *spot
	if v.moves != nil {
		to = q.moveTarget(v.moves)
	} else if heal {
		to = p.Healing().target(&q)
	} else if to = q.target(); to == nil && !q.busy && p.health.troubled() {
		q.sources = nil
		to = q.target()
	}
	switch {
	case to != nil && !allowed:
		p.flow.reserve.withhold(critical)
	case to != nil:
		p.layout.effort += orderEffort
		p.launch(ref, w, to, prefer(sources, func(i int) bool { return p.health.reach(to.srv, p.servers[i]) }), out)
		if heal {
			p.Healing().order(ref, &(*out)[len(*out)-1])
		}
		return settled
	case q.busy:
		return busy
	case q.resting:
		p.postpone(ref, now+crowded, len(v.valid) == 1)
	}
	return stuck // a sweep comes back to it when a server does
}

func (p *Placement) doom(ref uint32, c *copyRef) {
	c.set(refGoing, true)
	srv := p.serverOf(*c)
	srv.doomed = append(srv.doomed, Copy{Chunk: p.table.id(ref)})
}

// deletes packs what is doomed into orders.
func (p *Placement) deletes(now int64, out []Order) []Order {
	for i, srv := range p.servers {
		for srv.up && srv.restDel <= now && srv.deletes < p.cfg.Deletes && len(srv.doomed) > 0 {
			n := min(len(srv.doomed), p.cfg.DeleteBatch)
			list := make([]Copy, 0, n)
			for _, d := range srv.doomed[:n] {
				if p.justified(i, &d) {
					list = append(list, d)
				}
			}
			srv.doomed = srv.doomed[n:]
			if len(srv.doomed) == 0 {
				srv.doomed = nil
			}
			if len(list) > 0 {
				srv.deletes++
				srv.dooming += len(list)
				p.issue(&order{kind: Delete, server: i, deletes: list}, &out)
			}
		}
	}
	return out
}

// justified asks once more, at the last moment, whether a copy may go: since it
// was doomed, others may have been lost, or a lease may have been granted.
func (p *Placement) justified(server int, d *Copy) bool {
	w, known := p.view.Chunk(d.Chunk)
	if !known {
		return d.Version > 0 // freed: nobody will ever miss it
	}
	ref, ok := p.table.find(d.Chunk)
	if !ok {
		return false
	}
	s := p.table.at(ref)
	k := p.seatOf(s, server)
	if k < 0 || !p.table.copyAt(s, k).has(refGoing) {
		return false
	}
	valid := 0
	for i := range int(s.n) {
		if p.counts(s, *p.table.copyAt(s, i)) {
			valid++
		}
	}
	c := *p.table.copyAt(s, k)
	if w.Leased || w.Doubted || class.Of(w.Goal).Shortfall(valid) > 0 ||
		w.Part && p.Stripes().retains(d.Chunk, c) || !w.Part && p.layout.betters(s, c, &w) {
		p.table.copyAt(s, k).set(refGoing, false)
		p.recount(ref)
		return false
	}
	d.Version = w.Version
	return true
}

// finish takes an order out of all counts.
func (p *Placement) finish(id uint64, o *order) {
	if delete(p.orders, id); o.family != nil {
		o.family.flying--
	}
	srv := p.servers[o.server]
	switch o.kind {
	case Replicate:
		p.unload(o)
	case Move:
		o.shift.unload(&p.flow, srv)
	case Verify:
		srv.verifies--
	case Delete:
		srv.deletes--
		srv.dooming = max(0, srv.dooming-len(o.deletes))
		return
	}
	if ref, ok := p.table.find(o.chunk); ok {
		p.table.at(ref).flags &^= slotBusy
	}
}

// Done says how an order has ended. An order that is not known any more, because
// its server went, is passed over.
func (p *Placement) Done(now int64, id uint64, code status.Code) {
	o, ok := p.orders[id]
	if !ok {
		return
	}
	p.flow.now = now
	p.finish(id, o)
	switch o.kind {
	case Replicate:
		p.doneReplicate(now, o, code)
		if o.batch.reason == ForBalance {
			p.balance.done(o, code == status.OK)
		}
	case Verify:
		p.doneVerify(now, o, code)
	case Move:
		doneMove(p, now, o, code)
	case Delete:
		p.doneDelete(now, o, code)
	}
	if o.kind != Delete {
		p.recheck(o.chunk)
	}
}

// again puts off the next try for a chunk, for longer every time.
func (p *Placement) again(now int64, id chunk.ID) {
	r := p.retries[id]
	r.until = now + min(p.cfg.RetryMin<<min(r.fails, 20), p.cfg.RetryMax)
	r.fails = min(r.fails+1, 20)
	p.retries[id] = r
}

func (p *Placement) doneReplicate(now int64, o *order, code status.Code) {
	srv := p.servers[o.server]
	if code != status.OK {
		switch code {
		case status.NoChunk, status.StaleVersion, status.Corrupt: // of the source
			p.again(now, o.chunk)
		case status.NoSpace:
			srv.loc.refuse(o.batch.disks, now+crowded)
		default:
			srv.rest = now + p.cfg.RetryMin
			p.again(now, o.chunk)
		}
		if r, ok := p.retries[o.chunk]; ok {
			r.passing = code == status.Again
			p.retries[o.chunk] = r
		}
		return
	}
	delete(p.retries, o.chunk)
	ref, ok := p.table.find(o.chunk)
	w, known := p.view.Chunk(o.chunk)
	if !ok || !known { // freed meanwhile
		srv.doomed = append(srv.doomed, Copy{Chunk: o.chunk, Version: o.version})
		return
	}
	// Under a lease that was granted meanwhile, the copy is not in the set.
	st, _ := judge(o.version, w)
	if st == Valid {
		st = p.Healing().made(p.table.at(ref), o)
	}
	p.table.at(ref).flags |= slotReplaced
	p.putCopy(p.table.at(ref), o.server, st, false)
	p.Disks().locate(p.table.at(ref), o.server, o.disk)
}

func (p *Placement) doneVerify(now int64, o *order, code status.Code) {
	ref, ok := p.table.find(o.chunk)
	if !ok {
		return
	}
	s := p.table.at(ref)
	w, known := p.view.Chunk(o.chunk)
	k := p.seatOf(s, o.server)
	if k < 0 || !known || !p.here(*p.table.copyAt(s, k)) {
		return
	}
	c := p.table.copyAt(s, k)
	current := c.state() == Unsure && w.Version == o.version && !w.Leased
	switch {
	case code == status.NoChunk:
		p.dropCopy(s, k)
	case code == status.OK && current:
		*c = c.with(Valid)
	case code == status.StaleVersion && current:
		*c = c.with(Stale)
	case code == status.OK, code == status.StaleVersion:
		return // it is another question by now
	default:
		p.again(now, o.chunk)
		return
	}
	delete(p.retries, o.chunk)
}

func (p *Placement) doneDelete(now int64, o *order, code status.Code) {
	srv := p.servers[o.server]
	if code != status.OK {
		srv.restDel = now + p.cfg.RetryMin
		srv.doomed = append(srv.doomed, o.deletes...)
	}
	for _, d := range o.deletes {
		ref, ok := p.table.find(d.Chunk)
		if !ok {
			continue
		}
		s := p.table.at(ref)
		k := p.seatOf(s, o.server)
		crossed := s.flags&slotOrphan != 0 && code == status.OK // its report has come after the chunk was freed
		if k < 0 || !crossed && !p.table.copyAt(s, k).has(refGoing) {
			continue
		}
		if c := p.table.copyAt(s, k); code == status.OK {
			p.dropCopy(s, k)
			p.recount(ref)
		} else if c.state() == Valid {
			*c = c.with(Unsure) // it may be gone, and must not count again unasked
		}
	}
}
