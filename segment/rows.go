package segment

import (
	"iter"
	"slices"
)

// A disk of 20 TB has 1.2 million rows in its segment table, so a checkpoint takes only the dirty ones at its moment. One
// that writes a new directory encodes the others beforehand, while writes go on. A row that changes meanwhile is dirty,
// and its later record takes the place of the earlier one.

// rowsAtOnce is how many rows are looked at while Store.mu is held.
const rowsAtOnce = 1024

// inSlices yields the segment table as it is at the call. mu is held; it is given up after each slice.
func (s *Store) inSlices() iter.Seq[[]*segment] {
	return func(yield func([]*segment) bool) {
		for slice := range slices.Chunk(s.segs, rowsAtOnce) {
			if !yield(slice) {
				return
			}
			s.unlock()
			s.mu.Lock()
		}
	}
}

// row returns a segment as a checkpoint saves it, with what is shared in it. mu is held.
func (c *checkpointer) row(g *segment) savedSegment {
	v, x := g.saved(), c.s.index
	if h := x.shares[g.n]; h != nil {
		v.runs, v.sharers = slices.Clone(h.runs), x.sharers(g.n)
	}
	return v
}

// dirtyRows returns the rows that have changed. mu is held.
func (c *checkpointer) dirtyRows() []savedSegment {
	rows := make([]savedSegment, 0, c.dirty.len)
	for n := range c.dirty.all() {
		rows = append(rows, c.row(c.s.segs[n]))
	}
	return rows
}

// cleanRows returns the records of all rows that are not dirty afterwards, and of some that are. mu is held; it is
// given up.
func (c *checkpointer) cleanRows() (records [][]byte) {
	var b []byte
	for slice := range c.s.inSlices() {
		for _, g := range slice {
			if c.dirty.has(g.n) {
				continue
			}
			if v := c.row(g); v.look || c.movesList(&v) {
				c.dirty.add(g.n)
			} else {
				b = v.append(b)
			}
		}
		records, b = append(records, slices.Clone(b)), b[:0]
	}
	return records
}

// movesList reports whether the chunks of a row go to the files of maps.
func (c *checkpointer) movesList(v *savedSegment) bool {
	_, few := packList(v.chunks)
	return v.was == wasSealed && !v.bad && (!few || len(v.chunks) > c.resident.ids)
}

// markLists makes the rows dirty whose lists of chunks lie in some files of maps. mu is held; it is given up.
func (c *checkpointer) markLists(files []uint32) {
	for slice := range c.s.inSlices() {
		for _, g := range slice {
			if slices.Contains(files, g.place().File) {
				c.dirty.add(g.n)
			}
		}
	}
}
