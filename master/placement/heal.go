package placement

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// A chunk whose copies are all damaged gets a new one that has each block from any of them (Order.Heal). If that is
// whole, the others are replaced as usual. If not, the chunk is incomplete: the new copy has all that can be had, so it
// counts as Valid, and is copied, moved and written like any other. But the chunk counts as missing, its other copies
// are kept, and when another copy appears all are Damaged again.

// Healing is the part of a Placement that concerns chunks with lost bytes.
type Healing struct{ p *Placement }

// Healing returns it.
func (p *Placement) Healing() Healing { return Healing{p} }

// Incomplete reports whether the valid copies of a chunk have blocks that are lost.
func (h Healing) Incomplete(id chunk.ID) bool { return h.p.incomplete[id] }

// Pending reports whether an order to Heal may yet help a chunk whose copies are all damaged. It cannot if no disk has
// room for repairs, or if the last one has failed for a cause that is not known to pass.
func (h Healing) Pending(id chunk.ID) bool {
	ref, ok := h.p.table.find(id)
	if !ok {
		return false
	}
	s := h.p.table.at(ref)
	r, failed := h.p.retries[id]
	return h.p.hold != 0 || s.flags&slotBusy != 0 || s.place != placeNone && (!failed || r.passing)
}

// SetLost reports whether the set of a lease was known, and all its servers are forgotten or have lost their copies.
func (h Healing) SetLost(id chunk.ID) bool {
	ref, ok := h.p.table.find(id)
	return ok && h.p.table.at(ref).flags&slotSet != 0 && len(h.p.LeaseSet(id)) == 0
}

// Cloned says that the valid copies of a chunk were just made of those of another one.
func (h Healing) Cloned(from, to chunk.ID) {
	if h.Incomplete(from) {
		h.p.incomplete[to] = true
	}
}

// Completed says that all valid copies of a chunk were read whole: its lost blocks were overwritten.
func (h Healing) Completed(id chunk.ID) {
	delete(h.p.incomplete, id)
	h.p.recheck(id)
}

// Done is Disks.Done with the answer to an order to Heal.
func (h Healing) Done(now int64, order uint64, code status.Code, disk uint64, incomplete bool) {
	if o, ok := h.p.orders[order]; ok {
		o.incomplete = incomplete
	}
	h.p.Disks().Done(now, order, code, disk)
}

// heal is consider for a chunk without a valid copy.
func (h Healing) heal(now int64, ref uint32, v *survey, w *Want, out *[]Order) verdict {
	if h.spareStale(h.p.table.at(ref), v); len(v.bad) == 0 || !h.p.cfg.Heal {
		return settled // recount will come back to it when a copy appears
	}
	h.p.flow.reason = ForRepair
	if verdict := h.p.replicate(now, ref, v, w, out); verdict != stuck {
		return verdict
	}
	return settled
}

// spareStale keeps the stale copies of a slot from being replaced or deleted.
func (h Healing) spareStale(s *slot, v *survey) {
	v.bad = slices.DeleteFunc(v.bad, func(k int) bool { return h.p.table.copyAt(s, k).state() == Stale })
}

// spareOriginals keeps the damaged copies of an incomplete chunk from being deleted: their blocks may be read again one
// day. They make way for a drain.
func (h Healing) spareOriginals(s *slot, id chunk.ID, v *survey) {
	if h.Incomplete(id) && s.flaws()&flawDraining == 0 {
		v.bad = nil
	}
}

// target is search.target that replaces a damaged copy only where no other server will do, or more are kept than the goal.
func (h Healing) target(q *search) *spot {
	if bad := q.survey.bad; len(bad) <= int(q.slot.goal()) {
		q.survey.bad = nil
		to := q.target()
		if q.survey.bad = bad; to != nil || q.busy {
			return to
		}
	}
	return q.target()
}

// order makes the order that was just launched one to Heal, from the damaged copies too, and by itself.
func (h Healing) order(ref uint32, o *Order) {
	p, s := h.p, h.p.table.at(ref)
	delete(p.flow.open, p.likenessOf(s))
	o.Heal, o.From = true, slices.Clone(o.From)
	for _, id := range p.Usable(o.Chunk) {
		if !slices.Contains(o.From, id) {
			o.From = append(o.From, id)
		}
	}
}

// made returns the state of the copy that an order has made at the chunk's version.
func (h Healing) made(s *slot, o *order) CopyState {
	switch {
	case !o.incomplete:
		h.reconsider(s, o.chunk)
	case o.outdone:
		return Damaged
	default:
		h.p.incomplete[o.chunk] = true
	}
	return Valid
}

// appeared is told that a server has reported a copy which is not stale and was not known.
func (h Healing) appeared(s *slot, id chunk.ID, server int) {
	if o := h.p.flow.copying[id]; o != nil {
		if o.server == server {
			return
		}
		o.outdone = true
	}
	h.reconsider(s, id)
}

// reconsider makes the valid copies of an incomplete chunk Damaged.
func (h Healing) reconsider(s *slot, id chunk.ID) {
	if !h.Incomplete(id) {
		return
	}
	delete(h.p.incomplete, id)
	for i := range int(s.n) {
		if c := h.p.table.copyAt(s, i); c.state() == Valid && h.p.here(*c) {
			*c = c.with(Damaged)
		}
	}
}
