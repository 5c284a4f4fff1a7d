package segment

import (
	"slices"
	"sync/atomic"
)

// filter is a Bloom filter of the chunks in a directory, with a word for each of its buckets. A chunkserver asks all its
// stores for a chunk, and those that lack it can say so without their locks: for 99 chunks of 100.
//
// Only the directory changes it. It grows with the buckets, and a word is computed anew when its bucket loses a record.
type filter struct {
	pages atomic.Pointer[[]*[filterPage]atomic.Uint32] // replaced, never changed
	words atomic.Uint32
}

const filterPage = 4096 // words

// bitsOf returns the bits of a hash in its bucket's word. They come from the end that chooses no bucket.
func bitsOf(hash uint64) uint32 { return 1<<(hash>>59) | 1<<(hash>>54&31) }

func (f *filter) word(bucket uint32) *atomic.Uint32 {
	return &(*f.pages.Load())[bucket/filterPage][bucket%filterPage]
}

// grow adds the word of a new bucket. The bucket from which its records have come must still have their bits.
func (f *filter) grow(bits uint32) {
	n := f.words.Load()
	if n%filterPage == 0 {
		var pages []*[filterPage]atomic.Uint32
		if n > 0 {
			pages = slices.Clip(*f.pages.Load())
		}
		f.pages.Store(new(append(pages, new([filterPage]atomic.Uint32))))
	}
	f.word(n).Store(bits)
	f.words.Store(n + 1)
}

// lacks reports whether the chunk with a hash is surely not in the directory. Any goroutine may call it.
func (f *filter) lacks(hash uint64) bool {
	n, bits := f.words.Load(), bitsOf(hash)
	return n == 0 || f.word(bucketOf(hash, int(n))).Load()&bits != bits && f.words.Load() == n
}
