package placement

import (
	"math"

	"github.com/varvefs/varve/chunk"
)

// Unknown is the part of a Placement that knows the copies which belong to no file and are kept, because View.Allocated
// was false for their numbers. Stats.Riddles counts their chunks, and Copies says where they are.
type Unknown struct{ p *Placement }

// Unknown returns that part.
func (p *Placement) Unknown() Unknown { return Unknown{p} }

// From calls fn for those among n places from at on, and tells where to go on; 0: that was the end. fn may Remove them.
func (u Unknown) From(at, n uint64, fn func(chunk.ID)) (next uint64) {
	t := &u.p.table
	for next = at; next < uint64(len(t.strays)); next++ {
		if next == at+n {
			return next
		}
		if s := &t.strays[next]; s.live() && s.flags&slotRiddle != 0 {
			fn(t.strayIDs[next])
		}
	}
	return 0
}

// Has reports whether a chunk is one of them.
func (u Unknown) Has(id chunk.ID) bool {
	ref, ok := u.p.table.find(id)
	return ok && u.p.table.at(ref).flags&(slotOrphan|slotRiddle) == slotOrphan|slotRiddle
}

// KeepOrphans says whether the copies of freed chunks that chunkservers report are kept, too.
func (u Unknown) KeepOrphans(keep bool) { u.p.keepOrphans = keep }

// Remove has the copies of such a chunk deleted.
func (u Unknown) Remove(id chunk.ID) {
	if u.Has(id) {
		u.p.Freed(id, math.MaxUint32)
	}
}
