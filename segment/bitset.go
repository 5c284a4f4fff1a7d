package segment

import (
	"iter"
	"math/bits"
	"slices"
)

// bitset is a set of small numbers. The zero bitset is empty.
type bitset struct {
	words []uint64
	len   int
}

func (b *bitset) has(n uint32) bool { return int(n/64) < len(b.words) && b.words[n/64]>>(n%64)&1 != 0 }

func (b *bitset) clone() bitset { return bitset{slices.Clone(b.words), b.len} }

// add adds n, and tells whether it is new.
func (b *bitset) add(n uint32) bool {
	if b.has(n) {
		return false
	}
	if more := int(n/64) + 1 - len(b.words); more > 0 {
		b.words = append(b.words, make([]uint64, more)...)
	}
	b.words[n/64] |= 1 << (n % 64)
	b.len++
	return true
}

// remove removes n, and tells whether it was there.
func (b *bitset) remove(n uint32) bool {
	if !b.has(n) {
		return false
	}
	b.words[n/64] &^= 1 << (n % 64)
	b.len--
	return true
}

// next returns the lowest member that is not below from.
func (b *bitset) next(from uint32) (uint32, bool) {
	for i, mask := int(from/64), ^uint64(0)<<(from%64); i < len(b.words); i, mask = i+1, ^uint64(0) {
		if w := b.words[i] & mask; w != 0 {
			return uint32(i*64 + bits.TrailingZeros64(w)), true
		}
	}
	return 0, false
}

// all yields the members in order. The set may change meanwhile.
func (b *bitset) all() iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		for n, ok := b.next(0); ok && yield(n); n, ok = b.next(n + 1) {
		}
	}
}
