package segment

import "slices"

// freePool holds the free segments. Those at hand may be opened at any time; spare ones only after the superblock has
// said so (spare.go). Each list is taken from its end. Guarded by Store.mu.
type freePool struct {
	written []*segment // at hand, and written before
	blank   []*segment // at hand, and never written or trimmed since
	spare   []*segment

	lent       int  // taken out for I/O that leaves them free; they count as at hand
	announcing int  // spare ones on their way to hand
	hollow     int  // whose space is the host's
	trimmedTo  int  // the spare ones before this need no trim
	noTrim     bool // the disk cannot be trimmed
}

// atHand is how many segments can be opened at once.
func (p *freePool) atHand() int { return len(p.written) + len(p.blank) + p.lent }

// len is the number of all.
func (p *freePool) len() int { return p.atHand() + len(p.spare) + p.announcing }

// listOf returns where a segment at hand belongs.
func (p *freePool) listOf(g *segment) *[]*segment {
	if g.state == segBlank || g.trimmed {
		return &p.blank
	}
	return &p.written
}

// put brings a free segment to hand, as the next of its kind.
func (p *freePool) put(g *segment) { *p.listOf(g) = append(*p.listOf(g), g) }

// putLast brings free segments to hand, to be taken in their order after all others.
func (p *freePool) putLast(list []*segment) {
	for _, g := range list {
		*p.listOf(g) = slices.Insert(*p.listOf(g), 0, g)
	}
}

// putSpare adds free segments to the spare ones.
func (p *freePool) putSpare(list ...*segment) {
	for _, g := range list {
		g.spare = true
	}
	p.spare = append(p.spare, list...)
}

// pick takes a segment to write to: one that was written before for what is synced frame by frame, a new one for a
// stream. nil: all are lent.
func (p *freePool) pick(stream bool) *segment {
	lists := [...]*[]*segment{&p.written, &p.blank}
	if stream {
		slices.Reverse(lists[:])
	}
	for _, l := range lists {
		if n := len(*l); n > 0 {
			g := (*l)[n-1]
			if *l, g.trimmed = (*l)[:n-1], false; g.hollow {
				g.hollow, p.hollow = false, p.hollow-1
			}
			return g
		}
	}
	return nil
}

// lend takes the segment at a place of a list out, so that no head opens it during I/O.
func (p *freePool) lend(list *[]*segment, i int) *segment {
	g := (*list)[i]
	*list, g.state = slices.Delete(*list, i, i+1), segPrepare
	p.lent++
	return g
}

// giveBack ends a loan. The segment goes to a place of a list, or as near to it as there is; nil: to none.
func (p *freePool) giveBack(g *segment, state segState, list *[]*segment, i int) {
	p.lent--
	if g.state, g.spare = state, list == &p.spare; list != nil {
		*list = slices.Insert(*list, min(i, len(*list)), g)
	}
}

// setAside makes spare ones of the segments at hand beyond so many of each kind.
func (p *freePool) setAside(most int) {
	for _, list := range []*[]*segment{&p.blank, &p.written} {
		if n := len(*list) - most; n > 0 {
			p.putSpare((*list)[:n]...)
			*list = slices.Clone((*list)[n:])
		}
	}
}

// takeSpare takes so many spare segments at most, the next to be written first. They count as announcing.
func (p *freePool) takeSpare(most int) []*segment {
	rest := max(0, len(p.spare)-most)
	list := slices.Clone(p.spare[rest:])
	slices.Reverse(list)
	for _, g := range list {
		g.spare = false
	}
	p.spare, p.announcing, p.trimmedTo = p.spare[:rest], len(list), min(p.trimmedTo, rest)
	return list
}

// announced brings what takeSpare has returned to hand, or makes it spare again.
func (p *freePool) announced(list []*segment, ok bool) {
	if p.announcing = 0; ok {
		p.putLast(list)
	} else {
		p.putSpare(list...)
	}
}
