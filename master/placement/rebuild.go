package placement

import (
	"cmp"
	"math"
	"slices"

	"github.com/varvefs/varve/chunk"
)

// rebuild orders all parts of a stripe that are lacking and not waited for, as far as there are targets. A stripe has
// one such order at a time.
func (sb *siblings) rebuild(now int64, out *[]Order) verdict {
	p, ref, hot := sb.p, sb.parts[sb.own].ref, sb.urgent()
	due, until := sb.due(now)
	for i, id := range sb.IDs[:sb.Parts()] {
		if _, underWay := p.stripes.targets[id]; underWay {
			return settled // Done will come back to it
		}
		if again := p.retries[id].until; due.has(i) && again > now {
			p.postpone(ref, again, hot)
			return settled
		}
	}
	if due != 0 {
		p.flow.reason = ForRepair
		verdict, resting := sb.order(now, due, out)
		if verdict != stuck {
			p.flow.outrun = p.flow.outrun || verdict == busy
			return verdict
		}
		if resting {
			until = min(until, now+crowded)
		}
	}
	if until != Forever {
		p.postpone(ref, min(until, now+p.patience()), hot)
	}
	return settled // a sweep comes back to it when a server does
}

// due returns the lacking parts that are not waited for any more, and when the next of the others is given up; Forever:
// none is. A part that has an order, or is about to be verified, is left to the end of that.
func (sb *siblings) due(now int64) (due partSet, next int64) {
	p, delay := sb.p, sb.p.cfg.Delay
	if sb.urgent() {
		delay = p.cfg.EndangeredDelay
	}
	var unseen []int // no server is known to have had them
	next = Forever
	for i := range sb.Parts() {
		part := &sb.parts[i]
		if part.valid > 0 || part.unsure || part.slot == nil || part.slot.flags&(slotPart|slotBusy) != slotPart {
			continue
		}
		until, seen := int64(0), false
		for k := range int(part.slot.n) {
			c := *p.table.copyAt(part.slot, k)
			if seen = seen || !p.void(c); !p.void(c) && !p.here(c) && mayCount(c) {
				until = max(until, p.givenUp(now, p.serverOf(c), delay))
			}
		}
		if until > now {
			next = min(next, until)
			continue
		}
		if due |= 1 << i; !seen {
			unseen = append(unseen, i)
		}
	}
	// Each server in maintenance that has not come since the start may have one. If more are lacking, nobody can tell
	// which of them will come back.
	if !p.doubt && len(unseen) <= p.absent {
		for _, i := range unseen {
			due, next = due&^(1<<i), min(next, now+keptLook)
		}
	}
	return due, next
}

// source is a part that a rebuild can read.
type source struct {
	srv  *server
	slot *slot
	ill  bool  // its server is sick, or not reached by the executor
	load int64 // see flow.sendLoad
}

// sources returns the valid parts, and the damaged ones if those are too few; the best first, and whether K of them
// have the capacity. executor may be nil.
func (sb *siblings) sources(executor *server) (list []source, free bool) {
	p := sb.p
	list = make([]source, 0, sb.valid)
	for i := range sb.Parts() {
		part := &sb.parts[i]
		srv := part.damaged
		if part.valid > 0 {
			srv = p.servers[part.at.server]
		} else if srv == nil || sb.spare() >= 0 {
			continue
		}
		ill := p.health.sick(srv) || executor != nil && !p.health.reach(executor, srv)
		list = append(list, source{srv, part.slot, ill, p.flow.sendLoad(part.slot, srv.index())})
	}
	slices.SortStableFunc(list, func(a, b source) int {
		return cmp.Or(count(a.ill)-count(b.ill), cmp.Compare(a.load, b.load))
	})
	return list, !slices.ContainsFunc(list[:sb.K], func(s source) bool { return s.load == math.MaxInt64 })
}

// order orders the rebuild of some parts. resting: with stuck, a server may do later.
func (sb *siblings) order(now int64, due partSet, out *[]Order) (v verdict, resting bool) {
	p := sb.p
	sources, free := sb.sources(nil)
	if !free {
		return busy, false
	}
	q := partSearch{p: p, now: now, paced: true}
	q.executes = func(srv *server) bool {
		reached := 0
		for _, s := range sources {
			reached += count(q.anyState || p.health.reach(srv, s.srv))
		}
		return srv.info.Stripes && reached >= int(sb.K)
	}
	wanted := sb.vacancies(due, &q)
	chosen := q.fill(wanted)
	if len(chosen) == 0 && !q.busy && p.health.troubled() {
		q.anyState = true
		chosen = q.fill(wanted)
	}
	if len(chosen) > 0 && p.health.troubled() {
		sources, free = sb.sources(chosen[0].srv)
	}
	critical := sb.urgent() && sb.M > 1
	replacesBad := func(c choice) bool { return sb.parts[c.part].bad }
	switch {
	case q.busy || !free:
		return busy, false
	case len(chosen) == 0:
		return stuck, q.resting
	case !slices.ContainsFunc(chosen, replacesBad) && !p.flow.reserve.allows(critical):
		p.flow.reserve.withhold(critical)
		return stuck, false
	}
	p.flow.reserve.spend(ForRepair, uint64(len(chosen))*uint64(q.size))
	*out = append(*out, sb.launch(sources, chosen, q.size))
	return settled, false
}

// vacancies lists some lacking parts, and tells a search about their siblings. A damaged part comes last, since it
// alone can have the server that it is on.
func (sb *siblings) vacancies(due partSet, q *partSearch) (wanted []vacancy) {
	room := new(partSites)
	for _, bad := range [...]bool{false, true} {
		for i := range sb.Parts() {
			if due.has(i) && sb.parts[i].bad == bad {
				var barred serverSet
				q.held, barred = sb.others(i, due, room)
				wanted = append(wanted, vacancy{i, sb.policy(i), &barred})
			}
		}
	}
	q.size = min(sb.p.cfg.Size.Size(sb.IDs[wanted[0].part]), sb.PartSize())
	return wanted
}

// launch makes the order for parts of some size. The first target reads the sources, and writes to the others.
func (sb *siblings) launch(sources []source, chosen []choice, size uint32) Order {
	p, executor := sb.p, chosen[0].srv
	job := &recode{reason: ForRepair, chosen: chosen}
	o := Order{Kind: Rebuild, Server: executor.info.ID, Chunk: sb.IDs[chosen[0].part], Size: size, Reason: ForRepair}
	for i, s := range sources {
		if o.From = append(o.From, s.srv.info.ID); i < int(sb.K) {
			job.send(s.srv, p.flow.sourceDisk(s.slot, s.srv.index()), size)
		}
	}
	job.receive(executor, uint32(sb.K)*size)
	for _, c := range chosen[1:] {
		job.receive(c.srv, size)
		p.flow.charge(executor, ForRepair, 0, size)
	}
	for _, c := range chosen {
		id := sb.IDs[c.part]
		job.replaces, p.stripes.targets[id] = append(job.replaces, id), c.site
		sb.parts[c.part].slot.flags |= slotBusy
	}
	stays := slices.IndexFunc(sb.IDs[:sb.Parts()], func(id chunk.ID) bool { return !slices.Contains(job.replaces, id) })
	job.witness = sb.IDs[max(stays, 0)]
	p.stripes.stats.Rebuilding++
	return p.Stripes().issue(job, o)
}
