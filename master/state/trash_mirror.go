package state

import (
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// mirrorRec is what the entry of a directory has besides.
type mirrorRec struct {
	after     int64  // mtime that the last removal has given to the living directory
	active    int64  // when an unknown process last removed something below it
	run       uint32 // counts the runs that have begun here
	since     uint32 // the first run that can belong to the removal of the directory
	barrier   uint32 // the run that barrierBy has begun last
	barrierBy uint32 // removerRec; no reference is counted
	partial   bool   // something of its removal was given up
	expired   bool   // it was removed, and its time is up
}

func (m *mirrorRec) fields(c *codec.Codec) {
	c.I64(&m.after)
	c.I64(&m.active)
	for _, v := range []*uint32{&m.run, &m.since, &m.barrier, &m.barrierBy} {
		c.U32(v)
	}
	c.Bool(&m.partial)
	c.Bool(&m.expired)
}

func (t Trash) mirrorRec(x uint32) *mirrorRec { return t.s.trash.mirrors.at(t.at(x).mirror) }
func (t Trash) mirrorMut(x uint32) *mirrorRec { return t.s.trash.mirrors.mut(t.at(x).mirror) }

// mirrorOf finds or makes the mirror of a living directory, and gives its entry.
func (t Trash) mirrorOf(dir uint32) uint32 {
	type mirror struct{ dir, slot, edge uint32 }
	var made []mirror // the lowest first
	s, x := t.s, uint32(0)
	for ; dir != 0; dir = s.above(dir) {
		if x = t.referrer(dir); x != 0 {
			break
		}
		made = append(made, mirror{dir: dir, slot: s.newDirLike(dir)})
	}
	// Each new mirror is detached from its name until those below it exist. Otherwise each would be added to the
	// tallies of all above it, in a time that grows with the square of the depth.
	for i, m := range slices.Backward(made) {
		if x == 0 {
			s.trash.root.mut(1).top = m.slot
		} else {
			up, name := t.at(x).inode, string(s.nameOf(s.edges.at(s.inodes.at(m.dir).name)))
			t.vacate(up, name)
			s.addName(up, m.slot, name)
			s.addLinks(up, 1)
		}
		x = t.newDirEntry(m.slot, LiveMirror, s.inodes.at(m.dir).mtime)
		t.refer(x, m.dir)
		n := s.inodes.mut(m.slot)
		made[i].edge, n.name = n.name, 0
	}
	for _, m := range made {
		n := s.inodes.mut(m.slot)
		n.name = m.edge
		for at := s.dirs.at(n.ext).tally; at != 0; at = s.tallies.at(at).next {
			below := *s.tallies.at(at)
			s.lift(s.above(m.slot), below.goal, &below.weight)
		}
	}
	return x
}

func (t Trash) newDirEntry(slot uint32, role Role, after int64) uint32 {
	x := t.newEntry(slot, role)
	t.mut(x).mirror = t.s.trash.mirrors.alloc()
	t.mirrorMut(x).after = after
	return x
}

// newDirLike makes a directory without a name that is like another one.
func (s *State) newDirLike(like uint32) uint32 {
	slot := s.newInode(s.freshInode(), inode.Dir, 0, s.head.time)
	s.setTraits(slot, traits{nlink: 2})
	s.resemble(slot, like)
	s.inodes.mut(slot).mtime = s.inodes.at(like).mtime
	return slot
}

// vacate frees a name in a directory of the trash: the entry that has it gets the time of its removal in its name.
func (t Trash) vacate(dir uint32, name string) {
	edge := t.s.lookup(dir, name)
	if edge == 0 {
		return
	}
	e := t.at(t.entryOf(t.s.edges.at(edge).child))
	t.s.moveName(edge, dir, t.s.stampedName(dir, name, e.removed, e.mirror != 0 || e.role == MovedDir))
}

// follow is for an inode whose attributes have changed. The mirror of a directory changes with it: what was removed
// there is open to those who may enter the directory now.
func (t Trash) follow(slot uint32) {
	if x := t.entryOf(slot); x != 0 {
		t.recharge(x)
	} else if x = t.referrer(slot); x != 0 && t.at(x).role == LiveMirror {
		t.s.resemble(t.at(x).inode, slot)
		effects := &t.s.scratch.Effects
		effects.Trashed = append(effects.Trashed, t.s.numberOf(t.at(x).inode))
	}
}

// renamed has the mirror of a living directory follow it. It had the name was.
func (t Trash) renamed(slot uint32, was string) {
	if x := t.referrer(slot); x != 0 && t.at(x).role == LiveMirror {
		t.settle(x, was)
	}
}

// settle moves a mirror to the place of its directory. At its old place, where it stood for the name was, it leaves
// a MovedDir, so that what is in it is found by the path that it had.
func (t Trash) settle(x uint32, was string) {
	s, slot, from := t.s, t.at(x).inode, t.at(x).dir
	real := *s.edges.at(s.inodes.at(t.at(x).target).name)
	name, to := string(s.nameOf(&real)), t.at(t.mirrorOf(real.parent)).inode
	if s.lookup(to, name) != t.edge(x) {
		t.vacate(to, name)
		s.moveName(t.edge(x), to, name)
		s.shiftLinks(from, to, true)
		t.mut(x).dir = to
	}
	if from == to && was == name {
		return
	}
	if s.countIn(slot) == 0 {
		t.emptied(from, emptyStays)
		return
	}
	t.forward(from, was, x)
}

// forward makes a MovedDir that leads from a name in a directory of the trash to a mirror.
func (t Trash) forward(from uint32, was string, mirror uint32) {
	s, slot, name := t.s, t.at(mirror).inode, movedAway
	if t.at(mirror).dir == from {
		name = string(s.nameOf(s.edges.at(t.edge(mirror))))
	}
	link := s.newStandIn(slot, inode.Symlink, 0o777)
	n := s.inodes.mut(link)
	n.ext, n.size = put(&s.blobs, name), uint64(len(name))
	if name = was; s.lookup(from, name) != 0 {
		name = s.stampedName(from, was, s.head.time, true)
	}
	s.addName(from, link, name)
	moved := t.newEntry(link, MovedDir)
	t.record(moved, was, s.head.time)
	t.refer(moved, slot)
}

// movedAway is the target of a MovedDir whose mirror is in another directory now. The way there may be secret.
const movedAway = "(moved)"

// keepQuota notes the quota of a directory that is removed with its mirror.
func (t Trash) keepQuota(dir, mirror uint32) {
	q, ok := t.s.Quota(QuotaOf{DirQuota, uint64(t.s.numberOf(dir))})
	if !ok {
		return
	}
	kept := &t.s.trash.quotas
	q.Of.ID = uint64(t.s.numberOf(mirror))
	i, _ := kept.find(q.Of)
	kept.list = slices.Insert(kept.list, i, q)
}

// takeQuota takes such a quota away; false: there is none.
func (t Trash) takeQuota(mirror uint32) (Quota, bool) {
	kept := &t.s.trash.quotas
	i, ok := kept.find(QuotaOf{DirQuota, uint64(t.s.numberOf(mirror))})
	if !ok {
		return Quota{}, false
	}
	q := kept.list[i]
	kept.list = slices.Delete(kept.list, i, i+1)
	return q, true
}

// revive makes a RemovedDir the mirror of the new directory that it has come back as.
func (t Trash) revive(x, dir uint32) {
	s, was := t.s, string(t.was(x))
	t.unrecord(x)
	t.mut(x).role = LiveMirror
	t.refer(x, dir)
	t.setDue(x, never)
	m := t.mirrorMut(x)
	*m = mirrorRec{run: m.run + 1, since: m.run + 1, after: s.inodes.at(dir).mtime}
	if q, ok := t.takeQuota(t.at(x).inode); ok {
		q.Of.ID = uint64(s.numberOf(dir))
		i, _ := s.quotas.find(q.Of)
		s.quotas.list = slices.Insert(s.quotas.list, i, q)
		s.quotas.index()
	}
	t.settle(x, was)
}

func (o *Mirror) apply(s *State, _ *Entry, r *Result) {
	dir, isDir := s.dirOf(o.Of)
	switch t := s.Trash(); {
	case dir == 0 || s.traitsOf(s.inodes.at(dir)).nlink == 0:
		r.Code = status.NotFound
	case !isDir:
		r.Code = status.NotDir
	case s.trashed(dir):
		r.Code = status.Invalid
	default:
		var slot uint32
		if t.Upgraded() {
			slot = t.at(t.mirrorOf(dir)).inode
		} else {
			slot = s.mirror(dir, r)
		}
		s.emptied(slot, emptyStays)
		r.Ino = s.numberOf(slot)
	}
}

// resemble gives a directory what another one has, but for its names, links, mtime and ctime.
func (s *State) resemble(slot, like uint32) {
	SnapsOf(s).save(slot)
	from := *s.inodes.at(like)
	t := *s.traitsOf(&from)
	own := s.traitsOf(s.inodes.at(slot))
	t.nlink, t.high = own.nlink, own.high&genHigh|t.high&^genHigh
	s.setTraits(slot, t)
	if dir := s.above(slot); dir != 0 && s.inodes.at(slot).goal != from.goal {
		w := s.weigh(slot)
		s.lift(dir, from.goal, &w)
		s.sink(dir, s.inodes.at(slot).goal, &w)
	}
	n := s.inodes.mut(slot)
	n.setPerm(from.perm())
	n.goal, n.atime, n.btime = from.goal, from.atime, from.btime
	if n.flags&inode.HasXattr != 0 {
		s.freeXattrs(slot)
		s.flagXattrs(slot)
	}
	copyXattrs(s, slot, like)
	s.touch(slot)
}
