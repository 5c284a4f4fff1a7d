package segment

import (
	"errors"
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// Recovery keeps to the budget of the cache, too. It reads the maps that it changes, and when too many have changed it
// writes them to their files, where only the index in memory names them until the next checkpoint.

// errIndex says that recovery cannot go on with the index that it has begun with.
var errIndex = errors.New("the index on the disk cannot be used")

// read brings the map of a chunk into the cache, until it is called for another.
func (r *recovery) read(rec *record) error {
	s, x := r.s, r.s.index
	if x.dirtyBytes() > x.cache.budget && !r.inMemory {
		r.spill()
	}
	if rec.cached() {
		return nil
	}
	s.stat.mapReads.Inc()
	m, err := readMap(x.files, rec.place, rec.id, uint32(len(s.segs)), s.segSize)
	if err != nil {
		return fmt.Errorf("%w: map of chunk %v: %w", errIndex, rec.id, err)
	}
	x.install(rec, m)
	return nil
}

// open is read for a chunk whose bytes may be shared in another way than the checkpoint says. They are not counted
// until recovery ends.
func (r *recovery) open(rec *record) error {
	x := r.s.index
	if err := r.read(rec); err != nil {
		return err
	}
	if r.s.super.clones && r.uncounted.add(x.dir.number(rec.id)) {
		x.shares = r.shares
		for i, l := 0, x.all(&rec.body); i < len(l); i++ {
			x.leave(&l[i], 0, chunk.Size)
		}
		x.shares = nil
	}
	return nil
}

// spill writes the maps that have changed, and evicts. If the disk does not take them, they stay in memory.
func (r *recovery) spill() {
	s, x, w := r.s, r.s.index, r.s.checkpoints.maps
	places := make([]blobs.Place, 0, x.cache.dirty.len)
	var b []byte
	var err error
	for n := range x.cache.dirty.all() {
		var p blobs.Place
		if rec := x.dir.at(n); rec.body.n > 0 && err == nil {
			b = x.appendMap(b[:0], &rec.body)
			p, err = w.Append(uint64(rec.id), b)
		}
		places = append(places, p)
	}
	if err = errors.Join(err, w.Flush()); err != nil {
		s.log.Warn("the index stays in memory", "disk", fmt.Sprintf("%016x", s.diskID), "error", err)
		r.inMemory = true
		return
	}
	for n := range x.cache.dirty.all() {
		x.relocate(x.dir.at(n), places[0])
		x.cache.dirty.remove(n)
		x.markClean(n)
		places = places[1:]
	}
	for x.evict(x.cache.budget / 2) {
	}
	s.checkpoints.urgent = true
}
