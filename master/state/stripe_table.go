package state

import (
	"iter"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/data/stripe"
)

// A coded chunk has a stripeRec, which an index finds by the chunk's slot. The parts are chunkRecs that belong to no
// file: owner is the complement of the stripeRec, and so above every inode, and detail is the next part. A reserved
// chunk has the complement of 0, and its place in the list of those.
//
// The clone of a coded chunk has a stripeRec of its own with the same parts. Such records are in a ring, and the parts
// lead to one of them.

// stripeTables is what a State knows of stripes. While there are none, all of its tables are empty.
type stripeTables struct {
	recs     slab[stripeRec]
	details  slab[stripeDetail]
	byChunk  index
	reserved stack  // chunk slots
	parts    uint64 // in stripes. It is not in images
}

const tableStripes = "stripes"

func (b *stripeTables) tables() []named {
	return []named{
		{tableStripes, slabOf(&b.recs, (*stripeRec).fields)},
		{tableStripes + ".free", &stackTable{&b.recs.free}},
		{tableStripes + ".details", slabOf(&b.details, (*stripeDetail).fields)},
		{tableStripes + ".details.free", &stackTable{&b.details.free}},
		{tableStripes + ".index", &indexTable{&b.byChunk}},
		{tableStripes + ".reserved", &stackTable{&b.reserved}},
	}
}

// stripeRec is the stripe of one chunk: 20 bytes.
type stripeRec struct {
	chunk uint32 // 0: free
	next  uint32 // in the bucket
	link  uint32 // the first part; with stripeDetailed a stripeDetail
	shape uint32 // the length, and K above it
	state uint32 // how many bytes are valid, and the flags above that
}

const (
	lengthBits = 27
	lengthMask = 1<<lengthBits - 1

	stripeBare     = 1 << 31
	stripeDetailed = 1 << 30
)

func (r *stripeRec) k() uint8       { return uint8(r.shape >> lengthBits) }
func (r *stripeRec) length() uint32 { return r.shape & lengthMask }
func (r *stripeRec) valid() uint32  { return r.state & lengthMask }
func (r *stripeRec) bare() bool     { return r.state&stripeBare != 0 }
func (r *stripeRec) detailed() bool { return r.state&stripeDetailed != 0 }

func (r *stripeRec) fields(c *codec.Codec) {
	c.U32(&r.chunk)
	c.U32(&r.next)
	c.U32(&r.link)
	c.U32(&r.shape)
	c.U32(&r.state)
}

// stripeDetail is what few stripes have: hidden units, or parts in common with others.
type stripeDetail struct {
	first  uint32 // part; 0: free
	next   uint32 // stripeRec in the ring; one that is alone leads to itself
	prev   uint32
	hidden uint32 // blob of stripe.HiddenSize bytes, 0: none
}

func (d *stripeDetail) fields(c *codec.Codec) {
	c.U32(&d.first)
	c.U32(&d.next)
	c.U32(&d.prev)
	c.U32(&d.hidden)
}

// stripeChain links stripeRecs in their index.
type stripeChain struct{ recs *slab[stripeRec] }

func (c stripeChain) hash(rec uint32) uint64   { return mix(uint64(c.recs.at(rec).chunk)) }
func (c stripeChain) next(rec uint32) uint32   { return c.recs.at(rec).next }
func (c stripeChain) setNext(rec, next uint32) { c.recs.mut(rec).next = next }

func (t Stripes) at(rec uint32) *stripeRec  { return t.s.stripes.recs.at(rec) }
func (t Stripes) mut(rec uint32) *stripeRec { return t.s.stripes.recs.mut(rec) }

// find returns the stripeRec of a chunk, or 0.
func (t Stripes) find(slot uint32) uint32 {
	x := &t.s.stripes.byChunk
	if x.count == 0 {
		return 0
	}
	rec := x.first(mix(uint64(slot)))
	for rec != 0 && t.at(rec).chunk != slot {
		rec = t.at(rec).next
	}
	return rec
}

func (t Stripes) bare(slot uint32) bool {
	rec := t.find(slot)
	return rec != 0 && t.at(rec).bare()
}

// attach gives a stripeRec to a chunk.
func (t Stripes) attach(rec, slot uint32) {
	t.mut(rec).chunk = slot
	t.s.stripes.byChunk.insert(stripeChain{&t.s.stripes.recs}, rec, mix(uint64(slot)))
	t.noteCoded(slot)
}

func (t Stripes) detach(rec uint32) {
	chain := stripeChain{&t.s.stripes.recs}
	t.s.stripes.byChunk.remove(chain, rec, chain.hash(rec))
	t.noteCoded(t.at(rec).chunk)
}

func (t Stripes) noteCoded(slot uint32) {
	effects := &t.s.scratch.Effects
	effects.Coded = append(effects.Coded, t.s.chunks.at(slot).number(slot))
}

func (t Stripes) detail(rec uint32) stripeDetail {
	r := t.at(rec)
	if r.detailed() {
		return *t.s.stripes.details.at(r.link)
	}
	return stripeDetail{first: r.link, next: rec, prev: rec}
}

// edit changes the detail of a stripe. One that says nothing has no record.
func (t Stripes) edit(rec uint32, change func(*stripeDetail)) {
	d := t.detail(rec)
	change(&d)
	r, details := t.mut(rec), &t.s.stripes.details
	if d.next == rec && d.hidden == 0 {
		if r.detailed() {
			details.release(r.link, stripeDetail{})
		}
		r.link, r.state = d.first, r.state&^stripeDetailed
		return
	}
	if !r.detailed() {
		r.link, r.state = details.alloc(), r.state|stripeDetailed
	}
	*details.mut(r.link) = d
}

// ring yields a stripeRec and then the others that have its parts.
func (t Stripes) ring(rec uint32) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for at := rec; yield(at); {
			if at = t.detail(at).next; at == rec {
				return
			}
		}
	}
}

// parts yields the number in the stripe and the slot of each part. The part that was yielded may be freed.
func (t Stripes) parts(rec uint32) iter.Seq2[int, uint32] {
	return func(yield func(int, uint32) bool) {
		for i, part := 0, t.detail(rec).first; part != 0; i++ {
			next := t.s.chunks.at(part).detail
			if !yield(i, part) {
				return
			}
			part = next
		}
	}
}

// setParts makes chunk slots the parts of a stripe, for all chunks that have it.
func (t Stripes) setParts(rec uint32, slots []uint32) {
	next := uint32(0)
	for _, slot := range slices.Backward(slots) {
		k := t.s.chunks.mut(slot)
		k.owner, k.detail, next = ^rec, next, slot
	}
	for other := range t.ring(rec) {
		t.edit(other, func(d *stripeDetail) { d.first = next })
	}
}

// hidden returns a copy of the hidden units of a stripe.
func (t Stripes) hidden(rec uint32) stripe.Hidden {
	ref := t.detail(rec).hidden
	if ref == 0 {
		return nil
	}
	return slices.Clone(t.s.blobs.get(ref, stripe.HiddenSize))
}

func (t Stripes) setHidden(rec uint32, units stripe.Hidden) {
	t.edit(rec, func(d *stripeDetail) {
		if d.hidden != 0 {
			t.s.blobs.drop(d.hidden, stripe.HiddenSize)
		}
		d.hidden = put(&t.s.blobs, []byte(units))
	})
}

// add gives a chunk that has no stripe one of parts that were taken from the reserved ones.
func (t Stripes) add(slot uint32, n *NewStripe, parts []uint32) uint32 {
	rec := t.s.stripes.recs.alloc()
	*t.mut(rec) = stripeRec{shape: uint32(n.K)<<lengthBits | n.Length, state: n.Length}
	t.attach(rec, slot)
	t.setParts(rec, parts)
	t.s.stripes.parts += uint64(len(parts))
	return rec
}

// clone gives the clone of a chunk its stripe, if it has one.
func (t Stripes) clone(from, to uint32) {
	old := t.find(from)
	if old == 0 {
		return
	}
	rec, was, d := t.s.stripes.recs.alloc(), *t.at(old), t.detail(old)
	*t.mut(rec) = stripeRec{link: d.first, shape: was.shape, state: was.state &^ stripeDetailed}
	t.attach(rec, to)
	t.edit(rec, func(own *stripeDetail) { own.next, own.prev = d.next, old })
	t.edit(old, func(before *stripeDetail) { before.next = rec })
	t.edit(d.next, func(behind *stripeDetail) { behind.prev = rec })
	t.setHidden(rec, t.hidden(old))
}

// drop takes the stripe from a chunk, if it has one. The parts are freed with the last chunk that has them.
func (t Stripes) drop(slot uint32, r *Result) {
	rec := t.find(slot)
	if rec == 0 {
		return
	}
	b := &t.s.stripes
	t.setHidden(rec, nil)
	if d := t.detail(rec); d.next != rec {
		t.edit(d.next, func(behind *stripeDetail) { behind.prev = d.prev })
		t.edit(d.prev, func(before *stripeDetail) { before.next = d.next })
		b.details.release(t.at(rec).link, stripeDetail{})
		*t.mut(rec) = stripeRec{chunk: slot, next: t.at(rec).next, link: d.first}
		for _, part := range t.parts(rec) {
			t.s.chunks.mut(part).owner = ^d.next
		}
		t.announce(t.at(d.next).chunk, r)
	} else {
		for _, part := range t.parts(rec) {
			t.freePart(part, r)
			b.parts--
		}
	}
	t.detach(rec)
	b.recs.release(rec, stripeRec{})
	if b.byChunk.count == 0 { // older versions of varve can read an image again
		b.recs.n, b.recs.free.n, b.details.n, b.details.free.n, b.byChunk.buckets = 0, 0, 0, 0, 0
	}
}

// announce says that the policy of a chunk, or of its parts, may have changed.
func (t Stripes) announce(slot uint32, r *Result) {
	r.Effects.Goal = append(r.Effects.Goal, t.s.chunks.at(slot).number(slot))
}

// cut makes the bytes of a chunk's stripe from valid on count never again.
func (t Stripes) cut(slot, valid uint32) {
	if rec := t.find(slot); rec != 0 && valid < t.at(rec).valid() {
		r := t.mut(rec)
		r.state = r.state&^lengthMask | valid
	}
}

// isPart reports whether a chunk slot is a part of a stripe, or reserved.
func (t Stripes) isPart(slot uint32) bool { return t.s.chunks.at(slot).owner >= t.s.inodes.n }

// partAt returns the slot of a part or of a reserved chunk, or 0, and the stripeRec of a part.
func (t Stripes) partAt(id chunk.ID) (slot, rec uint32) {
	slot = uint32(id)
	if slot == 0 || slot >= t.s.chunks.n || !t.isPart(slot) || t.s.chunks.at(slot).number(slot) != id {
		return 0, 0
	}
	return slot, ^t.s.chunks.at(slot).owner
}

// freshChunk finds a slot with a number that was never given.
func (t Stripes) freshChunk() uint32 {
	slot := t.s.chunks.alloc()
	k := t.s.chunks.mut(slot)
	*k = chunkRec{uses: max(k.uses, t.s.head.floor)}
	return slot
}

func (t Stripes) reserve() uint32 {
	TermsOf(t.s).grant()
	slot, list := t.freshChunk(), &t.s.stripes.reserved
	k := t.s.chunks.mut(slot)
	k.owner, k.detail = ^uint32(0), list.n
	list.push(slot)
	return slot
}

// take takes chunks from the list of the reserved ones. They belong to nothing then.
func (t Stripes) take(slots ...uint32) {
	list := &t.s.stripes.reserved
	for _, slot := range slots {
		at := t.s.chunks.at(slot).detail
		last, _ := list.pop()
		list.write(at >> pageShift)[at&pageMask] = last
		t.s.chunks.mut(last).detail = at
		k := t.s.chunks.mut(slot)
		k.owner, k.detail = 0, 0
	}
}

func (t Stripes) freePart(slot uint32, r *Result) {
	r.Effects.Freed = append(r.Effects.Freed, ChunkRef{t.s.chunks.at(slot).number(slot), partVersion})
	t.s.freeChunkSlot(slot)
}

// countParts counts the parts of all stripes anew.
func (t Stripes) countParts() (n uint64) {
	for rec := uint32(1); rec < t.s.stripes.recs.n; rec++ {
		if t.at(rec).chunk != 0 && t.s.chunks.at(t.detail(rec).first).owner == ^rec {
			for range t.parts(rec) {
				n++
			}
		}
	}
	return n
}
