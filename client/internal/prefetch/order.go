package prefetch

import (
	"cmp"
	"slices"
)

// order is how a program goes through a directory. Of several that fit equally well, the first counts.
type order uint8

const (
	asListed order = iota // the youngest name first
	byNumber              // of the inode, as cp does. Numbers are reused, and each mount has its own ranges
	reversed              // as the files were made
	byName
	anyOrder // none of these
)

// votes say how well each order has explained the last steps of a program.
type votes [anyOrder]int8

const (
	votesMost    = 8
	votesKnown   = 3 // from which on an order counts
	votesAgainst = 3 // for a step that does not fit; more than for one that does, so that chance gives none
)

// cast counts a step between the entries with two indexes.
func (v *votes) cast(d *dir, from, to int) {
	for o := range anyOrder {
		if d.compare(o, from, to) < 0 {
			v[o] = min(v[o]+1, votesMost)
		} else {
			v[o] = max(v[o]-votesAgainst, 0)
		}
	}
}

func (v *votes) order() order {
	if best := slices.Max(v[:]); best >= votesKnown {
		return order(slices.Index(v[:], best))
	}
	return anyOrder
}

// compare orders the entries with two indexes.
func (d *dir) compare(o order, a, b int) int {
	switch o {
	case byNumber:
		return cmp.Compare(d.entries[a].ino, d.entries[b].ino)
	case reversed:
		return b - a
	case byName:
		return cmp.Compare(d.entries[a].name, d.entries[b].name)
	}
	return a - b
}

// sorted has the first entries of a directory by name or by number. The others follow as they have arrived.
type sorted struct {
	index    []int32 // by position
	position []int32 // by index
}

// sort sorts anew when the listing has doubled, or has ended, so that a growing one is not sorted for each page.
func (d *dir) sort(o order) *sorted {
	s, n := &d.byName, len(d.entries)
	if o == byNumber {
		s = &d.byNumber
	}
	if n == len(s.index) || n < 2*len(s.index) && !d.whole {
		return s
	}
	s.index, s.position = make([]int32, n), make([]int32, n)
	for i := range s.index {
		s.index[i] = int32(i)
	}
	slices.SortFunc(s.index, func(a, b int32) int { return d.compare(o, int(a), int(b)) })
	for position, i := range s.index {
		s.position[i] = int32(position)
	}
	return s
}

// position is where the entry with an index comes in an order. The beginning, -1, stays.
func (d *dir) position(o order, index int) int {
	switch {
	case index < 0:
	case o == reversed:
		return len(d.entries) - 1 - index
	case o == byName, o == byNumber:
		if s := d.sort(o); index < len(s.position) {
			return int(s.position[index])
		}
	}
	return index
}

// at returns the entry at a position in an order.
func (d *dir) at(o order, position int) *entry {
	switch o {
	case reversed:
		position = len(d.entries) - 1 - position
	case byName, byNumber:
		if s := d.sort(o); position < len(s.index) {
			position = int(s.index[position])
		}
	}
	return &d.entries[position]
}
