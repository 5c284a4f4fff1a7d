package readplan

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/wire"
)

// Direct returns the data part that has all the n bytes at off of a Coded chunk, and where; false: they need a Plan.
func Direct(loc *wire.ChunkLoc, off, n uint32) (part int, at uint32, ok bool) {
	g, err := Check(loc)
	if s := loc.Stripe; err != nil || !loc.Bare || off%stripe.Unit+n > stripe.Unit || off+n > min(loc.Valid, s.Valid) ||
		stripe.Hidden(s.Hidden).Has(off/stripe.Unit) {
		return 0, 0, false
	}
	part, at = g.Locate(off)
	return part, at, true
}

// Outdated reports whether a read at location was may have returned wrong bytes, given the chunk's location now after
// the read. A punch or a truncation hides bytes of the stripe, and then makes a hole in the overlay. A read that sees
// the hole but not the hiding returns bytes of the stripe that were overwritten long ago.
func Outdated(was, now *wire.ChunkLoc) bool {
	a, b := was.Stripe, now.Stripe
	return !was.Bare && (b == nil || now.Chunk != was.Chunk || min(now.Valid, b.Valid) < min(was.Valid, a.Valid) ||
		!bytes.Equal(a.Hidden, b.Hidden))
}

// Lost reports whether the master knows that a chunk, Coded or not, will never be whole again.
func Lost(loc *wire.ChunkLoc) bool {
	if !loc.Gone || loc.Stripe == nil || !loc.Bare && len(loc.Replicas) == 0 {
		return loc.Gone
	}
	left := 0
	for i := range loc.Stripe.Parts {
		left += min(len(loc.Stripe.Parts[i].Replicas), 1)
	}
	return left < int(loc.Stripe.K)
}

// Unknown returns the extent map to assume for a part that cannot be asked: it may have data anywhere.
func Unknown() []wire.Range { return []wire.Range{{Len: chunk.Size}} }

// Filled says where a Coded chunk has data, in ascending order, given the maps of its overlay and of its data parts.
// ChunkLoc.Valid is not applied. loc has passed Check.
func Filled(loc *wire.ChunkLoc, overlay []wire.Range, parts [][]wire.Range) []wire.Range {
	s := loc.Stripe
	g, all := stripe.Of(s.K, len(s.Parts)), slices.Clone(overlay)
	for i, ranges := range parts {
		size := g.Offset(i, s.Valid)
		for _, r := range ranges {
			if r.Off >= size {
				continue
			}
			end := min(g.Origin(i, r.Off+min(r.Len, size-r.Off)), s.Valid)
			for piece := range g.Pieces(i, g.Origin(i, r.Off), end) {
				if !stripe.Hidden(s.Hidden).Has(piece.Off / stripe.Unit) {
					all = append(all, wire.Range{Off: piece.Off, Len: piece.Len})
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b wire.Range) int { return cmp.Compare(a.Off, b.Off) })
	joined := all[:0]
	for _, r := range all {
		if k := len(joined) - 1; k >= 0 && r.Off <= joined[k].Off+joined[k].Len {
			joined[k].Len = max(joined[k].Len, r.Off+r.Len-joined[k].Off)
		} else {
			joined = append(joined, r)
		}
	}
	return joined
}
