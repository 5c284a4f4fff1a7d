package state

import "github.com/varvefs/varve/chunk"

// A truncation leaves the bytes that it cuts off a chunk on the chunkservers. These functions find them.
//
// INVARIANT: while a chunk keeps its number and version, CountedBytes does not rise. Only a writer makes bytes count
// again, and a file that comes to share a chunk takes its Valid from one that has it.

// IsCut reports whether a chunk with copies may have bytes that no file counts. It looks at one of the files only.
func IsCut(s *State, id chunk.ID) bool {
	slot := s.chunkOf(id)
	return slot != 0 && s.detailOf(slot).valid < chunk.Size && !StripesOf(s).bare(slot)
}

// CountedBytes returns the highest Valid that a chunk has in any file, or in one that a snapshot is still to make, and
// at how many files it had to look. That of a part, or of a chunk that does not exist, is chunk.Size.
func CountedBytes(s *State, id chunk.ID) (bytes uint32, files int) {
	slot := s.chunkOf(id)
	if slot == 0 {
		return chunk.Size, 0
	}
	StripesOf(s).eachUse(slot, func(valid, _ uint32) bool {
		bytes, files = max(bytes, valid), files+1
		return bytes < chunk.Size
	})
	return bytes, files
}

// CutFrom is State.ChunksFrom for the chunks of which IsCut holds.
func CutFrom(s *State, at, n uint32, fn func(chunk.ID)) (next uint32) {
	end := s.chunks.n
	if n < end-min(at, end) {
		end = at + n
		next = end
	}
	for slot := max(at, 1); slot < end; slot++ {
		if k := s.chunks.at(slot); k.detail != 0 && IsCut(s, k.number(slot)) {
			fn(k.number(slot))
		}
	}
	return next
}

// markCut is for a chunk of which fewer bytes may count than before. No snapshot has had one under its first lease.
func (t Snaps) markCut(slot uint32) {
	if t.Ever() && len(t.s.terms.list) > 0 && !t.s.slotInfo(slot).Fresh {
		t.s.mixGoals(slot)
	}
}

// MayCountCut reports whether a snapshot in a backup of the metadata may count bytes that were cut off a chunk. That ends
// with the chunk's number, unless its files have different classes: one mark stands for both.
func (t Snaps) MayCountCut(id chunk.ID) bool {
	return t.Ever() && IsCut(t.s, id) && t.s.chunks.at(uint32(id)).uses&mixedGoals != 0
}
