package state

import (
	"fmt"

	"github.com/varvefs/varve/inode"
)

// An inode with many names or large extended attributes counts in quotas as several, so that a limit of inodes bounds
// the master's memory. These extra inodes are not in images, and no op depends on them.
//
// INVARIANT: State.extraInodes has Footprint.ExtraInodes of each inode for which that is not 0.

// FootprintOf returns that of an inode; the zero value if it does not exist.
func FootprintOf(s *State, ino inode.Ino) inode.Footprint {
	if slot := s.slotOf(ino); slot != 0 {
		return footprint(s, slot)
	}
	return inode.Footprint{}
}

func footprint(s *State, slot uint32) (f inode.Footprint) {
	if n := s.inodes.at(slot); n.kind() != inode.Dir && SnapsOf(s).versionIn(slot) == 0 {
		f.Links = int(s.traitsOf(n).nlink)
	}
	s.xattrsOf(slot, func(x uint32, name []byte) bool {
		f.Xattrs++
		f.XattrBytes += inode.XattrSize(len(name), int(s.xattrs.at(x).size))
		return true
	})
	return f
}

// ExtraInodesBelow sums up the extra inodes of all that is below a directory.
func ExtraInodesBelow(s *State, dir inode.Ino) (sum uint64) {
	if slot, isDir := s.dirOf(dir); isDir {
		for t := s.dirs.at(s.inodes.at(slot).ext).tally; t != 0; t = s.tallies.at(t).next {
			sum += s.tallies.at(t).extra
		}
	}
	return sum
}

// recount follows a change of an inode's links or extended attributes.
func recount(s *State, slot uint32) {
	was, is := s.extraInodes[slot], footprint(s, slot).ExtraInodes()
	if is == was {
		return
	}
	if s.extraInodes[slot] = is; is == 0 {
		delete(s.extraInodes, slot)
	}
	change := weight{extra: is - was} // modulo 2^64, like the sums
	s.lift(s.above(slot), s.inodes.at(slot).goal, &change)
	if s.owned(slot) {
		s.counts(slot, &change, true)
	}
}

// countExtraInodes makes State.extraInodes anew.
func countExtraInodes(s *State) map[uint32]uint64 {
	all := map[uint32]uint64{}
	for slot := uint32(1); slot < s.inodes.n; slot++ {
		if n := s.inodes.at(slot); n.mode == 0 || n.flags&(inode.HasXattr|manyNames) == 0 {
			continue
		}
		if extra := footprint(s, slot).ExtraInodes(); extra > 0 {
			all[slot] = extra
		}
	}
	return all
}

// loadExtraInodes adds the extra inodes to the tallies that an image has.
func loadExtraInodes(s *State) error {
	s.extraInodes = countExtraInodes(s)
	for slot, extra := range s.extraInodes {
		if !hasTop(s, s.above(slot)) {
			return fmt.Errorf("inode slot %d is not below a tree of directories", slot)
		}
		s.lift(s.above(slot), s.inodes.at(slot).goal, &weight{extra: extra})
	}
	return nil
}
