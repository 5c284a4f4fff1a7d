package recode

import (
	"iter"
	"math/bits"
	"slices"

	"github.com/varvefs/varve/internal/data/stripe"
)

// partSet is a set of a stripe's parts: bit i for part i.
type partSet uint32

// firstParts returns the parts below n.
func firstParts(n int) partSet { return 1<<n - 1 }

func (s partSet) has(part int) bool { return s>>part&1 != 0 }

func (s partSet) count() int { return bits.OnesCount32(uint32(s)) }

// lowest returns the first n parts of s.
func (s partSet) lowest(n int) partSet {
	for s.count() > n {
		s &= firstParts(bits.Len32(uint32(s)) - 1)
	}
	return s
}

func (s partSet) all() iter.Seq[int] {
	return func(yield func(int) bool) {
		for rest := uint32(s); rest != 0 && yield(bits.TrailingZeros32(rest)); {
			rest &= rest - 1
		}
	}
}

// unitSet is a set of a chunk's stripe units, including those that pad its last row.
type unitSet [stripe.Units + stripe.MaxK]bool

// inRow returns a function that reports whether a row of a geometry has one of the units.
func (s *unitSet) inRow(g stripe.Geometry) func(row uint32) bool {
	return func(row uint32) bool { return slices.Contains(s[row*uint32(g.K):][:g.K], true) }
}

// rowsOf counts the rows of a full chunk.
func rowsOf(g stripe.Geometry) uint32 { return g.PartSize() / stripe.Unit }
