package state

import (
	"iter"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
)

// Sharers calls fn for the files that have a chunk besides the one that Chunk names, until it returns false: one
// that has it several times comes as often. fn must not change the state.
func (s *State) Sharers(id chunk.ID, fn func(ino inode.Ino, index uint32) bool) {
	slot := s.chunkOf(id)
	if slot == 0 || s.sharers.count == 0 {
		return
	}
	s.eachAlias(s.chunkFor(slot), func(a uint32) bool {
		owner := s.chunks.at(a).owner
		return fn(s.inodes.at(owner).number(owner), s.detailOf(a).index)
	})
}

// FilesWith yields each place of a file that has a chunk, or a stripe with that part, as FileChunks describes it. The
// state must not change meanwhile.
func FilesWith(s *State, id chunk.ID) iter.Seq2[inode.Ino, ChunkSlot] {
	return func(yield func(inode.Ino, ChunkSlot) bool) {
		t, more := StripesOf(s), true
		one := func(slot uint32) bool {
			more = more && yield(s.numberOf(s.chunks.at(slot).owner), s.slotInfo(slot))
			return more
		}
		all := func(slot uint32) bool {
			if one(slot) && s.sharers.count > 0 {
				s.eachAlias(slot, one)
			}
			return more
		}
		if slot := s.chunkOf(id); slot != 0 {
			all(slot)
		} else if _, first := t.partAt(id); first != 0 {
			for rec := range t.ring(first) {
				if !all(t.at(rec).chunk) {
					return
				}
			}
		}
	}
}

// LeasesFrom calls fn for the leased chunks among n places of the table of leases, from place at on, and tells where
// to go on; 0: that was the end. Between two calls the state may change: leases that begin meanwhile may be met or not.
func (s *State) LeasesFrom(at, n uint32, fn func(ChunkInfo)) (next uint32) {
	end := s.leases.n
	if n < end-min(at, end) {
		end = at + n
		next = end
	}
	for slot := max(at, 1); slot < end; slot++ {
		if c := s.leases.at(slot).chunk; c != 0 {
			fn(s.chunkInfo(c))
		}
	}
	return next
}
