package class

import "math/bits"

// Terms is a set of the terms of a rule: bit i stands for copy i.
type Terms uint16

// firstTerms returns the set of the terms 0 to n-1.
func firstTerms(n int) Terms { return 1<<n - 1 }

// Has reports whether term i is in the set.
func (t Terms) Has(i int) bool { return t>>i&1 != 0 }

// Len returns the number of terms in the set.
func (t Terms) Len() int { return bits.OnesCount16(uint16(t)) }

func (t Terms) first() int { return bits.TrailingZeros16(uint16(t)) }

// Matching assigns the copies of a chunk to the terms of a rule, as many as is possible: a maximum bipartite matching
// that grows by augmenting paths. It is a small value and allocates nothing; assign it to try something out.
type Matching struct {
	all, taken Terms
	added      int32             // calls of Add
	holders    [MaxCopies]holder // of the terms that are taken
}

// holder is the copy that serves a term.
type holder struct {
	fits  Terms
	index int32
}

// NewMatching returns the empty matching for a rule with the given number of copies.
func NewMatching(copies int) Matching { return Matching{all: firstTerms(min(copies, MaxCopies))} }

// Add offers a copy that may serve the given terms, and reports whether the matching has grown. Earlier copies may get
// other terms by this, but none loses its place: so add first those that should stay.
func (m *Matching) Add(fits Terms) bool {
	var seen Terms
	m.added++
	return m.augment(holder{fits & m.all, m.added - 1}, &seen)
}

// augment finds a term for h: an open one, or one whose holder can move on.
func (m *Matching) augment(h holder, seen *Terms) bool {
	if open := h.fits &^ m.taken; open != 0 {
		m.holders[open.first()] = h
		m.taken |= 1 << open.first()
		return true
	}
	for h.fits&^*seen != 0 {
		term := (h.fits &^ *seen).first()
		*seen |= 1 << term
		if m.augment(m.holders[term], seen) {
			m.holders[term] = h
			return true
		}
	}
	return false
}

// Size returns how many terms have a copy.
func (m *Matching) Size() int { return m.taken.Len() }

// Full reports whether every term has a copy.
func (m *Matching) Full() bool { return m.taken == m.all }

// Open returns the terms without a copy.
func (m *Matching) Open() Terms { return m.all &^ m.taken }

// Wanted returns the terms through which a further copy could enlarge the matching: the open terms, and those whose
// holders could move on to a wanted term.
func (m *Matching) Wanted() Terms {
	wanted := m.Open()
	for before := Terms(0); before != wanted; {
		before = wanted
		for rest := m.taken &^ wanted; rest != 0; rest &= rest - 1 {
			if m.holders[rest.first()].fits&wanted != 0 {
				wanted |= 1 << rest.first()
			}
		}
	}
	return wanted
}

// Holder returns which call of Add, counted from 0, has offered the copy that serves the term; -1 if it is open.
func (m *Matching) Holder(term int) int {
	if !m.taken.Has(term) {
		return -1
	}
	return int(m.holders[term].index)
}
