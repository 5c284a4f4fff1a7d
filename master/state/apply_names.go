package state

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

func (*Nop) apply(*State, *Entry, *Result) {}

// check finds what is wrong with a Make, and the directory.
func (o *Make) check(s *State, e *Entry) (dir uint32, code status.Code) {
	if o.Name == "" {
		dir, isDir := s.dirOf(o.Parent)
		switch {
		case dir == 0:
			return 0, status.NotFound
		case !isDir:
			return 0, status.NotDir
		case o.What != inode.File || !o.Hold:
			return 0, status.Invalid
		case s.session(e.Session) == nil:
			return 0, status.Stale
		case !s.extra(dir).MayAdd():
			return 0, status.Perm
		}
		return dir, o.form(s, e)
	}
	edge, dir, code := s.newNameIn(o.Parent, o.Name)
	switch {
	case code != status.OK:
		return 0, code
	case edge != 0:
		return 0, status.Exists
	case !s.extra(dir).MayAdd():
		return 0, status.Perm
	case o.What == inode.Dir && s.traitsOf(s.inodes.at(dir)).nlink >= inode.LinkMax:
		return 0, status.TooManyLinks
	}
	return dir, o.form(s, e)
}

// form checks what does not depend on the directory.
func (o *Make) form(s *State, e *Entry) status.Code {
	switch {
	case o.What < inode.File || o.What > inode.BlockDev:
		return status.Invalid
	case o.What == inode.Symlink && len(o.Target) > inode.TargetMax:
		return status.NameTooLong
	case (o.What == inode.Symlink) != (o.Target != ""):
		return status.Invalid
	case o.Lease && o.What != inode.File:
		return status.Invalid
	case o.Lease && s.session(e.Session) == nil:
		return status.Stale
	case o.Ino != 0 && !s.reserved(o.Ino, e.Session):
		return status.Stale
	}
	return status.OK
}

func (o *Make) apply(s *State, e *Entry, r *Result) {
	dir, code := o.check(s, e)
	if code != status.OK {
		r.Code = code
		return
	}
	now := e.moment(o.Time)
	up, acl := s.common(dir), s.acl(dir, inode.XattrDefault)
	a := inode.Attr{Kind: o.What, Mode: o.Mode, Uid: o.Uid, Gid: o.Gid}
	access := a.Make(&up, acl, o.Umask, now)
	slot := s.newInode(s.newSlot(o.Ino, e.Session), o.What, a.Mode, now)
	n := s.inodes.mut(slot)
	n.goal = s.classes.inherited(s.inodes.at(dir).goal, o.What)
	t := traits{uid: a.Uid, gid: a.Gid, nlink: a.Nlink, trash: a.Trash}
	t.setExtra(a.Extra)
	s.setTraits(slot, t)
	switch o.What {
	case inode.Symlink:
		n.ext, n.size = put(&s.blobs, o.Target), uint64(len(o.Target))
	case inode.CharDev, inode.BlockDev:
		n.ext = o.Rdev
	}
	r.Ino = n.number(slot)
	s.mounts.summaries.widen(e.Session, 0, Listed{r.Ino, inode.R | inode.D | inode.W})
	if access != nil {
		s.setXattr(slot, inode.XattrAccess, access.Encode())
	}
	if def, ok := s.xattr(dir, inode.XattrDefault); ok && o.What == inode.Dir {
		s.setXattr(slot, inode.XattrDefault, append([]byte(nil), def...))
	}
	if o.Lease {
		r.Chunks = []ChunkSlot{s.slotInfo(s.newLeasedChunk(slot, 0, e.Session))}
	}
	if o.Name == "" {
		s.setLinks(slot, 0)
		n.flags |= nameless
		s.orphans[slot] = []uint64{e.Session}
		return
	}
	s.addName(dir, slot, o.Name)
	if s.modified(dir, now); o.What == inode.Dir {
		s.addLinks(dir, 1)
	}
}

func (o *Remove) apply(s *State, e *Entry, r *Result) { o.remove(s, e, r, (*State).loseName) }

// remove checks everything and has lose take the name away.
func (o *Remove) remove(s *State, e *Entry, r *Result, lose func(*State, uint32, []uint64, int64, *Result)) {
	edge, dir, code := s.findName(o.Parent, o.Name)
	if code != status.OK {
		r.Code = code
		return
	}
	child := s.edges.at(edge).child
	n := s.inodes.at(child)
	isDir := n.kind() == inode.Dir
	switch r.Code = o.permitted(s, dir, child); {
	case r.Code != status.OK:
	case o.Dir && !isDir:
		r.Code = status.NotDir
	case !o.Dir && isDir:
		r.Code = status.IsDir
	case isDir && !s.vacant(child):
		r.Code = status.NotEmpty
	}
	if r.Code != status.OK {
		return
	}
	r.Ino = n.number(child)
	now := e.moment(o.Time)
	lose(s, edge, o.Hold, now, r)
	s.modified(dir, now)
}

// vacant reports whether a directory has neither names nor snapshots of its own.
func (s *State) vacant(dir uint32) bool { return s.countIn(dir) == 0 && !s.snaps.isRoot(dir) }

// loseName takes a name away, and the inode if it was the last one and nobody
// has it open. The directory's times are the caller's.
func (s *State) loseName(edge uint32, hold []uint64, now int64, r *Result) {
	if s.trashV1.returning() {
		s.returned(s.edges.at(edge).child)
	}
	s.Trash().losing(edge)
	ref, counts := *s.edges.at(edge), s.isLink(edge)
	s.dropName(edge)
	if !counts {
		s.emptied(ref.parent, emptyStays)
		r.Last = s.attr(ref.child)
		return
	}
	n := s.changed(ref.child, now)
	if n.kind() == inode.Dir {
		s.setLinks(ref.child, 0)
		s.addLinks(ref.parent, -1)
	} else {
		s.addLinks(ref.child, -1)
	}
	s.emptied(ref.parent, emptyStays)
	r.Last = s.attr(ref.child)
	if s.traitsOf(n).nlink > 0 {
		return
	}
	if n.name != 0 {
		s.buried(ref.child, hold, r)
		return
	}
	if s.Trash().adopt(ref.child, ref.parent, hold, r) {
		return
	}
	if holds := s.holding(ref.child, hold); len(holds) > 0 {
		s.orphans[ref.child] = holds
		n.flags &^= nameless
		r.Orphan = true
		return
	}
	s.freeInode(ref.child, r)
}

func (o *Link) apply(s *State, e *Entry, r *Result) {
	slot := s.slotOf(o.Ino)
	if slot == 0 {
		r.Code = status.NotFound
		return
	}
	if s.trashV1.returning() {
		s.returned(slot)
	}
	edge, dir, code := s.newNameIn(o.Parent, o.Name)
	n := s.inodes.at(slot)
	nlink := s.traitsOf(n).nlink
	switch {
	case code != status.OK:
		r.Code = code
	case n.kind() == inode.Dir:
		r.Code = status.Perm
	case edge != 0:
		r.Code = status.Exists
	case !s.extra(slot).MayMove() || !s.extra(dir).MayAdd():
		r.Code = status.Perm
	case nlink >= inode.LinkMax:
		r.Code = status.TooManyLinks
	case nlink == 0 && n.flags&nameless == 0:
		r.Code = status.NotFound
	case s.inTrash(slot):
		r.Code = status.CrossDevice
	}
	if r.Code != status.OK {
		return
	}
	delete(s.orphans, slot)
	s.addName(dir, slot, o.Name)
	m := s.changed(slot, e.Time)
	s.addLinks(slot, 1)
	m.flags &^= nameless
	s.modified(dir, e.Time)
	r.Ino = o.Ino
}

// holding lists the sessions that have an inode open which has lost a name: those of hold, and those that were known.
func (s *State) holding(slot uint32, hold []uint64) []uint64 {
	if known := s.orphans[slot]; len(known) > 0 {
		hold = slices.Concat(hold, known)
	}
	if len(hold) == 0 {
		return nil
	}
	return s.live(hold)
}
