package state

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// isLink tells whether a name counts as a link: in the trash only if its inode has none outside.
func (s *State) isLink(edge uint32) bool {
	e := s.edges.at(edge)
	if s.trashV1.shades.n == 0 || s.inodes.at(e.child).flags&manyNames == 0 {
		return true
	}
	return !s.trashed(e.parent) || s.inTrash(e.child)
}

// rewrittenV1 is for an inode in the trash whose ctime may have moved since it came: then its time counts from now.
func (s *State) rewrittenV1(slot uint32) {
	n := s.inodes.at(slot)
	if n.flags&nameless != 0 || !s.inTrash(slot) {
		return
	}
	if !s.inOrder(slot) {
		s.inodes.mut(slot).ctime = s.head.time
		s.comeAnew(slot)
		return
	}
	x := s.trashV1.shadeOf(s.above(slot))
	s.trashV1.setDue(x, min(s.trashV1.shades.at(x).due, later(n.ctime, s.traitsOf(n).trash)))
}

// inOrder tells whether what came into a directory of the trash behind an inode did so later than its ctime says of that.
func (s *State) inOrder(slot uint32) bool {
	const most = 16 // names to look at
	n := s.inodes.at(slot)
	if n.flags&manyNames != 0 || n.ctime > s.head.time {
		return false
	}
	e := s.edges.at(n.name)
	names := s.dirs.at(s.inodes.at(e.parent).ext).names
	left, ok := most, true
	s.nodes.ascend(&names, e.place()+1, maxPlace, func(_ uint64, edge uint32) bool {
		next := s.inodes.at(s.edges.at(edge).child)
		left--
		if next.kind() == inode.Dir || next.flags&(nameless|manyNames) != 0 {
			ok = left > 0
			return ok
		}
		ok = next.ctime >= n.ctime
		return false
	})
	return ok
}

// keptForV1 is for an inode in the trash that got another trash time, which counts from now.
func (s *State) keptForV1(slot uint32) {
	n := s.inodes.mut(slot)
	if n.kind() != inode.Dir {
		n.ctime = s.head.time
		s.comeAnew(slot)
	} else if x := s.trashV1.shadeOf(slot); s.trashV1.shades.at(x).of == 0 {
		n.ctime = s.head.time
		s.expect(slot, s.traitsOf(n).trash)
	}
}

// recount counts the links of an inode anew and puts its names outside the trash first.
func (s *State) recount(slot uint32) {
	if s.inodes.at(slot).flags&manyNames == 0 {
		return
	}
	var outside, inside []uint32
	s.eachName(slot, func(edge uint32) bool {
		if s.trashed(s.edges.at(edge).parent) {
			inside = append(inside, edge)
		} else {
			outside = append(outside, edge)
		}
		return true
	})
	links := len(outside)
	if links == 0 {
		links = len(inside)
	}
	s.setNames(slot, append(outside, inside...))
	s.setLinks(slot, uint32(links))
}

// findHome finds the directory that one in the trash mirrors, or mirrored; there false: only the nearest one above
// it exists.
func (s *State) findHome(dir uint32) (home uint32, there bool) {
	x := s.trashV1.shadeOf(dir)
	if x == topShade {
		return uint32(inode.Root), true
	}
	if real := s.slotOf(inode.Ino(s.trashV1.shades.at(x).of)); real != 0 && s.traitsOf(s.inodes.at(real)).nlink > 0 {
		return real, true
	}
	edge := s.firstName(s.inodes.at(dir))
	if home, there = s.findHome(s.edges.at(edge).parent); !there {
		return home, false
	}
	old := s.lookup(home, s.before(edge))
	if old == 0 || s.inodes.at(s.edges.at(old).child).kind() != inode.Dir {
		return home, false
	}
	return s.edges.at(old).child, true
}

// home is findHome that makes what is missing.
func (s *State) home(dir uint32) uint32 {
	home, there := s.findHome(dir)
	if there {
		return home
	}
	edge := s.firstName(s.inodes.at(dir))
	up, name := s.home(s.edges.at(edge).parent), s.before(edge)
	slot := s.newInode(s.freshInode(), inode.Dir, 0, s.head.time)
	s.setTraits(slot, traits{nlink: 2})
	s.resemble(slot, dir)
	s.addName(up, slot, s.freeName(up, name, true))
	s.addLinks(up, 1)
	s.modified(up, s.head.time)
	rec := s.trashV1.shades.mut(s.trashV1.shadeOf(dir)) // what else was in it belongs there, too
	rec.of, rec.after = uint64(s.inodes.at(slot).number(slot)), s.inodes.at(slot).mtime
	return slot
}

func (o *Restore) applyV1(s *State, r *Result) {
	edge, from, code := s.findName(o.Parent, o.Name)
	if code != status.OK {
		r.Code = code
		return
	}
	if !s.trashed(from) {
		r.Code = status.Invalid
		return
	}
	to, isDir := s.dirOf(o.To)
	switch {
	case o.To == 0:
		to = s.home(from)
	case to == 0:
		r.Code = status.NotFound
	case !isDir:
		r.Code = status.NotDir
	case s.traitsOf(s.inodes.at(to)).nlink == 0:
		r.Code = status.NotFound
	case s.trashed(to):
		r.Code = status.ReadOnly
	}
	if r.Code != status.OK {
		return
	}
	child := s.edges.at(edge).child
	isDir = s.inodes.at(child).kind() == inode.Dir
	s.moveName(edge, to, s.freeName(to, s.before(edge), isDir))
	s.shiftLinks(from, to, isDir)
	s.returned(child)
	s.emptied(from, emptyStays)
	s.changed(child, s.head.time)
	s.modified(to, s.head.time)
	r.Ino, r.Trash = s.inodes.at(child).number(child), o.Parent
}
