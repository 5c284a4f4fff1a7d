package state

import (
	"math"

	"github.com/varvefs/varve/inode"
)

// A directory comes back from the trash as fast as any name moves, with all that is below it. What differs outside the
// trash is then put right bit by bit, by the Expire entries that follow: owners have their files again, names count as links, and what
// was open when it was removed is no orphan any more.
//
// A shade that is due at comingBack has the directory's place in that: names before its cursor are done. Each directory
// below that one is found on the way.
//
// INVARIANT: while there is anything left to do, such a shade is on top of the heap (returning). Until then the links and the
// order of the names of an inode may be those from before. Who reads them counts (outside), and who changes the names of an
// inode has it put right before (returned).

// comingBack is when a shade outside the trash is due: before all others.
const comingBack = math.MinInt64

// returning tells whether something that came back from the trash has not been looked at.
func (v *trashV1) returning() bool {
	return v.due.n > 0 && v.shades.at(v.dueAt(0)).due == comingBack
}

// outside counts the names of an inode outside the trash.
func (s *State) outside(slot uint32) (n uint32) {
	s.eachName(slot, func(edge uint32) bool {
		if !s.trashed(s.edges.at(edge).parent) {
			n++
		}
		return true
	})
	return n
}

// returned puts an inode right that may have come back from the trash. What is below a directory follows later.
func (s *State) returned(slot uint32) {
	s.recount(slot)
	dir := s.above(slot)
	if dir == 0 || s.trashed(dir) {
		return
	}
	if s.inodes.at(slot).flags&uncounted != 0 {
		w := s.weigh(slot)
		s.counts(slot, &w, true)
		s.inodes.mut(slot).flags &^= uncounted
		ClassesOf(s).restate(slot)
	}
	n := s.inodes.at(slot)
	if n.kind() == inode.Dir {
		if x := s.trashV1.shadeOf(slot); x != 0 && s.trashV1.shades.at(x).due != comingBack {
			s.trashV1.shades.mut(x).cursor = 0
			s.trashV1.setDue(x, comingBack)
		}
		return
	}
	if n.flags&nameless != 0 {
		delete(s.orphans, slot)
		s.closed(slot)
	}
}

// comeBack goes on with a directory that came back, by no more names than left.
func (s *State) comeBack(x uint32, left *int) {
	rec := s.trashV1.shades.mut(x)
	if rec.due != comingBack {
		rec.cursor = 0
		s.trashV1.setDue(x, comingBack)
	}
	var some []uint32
	names := s.dirs.at(s.inodes.at(rec.dir).ext).names
	whole := s.nodes.ascend(&names, rec.cursor, maxPlace, func(place uint64, edge uint32) bool {
		if *left <= 0 {
			return false
		}
		*left--
		rec.cursor = place + 1
		some = append(some, s.edges.at(edge).child)
		return true
	})
	dir := rec.dir
	for _, child := range some {
		s.returned(child)
	}
	if whole {
		s.freeShade(dir)
	}
}
