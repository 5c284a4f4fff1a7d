package metadata

import (
	"slices"

	"github.com/varvefs/varve/inode"
)

// The modes of a SNAPSHOT.
const (
	snapLikeCp    = 2
	snapHardLinks = 8
	snapDelete    = 128
)

// snapshotter replays mfsmakesnapshot or mfsrmsnapshot. The line names only the top of the copy: the numbers of the new
// inodes follow from the order of the names, and from Tree.available.
type snapshotter struct {
	*replay
	mode   uint8
	uid    uint32
	gids   []uint32
	umask  uint16
	copies map[Ino]Ino // of files with hard links

	removed, same, existing, linked, made uint32
}

func (r *replay) snapshot() {
	source := Ino(r.args.u32())
	dir, name, e := r.place()
	s := snapshotter{replay: r, mode: r.args.u8(), copies: map[Ino]Ino{}}
	r.args.skip(1)
	s.uid, s.gids, s.umask = r.args.u32(), r.args.list(), r.args.u16()
	switch {
	case !r.expect(len(s.gids) > 0):
	case s.mode&snapDelete != 0:
		if r.expect(e != nil) {
			s.remove(e)
		}
	case r.expect(r.Attr(source).Kind != 0 && r.Attr(source).Kind < Trashed && !r.within(dir, source)):
		s.copy(source, dir, name)
	}
	r.results.skip(1)
	for _, count := range [...]uint32{s.removed, s.same, s.existing, s.linked, s.made} {
		r.expect(count == r.results.u32())
	}
}

// may reports whether the user has some rights, such as 4 for reading.
func (s *snapshotter) may(ino Ino, need uint32) bool {
	n := s.node(ino)
	if s.uid == 0 {
		return true
	}
	a := inode.Attr{Mode: uint32(s.Mode(ino)), Uid: n.Uid, Gid: n.Gid, Extra: n.Flags}
	var list inode.ACL
	if stored, has := s.aclOf(n, accessACL); has {
		list, _ = inode.ParseACL([]byte(stored.linux())) // else the mode decides
	}
	return a.May(&inode.Cred{Uid: s.uid, Gid: s.gids[0], Groups: s.gids}, need, list)
}

func (s *snapshotter) remove(e *edge) {
	n := s.node(e.child)
	marked := n.Flags & inode.Snapshot
	if n.Kind == Dir {
		if s.may(e.child, 3) {
			for _, below := range s.edgesOf(e.child) {
				s.remove(below)
			}
		}
		if !s.isEmpty(e.child) {
			return
		}
	}
	if n.Flags |= marked; marked != 0 && n.Flags.MayGo() && s.node(e.parent).Flags.MayTake() {
		n.TrashHours = 0
		s.unlink(e)
		s.removed++
	}
}

func (s *snapshotter) copy(source, dir Ino, name []byte) {
	from := s.node(source)
	if s.misfit || from.Kind == File && !s.may(source, 4) {
		return
	}
	e := s.find(dir, name)
	switch {
	case e == nil:
		s.copyNew(source, dir, name)
	case s.expect(s.node(e.child).Kind == from.Kind && (from.Kind != Dir || !s.within(e.child, source))):
		s.copyOver(source, e)
	}
}

func (s *snapshotter) copyChildren(source, to Ino) {
	if !s.may(source, 5) {
		return
	}
	for _, e := range s.edgesOf(source) {
		s.copy(e.child, to, s.nameOf(e))
	}
}

// wanted is the mode and the owner of a copy.
func (s *snapshotter) wanted(from *node) newInode {
	switch {
	case s.mode&snapLikeCp != 0:
		return newInode{from.Kind, from.Mode, s.umask, s.uid, s.gids[0]}
	case s.uid != 0 && s.uid != from.Uid:
		return newInode{from.Kind, from.Mode & 0o1777, 0, s.uid, s.gids[0]}
	}
	return newInode{from.Kind, from.Mode, 0, from.Uid, from.Gid}
}

func (s *snapshotter) makeCopy(from *node, dir Ino, name []byte) (Ino, *node) {
	ino, want := s.available(), s.wanted(from)
	n := s.make(ino, dir, name, want)
	if s.mode&snapLikeCp == 0 {
		n.Mode = want.mode
	}
	return ino, n
}

func (s *snapshotter) copyNew(source, dir Ino, name []byte) {
	from := s.node(source)
	if twin := s.copies[source]; twin != 0 && s.node(twin).links > 0 {
		s.link(dir, twin, name)
		s.linked++
		return
	}
	ino, n := s.makeCopy(from, dir, name)
	if s.made++; s.mode&snapHardLinks != 0 && from.Kind != Dir && from.links > 1 {
		s.copies[source] = ino
	}
	if s.mode&snapLikeCp == 0 {
		n.Class, n.TrashHours, n.Flags, n.WinAttr, n.xattrs = from.Class, from.TrashHours, from.Flags, from.WinAttr, from.xattrs
		for which, list := range from.acls {
			if list != 0 {
				n.acls[which] = list
			}
		}
	}
	if from.Kind == Dir {
		s.copyChildren(source, ino)
	} else {
		s.copyContent(from, n)
	}
	s.stamp(from, n)
}

// stamp is the last step for each inode.
func (s *snapshotter) stamp(from, n *node) {
	if n.Flags |= inode.Snapshot; s.mode&snapLikeCp == 0 {
		n.Atime, n.Mtime, n.Ctime = from.Atime, from.Mtime, from.Ctime
	}
}

func (s *snapshotter) copyContent(from, to *node) {
	if to.Size = from.Size; from.Kind != File {
		to.ext = from.ext
		return
	}
	to.ext, to.count, to.roomy = s.chunks.reserve(from.count), from.count, false
	for i := range from.count {
		*s.chunks.at(to.ext + i) = s.chunkAt(from, i)
	}
}

// copyOver replaces a file that differs, and keeps any other inode.
func (s *snapshotter) copyOver(source Ino, e *edge) {
	from, n := s.node(source), s.node(e.child)
	switch {
	case from.Kind == Dir:
		s.existing++
		s.copyChildren(source, e.child)
	case from.Kind != File:
		s.existing++
		s.copyContent(from, n)
	case from.Size == n.Size && slices.Equal(s.AppendChunks(nil, source), s.AppendChunks(nil, e.child)):
		s.same++
	default:
		s.existing++
		dir, name := e.parent, s.nameOf(e)
		s.unlink(e)
		_, n = s.makeCopy(from, dir, name)
		n.Class, n.TrashHours = from.Class, from.TrashHours
		s.copyContent(from, n)
	}
	want := s.wanted(from)
	n.Mode, n.Uid, n.Gid = want.mode&^want.umask, want.uid, want.gid
	if s.stamp(from, n); s.mode&snapLikeCp != 0 || want.uid != from.Uid {
		n.Ctime = s.now
	}
}
