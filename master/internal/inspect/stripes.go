package inspect

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// stripeInfo describes the stripe of a chunk; nil: it has none.
func (t Tree) stripeInfo(k *state.ChunkSlot) *wire.StripeInfo {
	s, ok := state.StripesOf(t.State).At(k)
	if !ok {
		return nil
	}
	info := &wire.StripeInfo{Code: s.Geometry.String(), Need: int(s.K), Bytes: min(s.Valid, s.Length)}
	for _, id := range s.List() {
		info.Parts = append(info.Parts, wire.PartInfo{ID: id.String(), Copies: t.Replicas.Describe(id)})
	}
	return info
}

// validParts counts the parts of a stripe that have a valid copy.
func (t Tree) validParts(s *state.Stripe) (n int) {
	for _, id := range s.List() {
		n += min(len(t.Replicas.Valid(id)), 1)
	}
	return n
}

// countCoded enters a Coded chunk among the stripes of a check, and returns as how many copies it is safe. That is
// bounded by the copies of its overlay, if it must have one.
func (t Tree) countCoded(check *wire.CheckFile, k *state.ChunkSlot) (copies int) {
	s, _ := state.StripesOf(t.State).At(k)
	row := wire.StripeCount{Code: s.Geometry.String(), Parts: s.Parts(), Valid: t.validParts(&s)}
	if row.Copies = class.Worth(s.Geometry, row.Valid); !k.Bare && !k.Fresh {
		row.Copies = min(row.Copies, len(t.Replicas.Valid(k.ID)))
	}
	i := slices.IndexFunc(check.Stripes, func(other wire.StripeCount) bool {
		other.Chunks = 0
		return other == row
	})
	if i < 0 {
		i, check.Stripes = len(check.Stripes), append(check.Stripes, row)
	}
	check.Stripes[i].Chunks++
	return row.Copies
}

// Stored returns how many bytes all valid copies and parts of a file have together. Overlays do not count: the master
// does not know how much they have.
func (t Tree) Stored(a *inode.Attr) (sum uint64) {
	t.State.FileChunks(a.Ino, 0, ^uint32(0), func(k state.ChunkSlot) bool {
		bytes := min(a.Size-min(a.Size, uint64(k.Index)*chunk.Size), chunk.Size)
		if s, coded := state.StripesOf(t.State).At(&k); coded {
			sum += bytes * uint64(t.validParts(&s)) / uint64(s.K)
		} else {
			sum += bytes * uint64(len(t.Replicas.Valid(k.ID)))
		}
		return true
	})
	return sum
}
