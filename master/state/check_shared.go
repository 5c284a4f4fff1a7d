package state

import "fmt"

// aliases walks the index of aliases: each slot in it is an alias of a chunk that is none.
func (c *refs) aliases() {
	s, steps := c.s, uint32(0)
	x := &s.sharers
	for b := uint32(0); b < x.buckets && c.err == nil; b++ {
		prev := uint32(0)
		for i := x.heads.read(b >> pageShift)[b&pageMask]; i != 0 && c.err == nil; {
			c.in(i, s.chunks.n, true, "alias in bucket", b)
			if steps++; steps > x.count {
				c.fail("the index of aliases has more than its %d records", x.count)
			}
			if c.err == nil {
				c.fileChunk(i)
			}
			if c.err != nil {
				return
			}
			rec := s.aliasOf(i)
			if c.in(rec, s.aliases.n, true, "alias of chunk", i); c.err != nil {
				return
			}
			a := s.aliases.at(rec)
			if c.in(a.chunk, s.chunks.n, true, "chunk of alias", i); c.err == nil {
				c.fileChunk(a.chunk)
			}
			if c.err == nil && (s.aliasOf(a.chunk) != 0 || s.chunks.at(a.chunk).owner == 0 || s.chunks.at(i).owner == 0 || a.prev != prev) {
				c.fail("alias %d leads to chunk %d, and follows %d, not %d", i, a.chunk, a.prev, prev)
			}
			prev, i = i, a.next
		}
	}
	if c.err == nil && steps != s.aliases.live() {
		c.fail("%d aliases, %d in their index", s.aliases.live(), steps)
	}
}

// aliases checks that each alias is found by its chunk, which nobody writes, and that mixed goals are noted.
func (c *checker) aliases() error {
	s, found := c.s, uint32(0)
	for slot := uint32(1); slot < s.chunks.n; slot++ {
		k := s.chunks.at(slot)
		if k.owner == 0 || StripesOf(s).isPart(slot) || s.aliasOf(slot) != 0 {
			continue
		}
		goal, mixed := s.inodes.at(k.owner).goal, false
		aliases := uint32(0)
		s.eachAlias(slot, func(a uint32) bool {
			aliases++
			mixed = mixed || s.inodes.at(s.chunks.at(a).owner).goal != goal
			return true
		})
		found += aliases
		switch noted := k.uses&mixedGoals != 0; {
		case aliases > 0 && s.leaseOf(slot) != 0:
			return fmt.Errorf("chunk %s is shared and under a lease", k.number(slot))
		case mixed && !noted || noted && aliases == 0 && len(s.terms.list) == 0:
			return fmt.Errorf("chunk %s: mixed goals are %v, noted %v", k.number(slot), mixed, noted)
		}
	}
	if found != s.aliases.live() {
		return fmt.Errorf("%d aliases, %d of them lead to a chunk", s.aliases.live(), found)
	}
	return nil
}
