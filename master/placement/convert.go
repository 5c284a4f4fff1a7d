package placement

import (
	"math"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
)

// Conversion asks for a chunk to be made anew in another form.
type Conversion struct {
	Chunk   chunk.ID
	Sources []chunk.Server // that will be read; if all have a copy of Chunk, only one of them is
	Size    uint32         // bytes
	Rule    *class.Rule    // with a Code the result is a stripe...
	Copies  int            // ...unless this is not 0: then it is so many copies
	Claim   Claim
	Holders []chunk.Server // for a Reclaim: those that have the parts which it replaces or, without a stripe, the copies

	Replaces chunk.ID // a part of the stripe that the chunk has; 0: it has none
}

// Verdict is the answer to a Conversion.
type Verdict uint8

// The verdicts.
const (
	Ordered    Verdict = iota
	NoCapacity         // the servers in question are busy, or repair goes first
	NoPlace            // there are too few failure domains with room on servers that are well
)

// Convert plans a conversion within the limits of background work. The order counts against them until Done. It has
// fewer targets than Copies only if there are no more servers, and never a single one for several.
func (t Stripes) Convert(now int64, c Conversion) (Order, Verdict) {
	p := t.p
	p.flow.now, p.flow.reason = now, forConversion
	if p.hold == 0 && c.Copies == 0 && !t.Possible(c.Rule) {
		return Order{}, NoPlace
	}
	if p.hold != 0 || p.flow.outranked() && (c.Claim != Reclaim || !p.crowded(now)) {
		return Order{}, NoCapacity
	}
	v := conversion{Conversion: c, search: partSearch{p: p, now: now, paced: true, claim: c.Claim}}
	for _, id := range c.Holders {
		if i, ok := p.lookup(id); ok {
			v.search.relieves.add(i)
		}
	}
	if !v.chooseSources() {
		return Order{}, NoCapacity
	}
	switch chosen := v.chooseTargets(); {
	case len(chosen) > 0:
		return v.launch(chosen), Ordered
	case v.search.busy || v.search.resting:
		return Order{}, NoCapacity
	}
	return Order{}, NoPlace
}

// CodingView is a View that knows which chunks are next to be coded.
type CodingView interface {
	// AwaitsCoding reports whether a chunk is to be converted as soon as there is capacity. It does not call the
	// Placement. When it is true no longer, and again and again while the stripes of the chunk are not Possible, the
	// Placement is told by Changed.
	AwaitsCoding(chunk.ID) bool
}

// restartPatience is how long a server that has gone is taken to be restarting, unless it is in maintenance.
const restartPatience = 600 * second

// restarts reports whether a server is expected to be back soon, or has just come back.
func (p *Placement) restarts(now int64, srv *server) bool {
	return now < srv.at+restartPatience || p.kept[srv.info.ID] > now
}

// Restarting reports whether some server has just gone or come back, or is away for maintenance. What keeps chunks from
// being coded meanwhile is likely to pass.
func (t Stripes) Restarting(now int64) bool {
	for id, until := range t.p.kept {
		if srv := t.p.layout.server(id); until > now && (srv == nil || !srv.ready) {
			return true
		}
	}
	return now < t.p.stripes.restartsUntil
}

// supersede reports whether a stripe is about to make the repair of a chunk needless. When files of goal 2 get a class
// with a code, a third copy of each would take the very space that they are coded for. That holds while a server
// restarts, too, but the copy on that server is replaced after the usual delay. A chunk that is known to have lost a copy,
// or has two on one host, is repaired all the same.
func (t Stripes) supersede(now int64, ref uint32, w *Want) bool {
	p, s := t.p, t.p.table.at(ref)
	view, ok := p.view.(CodingView)
	if !ok || !w.Rule.Code().Coded() || !s.need().Repairable() || s.flags&(flawHost|flawDraining|slotLoss) != 0 {
		return false
	}
	for i := range int(s.n) {
		c := *p.table.copyAt(s, i)
		if !p.counts(s, c) && (p.here(c) || p.void(c) || !mayCount(c) || !p.restarts(now, p.serverOf(c))) {
			return false
		}
	}
	v := p.survey(now, s)
	if givenUp := v.known - len(v.valid) - v.coming; givenUp > 1 || givenUp == 1 && s.flags&slotReplaced == 0 {
		return false
	}
	if len(v.valid)+v.coming < 2 || !t.Possible(w.Rule) && !(t.Restarting(now) && t.Attainable(w.Rule, w.Rule.Code())) ||
		!view.AwaitsCoding(p.table.id(ref)) {
		return false
	}
	if v.coming > 0 {
		p.postpone(ref, min(v.until, now+keptLook), len(v.valid) == 1)
	} else if len(v.valid) < v.known {
		p.postpone(ref, now+keptLook, false)
	}
	return true
}

// outranked reports whether conversions have to wait: repair is under way or waits for capacity, or the limit of moves,
// which they share, holds back one that mends a chunk.
func (f *flow) outranked() bool {
	waits := func(place uint8) bool { return repairs(place) && f.p.queues[place].len() > 0 }
	return f.chunks[ForRepair] > 0 || slices.ContainsFunc(turns[:], waits) ||
		max(f.limitedUntil[ForDrain], f.limitedUntil[ForMisplaced]) > f.now
}

// conversion is the state of one call of Convert.
type conversion struct {
	Conversion
	search partSearch
	slot   *slot     // of Chunk; nil: it has no copies
	read   []*server // the executor first, if it is one of them
}

// holds reports whether a server has a copy of the chunk itself.
func (v *conversion) holds(srv *server) bool {
	return v.slot != nil && v.search.p.seatOf(v.slot, srv.index()) >= 0
}

// load is flow.sendLoad for a source.
func (v *conversion) load(srv *server) int64 {
	f := &v.search.p.flow
	switch {
	case v.holds(srv):
		return f.sendLoad(v.slot, srv.index())
	case f.saturated(srv, srv.out, f.perDisk(f.p.cfg.Outgoing)):
		return math.MaxInt64
	}
	return int64(srv.out.batches/max(srv.info.Disks, 1))*flightMost + int64(srv.out.batches)
}

// chooseSources chooses the servers that are read, and the executor if one of them can be that. It reports whether they
// have the capacity.
func (v *conversion) chooseSources() bool {
	q, p := &v.search, v.search.p
	if ref, ok := p.table.find(v.Chunk); ok {
		v.slot = p.table.at(ref)
	}
	for _, id := range v.Sources {
		if srv := p.layout.server(id); srv != nil && srv.up && !slices.Contains(v.read, srv) {
			v.read = append(v.read, srv)
		}
	}
	if len(v.read) > 0 {
		unfit := func(srv *server) int { return 2*count(p.health.sick(srv)) + count(!srv.info.Stripes) }
		first := 0
		for i, srv := range v.read {
			worse := unfit(srv) - unfit(v.read[first])
			if worse < 0 || worse == 0 && v.load(srv) < v.load(v.read[first]) {
				first = i
			}
		}
		v.read[0], v.read[first] = v.read[first], v.read[0]
		if unfit(v.read[0]) == 0 {
			q.executor = v.read[0]
		}
		if !slices.ContainsFunc(v.read, func(srv *server) bool { return !v.holds(srv) }) {
			v.read = v.read[:1]
		}
	}
	if q.executor == nil {
		q.executes = func(srv *server) bool { return srv.info.Stripes }
	}
	return !slices.ContainsFunc(v.read, func(srv *server) bool { return v.load(srv) == math.MaxInt64 })
}

// chooseTargets chooses all targets, or none. If no source is the executor, the first of them is.
func (v *conversion) chooseTargets() []choice {
	q := &v.search
	if v.Copies == 0 {
		q.size = v.Rule.Code().Offset(0, v.Size)
		return q.newStripe(v.Rule, nil)
	}
	q.size = v.Size
	pol, need := v.separation()
	open := 0
	for _, k := range q.p.layout.policyOf(nil).indexed().kinds {
		open += len(k.all)
	}
	var chosen []choice
	for len(chosen) < v.Copies {
		var barred serverSet
		if need.zones > max(len(chosen), 1) {
			pol.barRackless(&barred)
		}
		sp := q.choose(vacancy{pol: pol, barred: &barred}, nil, func(roomy bool, room *tierRoom) []tier {
			return need.allowed(pol.additions(q.held, len(q.held)+1, roomy, room), len(chosen))
		})
		if sp == nil {
			break
		}
		chosen = append(chosen, q.take(vacancy{pol: pol}, sp))
	}
	if q.busy || len(chosen) < min(v.Copies, max(open, 2, need.hosts, need.zones)) {
		return nil
	}
	return chosen
}

// launch makes the order.
func (v *conversion) launch(chosen []choice) Order {
	p, executor := v.search.p, v.search.executor
	if executor == nil {
		executor = chosen[0].srv
	}
	job := &recode{reason: forConversion, claim: v.Claim, chosen: chosen}
	o := Order{Kind: Convert, Server: executor.info.ID, Chunk: v.Chunk, Size: v.Size, Reason: ForMisplaced}
	for _, srv := range v.read {
		var from *disk
		if v.holds(srv) {
			from = p.flow.sourceDisk(v.slot, srv.index())
		}
		share := v.Size / uint32(len(v.read))
		job.send(srv, from, share)
		if o.From = append(o.From, srv.info.ID); srv != executor {
			p.flow.charge(executor, forConversion, 0, share)
		}
	}
	for _, c := range chosen {
		if !v.search.ample(c.spot) { // it counts by the byte there
			c.srv.promised += uint64(v.search.size)
		}
		if job.receive(c.srv, v.search.size); c.srv != executor {
			p.flow.charge(executor, forConversion, 0, v.search.size)
		}
	}
	return p.Stripes().issue(job, o)
}
