package state

import (
	"slices"

	"github.com/varvefs/varve/inode"
)

// mirror finds or makes the directory in the trash for what is removed from dir.
func (s *State) mirror(dir uint32, r *Result) uint32 {
	edge := s.firstName(s.inodes.at(dir))
	if edge == 0 {
		if top := s.trashTop(); top != 0 {
			return top
		}
		return s.newMirror(dir, 0, "")
	}
	up := s.mirror(s.edges.at(edge).parent, r)
	name := string(s.nameOf(s.edges.at(edge)))
	old := s.lookup(up, name)
	if old != 0 {
		if child := s.edges.at(old).child; s.isMirror(child, dir) {
			return child
		}
		s.setAside(old)
	}
	r.Inos = append(r.Inos, s.inodes.at(up).number(up))
	return s.newMirror(dir, up, name)
}

// findMirror is mirror that makes nothing, 0: there is none.
func (s *State) findMirror(dir uint32) uint32 {
	edge := s.firstName(s.inodes.at(dir))
	if edge == 0 {
		if dir != uint32(inode.Root) {
			return 0
		}
		return s.trashTop()
	}
	up := s.findMirror(s.edges.at(edge).parent)
	if up == 0 {
		return 0
	}
	if old := s.lookup(up, string(s.nameOf(s.edges.at(edge)))); old != 0 && s.isMirror(s.edges.at(old).child, dir) {
		return s.edges.at(old).child
	}
	return 0
}

// isMirror tells whether slot, which is in the trash, mirrors dir.
func (s *State) isMirror(slot, dir uint32) bool {
	x := s.trashV1.shadeOf(slot)
	return x != 0 && inode.Ino(s.trashV1.shades.at(x).of) == s.inodes.at(dir).number(dir)
}

// newMirror makes a directory in the trash that is like dir; up 0: the top.
func (s *State) newMirror(dir, up uint32, name string) uint32 {
	slot := s.newInode(s.freshInode(), inode.Dir, 0, s.head.time)
	s.setTraits(slot, traits{nlink: 2})
	s.resemble(slot, dir)
	s.inodes.mut(slot).mtime = s.inodes.at(dir).mtime
	if up != 0 {
		s.addName(up, slot, name)
		s.addLinks(up, 1)
	}
	x := s.trashV1.shades.alloc()
	of := s.inodes.at(dir)
	*s.trashV1.shades.mut(x) = shade{of: uint64(of.number(dir)), after: of.mtime, dir: slot, due: never, least: ^uint32(0)}
	s.trashV1.byDir.insert(shadeChain{&s.trashV1}, x, mix(uint64(slot)))
	s.trashV1.dueAdd(x)
	return slot
}

// removedFrom notes in the mirror of a directory that something was removed there, before that changes the
// directory's times: its own are those of before the first of a row of removals.
func (s *State) removedFrom(mirror, dir uint32, now int64) {
	rec := s.trashV1.shades.mut(s.trashV1.shadeOf(mirror))
	if own := s.inodes.at(dir).mtime; own != rec.after {
		s.inodes.mut(mirror).mtime = own
	}
	rec.after = now
}

// discardV1 takes a name away as unlink(2) or rmdir(2) do, and keeps what had it in the trash if it has a trash
// time and is not there already. The directory's times are the caller's.
func (s *State) discardV1(edge uint32, hold []uint64, now int64, r *Result) {
	if s.trashV1.returning() {
		s.returned(s.edges.at(edge).child)
	}
	ref := *s.edges.at(edge)
	n := s.inodes.at(ref.child)
	if s.traitsOf(n).trash == 0 || s.trashed(ref.parent) {
		s.loseName(edge, hold, now, r)
		return
	}
	to := s.mirror(ref.parent, r)
	s.removedFrom(to, ref.parent, now)
	if n.kind() == inode.Dir {
		s.keepDir(ref.child, r)
		s.loseName(edge, hold, now, r)
	} else {
		s.keepName(edge, to, hold, now, r)
	}
	r.Trash = s.inodes.at(to).number(to)
}

// keepDir makes the mirror of an empty directory, which is about to go, complete.
func (s *State) keepDir(dir uint32, r *Result) {
	slot := s.mirror(dir, r)
	s.resemble(slot, dir)
	rec, n := s.trashV1.shades.mut(s.trashV1.shadeOf(slot)), s.inodes.mut(slot)
	if own := s.inodes.at(dir).mtime; own != rec.after {
		n.mtime = own
	}
	rec.of, n.ctime = 0, s.head.time
	s.expect(slot, s.traitsOf(n).trash)
}

// followV1 has the mirror of a directory change with it: what is there is shown to those who may see the directory.
func (s *State) followV1(dir uint32) {
	if s.trashV1.shades.n == 0 || s.inodes.at(dir).kind() != inode.Dir {
		return
	}
	if slot := s.findMirror(dir); slot != 0 {
		s.resemble(slot, dir)
	}
}

// keepName moves the name of anything but a directory to a directory in the trash.
func (s *State) keepName(edge, to uint32, hold []uint64, now int64, r *Result) {
	ref := *s.edges.at(edge)
	name := string(s.nameOf(&ref))
	if old := s.lookup(to, name); old != 0 {
		s.setAside(old)
	}
	s.changed(ref.child, now)
	links := s.traitsOf(s.inodes.at(ref.child)).nlink - 1
	if links > 0 {
		s.nameLast(ref.child, edge)
	}
	s.moveName(edge, to, name)
	if links == 0 {
		s.buried(ref.child, hold, r)
		return
	}
	s.setLinks(ref.child, links)
	r.Last = s.attr(ref.child)
	s.expect(to, r.Last.Trash)
}

// buried is for an inode, no directory, that has no name left but in the trash.
func (s *State) buried(slot uint32, hold []uint64, r *Result) {
	s.setLinks(slot, s.countNames(slot))
	n := s.inodes.mut(slot)
	n.ctime = s.head.time
	if holds := s.holding(slot, hold); len(holds) > 0 {
		s.orphans[slot] = holds
		n.flags |= nameless
		r.Orphan = true
	}
	s.comeAnew(slot)
	r.Last = s.attr(slot)
	r.Last.Nlink = 0
}

// comeAnew has the time of an inode in the trash count from now: its names go behind all others of their directories.
func (s *State) comeAnew(slot uint32) {
	keep := s.traitsOf(s.inodes.at(slot)).trash
	s.eachName(slot, func(edge uint32) bool {
		dir := s.edges.at(edge).parent
		if d := s.dirs.at(s.inodes.at(dir).ext); s.edges.at(edge).place()+1 != d.next {
			s.toggleName(edge)
			s.leave(dir, edge)
			s.enter(dir, edge)
			s.toggleName(edge)
		}
		s.expect(dir, keep)
		return true
	})
}

func (s *State) countNames(slot uint32) (n uint32) {
	s.eachName(slot, func(uint32) bool { n++; return true })
	return n
}

func (s *State) namesOf(slot uint32) (list []uint32) {
	s.eachName(slot, func(edge uint32) bool { list = append(list, edge); return true })
	return list
}

// setNames changes the order of the names of an inode that has several.
func (s *State) setNames(slot uint32, list []uint32) {
	l := s.inodes.at(slot).name
	from, to := s.edges.at(s.links.at(l).edge).parent, s.edges.at(list[0]).parent
	for _, edge := range list {
		s.links.mut(l).edge = edge
		l = s.links.at(l).next
	}
	s.move(slot, from, to)
}

// nameLast puts one of several names of an inode behind the others.
func (s *State) nameLast(slot, edge uint32) {
	list := s.namesOf(slot)
	i := slices.Index(list, edge)
	s.setNames(slot, append(slices.Delete(list, i, i+1), edge))
}
