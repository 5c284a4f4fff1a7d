package layout

import "github.com/varvefs/varve/wire"

// A lease can last for hours. Meanwhile the parts of its chunk move and are rebuilt, and their tokens expire. The
// master knows where they are, but only the writer knows the overlay and which bytes count. So K and Parts are taken
// from the master's answer, and all else from the lease.

// Ticket identifies one list of a stripe's parts that the master has sent, by its address. Lists are never changed, and
// copies of a wire.Stripe share theirs.
type Ticket struct {
	index uint32
	first *wire.Part
}

func ticketOf(index uint32, s *wire.Stripe) Ticket {
	if s == nil || len(s.Parts) == 0 {
		return Ticket{index: index}
	}
	return Ticket{index, &s.Parts[0]}
}

// leasedParts is what is known about the parts of a leased chunk beyond what the lease says.
type leasedParts struct {
	of    Ticket       // the lease's list; if the lease gets another, as by a SealStripe, the other fields are void
	newer *wire.Stripe // nil: the lease's list is the newest
	gone  bool         // ChunkLoc.Gone, as it came with newer
	stale bool         // a read with the newest list has failed
}

// partsOf returns what the cache has learned about a leased chunk's parts since the lease's own list.
func (c *Cache) partsOf(index uint32, lease *wire.ChunkLoc) leasedParts {
	t := ticketOf(index, lease.Stripe)
	if known := c.parts[index]; known.of == t {
		return known
	}
	return leasedParts{of: t}
}

// withNewestParts returns the location of a lease with the newest parts that are known.
func (c *Cache) withNewestParts(index uint32, lease wire.ChunkLoc) wire.ChunkLoc {
	if known := c.partsOf(index, &lease); known.newer != nil {
		s := *lease.Stripe
		s.K, s.Parts = known.newer.K, known.newer.Parts
		lease.Stripe, lease.Gone = &s, known.gone
	}
	return lease
}

// invalidateParts marks the parts of loc as stale after a failed read, unless newer ones are known.
func (c *Cache) invalidateParts(loc, lease *wire.ChunkLoc) {
	newest := c.withNewestParts(loc.Index, *lease)
	if ticketOf(loc.Index, newest.Stripe) != ticketOf(loc.Index, loc.Stripe) {
		return
	}
	known := c.partsOf(loc.Index, lease)
	known.stale = true
	if c.parts == nil {
		c.parts = make(map[uint32]leasedParts)
	}
	c.parts[loc.Index] = known
}

// StaleParts reports whether the master should be asked for the layout of a leased chunk before Lookup. The Ticket is
// for LearnParts, and must be taken before the request is sent.
func (c *Cache) StaleParts(index uint32) (Ticket, bool) {
	if len(c.parts) == 0 {
		return Ticket{}, false
	}
	w := c.writing(index)
	known := c.partsOf(index, &w.Loc)
	return known.of, w.Valid && known.stale
}

// LearnParts takes the parts of a leased chunk from the master's answer. It ignores an answer that may be older than
// the lease's list, since the answer may name a stripe that this mount has replaced.
func (c *Cache) LearnParts(t Ticket, answer []wire.ChunkLoc) {
	w := c.writing(t.index)
	known, ok := c.parts[t.index]
	if !ok || !w.Valid || known.of != t || ticketOf(t.index, w.Loc.Stripe) != t {
		return
	}
	known.stale = false
	for _, loc := range answer {
		if loc.Index == t.index && loc.Chunk == w.Loc.Chunk && loc.Stripe != nil {
			known.newer, known.gone = loc.Stripe, loc.Gone
		}
	}
	c.parts[t.index] = known
}
