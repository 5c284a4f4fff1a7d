package prefetch

import (
	"cmp"
	"slices"
)

// order is how a program goes through a directory.
type order uint8

const (
	asListed order = iota // the youngest name first
	reversed              // as the files were made, which is also about the order of their inode numbers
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

// cast counts a step to an entry that is later in the listing or not, and has a higher name or not.
func (v *votes) cast(later, higher bool) {
	for o, fits := range [...]bool{asListed: later, reversed: !later, byName: higher} {
		if fits {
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

// nameOrder has the first entries of a directory sorted by name. The others follow as they have arrived.
type nameOrder struct {
	index    []int32 // by position
	position []int32 // by index
}

// sort renews the order when the listing has doubled, or has ended, so that a growing one is not sorted for each page.
func (d *dir) sort() {
	s, n := &d.byName, len(d.entries)
	if n == len(s.index) || n < 2*len(s.index) && !d.whole {
		return
	}
	s.index, s.position = make([]int32, n), make([]int32, n)
	for i := range s.index {
		s.index[i] = int32(i)
	}
	slices.SortFunc(s.index, func(a, b int32) int { return cmp.Compare(d.entries[a].name, d.entries[b].name) })
	for position, i := range s.index {
		s.position[i] = int32(position)
	}
}

// position is where the entry with an index comes in an order. The beginning, -1, stays.
func (d *dir) position(o order, index int) int {
	switch {
	case index < 0:
	case o == reversed:
		return len(d.entries) - 1 - index
	case o == byName:
		if d.sort(); index < len(d.byName.position) {
			return int(d.byName.position[index])
		}
	}
	return index
}

// at returns the entry at a position in an order.
func (d *dir) at(o order, position int) *entry {
	switch o {
	case reversed:
		position = len(d.entries) - 1 - position
	case byName:
		if d.sort(); position < len(d.byName.index) {
			position = int(d.byName.index[position])
		}
	}
	return &d.entries[position]
}
