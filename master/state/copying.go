package state

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/status"
)

// copying is a Snapshot under way. It reads a frozen view of the tree and makes the copy step by step, as the changelog has
// them, while the tree lives on. It is never in an image: who reads an image from before finds in the changelog how it began.
//
// What the view knows of inodes and names stays. Chunks are the living tree's, and may be written or freed before
// the copy comes to them: then they are put aside (keep.go).
//
// INVARIANT: what is copied is in no directory that anybody can reach. A directory gets its name in the copy when all of it is
// there, so that each inode changes the tallies of one directory only.
type copying struct {
	op     *Snapshot
	now    int64      // of the entry that began it
	began  Checkpoint // of that entry
	view   *View
	from   shownSide // of view
	only   []item    // the names of the source that are copied; nil: all
	source uint32    // in view
	parent uint32    // in view
	all    bool      // who wants it may read everything, and keep all owners

	who     *access.Caller // of a CheckedSnapshot, on the view; nil: the rules are those of the released op
	leftOut uint64         // inodes that the user may not read or make
	hidden  owners         // what of the copy has a name in it: quotas do not count that yet
	working bool           // a step is being applied

	levels []level           // what is being copied, each in the one before
	top    uint32            // the copy, when it is whole
	links  map[uint32]uint32 // inodes with several names -> their first copy
	count  uint32            // inodes and chunks of this step

	kept    map[filePlace]filePlace   // chunks that were put aside -> where
	origins []filePlace               // the keys of kept, by the index in the hidden file
	spares  [len(classTable{})]uint32 // by class
	done    []uint64                  // bit by inode of view: the copy has its chunks

	quotas  []Quota  // for directories of the copy that have not landed yet
	merging *merging // nil: there was no MergeStep

	hollow  bool        // it has met a RemovedLink, whose copy would be a file of zeros
	failed  status.Code // it was given up
	rubbish []uint32    // then: inodes without a name whose contents are to be removed
}

// filePlace is where a chunk is.
type filePlace struct{ file, index uint32 }

// level is a directory or a file on its way.
type level struct {
	from uint32 // in view
	to   uint32
	edge uint32 // its name in view; 0: the source itself
	next uint64 // place in the directory, or index in the file, where it goes on
	into destination
}

// destination is the directory whose group, and with CopyPlain whose class and trash time, new inodes inherit.
type destination struct {
	dir   uint32 // in view
	below bool   // they land in a new directory below it
}

// destination is that of the next inode.
func (c *copying) destination() destination {
	if len(c.levels) == 0 {
		return destination{dir: c.parent}
	}
	return c.levels[len(c.levels)-1].into
}

// destinationIn is the destination of the names in the next directory, whose own name is edge in the view. Only the
// living tree has an index of names.
func (c *copying) destinationIn(s *State, edge uint32) destination {
	v, up, name := c.view.s, c.destination(), c.op.Name
	if edge != 0 {
		name = string(v.nameOf(v.edges.at(edge)))
	}
	if up.below || name == intoParent || c.op.How&CopyInherit == 0 {
		return up
	}
	if there := s.lookup(up.dir, name); there != 0 {
		if dir, isDir := v.dirOf(s.numberOf(s.edges.at(there).child)); isDir {
			return destination{dir: dir}
		}
	}
	return destination{dir: up.dir, below: true}
}

// Copying is how far a snapshot is.
type Copying struct {
	Parent inode.Ino // of the copy
	Name   string
	Time   int64 // of the Snapshot
	Source inode.Ino
	Whole  bool      // only SnapshotEnd is left to do
	Copy   inode.Ino // then
	Uid    uint32    // who wanted it
	Gid    uint32
	Failed status.Code // it is being removed

	Began Checkpoint // of the entry that began it; zero: it had none

	Landing   bool   // a merge in steps has begun to change its destination
	LeftOut   uint64 // files, devices and contents of directories that the user may not read or make
	GivesAway bool   // the user may give inodes to other users and groups, whatever their quotas say
}

// Copying tells of the snapshot that is being made; false: there is none.
func (s *State) Copying() (Copying, bool) {
	c := s.copying
	if c == nil {
		return Copying{}, false
	}
	k := Copying{
		Parent: c.op.Parent, Name: c.op.Name, Source: c.op.Source, Time: c.op.Time, Uid: c.op.Uid, Gid: c.op.Gid, Whole: c.top != 0, Failed: c.failed,
		Landing: c.merging.landing(), Began: c.began,
		LeftOut: c.leftOut, GivesAway: c.all && (c.who == nil || c.who.Capable(access.CapChown)),
	}
	if k.Whole {
		k.Copy = s.inodes.at(c.top).number(c.top)
	}
	return k, true
}

// check finds what is wrong with a Snapshot, and the inodes.
func (o *Snapshot) check(s *State, who *access.Caller) (source, parent uint32, code status.Code) {
	in, source := s.sourceOf(o.Source)
	parent, isDir := s.dirOf(o.Parent)
	switch {
	case s.copying != nil:
		return 0, 0, status.Busy
	case source == 0 || parent == 0:
		return 0, 0, status.NotFound
	case !isDir:
		return 0, 0, status.NotDir
	case in.id == 0 && s.below(parent, source) || o.Source == inode.Root:
		return 0, 0, status.Invalid
	case nameForm(o.Name) != status.OK && (who == nil || o.Name != intoParent):
		return 0, 0, nameForm(o.Name)
	}
	if code := o.permitted(s, who, in.record(source), parent); code != status.OK {
		return 0, 0, code
	}
	if in.id == 0 && s.leasedIn(source) {
		return 0, 0, status.Again
	}
	return source, parent, status.OK
}

// leasedIn reports whether somebody is writing in the tree below top.
func (s *State) leasedIn(top uint32) bool {
	for slot := uint32(1); slot < s.leases.n; slot++ {
		if c := s.leases.at(slot).chunk; c != 0 && s.isIn(s.chunks.at(c).owner, top) {
			return true
		}
	}
	return false
}

// isIn tells whether any name of an inode is in the tree below top, which may be the inode itself.
func (s *State) isIn(slot, top uint32) bool {
	n := s.inodes.at(slot)
	if slot == top || n.flags&manyNames == 0 {
		return s.below(slot, top)
	}
	for l := n.name; l != 0; l = s.links.at(l).next {
		if s.below(s.edges.at(s.links.at(l).edge).parent, top) {
			return true
		}
	}
	return false
}

// mayRead tells whether a process may read a file, or list and search a directory.
func (s *State) mayRead(slot uint32, who *inode.Cred) bool {
	if who.Uid == 0 {
		return true
	}
	a := s.common(slot)
	switch a.Kind {
	case inode.File:
		return a.May(who, 4, s.acl(slot, inode.XattrAccess))
	case inode.Dir:
		return a.May(who, 5, s.acl(slot, inode.XattrAccess))
	}
	return true
}

func (o *Snapshot) apply(s *State, e *Entry, r *Result) { o.begin(s, nil, nil, e, r) }

// begin begins the copy, with who for a CheckedSnapshot.
func (o *Snapshot) begin(s *State, who *access.Caller, only []item, e *Entry, r *Result) {
	source, parent, code := o.check(s, who)
	if code != status.OK {
		r.Code = code
		return
	}
	c := &copying{
		op: o, now: e.Time, view: s.Freeze(), source: source, parent: parent, all: o.Uid == 0,
		links: map[uint32]uint32{}, kept: map[filePlace]filePlace{}, done: make([]uint64, s.inodes.n/64+1),
		who: who, hidden: newOwners(), only: only,
	}
	if e.Checkpoint != nil {
		c.began = *e.Checkpoint
	}
	c.from = o.shownSide(c.view.s)
	if who != nil {
		who.Tree = c.view.s
	}
	s.copying = c
	s.clk.walks++
	c.enter(s, source, 0)
	c.copy(s, o.Most, r)
	r.Count = c.count
}

func (o *SnapshotStep) apply(s *State, _ *Entry, r *Result) {
	c := s.copying
	if c == nil {
		r.Code = status.NotFound
		return
	}
	switch {
	case c.failed != status.OK:
		c.remove(s, o.Most, &SnapshotEnd{}, r)
	case c.top == 0 && c.from.id != 0 && s.snaps.find(c.from.id) == nil:
		r.Code = status.Stale
		c.fail(s, r.Code)
	default:
		c.copy(s, o.Most, r)
	}
	r.Count = c.count
}

// copy goes on with up to most inodes and chunks.
func (c *copying) copy(s *State, most uint32, r *Result) {
	c.working = true
	defer func() { c.working = false }()
	for c.count = 0; c.count < most && len(c.levels) > 0; {
		l := &c.levels[len(c.levels)-1]
		if c.from.inode(l.from).kind() == inode.Dir {
			c.names(s, l, most, r)
		} else {
			c.chunks(s, l, most, r)
		}
	}
}

// names copies the next names of a directory, up to one that begins a level of its own.
func (c *copying) names(s *State, l *level, most uint32, r *Result) {
	v, deeper := c.view.s, uint32(0)
	whole := c.withheld(l.from) || c.eachName(l.from, l.next, func(place uint64, edge uint32) bool {
		l.next = place + 1
		child := v.edges.at(edge).child
		c.count++
		switch n := c.from.inode(child); {
		case n.kind() == inode.Dir || c.from.of(child).large(n) && c.links[child] == 0:
			deeper = edge
		default:
			c.leaf(s, l.to, child, edge, r)
		}
		return deeper == 0 && c.count < most
	})
	switch {
	case deeper != 0:
		c.enter(s, v.edges.at(deeper).child, deeper)
	case whole:
		c.leave(s)
	}
}

func (c *copying) cred() *inode.Cred {
	return &inode.Cred{Uid: c.op.Uid, Gid: c.op.Gid, Groups: c.op.Groups}
}

// enter begins a directory, or a file of many chunks.
func (c *copying) enter(s *State, from, edge uint32) {
	if c.from.inode(from).kind() == inode.File && c.withheld(from) {
		return
	}
	c.levels = append(c.levels, level{from: from, to: c.inode(s, from), edge: edge, into: c.destinationIn(s, edge)})
}

// leave gives what is whole its name.
func (c *copying) leave(s *State) {
	l := c.levels[len(c.levels)-1]
	c.levels = c.levels[:len(c.levels)-1]
	if len(c.levels) == 0 {
		c.top = l.to
		return
	}
	c.name(s, c.levels[len(c.levels)-1].to, l.to, l.edge)
}

// name gives an inode the name in the copy that edge is in the view.
func (c *copying) name(s *State, dir, slot, edge uint32) {
	s.addName(dir, slot, string(c.view.s.nameOf(c.view.s.edges.at(edge))))
	if s.inodes.at(slot).kind() == inode.Dir {
		s.addLinks(dir, 1)
	}
}

// leaf copies what has neither names in it nor many chunks.
func (c *copying) leaf(s *State, dir, from, edge uint32, r *Result) {
	n := c.from.inode(from)
	first := c.links[from]
	switch {
	case c.withheld(from):
		return
	case first != 0 && c.op.How&CopyLinks != 0:
		s.addLinks(first, 1)
		c.name(s, dir, first, edge)
		return
	}
	slot := c.inode(s, from)
	if n.kind() == inode.File {
		c.from.ascend(from, 0, maxIndex, func(index uint64, at uint32) bool {
			c.chunk(s, filePlace{from, uint32(index)}, at, slot, first, r)
			c.count++
			return true
		})
		c.copied(from)
	}
	c.name(s, dir, slot, edge)
}

// copied notes that the copy has all chunks of a file.
func (c *copying) copied(from uint32) { c.done[from/64] |= 1 << (from % 64) }

// chunks copies the next chunks of a file.
func (c *copying) chunks(s *State, l *level, most uint32, r *Result) {
	if !c.from.ascend(l.from, l.next, maxIndex, func(index uint64, at uint32) bool {
		l.next = index + 1
		c.chunk(s, filePlace{l.from, uint32(index)}, at, l.to, 0, r)
		c.count++
		return c.count < most
	}) {
		return
	}
	c.copied(l.from)
	c.leave(s)
}

// inode copies an inode without names and chunks.
func (c *copying) inode(s *State, source uint32) uint32 {
	v, o, from := c.view.s, c.op, c.from.record(source)
	src := *v.inodes.at(from)
	t := *v.traitsOf(&src)
	c.hollow = c.hollow || v.Trash().hollow(from)
	slot := s.newInode(s.freshInode(), src.kind(), src.perm(), c.now)
	n, up := s.inodes.mut(slot), v.inodes.at(c.destination().dir)
	n.btime = o.Time
	n.goal = v.classes.inherited(up.goal, src.kind())
	if o.How&CopyPlain == 0 {
		n.atime, n.mtime, n.ctime = src.atime, src.mtime, src.ctime
		if c.mayGiveClass(src.goal) {
			n.goal = src.goal
			n.flags |= src.flags & archived // or the chunks of an archived tree would move when it is copied
		}
	}
	t.high, t.nlink = 0, 1
	if src.kind() == inode.Dir {
		t.nlink = 2
		c.noteQuota(s, source, slot)
	}
	t.setExtra(v.traitsOf(&src).extra())
	kept := (c.all || t.uid == o.Uid) && o.How&CopyPlain == 0
	switch {
	case c.who != nil:
		c.attributes(s, slot, from, &t)
	case !kept:
		t.uid, t.gid = o.Uid, o.Gid
		n.setPerm(src.perm() &^ 0o6000)
		t.setExtra(0)
	}
	if o.How&CopyPlain != 0 {
		t.trash = v.traitsOf(up).trash
		if src.kind() != inode.Symlink {
			n.setPerm(n.perm() &^ (o.Umask & 0o777))
		}
	}
	t.setExtra(t.extra() | inode.Snapshot)
	s.setTraits(slot, t)
	switch src.kind() {
	case inode.File:
		s.setSize(slot, src.size)
	case inode.Symlink:
		n.ext, n.size = put(&s.blobs, v.blobs.get(src.ext, int(src.size))), src.size
	case inode.CharDev, inode.BlockDev:
		n.ext = src.ext
	}
	if kept && c.who == nil {
		v.xattrsOf(from, func(x uint32, name []byte) bool {
			rec := v.xattrs.at(x)
			addXattr(s, slot, string(name), v.blobs.get(rec.value, int(rec.size)))
			return true
		})
	}
	recount(s, slot)
	if c.from.of(source).linked(&src) && c.links[source] == 0 {
		c.links[source] = slot
	}
	return slot
}

func (o *SnapshotEnd) apply(s *State, e *Entry, r *Result) {
	c := s.copying
	switch {
	case c == nil:
		r.Code = status.NotFound
		return
	case c.failed != status.OK:
		r.Code = c.failed
		return
	case o.Drop:
		c.fail(s, status.Interrupted)
		return
	case c.top == 0:
		r.Code = status.Again
		return
	}
	if r.Code = c.land(s, o, e.Time, r); r.Code != status.OK {
		c.fail(s, r.Code)
		return
	}
	c.giveQuotas(s)
	c.close(s, r)
	if c.leftOut > 0 {
		s.incomplete = append(s.incomplete[max(len(s.incomplete)-incompleteKept, 0):], incompleteCopy{c.op.Time, c.leftOut})
	}
}

// incompleteCopy is kept for a command without checkpoints whose answer is lost, until incompleteKept others have followed.
type incompleteCopy struct {
	time    int64
	leftOut uint64
}

const incompleteKept = 64

// LeftOut is Copying.LeftOut of a snapshot that was linked a moment ago, by its Time.
func LeftOut(s *State, time int64) uint64 {
	if i := slices.IndexFunc(s.incomplete, func(c incompleteCopy) bool { return c.time == time }); i >= 0 {
		return s.incomplete[i].leftOut
	}
	return 0
}

// close ends it.
func (c *copying) close(s *State, r *Result) {
	c.view.Release()
	s.clk.walks--
	s.copying = nil
	for _, spare := range c.spares {
		if spare != 0 {
			s.freeInode(spare, r)
		}
	}
}

// fail gives the copy up. What there is of it has to be removed.
func (c *copying) fail(s *State, code status.Code) {
	c.failed = code
	for _, l := range c.levels {
		c.rubbish = append(c.rubbish, l.to)
	}
	if c.top != 0 {
		c.rubbish = append(c.rubbish, c.top)
	}
	c.levels, c.top = nil, 0
}

// remove frees up to most inodes of a copy that was given up.
func (c *copying) remove(s *State, most uint32, end *SnapshotEnd, r *Result) {
	c.working = true
	defer func() { c.working = false }()
	for c.count = 0; c.count < most && len(c.rubbish) > 0; c.count++ {
		slot := c.rubbish[len(c.rubbish)-1]
		edge := uint32(0)
		if n := s.inodes.at(slot); n.kind() == inode.Dir {
			t := s.dirs.at(n.ext).names
			s.nodes.ascend(&t, 0, maxPlace, func(_ uint64, e uint32) bool { edge = e; return false })
		}
		if edge == 0 {
			c.rubbish = c.rubbish[:len(c.rubbish)-1]
			s.freeInode(slot, r)
			continue
		}
		child := s.edges.at(edge).child
		if c.merging.landing() && s.inodes.at(child).kind() != inode.Dir { // another name of it may have landed
			s.loseName(edge, end.holds(s.numberOf(child)), s.head.time, r)
			continue
		}
		s.dropName(edge)
		if s.inodes.at(child).name == 0 {
			c.rubbish = append(c.rubbish, child)
		}
	}
	if len(c.rubbish) == 0 {
		c.close(s, r)
	}
}

// hidden tells whether an inode has no name because it belongs to a snapshot that is being made.
func (s *State) hidden(slot uint32) bool {
	c := s.copying
	if c == nil {
		return false
	}
	for _, l := range c.levels {
		if l.to == slot {
			return true
		}
	}
	for _, list := range [][]uint32{c.rubbish, c.spares[:], {c.top}} {
		for _, other := range list {
			if other == slot {
				return true
			}
		}
	}
	return false
}

func (o *DropCopied) apply(s *State, e *Entry, r *Result) {
	edge, dir, code := s.findName(o.Parent, o.Name)
	if code == status.OK && s.extra(s.edges.at(edge).child)&inode.Snapshot == 0 {
		code = status.Perm
	}
	if r.Code = code; code != status.OK {
		return
	}
	was := s.extra(dir)
	o.Remove.apply(s, e, r)
	s.setExtra(dir, was) // what is left in it is the snapshot's
}
