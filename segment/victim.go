package segment

import (
	"cmp"
	"math"
	"slices"
)

// Which segment is emptied next. Dead ones at once: in a file system most room comes back
// from whole files. While there is still some room to write to, those that give most room for
// what has to be read and written, which is what is alive, times the root of their age:
// what is old and still alive will stay so, what is young will soon be dead by itself. The
// root, because bytes that die at a rate r cost r/(1-u) to keep if their segments are emptied
// when the part u is alive; some more room for them saves r/(1-u)^2, and room is shared best
// when that is the same for all. When room gets short, the emptiest.

// victim picks the segment to empty, nil if none is worth it. mu is held.
func (c *cleaner) victim() *segment {
	s := c.s
	if s.usable() != nil {
		return nil
	}
	if g := c.nextDead(); g != nil {
		return g
	}
	var unsealed []*segment
	for _, g := range s.segs {
		if g.unsealed {
			unsealed = append(unsealed, g)
		}
	}
	var emptiest *segment
	var full []*segment
	free := s.freeSegments()
	leisurely := free > s.pressed() && free < s.lowWater()
	for _, g := range s.segs {
		if !g.emptiable() || g.follows(unsealed) {
			continue
		}
		if g.unsealed || g.evict && s.freeSegments() > metaFloor {
			return g
		}
		if emptiest == nil || g.live < emptiest.live {
			emptiest = g
		}
		if g.live < s.cheap() && len(unsealed) == 0 && len(c.dead) < announceMost {
			c.dead = append(c.dead, g)
		}
		if leisurely {
			full = append(full, g)
		}
	}
	if s.index.live < c.leastLive {
		c.progress()
	}
	switch {
	case emptiest == nil:
	case s.short.on: // what is moved takes space before any comes back
		if emptiest.live == 0 {
			return emptiest
		}
		return c.noneWorth()
	case emptiest.live < s.cheap():
		return emptiest
	case leisurely:
		if g := c.worthiest(full); g != nil {
			return g
		}
		return c.pressing(emptiest)
	case free < s.lowWater():
		c.plan = nil
		return c.pressing(emptiest)
	}
	return nil
}

// nextDead returns another of the dead segments that the last search has found, which saves a search for each when
// terabytes are deleted. When room is short, all have to be looked at again. mu is held.
func (c *cleaner) nextDead() *segment {
	s := c.s
	for len(c.dead) > 0 && !s.short.on && s.freeSegments() >= s.lowWater() {
		g := c.dead[0]
		if c.dead = c.dead[1:]; g.emptiable() && g.live < s.cheap() {
			return g
		}
	}
	c.dead = nil
	return nil
}

// pressing returns the emptiest segment if to empty it gains anything, or notes that
// nothing does. mu is held.
func (c *cleaner) pressing(emptiest *segment) *segment {
	s := c.s
	if emptiest.live < s.payload()/20*19 && c.futile < len(s.segs) {
		return emptiest
	}
	return c.noneWorth()
}

// noneWorth says so to those who wait for room. mu is held.
func (c *cleaner) noneWorth() *segment {
	s := c.s
	if s.freeSegments() <= dataFloor {
		c.stuck = true
		s.changed.Broadcast()
	}
	return nil
}

const (
	planned  = 8       // segments that are picked together, to be emptied in the order of their age
	worthMax = 4.0 / 5 // part of a segment that may be alive for it to be worth while without need
)

// worthiest returns the next of the segments that are worth most. Several are picked at a
// time and emptied from the oldest to the youngest, so that what is kept lies beside what
// is as old. mu is held.
func (c *cleaner) worthiest(full []*segment) *segment {
	s := c.s
	limit := int64(float64(s.payload()) * worthMax)
	for len(c.plan) > 0 {
		g := c.plan[0]
		c.plan = c.plan[1:]
		if slices.Contains(full, g) && g.live < limit {
			return g
		}
	}
	type worth struct {
		g     *segment
		value float64
	}
	var list []worth
	for _, g := range full {
		if g.live < limit {
			u := float64(g.live) / float64(s.payload())
			list = append(list, worth{g, (1 - u) / u * math.Sqrt(float64(s.lsn-g.born()))})
		}
	}
	slices.SortFunc(list, func(a, b worth) int { return cmp.Compare(b.value, a.value) })
	for _, w := range list[:min(planned, len(list))] {
		c.plan = append(c.plan, w.g)
	}
	slices.SortFunc(c.plan, func(a, b *segment) int { return cmp.Compare(a.born(), b.born()) })
	if len(c.plan) == 0 {
		return nil
	}
	g := c.plan[0]
	c.plan = c.plan[1:]
	return g
}

// born is about the LSN at which the contents of g were written, before any cleaning.
func (g *segment) born() uint64 {
	if g.inherited > 0 {
		return uint64(g.ages / float64(g.inherited))
	}
	return g.lsn
}

// inherit notes that n bytes of a segment go on living in g.
func (g *segment) inherit(from *segment, n uint32) {
	g.ages += float64(n) * float64(from.born())
	g.inherited += int64(n)
}
