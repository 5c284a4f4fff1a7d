package state

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
)

// upgrade converts the trash of version 1. That knows neither who removed something nor, of a file with several names,
// when each was removed. So what belongs to the removal of a directory is told by the pauses between removals.
type upgrade struct {
	Trash
	names   []oldName
	mirrors map[uint32]uint32 // living directory -> the mirror that it keeps, of several that renames have left
	former  []formerMirror    // the others
}

// formerMirror is where a mirror was that has been merged with the present one of its directory.
type formerMirror struct {
	dir  inode.Ino
	real uint32
	name string
}

// oldName is one name in the trash.
type oldName struct {
	removed int64
	edge    uint32
	file    uint32 // of a name that becomes a link
	earlier bool   // no part of the removal of its directory
}

// span is when a name and all below it were removed.
type span struct {
	first, last int64
	born        int64
	links       int64 // names of unknown time
	name        int   // in upgrade.names
}

// linkTime is the longest that version 1 is taken to have needed to remove one of several names, in nanoseconds.
const linkTime = 5e6

func (*UpgradeTrash) apply(s *State, _ *Entry, r *Result) {
	if s.Trash().Upgraded() {
		return
	}
	for s.trashV1.returning() {
		left := math.MaxInt
		s.comeBack(s.trashV1.dueAt(0), &left)
	}
	u, top := &upgrade{Trash: s.Trash(), mirrors: map[uint32]uint32{}}, s.trashV1.top()
	if top != 0 {
		u.survey(top)
		split := map[uint32]bool{0: true}
		for _, old := range u.names {
			if !split[old.file] {
				split[old.file] = true
				u.splitNames(old.file)
			}
		}
		for i := len(u.names) - 1; i >= 0; i-- { // what is in a directory comes first
			u.merge(&u.names[i])
		}
		u.names = slices.DeleteFunc(u.names, func(old oldName) bool { return old.edge == 0 })
	}
	s.trash.root.mut(s.trash.root.alloc()).top = top
	if top != 0 {
		u.convert(top)
	}
	r.Count = uint32(len(u.names))
}

// living gives the directory that a directory of the trash mirrors, 0: there is none.
func (u *upgrade) living(dir uint32) uint32 {
	s := u.s
	real := s.slotOf(inode.Ino(s.trashV1.shades.at(s.trashV1.shadeOf(dir)).of))
	if real == 0 || s.traitsOf(s.inodes.at(real)).nlink == 0 {
		return 0
	}
	return real
}

// survey lists the names below a directory of the trash, and gives when it was removed.
func (u *upgrade) survey(dir uint32) span {
	s := u.s
	self, names := s.inodes.at(dir), s.dirs.at(s.inodes.at(dir).ext).names
	whole := span{first: self.ctime, last: self.ctime, born: self.btime}
	var spans []span
	s.nodes.ascend(&names, 0, maxPlace, func(_ uint64, edge uint32) bool {
		child := s.edges.at(edge).child
		n, i := s.inodes.at(child), len(u.names)
		u.names = append(u.names, oldName{removed: n.ctime, edge: edge})
		one := span{first: n.ctime, last: n.ctime, born: n.btime}
		switch {
		case n.flags&manyNames != 0:
			u.names[i].file = child
			whole.links++
			return true
		case n.kind() == inode.Dir:
			one = u.survey(child)
			whole.links += one.links
		}
		one.name = i
		spans = append(spans, one)
		return true
	})
	if real := u.living(dir); real != 0 && (u.mirrors[real] == 0 || s.findMirror(real) == dir) {
		u.mirrors[real] = dir
	}
	if s.trashV1.shades.at(s.trashV1.shadeOf(dir)).of != 0 {
		return whole
	}
	slices.SortStableFunc(spans, func(a, b span) int { return cmp.Compare(b.last, a.last) })
	born := int64(math.MinInt64)
	for _, one := range spans {
		if whole.first-one.last > runGap+whole.links*linkTime || one.last < born {
			u.names[one.name].earlier = true
			continue
		}
		whole.first, born = min(whole.first, one.first), max(born, min(one.born, one.last))
	}
	return whole
}

// splitNames gives each name that a file has in the trash an inode of its own, except its first name.
func (u *upgrade) splitNames(file uint32) {
	s := u.s
	n := s.inodes.mut(file)
	last := s.links.mut(n.name)
	kept := uint32(1)
	for l := last.next; l != 0; l = last.next {
		rec := *s.links.at(l)
		if dir := s.edges.at(rec.edge).parent; s.trashedV1(dir) {
			link := s.newLinkTo(file)
			s.setChild(rec.edge, link)
			s.inodes.mut(link).name = rec.edge
			s.move(link, 0, dir)
			last.next = rec.next
			s.links.release(l, linkRec{})
		} else {
			last = s.links.mut(l)
			kept++
		}
	}
	s.setLinks(file, kept)
	if kept == 1 {
		only := s.links.at(n.name).edge
		s.links.release(n.name, linkRec{})
		n.name, n.flags = only, n.flags&^manyNames
	}
}

// merge moves what is in a mirror that a rename has left behind to the one that its directory keeps, and takes it away.
func (u *upgrade) merge(old *oldName) {
	s, ref := u.s, *u.s.edges.at(old.edge)
	if s.inodes.at(ref.child).kind() != inode.Dir {
		return
	}
	real := u.living(ref.child)
	to := u.mirrors[real]
	if to == 0 || s.below(to, ref.child) {
		return
	}
	var edges []uint32
	names := s.dirs.at(s.inodes.at(ref.child).ext).names
	s.nodes.ascend(&names, 0, maxPlace, func(_ uint64, edge uint32) bool { edges = append(edges, edge); return true })
	for _, edge := range edges {
		name, n := string(s.nameOf(s.edges.at(edge))), *s.inodes.at(s.edges.at(edge).child)
		if s.lookup(to, name) != 0 {
			name = s.stampedName(to, u.nameBeforeStamp(edge), n.ctime, n.kind() == inode.Dir)
		}
		s.moveName(edge, to, name)
		s.shiftLinks(ref.child, to, n.kind() == inode.Dir)
	}
	u.former = append(u.former, formerMirror{dir: s.numberOf(ref.parent), real: real, name: u.nameBeforeStamp(old.edge)})
	s.loseName(old.edge, nil, s.head.time, &Result{})
	old.edge = 0
}

// convert makes the entries, empties the tables of version 1, and moves the mirrors to their directories.
func (u *upgrade) convert(top uint32) {
	s := u.s
	slices.SortStableFunc(u.names, func(a, b oldName) int { return cmp.Compare(a.removed, b.removed) })
	u.refer(u.newDirEntry(top, LiveMirror, s.trashV1.shades.at(topShade).after), uint32(inode.Root))
	var live []uint32
	for _, old := range u.names {
		if x := u.convertName(old); u.at(x).role == LiveMirror {
			live = append(live, x)
		}
	}
	s.trashV1 = trashV1{}
	for _, table := range s.trashV1.tables() {
		table.setClock(s.clk)
	}
	depth := map[uint32]int{}
	for _, x := range live {
		for dir := u.at(x).target; dir != 0; dir = s.above(dir) {
			depth[x]++
		}
	}
	slices.SortStableFunc(live, func(a, b uint32) int { return cmp.Compare(depth[a], depth[b]) })
	for _, x := range live {
		u.settle(x, u.nameBeforeStamp(u.edge(x)))
		u.emptied(u.at(x).inode, emptyStays)
	}
	for _, f := range u.former {
		if dir := s.slotOf(f.dir); dir != 0 { // else it was merged, too
			u.forward(dir, f.name, u.referrer(f.real))
		}
	}
}

func (u *upgrade) convertName(old oldName) (x uint32) {
	s, slot := u.s, u.s.edges.at(old.edge).child
	switch {
	case s.inodes.at(slot).kind() == inode.Dir:
		x = u.newDirEntry(slot, RemovedDir, s.trashV1.shades.at(s.trashV1.shadeOf(slot)).after)
		real := u.living(slot)
		if real != 0 {
			s.resemble(slot, real)
		}
		if u.mirrors[real] == slot {
			u.mut(x).role = LiveMirror
			u.refer(x, real)
			*u.mirrorMut(x) = mirrorRec{after: u.mirrorRec(x).after, run: 2, since: 2}
			return x
		}
		*u.mirrorMut(x) = mirrorRec{run: 1, since: 1}
	case old.file != 0 && old.file != slot:
		x = u.newEntry(slot, RemovedLink)
		u.refer(x, old.file)
	default:
		x = u.newEntry(slot, RemovedFile)
	}
	e := u.mut(x)
	if e.remover = u.holdRemover(&removal{}); !old.earlier {
		e.run = 1
	}
	u.record(x, u.nameBeforeStamp(old.edge), min(old.removed, s.head.time))
	if e.mirror == 0 {
		had := u.hadOutside(slot)
		u.enqueue(x, &had)
		// No quota may take what was removed while none counted it.
		a, use := s.trash.accounts.mut(e.account), u.account(e.account).Use
		for i := range a.had {
			a.had[i] = max(a.had[i], use[i])
		}
	}
	return x
}

// nameBeforeStamp gives the name that something had. A time in its name is taken out only if the trash can have put it
// there.
func (u *upgrade) nameBeforeStamp(edge uint32) string {
	s := u.s
	name, was, n := string(s.nameOf(s.edges.at(edge))), s.before(edge), s.inodes.at(s.edges.at(edge).child)
	if was == name {
		return name
	}
	born, changed := stamp(n.btime), stamp(n.ctime)
	if at := name[strings.LastIndex(name, " (")+2:][:len(born)]; at < born || at > changed {
		return name
	}
	return was
}
