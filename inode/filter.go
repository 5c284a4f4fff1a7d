package inode

import "math/bits"

// Filter is a blocked Bloom filter of inode numbers. A number sets four bits of one word. Its hash is the finalizer of
// SplitMix64: the hash times the length, divided by 2^64, chooses the word, and its lowest four groups of six bits choose
// the bits. An empty Filter has no number.
type Filter []uint64

const (
	// MaxFilter is the most words of a Filter.
	MaxFilter = 1 << 16

	perWord = 4 // numbers; about 1 of 200 other numbers then finds its bits set
)

// NewFilter makes a filter for so many numbers. It has at least one word.
func NewFilter(numbers int) Filter { return make(Filter, min(numbers/perWord+1, MaxFilter)) }

// FullFilter makes a filter that has every number.
func FullFilter() Filter { return Filter{^uint64(0)} }

// Add enters a number.
func (f Filter) Add(ino Ino) {
	word, mask := f.place(ino)
	f[word] |= mask
}

// Has reports whether a number may have been added.
func (f Filter) Has(ino Ino) bool {
	word, mask := f.place(ino)
	return len(f) > 0 && f[word]&mask == mask
}

// Capacity is how many numbers the filter was made for.
func (f Filter) Capacity() int { return len(f) * perWord }

func (f Filter) place(ino Ino) (word, mask uint64) {
	h := uint64(ino)
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	h ^= h >> 31
	word, _ = bits.Mul64(h, uint64(len(f)))
	return word, 1<<(h&63) | 1<<(h>>6&63) | 1<<(h>>12&63) | 1<<(h>>18&63)
}
