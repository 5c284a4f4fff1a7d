package data

import (
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/test/sim/seed"
)

// Disasters of space. What is left of them awaitRest finds.

// truncateFiles cuts most of each file off, also of those that share a chunk.
func (s *site) truncateFiles() {
	s.newFile(s.anyClass(anyForm), 32)
	if s.One(2) {
		s.awaitSafe()
	}
	for _, r := range s.ledger {
		if !s.One(4) {
			s.truncate(r, 1+s.Rng.IntN(min(len(r.data), 2*pageSize)))
		}
	}
}

// moveSnapshots replaces a chunkserver that has many versions of a chunk, by repair or by a drain.
func (s *site) moveSnapshots() {
	r := s.newFile(s.anyClass(isPlain), 16)
	for range 2 + s.Rng.IntN(4) {
		s.snapshot(r)
		s.must("write", s.write(r, s.Rng.IntN(r.blocks()), 1))
	}
	s.awaitSafe()
	at := s.stored(r)
	gone := s.someOf(at.copies, 1)
	if s.One(2) {
		s.writeOff(gone, true)
		return
	}
	s.replace(s.members(gone)[0])
	s.drain(s.members(gone)[0])
}

const (
	smallDisk = 17 * 512 << 10 // a store gives 3 MB of that to data, and has room for two parts to reclaim space
	rowBlocks = 2 * stripe.Unit / pageSize
)

// smallCode is that of runs with small disks.
var smallCode = safety{code: stripe.Geometry{K: 2, M: 1}}

// percentUsed is about the fullest disk.
func (s *site) percentUsed() (most uint64) {
	for _, h := range s.members(s.running()) {
		space := h.run.store.Space()
		most = max(most, 100*space.Used/space.Total)
	}
	return most
}

// fill makes files until a disk is so full, or a write is refused.
func (s *site) fill(c safety, percent uint64) {
	for s.percentUsed() < percent {
		r := s.emptyFile(c)
		r.base = 0
		if s.write(r, 0, rowBlocks) != nil {
			r.lost = true
			return
		}
	}
}

// fillWithOverlays overwrites the coded files of a cluster that is half full, faster than they are folded.
func (s *site) fillWithOverlays() {
	s.fill(smallCode, 55)
	s.awaitSafe()
	s.fill(smallCode, 55)
	s.awaitSafe()
	for _, r := range s.ledger {
		if s.write(r, 1, r.blocks()-1) != nil {
			r.lost = true
			break
		}
	}
}

// fillAndTruncate fills the disks with coded files, and then cuts most of them off. A file that has copies stays long
// enough to be coded: repair would want room for a whole chunk, which is more than these disks have.
func (s *site) fillAndTruncate() {
	s.fill(smallCode, 70)
	s.awaitSafe()
	s.fill(smallCode, 100)
	for _, r := range s.ledger {
		if r.vague {
			continue
		}
		size := 1 + s.Rng.IntN(4*pageSize)
		if !s.stored(r).Coded {
			s.markIf(size < int(s.plan.shortest), fullWithCopies)
			size = max(size, int(s.plan.shortest))
		}
		s.truncate(r, size)
	}
}

// codeForSpace gives files with two copies a code, in order to gain space. A chunkserver restarts meanwhile.
func (s *site) codeForSpace() {
	s.fill(safety{copies: 2}, 65)
	for _, r := range s.ledger {
		s.setClass(r, smallCode)
	}
	h := s.anyServer()
	s.pause()
	h.end(sim.Newest)
	s.Sleep(s.Between(0, 5000*seed.Ms))
	h.start()
}
