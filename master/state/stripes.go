package state

import (
	"iter"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/stripe"
)

// Stripes is the part of a State that knows which chunks are erasure-coded.
type Stripes struct{ s *State }

// StripesOf returns that part.
func StripesOf(s *State) Stripes { return Stripes{s} }

// Stripe is the coded bytes of a chunk.
type Stripe struct {
	stripe.Geometry
	Chunk  chunk.ID      // that has it
	Length uint32        // bytes of the chunk that were coded
	Valid  uint32        // those from here on are not taken from the stripe
	Hidden stripe.Hidden // nor are these
	IDs    [stripe.MaxParts]chunk.ID
}

// List returns the numbers of the parts, in order.
func (t *Stripe) List() []chunk.ID { return t.IDs[:t.Parts()] }

// partVersion is the version of every part.
const partVersion = 1

// Of returns the stripe of a Coded chunk, or that of which id is a part. Valid is that of the file which has most
// of it. Of several chunks that have a part, the one whose class prevails is taken.
func (t Stripes) Of(id chunk.ID) (Stripe, bool) {
	_, rec := t.partAt(id)
	if rec != 0 {
		rec, _, _ = t.prevailing(rec)
	} else if rec = t.find(t.s.chunkOf(id)); rec == 0 {
		return Stripe{}, false
	}
	all, most := t.describe(rec), uint32(0)
	t.eachUse(t.at(rec).chunk, func(valid, _ uint32) bool {
		most = max(most, valid)
		return most < all.Valid
	})
	all.Valid = min(all.Valid, most)
	return all, true
}

// At returns the stripe of a Coded chunk as one file has it: Valid is at most that of k.
func (t Stripes) At(k *ChunkSlot) (Stripe, bool) {
	rec := t.find(t.s.chunkOf(k.ID))
	if rec == 0 {
		return Stripe{}, false
	}
	all := t.describe(rec)
	all.Valid = min(all.Valid, k.Valid)
	return all, true
}

func (t Stripes) describe(rec uint32) Stripe {
	r := t.at(rec)
	all := Stripe{
		Chunk: t.s.chunks.at(r.chunk).number(r.chunk), Length: r.length(), Valid: r.valid(), Hidden: t.hidden(rec),
	}
	for i, part := range t.parts(rec) {
		all.IDs[i] = t.s.chunks.at(part).number(part)
		all.Geometry = stripe.Of(r.k(), i+1)
	}
	return all
}

// Shared reports whether the parts of a Coded chunk are those of another chunk, too.
func (t Stripes) Shared(id chunk.ID) bool {
	rec := t.find(t.s.chunkOf(id))
	return rec != 0 && t.detail(rec).next != rec
}

// FirstPart returns the first part of the stripe of a part; 0: it is no part.
func (t Stripes) FirstPart(part chunk.ID) chunk.ID {
	_, rec := t.partAt(part)
	if rec == 0 {
		return 0
	}
	first := t.detail(rec).first
	return t.s.chunks.at(first).number(first)
}

// ChunksWith yields the chunks that have the stripe of a part. The state must not change meanwhile.
func (t Stripes) ChunksWith(part chunk.ID) iter.Seq[chunk.ID] {
	return func(yield func(chunk.ID) bool) {
		if _, first := t.partAt(part); first != 0 {
			for rec := range t.ring(first) {
				if slot := t.at(rec).chunk; !yield(t.s.chunks.at(slot).number(slot)) {
					return
				}
			}
		}
	}
}

// Extent returns how many bytes of a chunk the file has that has most of it, by its size and by Valid. A file that a
// snapshot is still to make counts, too.
func (t Stripes) Extent(id chunk.ID) uint32 {
	most, _ := t.Survey(id)
	return most
}

// Survey is Extent, and tells how many files it had to look at: there may be one in each snapshot.
func (t Stripes) Survey(id chunk.ID) (extent uint32, files int) {
	if slot := t.s.chunkOf(id); slot != 0 {
		t.eachUse(slot, func(valid, size uint32) bool {
			extent, files = max(extent, min(valid, size)), files+1
			return extent < chunk.Size
		})
	}
	return extent, files
}

// eachUse calls fn for each file that has a chunk, with its Valid and with how far it reaches into the chunk, until fn
// returns false. The copy that a snapshot is still to make will have what its file had when the snapshot began.
func (t Stripes) eachUse(slot uint32, fn func(valid, size uint32) bool) {
	use := func(s *State, slot uint32) bool {
		d := s.detailOf(slot)
		return fn(d.valid, within(s.inodes.at(s.chunks.at(slot).owner).size, d.index))
	}
	both := func(slot uint32) bool {
		if was := t.s.copying.original(t.s, slot); was != 0 && !use(t.s.copying.view.s, was) {
			return false
		}
		return use(t.s, slot)
	}
	if both(slot) {
		t.s.eachAlias(slot, both)
	}
}

// Count returns how many chunks are Coded, and how many parts there are.
func (t Stripes) Count() (coded, parts uint64) {
	return uint64(t.s.stripes.byChunk.count), t.s.stripes.parts
}

// Reserved lists the chunks that are reserved.
func (t Stripes) Reserved() []chunk.ID {
	list := &t.s.stripes.reserved
	ids := make([]chunk.ID, list.n)
	for i := range list.n {
		slot := list.read(i >> pageShift)[i&pageMask]
		ids[i] = t.s.chunks.at(slot).number(slot)
	}
	return ids
}

// maxRivals is how many of the chunks that have a stripe are asked where its parts belong. Each look at a part asks
// them, and the image of ten thousand virtual machines has as many clones.
const maxRivals = 16

// rivals yields the stripeRecs of a ring that are asked.
func (t Stripes) rivals(rec uint32) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		asked := 0
		for other := range t.ring(rec) {
			if asked++; asked > maxRivals || !yield(other) {
				return
			}
		}
	}
}

// prevailing returns that stripeRec of a ring whose chunk has the highest demand, and where the parts belong. Only chunks
// that ask for a code have a say in that, since the others are about to leave. A lease changes nothing of it: it is the
// overlay that is written. copies is what the stripe should be worth to the chunk that asks most.
func (t Stripes) prevailing(rec uint32) (best uint32, most demand, copies int) {
	classes, coded := ClassesOf(t.s), make(demands, 0, 4)
	for other := range t.rivals(rec) {
		d := classes.atRest(t.at(other).chunk)
		if copies = max(copies, d.policy.Copies()); best == 0 || d.compare(most) > 0 {
			best, most = other, d
		}
		if d.policy.Code().Coded() {
			coded = coded.with(d)
		}
	}
	if len(coded) == 0 {
		return best, most, copies
	}
	if most.policy = classes.join(coded).policy; !most.policy.Code().Coded() { // no stripe meets all: racks go first
		apart := slices.IndexFunc(coded, func(d demand) bool { return d.policy.Rule().Apart() != class.ApartHost })
		most.policy = coded[max(apart, 0)].policy
	}
	return best, most, copies
}

// RuleOf returns the rule for the stripe of a part, which all chunks that have it decide together.
func (t Stripes) RuleOf(part chunk.ID) *class.Rule {
	_, rec := t.partAt(part)
	if rec == 0 {
		return nil
	}
	_, d, _ := t.prevailing(rec)
	return d.policy.Rule()
}

// Siblings is the parts of a stripe, and what the chunks that have it ask of them.
type Siblings struct {
	stripe.Geometry
	IDs    [stripe.MaxParts]chunk.ID
	Rule   *class.Rule // see RuleOf
	Copies int         // that the stripe should be worth to the chunk that asks most, lease or not
}

// SiblingsOf returns those of a part. Unlike Of it does not look at how much the files have of the stripe.
func (t Stripes) SiblingsOf(part chunk.ID) (Siblings, bool) {
	_, rec := t.partAt(part)
	if rec == 0 {
		return Siblings{}, false
	}
	rec, d, copies := t.prevailing(rec)
	all := t.describe(rec)
	return Siblings{Geometry: all.Geometry, IDs: all.IDs, Rule: d.policy.Rule(), Copies: copies}, true
}

// partInfo tells all about a part or a reserved chunk.
func (t Stripes) partInfo(slot uint32) ChunkInfo {
	k := t.s.chunks.at(slot)
	info := ChunkInfo{
		ChunkSlot: ChunkSlot{ID: k.number(slot), Version: partVersion, Min: partVersion, Valid: chunk.Size},
		Goal:      1, Part: ^k.owner != 0, Reserved: ^k.owner == 0,
	}
	if info.Reserved {
		return info
	}
	rec, d, _ := t.prevailing(^k.owner)
	of := t.at(rec).chunk
	info.Ino, info.Index, info.Class = t.s.numberOf(t.s.chunks.at(of).owner), t.s.detailOf(of).index, d.number
	for i, part := range t.parts(rec) {
		if part == slot {
			info.Rule = d.policy.Rule().Part(i >= int(t.at(rec).k()))
			break
		}
	}
	return info
}

// listed reports whether a chunk slot has a number that chunkservers may know: it is neither free nor an alias.
func (t Stripes) listed(slot uint32) bool {
	return t.isPart(slot) || t.s.chunks.at(slot).owner != 0 && t.s.aliasOf(slot) == 0
}
