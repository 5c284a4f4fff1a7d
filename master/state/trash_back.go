package state

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// isLink tells whether a name counts as a link: in the trash only if its inode has none outside.
func (s *State) isLink(edge uint32) bool {
	e := s.edges.at(edge)
	if s.trash.shades.n == 0 || s.inodes.at(e.child).flags&manyNames == 0 {
		return true
	}
	return !s.trashed(e.parent) || s.inTrash(e.child)
}

// closed is for an inode with a name that nobody has open any more of those who had it open when it came into the trash.
func (s *State) closed(slot uint32) {
	n := s.inodes.mut(slot)
	n.flags &^= nameless
	s.touch(slot)
	s.rewritten(slot)
}

// rewritten is for an inode in the trash whose ctime may have moved since it came: then its time counts from now.
func (s *State) rewritten(slot uint32) {
	n := s.inodes.at(slot)
	if n.flags&nameless != 0 || !s.inTrash(slot) {
		return
	}
	if !s.inOrder(slot) {
		s.inodes.mut(slot).ctime = s.head.time
		s.comeAnew(slot)
		return
	}
	x := s.shadeOf(s.above(slot))
	s.setDue(x, min(s.trash.shades.at(x).due, later(n.ctime, s.traitsOf(n).trash)))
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
	s.treeUp(&names, e.place()+1, maxPlace, func(_ uint64, edge uint32) bool {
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

// keptFor is for an inode in the trash that got another trash time, which counts from now.
func (s *State) keptFor(slot uint32) {
	n := s.inodes.mut(slot)
	if n.kind() != inode.Dir {
		n.ctime = s.head.time
		s.comeAnew(slot)
	} else if x := s.shadeOf(slot); s.trash.shades.at(x).of == 0 {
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
	x := s.shadeOf(dir)
	if x == topShade {
		return uint32(inode.Root), true
	}
	if real := s.slotOf(inode.Ino(s.trash.shades.at(x).of)); real != 0 && s.traitsOf(s.inodes.at(real)).nlink > 0 {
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
	rec := s.trash.shades.mut(s.shadeOf(dir)) // what else was in it belongs there, too
	rec.of, rec.after = uint64(s.inodes.at(slot).number(slot)), s.inodes.at(slot).mtime
	return slot
}

func (o *Restore) apply(s *State, _ *Entry, r *Result) {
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

func (o *Purge) apply(s *State, _ *Entry, r *Result) {
	edge, dir, code := s.findName(o.Parent, o.Name)
	switch {
	case code != status.OK:
		r.Code = code
	case !s.trashed(dir) || o.Max > MaxPurged:
		r.Code = status.Invalid
	default:
		left := int(o.Max)
		r.More = !s.purge(edge, &left, r)
		r.Trash = o.Parent
	}
}

// purge gives up a name in the trash and all below it; false: there is more than left.
func (s *State) purge(edge uint32, left *int, r *Result) bool {
	for child := s.edges.at(edge).child; s.inodes.at(child).kind() == inode.Dir; {
		var some []uint32
		names := s.dirs.at(s.inodes.at(child).ext).names
		s.treeDown(&names, maxPlace+1, func(_ uint64, inner uint32) bool {
			some = append(some, inner)
			return len(some) < *left
		})
		if len(some) == 0 {
			break
		}
		if !slices.ContainsFunc(some, func(inner uint32) bool { return !s.purge(inner, left, r) }) {
			continue
		}
		return false
	}
	if *left <= 0 {
		return false
	}
	*left--
	s.giveUp(edge, r)
	return true
}

func (o *Mirror) apply(s *State, _ *Entry, r *Result) {
	dir, isDir := s.dirOf(o.Of)
	switch {
	case dir == 0 || s.traitsOf(s.inodes.at(dir)).nlink == 0:
		r.Code = status.NotFound
	case !isDir:
		r.Code = status.NotDir
	case s.trashed(dir):
		r.Code = status.Invalid
	default:
		slot := s.mirror(dir, r)
		s.emptied(slot, emptyStays)
		r.Ino = s.inodes.at(slot).number(slot)
	}
}
