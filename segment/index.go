package segment

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// index knows what chunks there are and where their bytes lie. The directory is resident; the extent maps are a cache
// of what checkpoints have written to the disk. The index does no I/O. It is guarded by Store.mu, and knows nothing of
// frames in flight: those are found by their place.
type index struct {
	dir     directory
	cache   mapCache
	changes changes
	snap    *snapshot    // of the checkpoint that is being taken, nil: none
	files   *blobs.Files // for the count of what is live in them

	extents slab[uint32, packed]
	sums    slab[uint64, uint32] // 2^32 sums are those of 16 TiB
	live    int64                // cost of all extents in bytes
	count   uint64               // chunks that exist
	inexact bool                 // a map was lost: what it had may still be counted as live, or as shared
	shares  map[uint32]*shares   // by segment, where there are any; nil: they are not counted yet

	touched func(seg uint32, cost int64) // the live bytes of a segment change by cost
	scratch []packed
	one     [1]uint32
}

// changes is what the next checkpoint has to save of the directory.
type changes struct {
	records bitset
	gone    []chunk.ID
	regions map[blobs.Place]struct{} // of the files of maps, that a start would have to read to replay the changes
}

// regionSize is the bytes of a file of maps that cost about as much to read as to seek to.
const regionSize = 1 << 20

func newIndex(touched func(seg uint32, cost int64)) *index {
	return &index{touched: touched, files: blobs.Open(nil, 0, nil), cache: mapCache{pins: make(map[chunk.ID]int)}}
}

// find returns the record of a chunk, nil if there is none. The pointer is good until the record is dropped.
func (x *index) find(id chunk.ID) *record {
	if n := x.dir.number(id); n != 0 {
		return x.dir.at(n)
	}
	return nil
}

// make returns the record of a chunk and makes one that does not exist as a chunk.
func (x *index) make(id chunk.ID) *record {
	if r := x.find(id); r != nil {
		return r
	}
	n := x.dir.add(id)
	x.changes.records.add(n)
	return x.dir.at(n)
}

// modify must be called before a record changes in what checkpoints save of it. It returns the record's number.
func (x *index) modify(r *record) uint32 {
	n := x.dir.number(r.id)
	if x.snap != nil {
		x.snap.take(x, n)
	}
	if c := &x.changes; c.records.add(n) && r.place.Size != 0 {
		if c.regions == nil {
			c.regions = make(map[blobs.Place]struct{})
		}
		c.regions[blobs.Place{File: r.place.File, Off: r.place.Off / regionSize}] = struct{}{}
	}
	return n
}

// modifyMap returns the map of a chunk, to be changed. It must be cached.
func (x *index) modifyMap(r *record) *body {
	b := r.extents()
	x.markDirty(x.modify(r))
	return b
}

// extents returns the map of a chunk, to be read. It must be cached: see Store.load.
func (r *record) extents() *body {
	if !r.cached() {
		panic("BUG: the map of chunk " + r.id.String() + " is used without being loaded")
	}
	return &r.body
}

// relocate notes where the map of a chunk was saved.
func (x *index) relocate(r *record, p blobs.Place) {
	x.files.Keep(p)
	x.files.Release(r.place)
	r.place = p
}

// forget drops a record that nothing in the log refers to any more.
func (x *index) forget(r *record) {
	if r.refs != 0 || r.alive() || r.extents().n != 0 {
		panic("BUG: record in use forgotten")
	}
	n := x.modify(r)
	x.point(&r.attest, noSegment)
	x.point(&r.state, noSegment)
	x.relocate(r, blobs.Place{})
	x.cache.dirty.remove(n)
	x.changes.records.remove(n)
	x.changes.gone = append(x.changes.gone, r.id)
	x.dir.remove(n)
}
