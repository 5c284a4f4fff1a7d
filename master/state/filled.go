package state

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
)

// How much of a chunk has bytes. Most chunks have them as far as their file reaches; of
// the others the mounts that wrote them tell how many pages are filled.

const (
	statBlock  = 512 // the unit of stat(2)
	pageBytes  = 4096
	chunkPages = chunk.Size / pageBytes
)

// filledOf is the number of filled pages of a chunk; false: all, as far as the file reaches.
func (s *State) filledOf(slot uint32) (pages uint32, partly bool) {
	at := s.detailAt(slot)
	if at == 0 || at >= s.filled.n {
		return 0, false
	}
	v := s.filled.read(at >> pageShift)[at&pageMask]
	return v - 1, v != 0
}

// setFilled notes how many pages of a chunk are filled; chunkPages: all, as far as the file reaches.
func (s *State) setFilled(slot, pages uint32) {
	owner := s.chunks.at(slot).owner
	if was, partly := s.filledOf(slot); partly {
		if s.missing[owner] -= uint64(chunkPages - was); s.missing[owner] == 0 {
			delete(s.missing, owner)
		}
		at := s.detailAt(slot)
		s.filled.write(at >> pageShift)[at&pageMask] = 0
	}
	if pages >= chunkPages {
		s.setDetail(slot, s.detailOf(slot)) // which may say nothing now
		return
	}
	at := s.detailAt(slot)
	if at == 0 {
		d, alias := s.detailOf(slot), s.aliasOf(slot)
		d.lease = alias // what has no detailRec has no lease
		at = s.details.alloc()
		*s.details.mut(at) = d
		s.chunks.mut(slot).detail = at
	}
	for s.filled.n <= at {
		s.filled.push(0)
	}
	s.filled.write(at >> pageShift)[at&pageMask] = pages + 1
	s.missing[owner] += uint64(chunkPages - pages)
}

// sumMissing makes the sums of what chunks are short of anew.
func (s *State) sumMissing() map[uint32]uint64 {
	sums := map[uint32]uint64{}
	for slot := uint32(1); slot < s.chunks.n && s.filled.n > 0; slot++ {
		if StripesOf(s).isPart(slot) {
			continue
		}
		if pages, partly := s.filledOf(slot); partly {
			sums[s.chunks.at(slot).owner] += uint64(chunkPages - pages)
		}
	}
	return sums
}

// loadHoles adds the holes of files to the tallies that an image has.
func (s *State) loadHoles() error {
	for slot := range s.missing {
		w := weight{holes: s.weigh(slot).holes}
		dir := s.above(slot)
		if !hasTop(s, dir) {
			return fmt.Errorf("inode slot %d is not below a tree of directories", slot)
		}
		if w.holes > 0 {
			s.lift(dir, s.inodes.at(slot).goal, &w)
		}
	}
	return nil
}

// hasTop reports whether the way up from a directory of an image leads through directories only, and ends.
func hasTop(s *State, dir uint32) bool {
	for steps := s.inodes.n; dir != 0; dir, steps = s.above(dir), steps-1 {
		if steps == 0 || s.inodes.at(dir).kind() != inode.Dir {
			return false
		}
	}
	return true
}

// blocks is what stat(2) shows of a file: 512-byte units that have bytes.
func (s *State) blocks(slot uint32) uint64 {
	const unit = statBlock
	n := s.inodes.at(slot)
	stored, missing := s.stored(n), s.missing[slot]
	if missing == 0 || stored == 0 {
		return (stored + unit - 1) / unit
	}
	end := uint64(0) // units in the last chunk, of which missing speaks as if it were whole
	last := (n.size - 1) / chunk.Size
	t := s.chunkTree(n)
	s.nodes.ascend(&t, last+1, ^uint64(0), func(_ uint64, c uint32) bool { // stored has none of these
		if pages, partly := s.filledOf(c); partly {
			missing -= uint64(chunkPages - pages)
		}
		return true
	})
	if c := s.nodes.get(&t, last); c != 0 {
		tail := n.size - last*chunk.Size
		stored -= tail
		end = (tail + unit - 1) / unit
		if pages, partly := s.filledOf(c); partly {
			missing -= uint64(chunkPages - pages)
			end = min(end, uint64(pages)*pageBytes/unit)
		}
	}
	whole := stored / unit
	return whole - min(whole, missing*pageBytes/unit) + end
}
