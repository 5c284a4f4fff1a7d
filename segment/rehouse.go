package segment

import "github.com/varvefs/varve/chunk"

// How the cleaner keeps shared bytes shared. Of the chunks that have the same bytes in its segment the first whose turn
// it is takes them along, as if they were its own. The others wait until that is durable, and then get an entry that
// names the new place. So it takes a second round over the chunks, but no byte is written twice.

// move is where bytes of a segment that is being emptied have gone, which others have, too.
type move struct {
	pos     uint32 // the first of them, in the old segment
	seg, to uint32 // ...and now
	chunk   chunk.ID
	imp     *Import // copy in the making that has them now, nil: the chunk
}

// chore is what the cleaner has to do for an extent.
type chore uint8

const (
	choreNone  chore = iota // nothing, or nothing yet
	choreEntry              // an entry is to be logged again: what it tells of is elsewhere, or zeros
	choreBytes              // its bytes are to be moved
)

// chore tells what is to be done for an extent of a chunk. mu is held.
func (c *cleaner) chore(id chunk.ID, p *packed) chore {
	x := c.s.index
	if !c.from.has(p.seg) {
		if len(x.shares) > 0 && p.at&packedOdd != 0 && c.only == 0 {
			if e := x.unpack(p); e.shared() && c.from.has(e.told) {
				return choreEntry
			}
		}
		return choreNone
	}
	todo := choreBytes
	if p.at&packedOdd != 0 || x.shares[p.seg] != nil {
		switch e := x.unpack(p); {
		case !e.zero():
			_, _, todo = c.rehoused(&e)
		case c.only == 0:
			return choreEntry
		default:
			return choreNone
		}
	}
	if todo == choreBytes && c.only != 0 && c.only != id {
		return choreNone
	}
	return todo
}

// rehouse notes that the bytes of e are at a place of another segment now, if others have them, too.
// mu is held.
func (c *cleaner) rehouse(e *extent, to *segment, pos uint32, id chunk.ID, imp *Import) {
	h := c.s.index.shares[e.seg]
	if h == nil {
		return
	}
	runs, noted := h.within(e.pos, e.pos+e.len), false
	for i := range runs {
		if runs[i].refs == 0 {
			continue
		}
		if !noted {
			noted = true
			c.moves = append(c.moves, move{e.pos, to.n, pos, id, imp})
		}
		runs[i].moved = uint32(len(c.moves))
	}
}

// rehoused looks whether some of the bytes of e are elsewhere already. choreEntry: part, whose
// sums are those of e from the given one on, is the first that are. choreNone: they are on their way. mu is held.
func (c *cleaner) rehoused(e *extent) (part extent, first uint32, todo chore) {
	s := c.s
	h := s.index.shares[e.seg]
	if h == nil {
		return part, 0, choreBytes
	}
	runs := h.over(e.pos, e.pos+e.len)
	for i := range runs {
		r := &runs[i]
		if r.moved == 0 {
			continue
		}
		m := &c.moves[r.moved-1]
		from, end := max(r.pos, e.pos), min(r.end, e.pos+e.len)
		part, first = e.cut(e.off+from-e.pos, e.off+end-e.pos)
		part.seg, part.pos = m.seg, m.to+from-m.pos
		switch {
		case s.segs[m.seg].frameAt(part.pos) != nil:
			return part, 0, choreNone
		case c.has(m, &part):
			return part, first, choreEntry
		}
		r.moved = 0 // whoever took them along has lost them
	}
	return part, 0, choreBytes
}

// has tells whether somebody has the bytes of e where a move has put them. mu is held.
func (c *cleaner) has(m *move, e *extent) bool {
	s := c.s
	next := e.pos
	if h := s.index.shares[e.seg]; h != nil {
		for _, r := range h.over(e.pos, e.pos+e.len) {
			if r.pos <= next && r.refs > 0 {
				next = r.end
			}
		}
		if next >= e.pos+e.len {
			return true
		}
	}
	if r := s.index.find(m.chunk); r != nil && !r.cached() {
		return false // they are moved once more
	}
	b := s.bodyOf(m.chunk, m.imp)
	if b == nil {
		return false
	}
	l := s.index.all(b)
	next = e.off
	for i := s.index.search(l, e.off); i < len(l) && l[i].off() <= next && next < e.end(); i++ {
		if o := s.index.unpack(&l[i]); o.zero() || o.seg != e.seg || o.pos-o.off != e.pos-e.off {
			break
		}
		next = s.index.end(&l[i])
	}
	return next >= e.end()
}

// begin notes the segments that bytes are moved out of; only: see cleaner. mu is held.
func (c *cleaner) begin(from []*segment, only chunk.ID) {
	clear(c.from.words)
	c.from.len, c.only, c.moves = 0, only, c.moves[:0]
	for _, g := range from {
		c.from.add(g.n)
		if h := c.s.index.shares[g.n]; h != nil {
			for i := range h.runs {
				h.runs[i].moved = 0
			}
		}
	}
}
