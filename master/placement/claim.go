package placement

import "github.com/varvefs/varve/chunk"

// Claim says how far background work may fill the disks of its targets.
type Claim uint8

// The claims.
const (
	AsRepair  Claim = iota // it leaves the last of the space to writes
	SpareRoom              // it takes more space than the class was chosen for, and must not bring the cluster near full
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

// fits reports whether a spot has the space for a part.
func (q *partSearch) fits(sp *spot) bool {
	size := uint64(q.size)
	switch {
	case !q.paced:
		return sp.roomy || sp.free() > size
	case q.claim == SpareRoom:
		return sp.free() > size+sp.total()/spareLeaves
	}
	return sp.free() > size+sp.total()/repairLeaves
}

// Reliefs counts how often a server has gained space that may have lacked it for a conversion.
func (t Stripes) Reliefs() uint64 { return t.p.stripes.reliefs }

func relieved(was, is ServerInfo) bool {
	return was.Free <= was.Total/spareLeaves+chunk.Size && (is.Free > was.Free || is.Used < was.Used)
}
