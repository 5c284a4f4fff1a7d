package client

import (
	"context"
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// A quota counts the filled pages of a file. In one with holes, a write therefore costs only the pages that it fills.
// Under a quota the mount keeps a map of the pages of each such chunk that it writes, and each Commit reports their
// number. The maps go when the survey at the end of a lease has reported (holes.go).

// pageMap has a bit for each page of a chunk that has bytes: 2 KiB.
type pageMap struct {
	bits  [chunkPages / 64]uint64
	count uint32
	known uint32 // pages that the master counts
	told  bool   // the master has known, and does not take the chunk for full

	telling bool   // the Commit in flight reports the chunk, which exists
	sent    uint32 // with so many pages
}

// pagesOf gives the pages of a chunk that the bytes off..end of its file touch.
func pagesOf(index uint32, off, end uint64) (from, to uint32) {
	if off >= end {
		return 0, 0
	}
	start := uint64(index) * chunk.Size
	within := func(at uint64) uint32 { return uint32(min(at-min(at, start), chunk.Size)) }
	return within(off) / holePage, (within(end) + holePage - 1) / holePage
}

// empty counts the pages among from..to that have no bytes.
func (m *pageMap) empty(from, to uint32) (n uint32) {
	for p := from; p < to; p++ {
		n += uint32(^m.bits[p/64] >> (p % 64) & 1)
	}
	return n
}

// set notes that the pages from..to have bytes, or have none.
func (m *pageMap) set(from, to uint32, filled bool) {
	for p := from; p < to; p++ {
		if bit := uint64(1) << (p % 64); m.bits[p/64]&bit != 0 != filled {
			m.bits[p/64] ^= bit
			if filled {
				m.count++
			} else {
				m.count--
			}
		}
	}
}

// pageMaps are those of one file, by chunk. They hold while W does, and are guarded by the node's mu.
type pageMaps map[uint32]*pageMap

// untold is how many bytes the maps have that the master does not count.
func (all pageMaps) untold() (bytes uint64) {
	for _, m := range all {
		bytes += uint64(m.count-min(m.count, m.known)) * holePage
	}
	return bytes
}

// punched notes that the bytes off..end have become a hole.
func (b *bill) punched(off, end uint64) {
	b.age++
	for index, m := range b.pages {
		from, to := pagesOf(index, (off+holePage-1)/holePage*holePage, end/holePage*holePage)
		m.set(from, to, false)
	}
}

// sparse says whether a write at off needs page maps.
func (b *bill) sparse(attr *inode.Attr, off uint64) bool {
	return b.shared || off > attr.Size || !dense(attr) || b.file.MayHoleAny() || len(b.pages) > 0
}

// mapsFor lists the chunks whose maps a write of off..end needs. Where it leaves a hole behind the end of the file,
// that includes the chunk there and the one leased ahead, which the master would take for full.
func (b *bill) mapsFor(size, off, end uint64) (list []uint32) {
	first := uint32(off / chunk.Size)
	if tail := uint32(size / chunk.Size); off > size && !b.shared {
		for index := tail; index < min(tail+2, first); index++ {
			list = append(list, index)
		}
	}
	for index := first; uint64(index)*chunk.Size < end; index++ {
		list = append(list, index)
	}
	return list
}

// pageMap gives the map of a chunk; nil: loadPages has to ask a chunkserver first. W is held.
func (b *bill) pageMap(attr *inode.Attr, index uint32) *pageMap {
	if m := b.pages[index]; m != nil {
		return m
	}
	var filled []wire.Range
	_, placed, exists := b.layout.Lookup(index)
	switch start := uint64(index) * chunk.Size; {
	case b.shared, start >= attr.Size, placed && !exists && b.file.Chunk(index) == nil:
	case dense(attr) && !b.file.MayHoleAny():
		filled = []wire.Range{{Len: uint32(min(attr.Size-start, chunk.Size))}}
	default:
		return nil
	}
	return b.addPages(index, filled)
}

// addPages makes the map of a chunk.
func (b *bill) addPages(index uint32, filled []wire.Range) *pageMap {
	m := &pageMap{}
	for _, r := range filled {
		from, to := pagesOf(0, uint64(r.Off), uint64(r.Off)+uint64(r.Len))
		m.set(from, to, true)
	}
	m.known = m.count
	if b.pages == nil {
		b.pages = pageMaps{}
	}
	b.pages[index] = m
	return m
}

// loadPages asks chunkservers for the maps that a write needs. mu is held before and after, and W may be gone.
func (n *node) loadPages(ctx context.Context, off, end uint64) error {
	d := n.file()
	for _, index := range d.bill.mapsFor(n.attr.Size, off, end) {
		if !n.holdsW() || d.bill.pageMap(&n.attr, index) != nil {
			continue
		}
		if d.Chunk(index) != nil { // it was written, or punched, without a map
			if err := n.flush(ctx); err != nil {
				return err
			}
		}
		age := d.bill.age
		n.mu.Unlock()
		filled, err := n.c.reader.Filled(ctx, readFile{n}, index)
		n.mu.Lock()
		if err != nil {
			return err
		}
		if age == d.bill.age && d.bill.pages[index] == nil {
			d.bill.addPages(index, filled)
		}
	}
	return nil
}

// tellMost is how many maps one Commit reports.
const tellMost = 4096

// reportPages adds the counts that the master does not have to a Commit. They go first: a survey knows better.
func (b *bill) reportPages(m *wire.CommitFile) {
	if len(b.pages) == 0 || b.shared {
		return
	}
	var list []wire.PageCount
	for _, index := range slices.Sorted(maps.Keys(b.pages)) {
		p, w := b.pages[index], b.file.Chunk(index)
		leased := w != nil && w.Holds() // else the chunk may not exist yet, or this Commit ends its lease
		if p.telling = false; (!p.told || p.count != p.known || !leased) && len(list) < tellMost {
			list = append(list, wire.PageCount{Index: index, Pages: p.count})
			p.telling, p.sent = leased, p.count
		}
	}
	m.Filled = append(list, m.Filled...)
}

// pagesCommitted notes that the master has taken a Commit, and drops the maps of chunks that are not written any more.
func (b *bill) pagesCommitted() {
	for index, p := range b.pages {
		if p.telling {
			p.telling, p.told, p.known = false, true, p.sent
		}
		if b.file.Chunk(index) == nil && (p.count == p.sent || b.shared) {
			delete(b.pages, index)
		}
	}
}
