package chunks

import (
	"time"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
)

// form is how a chunk is stored, and how its class wants it. Its methods decide whether that is worth a conversion.
type form struct {
	have, want stripe.Geometry // the zero Geometry: copies
	extent     uint32          // bytes that count
	overlay    bool
	fallback   bool   // its class has a code, and it becomes copies since no stripe can be as safe
	cut        bool   // the stripe has bytes that a truncation has cut off
	pinned     bool   // it shares its parts, and snapshots keep them whatever becomes of it
	saved      bool   // only snapshots have it
	stored     uint32 // bytes of the stripe
	hidden     uint32 // bytes of the stripe that are punched
	files      int    // that were looked at for extent
}

const (
	// largeShare: an overlay is large from this fraction of its chunk on.
	largeShare = 4
	// longestRest is how many times as long as a large overlay the smallest one rests.
	longestRest = 64
)

// formOf looks at a chunk of a file. Copies that only snapshots have stay copies: a chunk that never rests leaves a
// version behind for each snapshot, and these share most of their bytes, which stripes would not.
func (c *Coding) formOf(k *state.ChunkInfo) (f form) {
	code := k.Rule.Code()
	if !k.Coded && !code.Coded() {
		return f
	}
	snaps := state.SnapsOf(c.host.State())
	if f.saved = snaps.IsVersion(k.Ino) && snaps.OnlySaved(k.ID); f.saved && !k.Coded {
		return f
	}
	if f.extent, f.files = c.stripes().Survey(k.ID); f.extent >= c.cfg.StripeMin {
		f.want = code
	}
	if s, coded := c.stripes().Of(k.ID); coded {
		f.have, f.overlay, f.cut, f.hidden = s.Geometry, !k.Bare, s.Valid < s.Length, s.Valid
		f.stored, f.pinned = s.Length, snaps.ShareParts(k.ID)
		for from, to := range s.Hidden.Visible(0, s.Valid) {
			f.hidden -= to - from
		}
		if f.want.Coded() && c.fallsShort(k.Rule, s.Geometry) {
			f.want, f.fallback = stripe.Geometry{}, true
		}
	}
	return f
}

// fallsShort reports whether a stripe stays less safe than its rule asks, even when all chunkservers are back: it can
// neither be made whole, nor be replaced by one of the rule's code.
func (c *Coding) fallsShort(rule *class.Rule, have stripe.Geometry) bool {
	stripes := c.plan.Stripes()
	return !stripes.Attainable(rule, rule.Code()) && (have.M < rule.Code().M || !stripes.Attainable(rule, have))
}

// size estimates the bytes that a conversion writes, with an overlay of so many. Holes stay holes.
func (f *form) size(overlay uint32) uint32 {
	if f.overlay && overlay == 0 { // it was not measured
		return f.extent
	}
	return min(f.extent, f.extent-min(f.extent, f.hidden)+overlay)
}

// claim says how far the conversion may fill the disks. It frees so many copies, which of an overlay have so many
// bytes; shared: other chunks keep its parts.
func (f *form) claim(k *state.ChunkInfo, copies int, overlay uint32, shared bool) placement.Claim {
	size, freed := uint64(f.size(overlay)), uint64(copies)*uint64(overlay)
	written := k.Policy().Cost(size)
	if f.want.Coded() {
		written = f.want.Cost(size)
	}
	switch {
	case !f.have.Coded():
		freed = uint64(copies) * size
	case !shared:
		freed += f.have.Cost(uint64(f.stored))
	}
	switch {
	case written <= freed, f.have == f.want && !shared: // an overlay is stored at a higher cost than its bytes in a stripe
		return placement.Reclaim
	case f.fallback:
		return placement.SpareRoom
	}
	return placement.AsRepair
}

// pressing reports whether the chunk is converted as soon as it has rested. Bytes that are cut off should not stay,
// since the tokens for parts reach some of them.
func (f *form) pressing() bool { return f.have != f.want || f.cut }

// final reports whether there is nothing to convert.
func (f *form) final() bool {
	return !f.pressing() && (!f.overlay && f.hidden == 0 || f.pinned && f.saved)
}

// wasteful reports whether a fold would add a stripe to the one that snapshots keep, which takes more than the copies
// of an overlay of so many bytes.
func (f *form) wasteful(overlay uint32) bool {
	return f.pinned && !f.pressing() && f.want.Cost(uint64(f.size(overlay))) > uint64(f.want.M+1)*uint64(overlay)
}

// large reports whether an overlay of so many bytes takes much space, together with what is punched.
func (f *form) large(overlay uint32) bool {
	return uint64(overlay)+uint64(f.hidden) >= uint64(f.extent/largeShare)
}

// urgent reports whether the chunk is converted even if it never rests.
func (f *form) urgent(overlay uint32) bool {
	return f.fallback || f.overlay && f.want.Coded() && overlay > 0 && f.large(overlay) && !f.wasteful(overlay)
}

// rest is how long the chunk stays as it is after a write. A conversion writes all of it anew, so the less that frees,
// the longer it waits for further writes.
func (f *form) rest(delay time.Duration, overlay uint32) time.Duration {
	if f.pressing() || f.large(overlay) {
		return delay
	}
	return delay * time.Duration(min(f.extent/largeShare/max(overlay+f.hidden, 1), longestRest))
}
