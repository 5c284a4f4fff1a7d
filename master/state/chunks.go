package state

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
)

// maxIndex is the highest number that a chunk can have in its file.
const maxIndex = inode.SizeMax/chunk.Size - 1

// chunkOf finds the slot of a chunk of a file, 0: it does not exist.
func (s *State) chunkOf(id chunk.ID) uint32 {
	slot := uint32(id)
	if slot == 0 || slot >= s.chunks.n {
		return 0
	}
	k := s.chunks.at(slot)
	if k.used() != uint32(id>>32) || k.owner == 0 || StripesOf(s).isPart(slot) || s.aliasOf(slot) != 0 {
		return 0
	}
	return slot
}

// slotInfo tells all about a chunk that exists.
func (s *State) slotInfo(slot uint32) ChunkSlot {
	of, d := s.chunkFor(slot), s.detailOf(slot)
	version := chunk.Version(s.versionOf(of))
	info := ChunkSlot{
		Index: d.index, ID: s.chunks.at(of).number(of), Version: version, Min: version, Valid: d.valid, Shared: s.shares(slot),
	}
	if d.lease != 0 {
		l := s.leases.at(d.lease)
		info.Min, info.Fresh, info.Lease = chunk.Version(l.min), l.fresh, l.session
	}
	if rec := StripesOf(s).find(of); rec != 0 {
		info.Coded, info.Bare = true, s.stripes.recs.at(rec).bare()
	}
	return info
}

// newLeasedChunk makes a chunk of a file under a lease of session.
func (s *State) newLeasedChunk(owner, index uint32, session uint64) uint32 {
	SnapsOf(s).keepHole(owner, index)
	slot := s.chunks.alloc()
	k := s.chunks.mut(slot)
	*k = chunkRec{uses: max(k.uses, s.head.floor), owner: owner}
	s.setDetail(slot, detailRec{index: index, version: 1, valid: chunk.Size})
	s.head.chunks++
	s.lease(slot, session, 1, true)
	t := s.chunkTree(s.inodes.at(owner))
	s.nodes.insert(&t, uint64(index), slot)
	s.setChunkTree(owner, t)
	return slot
}

// detailAt is the detailRec of a chunk, 0: it has none.
func (s *State) detailAt(slot uint32) uint32 {
	if at := s.chunks.at(slot).detail; at&onlyAlias == 0 {
		return at
	}
	return 0
}

// detailOf gives what a chunk has that most do not. An alias has version 0.
func (s *State) detailOf(slot uint32) detailRec {
	switch at := s.chunks.at(slot).detail; {
	case at == 0:
		return simple
	case at&onlyAlias != 0:
		return detailRec{valid: chunk.Size}
	default:
		d := *s.details.at(at)
		if d.version == 0 {
			d.lease = 0
		}
		return d
	}
}

// setDetail changes it. Chunks without anything of it have no record.
func (s *State) setDetail(slot uint32, d detailRec) {
	at, plain, without := s.detailAt(slot), simple, uint32(0)
	_, partly := s.filledOf(slot)
	if alias := s.aliasOf(slot); alias != 0 {
		d.version, d.lease = 0, alias
		plain, without = detailRec{valid: chunk.Size, lease: alias}, alias|onlyAlias
	}
	switch {
	case d == plain && at != 0 && !partly:
		s.details.release(at, detailRec{})
		s.chunks.mut(slot).detail = without
		return
	case d == plain && at == 0:
		return
	case at == 0:
		at = s.details.alloc()
		s.chunks.mut(slot).detail = at
	}
	*s.details.mut(at) = d
}

// leaseOf gives the lease of a chunk, 0: none.
func (s *State) leaseOf(slot uint32) uint32 { return s.detailOf(slot).lease }

// versionOf and setVersion are about a chunk's version.
func (s *State) versionOf(slot uint32) uint32 { return s.detailOf(slot).version }

func (s *State) setVersion(slot, version uint32) {
	d := s.detailOf(slot)
	d.version = version
	s.setDetail(slot, d)
}

// setValid says how many bytes of a chunk count.
func (s *State) setValid(slot, valid uint32) {
	d := s.detailOf(slot)
	d.valid = valid
	s.setDetail(slot, d)
}

// lease opens a lease on a chunk that has none.
func (s *State) lease(slot uint32, session uint64, low uint32, fresh bool) {
	TermsOf(s).grant()
	l := s.leases.alloc()
	*s.leases.mut(l) = leaseRec{session: session, chunk: slot, min: low, fresh: fresh}
	s.indexLease(&s.leased, l)
	d := s.detailOf(slot)
	d.lease = l
	s.setDetail(slot, d)
}

// unlease ends the lease of a chunk.
func (s *State) unlease(slot uint32) {
	d := s.detailOf(slot)
	s.unindexLease(d.lease)
	s.leases.release(d.lease, leaseRec{})
	d.lease = 0
	s.setDetail(slot, d)
}

// leaseBy tells whether session has leased a chunk.
func (s *State) leaseBy(slot uint32, session uint64) bool {
	l := s.leaseOf(slot)
	return l != 0 && s.leases.at(l).session == session
}

// freeChunk frees a chunk that its file no longer names, unless others have it.
func (s *State) freeChunk(slot uint32, r *Result) {
	if s.release(slot, r) {
		return
	}
	s.head.chunks--
	at := s.lookAt(slot)
	file := s.inodes.at(at.owner) // setSize has counted what lies behind its end
	r.Effects.freeData(file.goal, uint64(min(within(file.size, at.index), at.pages*pageBytes)))
	StripesOf(s).freeCopies(slot, r)
	StripesOf(s).drop(slot, r)
	if lease := s.leaseOf(slot); lease != 0 {
		s.unindexLease(lease)
		s.leases.release(lease, leaseRec{})
	}
	s.setFilled(slot, chunkPages)
	s.setDetail(slot, simple)
	s.freeChunkSlot(slot)
}

// freeChunkSlot gives a slot back that says nothing any more.
func (s *State) freeChunkSlot(slot uint32) {
	uses := s.chunks.at(slot).used()
	if uses == maxUses {
		*s.chunks.mut(slot) = chunkRec{uses: uses}
		return
	}
	s.chunks.release(slot, chunkRec{uses: uses + 1})
}

// freeOne takes one chunk from its file and frees it.
func (s *State) freeOne(slot uint32, r *Result) {
	SnapsOf(s).keepChunk(slot)
	owner := s.chunks.at(slot).owner
	t := s.chunkTree(s.inodes.at(owner))
	s.nodes.remove(&t, uint64(s.detailOf(slot).index))
	s.setChunkTree(owner, t)
	s.freeChunk(slot, r)
}

// freeChunksFrom frees the chunks of a file from an index on.
func (s *State) freeChunksFrom(owner uint32, first uint64, r *Result) {
	t := s.chunkTree(s.inodes.at(owner))
	if t.count == 0 {
		return
	}
	var victims []uint32
	s.nodes.ascend(&t, first, maxIndex, func(_ uint64, slot uint32) bool {
		victims = append(victims, slot)
		return true
	})
	for _, slot := range victims {
		SnapsOf(s).keepChunk(slot)
	}
	if first == 0 {
		s.nodes.freeSubtree(t.root, t.height)
		t = tree{}
	}
	for _, slot := range victims {
		if first > 0 {
			s.nodes.remove(&t, uint64(s.detailOf(slot).index))
		}
	}
	s.setChunkTree(owner, t)
	s.freeChunks(victims, r)
}

// freeChunks frees chunks that are in no file's tree any more. The aliases go first: what an alias leads to passes to
// another one, which must be in a tree.
func (s *State) freeChunks(list []uint32, r *Result) {
	for _, aliases := range []bool{true, false} {
		for i, slot := range list {
			if slot != 0 && (!aliases || s.aliasOf(slot) != 0) {
				s.freeChunk(slot, r)
				list[i] = 0
			}
		}
	}
}

// beyond is the first chunk index that lies wholly behind the end of a file.
func beyond(size uint64) uint64 { return (size + chunk.Size - 1) / chunk.Size }

// clip notes that nothing behind the end of the file counts in its last chunk.
func (s *State) clip(owner uint32, size uint64) {
	tail := uint32(size % chunk.Size)
	if tail == 0 {
		return
	}
	t := s.chunkTree(s.inodes.at(owner))
	if slot := s.nodes.get(&t, size/chunk.Size); slot != 0 && s.detailOf(slot).valid > tail {
		SnapsOf(s).keepChunk(slot)
		s.setValid(slot, tail)
		SnapsOf(s).markCut(s.chunkFor(slot))
		StripesOf(s).clipped(s.chunkFor(slot), tail)
	}
}

// leasedAt says whether the chunk in which the byte at off lies is under a lease.
func (s *State) leasedAt(owner uint32, off uint64) bool {
	t := s.chunkTree(s.inodes.at(owner))
	slot := s.nodes.get(&t, off/chunk.Size)
	return slot != 0 && s.leaseOf(slot) != 0
}

// setSize writes a file's size; chunks and tallies are the caller's.
func (s *State) setSize(slot uint32, size uint64) {
	n := s.edit(slot)
	if size < n.size {
		s.scratch.Effects.freeData(n.goal, min(n.size-size, s.blocks(slot)*statBlock))
	}
	s.head.length += size - n.size
	n.size = size
}
