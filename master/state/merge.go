package state

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/status"
)

// Where a snapshot is to be made a directory that exists, what is in it is merged: directories with directories, and files
// that are in the way are replaced, or keep the snapshot from being made at all. It happens in one entry, unless that
// would take too long (merge_steps.go).

// maxMerged bounds the names that one entry compares: others wait for it.
const maxMerged = 1 << 14

// Landing is what the end of a snapshot changes of what others know.
type Landing struct {
	Names    []NamePlace // that appear, or lead to another inode
	Replaced []inode.Ino // lose their names
	Restored []inode.Ino // directories that may get the attributes of the copy
	Kept     []inode.Ino // all else that is in the way and stays: what it is now has decided that
}

// NamePlace is a name in a directory.
type NamePlace struct {
	Dir  inode.Ino
	Name string
}

// landing finds out what becomes of a copy.
type landing struct {
	Landing
	s       *State
	c       *copying
	met     int
	bounded bool // by maxMergeWork
	work    int
	growth  *growing
}

// meeting is an inode of the copy and the place where it is to have a name.
type meeting struct {
	copy   uint32
	edge   uint32 // its name in the copy; 0: it is the top
	from   uint32 // in the view
	source uint32 // there: has the attributes of from
	dir    uint32
	name   string
	there  uint32 // the edge that has this name now; 0: none
	old    uint32 // its inode
}

// first is the meeting of the whole copy.
func (c *copying) first(s *State) (m meeting, code status.Code) {
	m = meeting{copy: c.top, from: c.source, source: c.from.record(c.source), name: c.op.Name}
	if m.name == intoParent {
		_, m.old, code = s.newNameIn(c.op.Parent, "any") // whether it still takes names
		return m, code
	}
	if m.there, m.dir, code = s.newNameIn(c.op.Parent, m.name); m.there != 0 {
		m.old = s.edges.at(m.there).child
	}
	return m, code
}

// inside is the meeting of a name in a directory of the copy that is merged. The names must come in their order, which
// is that of the source: place is where the search there goes on. The view has no index of names.
func (c *copying) inside(s *State, up meeting, edge uint32, place *uint64) meeting {
	e, v := s.edges.at(edge), c.view.s
	m := meeting{copy: e.child, edge: edge, dir: up.old, name: string(s.nameOf(e))}
	if m.from = c.merging.sourceOf(edge); m.from == 0 && c.eachName(up.from, *place, func(at uint64, source uint32) bool {
		*place, m.from = at+1, v.edges.at(source).child
		return string(v.nameOf(v.edges.at(source))) != m.name
	}) {
		panic("BUG: a copy has a name that its source has not")
	}
	m.source = c.from.record(m.from)
	if m.there = s.lookup(m.dir, m.name); m.there != 0 {
		m.old = s.edges.at(m.there).child
	}
	return m
}

// Landing tells what the end of the snapshot that is being made will change, or why it cannot be.
func (s *State) Landing() (Landing, status.Code) { return findLanding(s, false) }

// BoundedLanding is Landing for a leader. It is also TooBig if attributes and links would take too long to replace, which
// no op checks, since earlier versions have logged such ends.
func BoundedLanding(s *State) (Landing, status.Code) { return findLanding(s, true) }

// maxMergeWork bounds the sum of mergeWork.
const maxMergeWork = 2 * maxMerged

// mergeWork estimates what attributes and links add to the time of a meeting, in that of a plain one.
func mergeWork(s *State, m meeting) int {
	made, old := footprint(s, m.copy), footprint(s, m.old)
	xattrs := made.Xattrs + old.Xattrs
	work := xattrs/8 + (made.XattrBytes+old.XattrBytes)/2048 + (made.Links+old.Links)/1024
	if s.inodes.at(m.old).kind() == inode.Dir { // each attribute is set by an op, which walks all
		work += xattrs * xattrs / 128
	}
	return work
}

func findLanding(s *State, bounded bool) (Landing, status.Code) {
	c := s.copying
	if c == nil || c.top == 0 {
		return Landing{}, status.NotFound
	}
	if c.hollow {
		return Landing{}, status.Perm
	}
	l := &landing{s: s, c: c, bounded: bounded && c.op.How&CopyReplace != 0}
	code := l.find()
	return l.Landing, code
}

// find looks at all of the copy that meets what there is.
func (l *landing) find() status.Code {
	m, code := l.first()
	if code != status.OK {
		return code
	}
	return l.meet(m)
}

// first is copying.first, if the user may look there.
func (l *landing) first() (meeting, status.Code) {
	m, code := l.c.first(l.s)
	if code == status.OK && m.dir != 0 {
		code = l.search(m.dir)
	}
	return m, code
}

func (l *landing) search(dir uint32) status.Code {
	if l.c.who == nil {
		return status.OK
	}
	return status.CodeOf(l.user().Search(l.number(dir)))
}

func (l *landing) number(slot uint32) inode.Ino { return l.s.inodes.at(slot).number(slot) }

// user is the user of a CheckedSnapshot, on the tree as it is now.
func (l *landing) user() *access.Caller {
	who := *l.c.who
	who.Tree = l.s
	return &who
}

// meet looks at one inode of the copy.
func (l *landing) meet(m meeting) status.Code {
	s := l.s
	kind := s.inodes.at(m.copy).kind()
	if l.bounded && m.old != 0 {
		l.work += mergeWork(s, m)
	}
	switch {
	case l.work > maxMergeWork:
		return status.TooBig
	case m.old == 0 && !s.extra(m.dir).MayAdd():
		return status.Perm
	case m.old == 0 && kind == inode.Dir && s.traitsOf(s.inodes.at(m.dir)).nlink >= inode.LinkMax:
		return status.TooManyLinks
	case m.old == 0:
		return l.name(m)
	case s.inodes.at(m.old).kind() != kind:
		return status.Perm
	case kind == inode.Dir:
		return l.merge(m)
	case l.c.op.How&CopyReplace == 0:
		return status.Exists
	case !s.extra(m.dir).MayTake(), !s.extra(m.old).MayGo():
		return status.Perm
	case l.c.unchanged(s, m):
		l.Kept = append(l.Kept, l.number(m.old))
		l.growth.dropped(m)
		return status.OK
	}
	l.Replaced = append(l.Replaced, l.number(m.old))
	l.growth.replaced(m.old)
	return l.name(m)
}

// name notes that an inode of the copy gets its name, if the user may give it.
func (l *landing) name(m meeting) status.Code {
	l.Names = append(l.Names, NamePlace{l.number(m.dir), m.name})
	l.growth.lands(m)
	switch {
	case l.c.who == nil:
		return l.s.mayChange(m.dir, m.old, l.c.cred())
	case m.old == 0:
		return status.CodeOf(l.user().Add(l.number(m.dir)))
	}
	return status.CodeOf(l.user().Remove(l.number(m.dir), l.number(m.old)))
}

// mayChange is OK if the released op lets a process make names in a directory, and take that of old, if it is not 0.
func (s *State) mayChange(dir, old uint32, who *inode.Cred) status.Code {
	const sticky = 0o1000
	a := s.common(dir)
	switch {
	case !a.May(who, 3, s.acl(dir, inode.XattrAccess)):
		return status.Access
	case old != 0 && a.Mode&sticky != 0 && who.Uid != 0 && who.Uid != a.Uid && who.Uid != s.traitsOf(s.inodes.at(old)).uid:
		return status.Perm
	}
	return status.OK
}

// merge looks at all that is in a directory of the copy.
func (l *landing) merge(m meeting) (code status.Code) {
	s := l.s
	t := s.dirs.at(s.inodes.at(m.copy).ext).names
	if t.count > 0 {
		if code = l.search(m.old); code != status.OK {
			return code
		}
	}
	l.merged(m)
	var place uint64
	s.nodes.ascend(&t, 0, maxPlace, func(_ uint64, edge uint32) bool {
		if l.met++; l.met > maxMerged {
			code = status.TooBig
			return false
		}
		code = l.meet(l.c.inside(s, m, edge, &place))
		return code == status.OK
	})
	return code
}

// merged notes what becomes of a directory itself with which one of the copy is merged.
func (l *landing) merged(m meeting) {
	set := l.c.restoration(l.s, m)
	if set != nil {
		l.Restored = append(l.Restored, set.Ino)
	} else {
		l.Kept = append(l.Kept, l.number(m.old))
	}
	l.growth.dropped(m)
	l.growth.restored(m, set)
}

// land puts a whole copy in its place, if nothing is in the way.
func (c *copying) land(s *State, o *SnapshotEnd, now int64, r *Result) status.Code {
	if _, code := s.Landing(); code != status.OK {
		return code
	}
	m, _ := c.first(s)
	top, dir := m.copy, m.dir
	c.top = 0
	if m.old != 0 {
		r.Ino = s.inodes.at(m.old).number(m.old)
		switch {
		case s.inodes.at(top).kind() == inode.Dir:
			o.merge(s, m, now, r)
			s.freeInode(top, r)
			return status.OK
		case c.unchanged(s, m):
			s.freeInode(top, r)
			return status.OK
		}
		o.replace(s, m.there, now, r)
	}
	s.addName(dir, top, c.op.Name)
	if s.inodes.at(top).kind() == inode.Dir {
		s.addLinks(dir, 1)
	}
	s.gained(dir, now)
	r.Ino = s.inodes.at(top).number(top)
	return status.OK
}

// replace takes a name away for one of the copy.
func (o *SnapshotEnd) replace(s *State, edge uint32, now int64, r *Result) {
	lose, old := (*State).loseName, s.edges.at(edge).child
	if s.copying.op.How&CopyDiscard != 0 {
		lose = (*State).discard
	}
	lose(s, edge, o.holds(s.inodes.at(old).number(old)), now, r)
	if r.Trash != 0 {
		r.Inos = append(r.Inos, r.Trash)
	}
	r.Last, r.Trash, r.Orphan = inode.Attr{}, 0, false
}

// holds lists the sessions that have an inode open.
func (o *SnapshotEnd) holds(ino inode.Ino) (list []uint64) {
	for _, h := range o.Open {
		if h.Ino == ino {
			list = append(list, h.Session)
		}
	}
	return list
}

// merge moves all that is in one directory to another one.
func (o *SnapshotEnd) merge(s *State, up meeting, now int64, r *Result) {
	c, from, to := s.copying, up.copy, up.old
	var edges []uint32
	t := s.dirs.at(s.inodes.at(from).ext).names
	s.nodes.ascend(&t, 0, maxPlace, func(_ uint64, edge uint32) bool { edges = append(edges, edge); return true })
	moved, place := false, uint64(0)
	for _, edge := range edges {
		m := c.inside(s, up, edge, &place)
		isDir := s.inodes.at(m.copy).kind() == inode.Dir
		if m.old != 0 {
			if isDir {
				o.merge(s, m, now, r)
			}
			if isDir || c.unchanged(s, m) {
				s.letGo(edge, r)
				continue
			}
			o.replace(s, m.there, now, r)
		}
		s.moveName(edge, to, m.name)
		s.shiftLinks(from, to, isDir)
		moved = true
	}
	if moved {
		s.gained(to, now)
	}
	c.restore(s, up, now)
}

// letGo takes a name out of a copy, and frees its inode unless that has others.
func (s *State) letGo(edge uint32, r *Result) {
	dir, slot := s.edges.at(edge).parent, s.edges.at(edge).child
	if s.dropName(edge); s.inodes.at(slot).kind() == inode.Dir {
		s.addLinks(dir, -1)
	}
	if s.inodes.at(slot).name != 0 {
		s.addLinks(slot, -1)
		return
	}
	s.freeInode(slot, r)
}

// gained notes that a directory has got names of a snapshot: it stays one of a snapshot, if it is.
func (s *State) gained(dir uint32, now int64) { s.changed(dir, now).mtime = now }
