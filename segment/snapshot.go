package segment

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// snapshot is what a checkpoint saves: what had changed, or everything, as it was when the last LSN was lsn. No write
// waits for it. The checkpointer takes the records a few at a time; a record that is about to change before its turn
// is taken by the goroutine that changes it. Guarded by Store.mu.
type snapshot struct {
	lsn      uint64
	whole    bool
	changes  changes        // since the checkpoint before
	sparse   []uint32       // files of maps that are to be emptied
	segments []savedSegment // the dirty ones
	clean    [][]byte       // of a whole one: the records of the others
	imports  []byte         // their records

	owed  bitset        // records that are still to be taken
	next  uint32        // the lowest that may be
	taken []takenRecord // and not yet written
	bytes int           // of their maps
	saved []*savedMap   // all that get another place
}

// takenRecord is a record as it was.
type takenRecord struct {
	record
	extents []byte    // its map, if that has changed and is not empty
	saved   *savedMap // nil: its map stays where it is
}

// savedMap is where a checkpoint puts the map of a chunk.
type savedMap struct {
	id      chunk.ID
	place   blobs.Place // the checkpointer's
	changed bool        // else it is moved out of a sparse file
}

// take takes the record with a number, if it is owed.
func (p *snapshot) take(x *index, n uint32) {
	if !p.owed.remove(n) {
		return
	}
	r := x.dir.at(n)
	t := takenRecord{record: *r}
	changed := x.cache.dirty.remove(n)
	if changed && r.body.n > 0 {
		t.extents = x.appendMap(make([]byte, 0, x.weigh(&r.body)+8*int64(r.body.n)+4), &r.body)
		p.bytes += len(t.extents)
	}
	if changed || slices.Contains(p.sparse, r.place.File) {
		r.flags |= recSaving
		t.saved = &savedMap{r.id, r.place, changed}
		p.saved = append(p.saved, t.saved)
	}
	p.taken = append(p.taken, t)
}

// How much is taken while Store.mu is held.
const (
	takeBytes   = 64 << 10
	takeRecords = 512
)

// takeSome takes the next records, and returns all that are not yet written; none: it is complete.
func (p *snapshot) takeSome(x *index) []takenRecord {
	for len(p.taken) < takeRecords && p.bytes < takeBytes {
		n, ok := p.owed.next(p.next)
		if !ok {
			break
		}
		p.take(x, n)
		p.next = n + 1
	}
	taken := p.taken
	p.taken, p.bytes = nil, 0
	return taken
}

// size is the most bytes that the pages of a snapshot take, before any record is taken.
func (p *snapshot) size() int64 {
	n := int64(1 + len(p.imports) + p.owed.len*savedChunkSize + len(p.changes.gone)*savedGoneSize)
	for _, records := range p.clean {
		n += int64(len(records))
	}
	for i := range p.segments {
		n += int64(p.segments[i].size())
	}
	return (n + (n/pageFull+2)*(pageHeader+blockSize)) &^ (blockSize - 1)
}

// settle ends the saving of a map. ok: the checkpoint counts, and the map can be evicted unless it has changed again.
func (x *index) settle(m *savedMap, ok bool) {
	n := x.dir.number(m.id)
	if n == 0 || x.dir.at(n).flags&recSaving == 0 { // it was forgotten
		return
	}
	r := x.dir.at(n)
	r.flags &^= recSaving
	switch {
	case ok:
		x.relocate(r, m.place)
		x.markClean(n)
	case m.changed:
		x.markDirty(n)
	}
}

// keepChanges leaves the changes of a checkpoint that has failed to the next one.
func (x *index) keepChanges(c *changes) {
	for n := range c.records.all() {
		if x.dir.used.has(n) {
			x.changes.records.add(n)
		}
	}
	x.changes.gone = append(c.gone, x.changes.gone...)
}

// durablySealed tells whether all of a segment is on the disk, with its seal.
func (g *segment) durablySealed() bool {
	return (g.state == segSealed || g.state == segCleaning) && g.settled() && !g.unsealed
}

// saved returns a segment as a checkpoint has it.
func (g *segment) saved() savedSegment {
	v := savedSegment{n: g.n, head: g.head, look: true, frames: g.frames, end: g.end, first: g.first, last: g.last, lsn: g.lsn,
		incarnation: g.incarnation, live: g.live, list: g.place(), chunks: g.chunks(), bad: g.state == segBad}
	switch {
	case g.durablySealed():
		v.was, v.look = wasSealed, g.state != segSealed || g.announced || g.retired
	case g.state == segBlank && g.spare:
		v.was, v.look = wasBlank, false
	case g.state == segFree && g.spare:
		v.was, v.look, v.frames = wasFree, false, 0
		if g.trimmed {
			v.frames = framesTrimmed
		}
	case g.state == segOpen:
		v.was, v.chunks = wasOpen, sortedIDs(g.set)
	}
	return v
}
