package placement

import (
	"slices"

	"github.com/varvefs/varve/status"
)

// A Move order has a chunkserver move a copy to another of its disks. The copy stays valid all the while, and the
// chunkserver deletes the old one itself. Small chunks that go from the same disk to the same ones travel as a batch.

// shiftsPerDisk is how many batches leave one disk at a time: one is read while the other is flushed.
const shiftsPerDisk = 2

// shiftDisks is how many disks of its server a batch keeps busy.
const shiftDisks = 2

// shift is Move orders that are sent as one.
type shift struct {
	id     uint64 // of its first order
	at     int    // where that is among the orders of its round
	from   *disk
	to     []uint64
	chunks int // in flight
	bytes  uint64
	reason Reason
}

// shifts are the batches in flight from one disk.
type shifts []*shift

// takes reports whether a small chunk can join the batch, in the round that has made the orders out so far.
func (b *shift) takes(to []uint64, out []Order) bool {
	unsent := b.at < len(out) && out[b.at].ID == b.id
	return unsent && out[b.at].Size <= smallChunk && b.chunks < batchChunks && b.bytes < batchBytes &&
		slices.Equal(b.to, to)
}

// unload takes a chunk whose order has ended out of the batch.
func (b *shift) unload(f *flow, srv *server) {
	f.chunks[b.reason]--
	if b.chunks--; b.chunks == 0 {
		f.charge(srv, b.reason, -shiftDisks, 0)
		b.from.shifts = slices.DeleteFunc(b.from.shifts, func(o *shift) bool { return o == b })
	}
}

// leaves reports whether one of a chunk's moves to another server is better than that to a spot on the same one, which
// gives it the rank local. Between equals it is so if that spot is fuller than the others by more than rebalancing
// tolerates.
func (v *survey) leaves(p *Placement, to *spot, local rank) bool {
	best, _ := equals(v.moves)
	if remote := best[0].rank.faults(); remote != local.faults() {
		return remote < local.faults()
	}
	spots := p.lottery.entrants(best, v.held, largeSample)
	if len(spots) == 0 {
		spots = p.lottery.entrants(best, v.held, everySpot)
	}
	var others []*diskGroup
	for _, sp := range spots {
		if find(v.held, sp.srv) < 0 && sp.srv.ready && !p.health.sick(sp.srv) {
			others = append(others, sp.groups...)
		}
	}
	p.layout.effort += 6 * len(others)
	return len(others) > 0 && useOf(to.groups) > useOf(others)+startSpread
}

// useOf is the share of the space of some groups that is not free.
func useOf(groups []*diskGroup) float64 {
	var total, used uint64
	for _, g := range groups {
		total, used = total+g.total, used+g.total-min(g.free, g.total)
	}
	return float64(used) / float64(max(total, 1))
}

// shift orders that copy c of a slot, whose disk is known, moves to one of the disks to of its server, with its
// family.
func (p *Placement) shift(_ int64, ref uint32, c copyRef, to []uint64, w *Want, out *[]Order) verdict {
	from, srv := p.diskOf(c), p.serverOf(c)
	if p.flow.limited(srv) || p.flow.families.underWay(p.table.id(ref)) {
		return busy
	}
	t := p.flow.families.neighbours(ref, w, c)
	i := slices.IndexFunc(from.shifts, func(b *shift) bool { return t.bytes <= smallChunk && b.takes(to, *out) })
	if i < 0 {
		if i = len(from.shifts); i >= shiftsPerDisk {
			return busy
		}
		from.shifts = append(from.shifts, &shift{id: p.lastOrder + 1, at: len(*out), from: from, to: slices.Clone(to)})
		from.shifts[i].reason = p.flow.reason
		p.flow.charge(srv, p.flow.reason, shiftDisks, 0)
	}
	b := from.shifts[i]
	for _, k := range t.list {
		b.chunks++
		b.bytes += uint64(k.size)
		p.flow.chunks[b.reason]++
		p.flow.charge(srv, b.reason, 0, k.size)
		p.table.at(k.ref).flags |= slotBusy
		p.issue(&order{kind: Move, server: c.server(), shift: b, size: k.size, chunk: p.table.id(k.ref), version: k.version}, out)
		t.depart(p, out, nil)
	}
	return settled
}

// doneMove takes in the result of a Move order. After a failure the copy is where it was.
func doneMove(p *Placement, now int64, o *order, code status.Code) {
	ref, ok := p.table.find(o.chunk)
	switch {
	case !ok: // freed meanwhile
	case code != status.OK || o.disk == 0:
		p.again(now, o.chunk)
	default:
		delete(p.retries, o.chunk)
		p.Disks().locate(p.table.at(ref), o.server, o.disk)
	}
}
