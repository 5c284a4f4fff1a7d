package placement

import (
	"slices"

	"github.com/varvefs/varve/chunk"
)

// A part is moved as a copy is: it gets a second one, and then the worse of the two is deleted.

// consider decides what to do about the slot of a part.
func (t Stripes) consider(now int64, ref uint32, w *Want, out *[]Order) verdict {
	p, id := t.p, t.p.table.id(ref)
	var sb siblings
	if !sb.complete(p, id) {
		return settled
	}
	part := &sb.parts[sb.own]
	if until := p.retries[id].until; until > now {
		p.postpone(ref, until, part.valid == 0 && sb.urgent())
		return settled
	}
	switch {
	case part.unsure:
		return p.verify(ref, p.survey(now, part.slot).unsure, w, out)
	case sb.rebuilds(sb.own):
		return sb.rebuild(now, out)
	case sb.spare() < 0:
		return settled // review will come back to it when a part appears
	case part.valid > 1 || part.bad:
		sb.doomExcess()
		return settled
	}
	return sb.move(now, w, out)
}

// doomExcess has all copies of a valid part deleted but the best.
func (sb *siblings) doomExcess() {
	var room partSites
	p, part := sb.p, &sb.parts[sb.own]
	held, _ := sb.others(sb.own, 0, &room)
	best, sure := sb.best(sb.own, held), !sb.vague(sb.own)
	for k := range int(part.slot.n) {
		c := p.table.copyAt(part.slot, k)
		bad := p.here(*c) && !c.has(refGoing) && (c.state() == Stale || c.state() == Damaged)
		if bad || sure && *c != best && p.counts(part.slot, *c) {
			p.doom(part.ref, c)
		}
	}
	if sure {
		p.recount(part.ref)
	}
}

// retains reports whether a copy that is about to be deleted must stay, though its part has another that is valid: the
// stripe is lost, or it is the better one, or may be.
func (t Stripes) retains(id chunk.ID, c copyRef) bool {
	var sb siblings
	if !sb.look(t.p, id) || sb.spare() < 0 {
		return true
	}
	if c.state() != Valid {
		return false
	}
	var room partSites
	pol := sb.policy(sb.own)
	held, _ := sb.others(sb.own, 0, &room)
	return sb.vague(sb.own) || pol.partRank(pol.siteOf(c), held) < pol.partRank(sb.parts[sb.own].at, held)
}

// partSpot returns the spot with room on a server that is best for a part beside its siblings, and its rank there;
// nil: there is none.
func (pol *policy) partSpot(to *server, held []site) (best *spot, least rank) {
	for _, sp := range pol.indexed().byServer[to.index()] {
		r := pol.partRank(sp.site, held)
		if sp.roomy && (best == nil || r < least || r == least && sp.free() > best.free()) {
			best, least = sp, r
		}
	}
	return best, least
}

// move is Placement.move for a part with one valid copy. What has to wait for a sibling is queued again by review.
func (sb *siblings) move(now int64, w *Want, out *[]Order) verdict {
	p, part, pol := sb.p, &sb.parts[sb.own], sb.policy(sb.own)
	if part.at.vague {
		return stuck
	}
	if p.flow.reason = ForMisplaced; part.at.draining {
		p.flow.reason = ForDrain
	}
	var room partSites
	held, taken := sb.others(sb.own, 0, &room)
	before, v := pol.partRank(part.at, held), survey{held: held}
	f, _ := pol.partFaults(part.at, held)
	worth := func(r rank) bool { return r.faults() < before.faults() || r < before && pol.crowds(f) }
	if sb.quiet() {
		v.moves = pol.tiers(held, true, &p.layout.moves, func(at site) (rank, bool) {
			r := pol.partRank(at, held)
			return r, worth(r)
		})
	}
	c := sb.best(sb.own, held)
	to, local := pol.partSpot(p.serverOf(c), held)
	if !worth(local) || p.diskOf(c) == nil {
		to = nil
	}
	if len(v.moves) > 0 && (to == nil || v.leaves(p, to, local)) {
		q := search{p: p, now: now, slot: part.slot, pol: pol, held: held, sources: []int{c.server()}, taken: &taken}
		if verdict := sb.relocate(&q, v.moves, before, w, out); verdict != stuck {
			return verdict
		}
	}
	if to == nil {
		return stuck
	}
	return p.shift(now, part.ref, c, identities(to.groups), w, out)
}

// relocate is replicate for a part of some rank. It goes to a server without a rack only to mend a fault.
func (sb *siblings) relocate(q *search, tiers []tier, before rank, w *Want, out *[]Order) verdict {
	mending := 0
	for _, t := range tiers {
		mending += count(t.rank.faults() < before.faults())
	}
	if verdict := sb.replicate(q, tiers[:mending], w, out); verdict != stuck {
		return verdict
	}
	q.pol.barRackless(q.taken)
	return sb.replicate(q, tiers[mending:], w, out)
}

// replicate orders a second copy of a part in one of some tiers.
func (sb *siblings) replicate(q *search, tiers []tier, w *Want, out *[]Order) verdict {
	if len(tiers) == 0 {
		return stuck
	}
	p, ref := sb.p, sb.parts[sb.own].ref
	if q.suitsOpenBatch(tiers[0].rank) && p.join(ref, w, out) {
		return settled
	}
	if !p.flow.canSend(q.slot, q.sources[0]) {
		return busy
	}
	switch to := q.moveTarget(tiers); {
	case to != nil:
		p.layout.effort += orderEffort
		p.launch(ref, w, to, q.sources, out)
		return settled
	case q.busy:
		return busy
	}
	return stuck
}

// suitsOpenBatch reports whether the open batch of parts like this one goes to a spot that gives it some rank. Parts
// that lie alike still have different siblings.
func (q *search) suitsOpenBatch(best rank) bool {
	b := q.p.flow.open[q.p.likenessOf(q.slot)]
	if b == nil || q.taken.has(b.target) {
		return false
	}
	return slices.ContainsFunc(q.pol.indexed().byServer[b.target], func(sp *spot) bool {
		return slices.Equal(sp.disks, b.disks) && q.pol.partRank(sp.site, q.held) <= best
	})
}

// keeps is Layout.keeps for a part.
func (t Stripes) keeps(id chunk.ID, to *server) (disks []uint64, ok bool) {
	var sb siblings
	if !sb.look(t.p, id) || !sb.quiet() {
		return nil, false
	}
	var room partSites
	part, pol := &sb.parts[sb.own], sb.policy(sb.own)
	held, taken := sb.others(sb.own, 0, &room)
	if part.at.vague || taken.has(to.index()) || t.p.seatOf(part.slot, to.index()) >= 0 {
		return nil, false
	}
	best, after := pol.partSpot(to, held)
	if best == nil || after > pol.partRank(part.at, held) {
		return nil, false
	}
	if pol.byRack() && best.site.zone == noRack && part.at.zone != noRack {
		others := sb.settled(sb.own, &room)
		_, was := pol.survived(append(others, part.at), sb.spare())
		if _, is := pol.survived(append(others, best.site), sb.spare()); is == 0 && was > 0 {
			return nil, false
		}
	}
	return best.disks, true
}

// describe amends the Holding of a part by what its stripe can do for it.
func (t Stripes) describe(h *Holding, c copyRef) {
	var sb siblings
	if !sb.look(t.p, h.Chunk) {
		return
	}
	only := h.Others == 0 && t.p.counts(sb.parts[sb.own].slot, c)
	if sb.spare() < 0 {
		h.Bond, h.Others = Remnant, 0
		return
	}
	if h.Bond == Remnant {
		h.Bond = Current // a rebuild replaces it
	}
	h.Others += sb.spare() + count(h.Others == 0 && !only)
}
