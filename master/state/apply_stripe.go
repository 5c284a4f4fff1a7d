package state

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
)

// INVARIANT: the copies under one number and version are all of the chunk, or all of them its overlay over the same
// bytes. So a chunk gets a new number when it changes its form, and so do its aliases, which are the numbers of its
// clones: what was prepared for the old form, be it a stripe or a clone, is refused.

// maxReserved is the number of chunks that one ReserveParts may ask for.
const maxReserved = 4096

func (o *ReserveParts) apply(s *State, _ *Entry, r *Result) {
	if o.Count == 0 || o.Count > maxReserved {
		r.Code = status.Invalid
		return
	}
	t := StripesOf(s)
	r.Chunks = make([]ChunkSlot, o.Count)
	for i := range r.Chunks {
		r.Chunks[i] = t.partInfo(t.reserve()).ChunkSlot
	}
}

func (o *DropParts) apply(s *State, _ *Entry, r *Result) {
	t := StripesOf(s)
	for _, id := range o.Parts {
		if slot, rec := t.partAt(id); slot != 0 && rec == 0 {
			t.take(slot)
			t.freePart(slot, r)
		}
	}
}

// reservedSlots finds chunks that must be reserved and differ from each other.
func (t Stripes) reservedSlots(ids ...chunk.ID) ([]uint32, status.Code) {
	slots := make([]uint32, 0, len(ids))
	for _, id := range ids {
		slot, rec := t.partAt(id)
		switch {
		case slot == 0 || rec != 0:
			return nil, status.NoChunk
		case slices.Contains(slots, slot):
			return nil, status.Invalid
		}
		slots = append(slots, slot)
	}
	return slots, status.OK
}

// check finds what is wrong with a NewStripe, and the parts.
func (n *NewStripe) check(t Stripes) ([]uint32, status.Code) {
	if !n.geometry().Valid() || n.Length > chunk.Size {
		return nil, status.Invalid
	}
	return t.reservedSlots(n.Parts...)
}

// resting finds a chunk that must have a version and no lease.
func (t Stripes) resting(id chunk.ID, version chunk.Version) (uint32, status.Code) {
	switch slot := t.s.chunkOf(id); {
	case slot == 0:
		return 0, status.NoChunk
	case t.s.leaseOf(slot) != 0:
		return 0, status.Busy
	case t.s.versionOf(slot) != uint32(version):
		return 0, status.StaleVersion
	default:
		return slot, status.OK
	}
}

// leased finds a chunk that must be at a place of a file, and under a session's lease.
func (t Stripes) leased(ino inode.Ino, index uint32, id chunk.ID, session uint64) (uint32, status.Code) {
	switch slot := t.s.chunkOf(id); {
	case slot == 0:
		return 0, status.NoChunk
	case t.s.numberOf(t.s.chunks.at(slot).owner) != ino || t.s.detailOf(slot).index != index:
		return 0, status.Invalid
	case !t.s.leaseBy(slot, session):
		return 0, status.NoLease
	default:
		return slot, status.OK
	}
}

// freeCopies says that the copies under the number of a chunk are not needed any more.
func (t Stripes) freeCopies(slot uint32, r *Result) {
	if !t.bare(slot) {
		freed := ChunkRef{t.s.chunks.at(slot).number(slot), chunk.Version(t.s.versionOf(slot))}
		r.Effects.Freed = append(r.Effects.Freed, freed)
	}
}

// renumber moves a chunk without a lease, for all files that have it, to a slot that belongs to nothing. It has
// version 1 there.
func (t Stripes) renumber(from, to uint32) {
	s := t.s
	var aliases []uint32
	s.eachAlias(from, func(alias uint32) bool {
		aliases = append(aliases, alias)
		return true
	})
	p := s.placeOf(from)
	s.put(to, p)
	s.replace(p, to)
	for _, alias := range aliases {
		s.renew(alias, to)
	}
	if rec := t.find(from); rec != 0 {
		t.detach(rec)
		t.attach(rec, to)
	}
	s.setDetail(from, simple)
	s.freeChunkSlot(from)
}

// strip makes a coded chunk without a lease bare, and returns its new slot. What copies it has are the caller's.
func (t Stripes) strip(slot uint32) uint32 {
	to := t.freshChunk()
	t.renumber(slot, to)
	t.mut(t.find(to)).state |= stripeBare
	return to
}

// openOverlay leases a bare chunk like a new one, and returns its new slot. With the old number and version, a stripe
// that was made before the lease could not be told from one that has the overlay.
func (t Stripes) openOverlay(slot uint32, session uint64) uint32 {
	to := t.freshChunk()
	t.renumber(slot, to)
	t.mut(t.find(to)).state &^= stripeBare
	t.restore(to)
	t.s.lease(to, session, 1, true)
	return to
}

// restore makes all of a chunk count again, but not what was cut from its stripe.
func (t Stripes) restore(slot uint32) {
	t.cut(slot, t.s.detailOf(slot).valid)
	t.s.setValid(slot, chunk.Size)
}

// clipped is for a chunk of which a file has only valid bytes left. If that cuts its stripe it may be due to be
// coded anew.
func (t Stripes) clipped(slot, valid uint32) {
	t.s.scratch.Effects.Cut = append(t.s.scratch.Effects.Cut, t.s.chunks.at(slot).number(slot))
	if rec := t.find(slot); rec != 0 && valid < t.at(rec).valid() {
		t.announce(slot, &t.s.scratch)
	}
}

// unwritten is for a chunk whose fresh lease has ended with no byte sent to its copies, in a file of some size that
// reaches into it. Nothing is left of it but its stripe, if it has one.
func (t Stripes) unwritten(slot uint32, size uint64, r *Result) {
	if t.find(slot) == 0 {
		t.s.freeOne(slot, r)
		return
	}
	t.freeCopies(slot, r)
	t.cut(slot, within(size, t.s.detailOf(slot).index))
	t.announce(t.strip(slot), r)
}

// within is how many bytes of a file lie in its chunk at index.
func within(size uint64, index uint32) uint32 {
	return uint32(min(size-min(size, uint64(index)*chunk.Size), chunk.Size))
}

// tell fills in the result of an op that has given a chunk another form.
func (t Stripes) tell(slot uint32, r *Result) {
	r.Ino = t.s.numberOf(t.s.chunks.at(slot).owner)
	r.Chunks = []ChunkSlot{t.s.slotInfo(slot)}
	t.announce(slot, r)
}

func (o *SetStripe) apply(s *State, _ *Entry, r *Result) {
	t := StripesOf(s)
	slot, code := t.resting(o.Chunk, o.Version)
	if r.Code = code; code != status.OK {
		return
	}
	parts, code := o.check(t)
	if r.Code = code; code != status.OK {
		return
	}
	t.freeCopies(slot, r)
	t.drop(slot, r)
	t.take(parts...)
	t.add(slot, &o.NewStripe, parts)
	t.tell(t.strip(slot), r)
}

func (o *SealStripe) apply(s *State, e *Entry, r *Result) {
	t := StripesOf(s)
	slot, code := t.leased(o.Ino, o.Index, o.Chunk, e.Session)
	if r.Code = code; code != status.OK {
		return
	}
	parts, code := o.check(t)
	if r.Code = code; code != status.OK {
		return
	}
	p, old := s.lookAt(slot), t.find(slot)
	if !s.leases.at(s.leaseOf(slot)).fresh || old != 0 && o.Length < min(t.at(old).valid(), p.valid) {
		r.Code = status.Invalid
		return
	}
	t.drop(slot, r)
	t.take(parts...)
	t.add(slot, &o.NewStripe, parts)
	s.setValid(slot, chunk.Size)
	was := s.weigh(p.owner)
	s.setFilled(slot, max(p.pages, (o.Length+pageBytes-1)/pageBytes)) // until the mount knows better
	s.reweigh(p.owner, was)
	ClassesOf(s).written(p.owner)
	t.tell(slot, r)
}

// check finds what is wrong with a ReplaceParts, the stripe, and the new parts.
func (o *ReplaceParts) check(t Stripes) (rec uint32, slots []uint32, code status.Code) {
	if len(o.Old) == 0 || len(o.Old) > stripe.MaxParts || len(o.Old) != len(o.New) {
		return 0, nil, status.Invalid
	}
	for i, id := range o.Old {
		_, of := t.partAt(id)
		switch {
		case of == 0:
			return 0, nil, status.NoChunk
		case i > 0 && of != rec || slices.Contains(o.Old[:i], id):
			return 0, nil, status.Invalid
		}
		rec = of
	}
	slots, code = t.reservedSlots(o.New...)
	return rec, slots, code
}

func (o *ReplaceParts) apply(s *State, _ *Entry, r *Result) {
	t := StripesOf(s)
	rec, slots, code := o.check(t)
	if r.Code = code; code != status.OK {
		return
	}
	t.take(slots...)
	var all []uint32
	for _, part := range t.parts(rec) {
		if i := slices.Index(o.Old, s.chunks.at(part).number(part)); i >= 0 {
			t.freePart(part, r)
			part = slots[i]
		}
		all = append(all, part)
	}
	t.setParts(rec, all)
	t.announce(t.at(rec).chunk, r)
}

func (o *Unstripe) apply(s *State, _ *Entry, r *Result) {
	t := StripesOf(s)
	slot, code := t.resting(o.Chunk, o.Version)
	if code == status.OK && t.find(slot) == 0 {
		code = status.Invalid
	}
	if r.Code = code; code != status.OK {
		return
	}
	whole, code := t.reservedSlots(o.Whole)
	if r.Code = code; code != status.OK {
		return
	}
	t.freeCopies(slot, r)
	t.drop(slot, r)
	t.take(whole[0])
	t.renumber(slot, whole[0])
	t.tell(whole[0], r)
}

func (o *Hide) apply(s *State, e *Entry, r *Result) {
	t := StripesOf(s)
	slot, code := t.leased(o.Ino, o.Index, o.Chunk, e.Session)
	if r.Code = code; code != status.OK {
		return
	}
	rec := t.find(slot)
	if rec == 0 || o.From >= o.To || o.To > stripe.Units {
		r.Code = status.Invalid
		return
	}
	t.setHidden(rec, t.hidden(rec).With(o.From, o.To))
	ClassesOf(s).written(s.chunks.at(slot).owner)
	r.Ino = o.Ino
}

func (o *DropOverlay) apply(s *State, _ *Entry, r *Result) {
	t := StripesOf(s)
	slot, code := t.resting(o.Chunk, o.Version)
	if code == status.OK && (t.find(slot) == 0 || t.bare(slot)) {
		code = status.Invalid
	}
	if r.Code = code; code != status.OK {
		return
	}
	t.freeCopies(slot, r)
	t.tell(t.strip(slot), r)
}
