package placement

import (
	"slices"

	"github.com/varvefs/varve/chunk"
)

// Claim says how far background work may fill the disks of its targets.
type Claim uint8

// The claims.
const (
	AsRepair  Claim = iota // it leaves the last of the space to writes
	SpareRoom              // it takes more space than the class was chosen for, and must not bring the cluster near full
	Reclaim                // it frees more than it writes: it may take all that is free, and the chunk.ReclaimRoom behind that
)

// The fractions of a spot's size that stay free.
const (
	repairLeaves = 19 // as a store does for copies
	spareLeaves  = 5  // far from where the trash is purged to make room
)

func (sp *spot) total() (bytes uint64) {
	for _, g := range sp.groups {
		bytes += g.total
	}
	return bytes
}

// ample reports whether a spot has the space for a part without what a Reclaim may take beside.
func (q *partSearch) ample(sp *spot) bool {
	size := uint64(q.size)
	switch {
	case !q.paced:
		return sp.roomy || sp.free() > size
	case q.claim == SpareRoom:
		return sp.free() > size+sp.total()/spareLeaves
	}
	return sp.free() > size+sp.total()/repairLeaves
}

// fits reports whether a spot has the space for a part, and whether it has now and not only when the work under way is
// done. Half of the chunk.ReclaimRoom is for servers that get it back by the same conversion. So it is never used up.
func (q *partSearch) fits(sp *spot) (ever, now bool) {
	if ample := q.ample(sp); ample || q.claim != Reclaim {
		return ample, !q.paced || sp.room() > 0
	}
	srv, beyond := sp.srv, chunk.ReclaimRoom(sp.total())
	if !q.relieves.has(srv.index()) {
		beyond /= 2
	}
	room, size := sp.free()+beyond, uint64(q.size)
	room -= min(room, srv.info.Used-min(srv.info.Used, srv.info.Total))
	coming := max(srv.promised, srv.in.bytes) + size*uint64(count(len(srv.doomed)+srv.dooming > 0))
	return room >= size, room >= size+coming
}

// refused reports whether a spot has just had no space for such work. One that has none for repair has some for a Reclaim.
func (q *partSearch) refused(sp *spot) bool { return q.claim != Reclaim && refusing(sp.groups, q.now) }

// crowded reports whether a server has just had no space for a copy: then repair may wait for what a Reclaim frees.
func (p *Placement) crowded(now int64) bool {
	return slices.ContainsFunc(p.servers, func(srv *server) bool { return srv.up && refusing(srv.loc.groups, now) })
}

// Reliefs counts how often a server has gained space that may have lacked it for a conversion.
func (t Stripes) Reliefs() uint64 { return t.p.stripes.reliefs }

// balanceOf returns the free bytes of a server, or the negative of those that it has beyond its size.
func balanceOf(info ServerInfo) int64 {
	return int64(info.Free) - int64(info.Used-min(info.Used, info.Total))
}

// relieved reports whether a change of the free bytes on disks of some size may let a part fit that did not: they were
// full, or have gained some within a chunk above what a claim leaves free.
func relieved(total uint64, was, is int64) bool {
	passes := func(leaves uint64) bool { return was <= int64(leaves)+chunk.Size && is > int64(leaves) }
	return is > was && (was <= chunk.Size || passes(total/repairLeaves) || passes(total/spareLeaves))
}
