package writeback

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// surveyMost is how many chunks of a file one Commit speaks of.
const surveyMost = 4096

// holes is what is known of the holes of a file.
type holes struct {
	maybe map[uint32]struct{} // chunks that may have some of which the master does not know
	found map[uint32]uint32   // filled pages of those, as of asked; for the Commit that is in work
	asked int64
	since int64 // when one was added last
}

// MayHole notes that the chunk with the byte at off may have holes.
func (f *File) MayHole(now int64, off uint64) {
	h := &f.holes
	if h.maybe == nil {
		h.maybe = make(map[uint32]struct{})
	}
	h.maybe[uint32(off/chunk.Size)] = struct{}{}
	h.since = now
	f.say(Queue)
}

// MayHoleAny says whether the master may not know of holes.
func (f *File) MayHoleAny() bool { return len(f.holes.maybe) > 0 }

// Resized forgets holes behind a new size.
func (f *File) Resized(size uint64) {
	maps.DeleteFunc(f.holes.maybe, func(index uint32, _ struct{}) bool { return uint64(index)*chunk.Size >= size })
}

// Survey returns the chunks of which the Commit for how, which is to come, can say how much is
// filled; tell Surveyed.
func (f *File) Survey(now int64, how How, closed bool) (list []uint32) {
	for _, index := range slices.Sorted(maps.Keys(f.holes.maybe)) {
		if w := f.Chunk(index); len(list) < surveyMost && (w == nil || w.Idle() && w.ends(now, how, closed)) {
			list = append(list, index)
		}
	}
	return list
}

// Surveyed takes how many pages of each chunk are filled, as of asked.
func (f *File) Surveyed(asked int64, list, pages []uint32) {
	f.holes.found, f.holes.asked = make(map[uint32]uint32, len(list)), asked
	for i, index := range list {
		f.holes.found[index] = pages[i]
	}
}

// awaitsSurvey says whether a lease stays for the next Commit, since it came to its end while other chunks were surveyed.
// Under a shared W nobody would count the holes afterwards.
func (f *File) awaitsSurvey(w *Chunk, how How) bool {
	_, maybe := f.holes.maybe[w.index]
	_, found := f.holes.found[w.index]
	return maybe && !found && how != CommitAll
}

// tellHoles gives what a Commit says of the holes that were found, and takes it for told.
func (f *File) tellHoles() (list []wire.PageCount) {
	h := &f.holes
	for _, index := range slices.Sorted(maps.Keys(h.found)) {
		if w := f.Chunk(index); w != nil && w.used >= h.asked {
			continue // it was written since
		}
		if _, ok := h.maybe[index]; ok {
			list = append(list, wire.PageCount{Index: index, Pages: h.found[index]})
			delete(h.maybe, index)
		}
	}
	return list
}
