package state

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/status"
)

// Effort counts the directories, links and xattrs that are gone through. Replaying a changelog depends on these numbers.
const (
	recordEffort  = 16
	receiveEffort = 1 << 16
)

// Receive applies records, which may be anything, until one is refused or they have taken long. After the last one it
// stores Position, if that has a Delta. A complete receipt ignores them.
//
// Result: Inos, one for each applied record: the file of a delta.Chunk, unless its bytes are not wanted. Stop, which is
// status.Again for a file that still has a lease.
type Receive struct {
	Attempt
	Records  []delta.Record
	Position delta.Position
	Last     bool // the receipt is complete after them
}

// Code is OpReceive.
func (*Receive) Code() OpCode { return OpReceive }

// Fields encodes and decodes.
func (o *Receive) Fields(c *codec.Codec) {
	o.fields(c)
	codec.List(c, &o.Records, maxItems, delta.MinRecord, func(c *codec.Codec, r *delta.Record) { r.Fields(c) })
	o.Position.Fields(c)
	c.Bool(&o.Last)
}

func (o *Receive) String() string {
	text := fmt.Appendf(nil, "RECEIVE(%d,%d,%s", o.Root, o.Position.Records, flags("l", o.Last))
	for i := range o.Records {
		text = append(append(text, ','), escape(o.Records[i].String())...)
	}
	return string(text) + ")"
}

func (o *Receive) apply(s *State, _ *Entry, r *Result) {
	m := o.find(s, r)
	if m == nil || !m.Receipt.Open() {
		r.Code = status.Stale
		return
	}
	if r.Inos = make([]inode.Ino, len(o.Records)); m.Receipt.Complete {
		return
	}
	a := applier{s: s, m: m, res: r}
	for i := range o.Records {
		a.rec = &o.Records[i]
		if a.effort += recordEffort; a.effort > receiveEffort && m.Receipt.To == 0 {
			r.Inos = r.Inos[:i]
			return
		}
		if r.Inos[i], r.Stop = a.apply(); r.Stop != nil {
			r.Inos = r.Inos[:i]
			return
		}
	}
	if m.Receipt.Complete = o.Last; !o.Position.Delta.IsZero() {
		m.Receipt.Start = o.Position
		m.Receipt.Start.Cursor = slices.Clone(o.Position.Cursor)
	}
}

// applier is one op that changes the tree of a mirror. A record that it refuses has changed nothing.
//
// INVARIANT: no inode is freed before the receipt is complete, so the slots in the table of IDs stay good.
type applier struct {
	s      *State
	m      *MirrorInfo
	res    *Result
	rec    *delta.Record
	effort int
	nested map[uint32]inode.Ino // directory -> another root of snapshots that it is or has; nil: not made yet
}

func (a *applier) refuse(why string) error {
	return status.Errorf(status.BadMessage, "the record (%v) %s", a.rec, why)
}

func (a *applier) kind(slot uint32) inode.Kind { return a.s.inodes.at(slot).kind() }
func (a *applier) links(slot uint32) uint32    { return a.s.traitsOf(a.s.inodes.at(slot)).nlink }

// reaches reports whether an inode is in the mirror by its first name.
func (a *applier) reaches(slot uint32) bool {
	for ; slot != 0 && slot != uint32(a.m.Root); slot = a.s.above(slot) {
		a.effort++
	}
	return slot != 0
}

// undoing reports whether the records only take back what has changed since the newest snapshot.
func (a *applier) undoing() bool { return a.m.Receipt.To != 0 && a.m.Receipt.To == a.m.Newest }

// slot returns the inode of an ID, or 0.
func (a *applier) slot(id delta.ID) uint32 {
	if id == delta.Root {
		return uint32(a.m.Root)
	}
	slot := a.s.nodes.get(&a.m.ids, uint64(id))
	if a.reaches(slot) || a.undoing() && a.s.isIn(slot, uint32(a.m.Root)) {
		return slot
	}
	return 0
}

// holding returns the directory that has what was removed, or 0. The name of each inode in it is its slot.
func (a *applier) holding() uint32 {
	edge := a.s.lookup(uint32(a.m.Root), a.m.Receipt.Holding)
	if edge != 0 && a.kind(a.s.edges.at(edge).child) == inode.Dir { // a new cluster has no edge 0 to read
		return a.s.edges.at(edge).child
	}
	return 0
}

func heldName(slot uint32) string { return strconv.FormatUint(uint64(slot), 10) }

func (a *applier) apply() (file inode.Ino, err error) {
	if err := a.rec.Check(); err != nil {
		return 0, err
	}
	if a.rec.Op <= delta.Make {
		return 0, a.applyName()
	}
	switch op, slot := a.rec.Op, a.slot(a.rec.ID); {
	case slot == 0:
		return 0, a.refuse("has an unknown ID")
	case op == delta.Xattr:
		return 0, a.setXattr(slot)
	case a.kind(slot) != inode.File && (op != delta.Set || a.rec.Size != 0):
		return 0, a.refuse("is about something that is no file")
	case op == delta.Chunk && a.m.Receipt.To == 0:
		return a.open(slot), nil
	case a.leased(slot):
		return 0, status.Again
	case op == delta.Chunk:
		a.rollBackChunk(slot)
	case op == delta.Share:
		return 0, a.share(slot)
	case op == delta.Lose:
		return 0, a.lose(slot)
	case op == delta.Set:
		a.set(slot)
	default:
		if a.resize(slot, min(a.rec.Size, a.s.inodes.at(slot).size)); a.rec.Size == 0 {
			SnapsOf(a.s).save(slot) // for Mirrors.Equals, also if it was empty
			a.m.forgetLoss(slot)
		}
	}
	return 0, nil
}

func (a *applier) applyName() error {
	s, r := a.s, a.rec
	dir := a.slot(r.Dir)
	switch {
	case a.kind(dir) != inode.Dir:
		return a.refuse("names no known directory")
	case r.Name == a.m.Receipt.Holding || nameForm(r.Name) != status.OK:
		return a.refuse("has a name that cannot be used")
	case r.Op == delta.Bind:
		return a.bind(a.inBase(dir))
	}
	edge := s.lookup(dir, r.Name)
	if r.Op == delta.Remove {
		return a.remove(edge, a.inBase(dir))
	}
	slot := a.slot(r.ID)
	switch {
	case r.Op == delta.Link && slot == 0:
		return a.refuse("has an unknown ID")
	case r.Op == delta.Make && slot != 0 && (a.kind(slot) != r.Kind || SnapsOf(s).recordAt(a.m.Receipt.From, slot).inode != 0):
		return a.refuse("has the ID of another inode")
	case edge != 0 && s.edges.at(edge).child == slot:
		return nil
	case edge != 0:
		return a.refuse("gives a name that is taken")
	case s.dirs.at(s.inodes.at(dir).ext).next > maxPlace:
		return a.refuse("is about a directory that has had too many names")
	case slot != 0:
		return a.link(dir, slot)
	}
	s.nodes.set(&a.m.ids, uint64(r.ID), a.make(dir, r))
	return nil
}

// inBase returns what the base has under the record's name, or 0.
func (a *applier) inBase(dir uint32) uint32 {
	t := SnapsOf(a.s)
	return a.s.edges.at(t.layersAt(a.m.Receipt.From, dir).lookup(t, a.rec.Name)).child
}

func (a *applier) bind(slot uint32) error {
	s := a.s
	switch old := s.nodes.get(&a.m.ids, uint64(a.rec.ID)); {
	case slot == 0:
		return a.refuse("names something that the base lacks")
	case old == slot:
		return nil
	case old != 0:
		return a.refuse("has the ID of another inode")
	}
	if !a.undoing() {
		if err := a.checkInside(slot); err != nil {
			return err
		}
		if below, _ := s.Counters(a.m.Root); uint64(a.m.ids.count) >= below.Inodes {
			return a.refuse("makes more IDs than there are inodes")
		}
	}
	s.nodes.insert(&a.m.ids, uint64(a.rec.ID), slot)
	return nil
}

// checkInside refuses an inode that has a name outside the mirror.
func (a *applier) checkInside(slot uint32) (err error) {
	s := a.s
	s.eachName(slot, func(edge uint32) bool {
		if e := s.edges.at(edge); !a.reaches(e.parent) {
			err = status.Errorf(status.CrossDevice, "a file that has to change has the hard link %q in %q, outside the mirror; "+
				"remove that link, or replace it by a copy", s.nameOf(e), s.PathOf(s.numberOf(e.parent)))
		}
		return err == nil
	})
	return err
}

// checkRemovable refuses a directory that is or has another root of snapshots.
func (a *applier) checkRemovable(dir uint32) error {
	if a.nested == nil {
		a.nested = map[uint32]inode.Ino{}
		for _, root := range SnapsOf(a.s).Roots() {
			for up := uint32(root); root != a.m.Root && up != 0 && a.nested[up] == 0; up = a.s.above(up) {
				a.nested[up] = root
			}
		}
	}
	if root := a.nested[dir]; root != 0 {
		return status.Errorf(status.NotEmpty, "%q has to be moved or removed, but has snapshots or a schedule of its own; "+
			"promote the mirror, remove those, and add the mirror again", a.s.PathOf(root))
	}
	return nil
}

func (a *applier) remove(edge, slot uint32) error {
	s := a.s
	switch {
	case slot == 0:
		return a.refuse("names something that the base lacks")
	case s.edges.at(edge).child != slot:
		return nil
	case a.kind(slot) == inode.Dir:
		if err := a.checkRemovable(slot); err != nil {
			return err
		}
	}
	holding := a.holding()
	if holding == 0 {
		holding = a.make(uint32(a.m.Root), &delta.Record{Kind: inode.Dir, Name: a.m.Receipt.Holding})
	}
	if s.lookup(holding, heldName(slot)) != 0 {
		a.unlink(edge)
	} else {
		a.move(edge, holding, heldName(slot))
	}
	return nil
}

// unlink takes a name away for good.
func (a *applier) unlink(edge uint32) {
	s, slot := a.s, a.s.edges.at(edge).child
	a.effort += int(a.links(slot))
	s.touch(s.edges.at(edge).parent)
	if s.loseName(edge, nil, s.inodes.at(slot).ctime, a.res); !a.reaches(slot) {
		a.m.forgetLoss(slot)
	}
}

func (a *applier) move(edge, dir uint32, name string) {
	s, e := a.s, *a.s.edges.at(edge)
	was := string(s.nameOf(&e))
	s.moveName(edge, dir, name)
	s.shiftLinks(e.parent, dir, a.kind(e.child) == inode.Dir)
	s.Trash().renamed(e.child, was)
	s.touch(e.parent)
	s.touch(dir)
}

func (a *applier) link(dir, slot uint32) error {
	s, holding, isDir := a.s, a.holding(), a.kind(slot) == inode.Dir
	switch held := s.lookup(holding, heldName(slot)); {
	case isDir && (holding == 0 || !s.below(slot, holding)):
		return a.refuse("gives a directory a second name")
	case isDir && s.below(dir, slot):
		return a.refuse("moves a directory below itself")
	case isDir || held != 0:
		a.move(cmp.Or(held, s.inodes.at(slot).name), dir, a.rec.Name)
	case a.links(slot) >= inode.LinkMax:
		return a.refuse("makes too many hard links")
	default:
		a.effort += footprint(s, slot).Xattrs
		s.addName(dir, slot, a.rec.Name)
		s.addLinks(slot, 1)
		s.touch(slot)
		s.touch(dir)
	}
	return nil
}

// make makes an inode that inherits only class and trash time.
func (a *applier) make(dir uint32, r *delta.Record) uint32 {
	s, up := a.s, *a.s.inodes.at(dir)
	slot, t := s.newInode(s.freshInode(), r.Kind, 0, s.head.time), traits{nlink: 1, trash: s.traitsOf(&up).trash}
	n := s.inodes.mut(slot)
	switch n.goal = s.classes.inherited(up.goal, r.Kind); r.Kind {
	case inode.Dir:
		t.nlink = 2
		s.addLinks(dir, 1)
	case inode.Symlink:
		n.ext, n.size = put(&s.blobs, r.Value), uint64(len(r.Value))
	case inode.CharDev, inode.BlockDev:
		n.ext = r.Rdev
	}
	s.setTraits(slot, t)
	s.addName(dir, slot, r.Name)
	s.touch(dir)
	return slot
}

// leased reports whether a chunk that the record is about has a lease.
func (a *applier) leased(slot uint32) bool {
	first, last := uint64(0), uint64(maxIndex)
	if a.rec.Op == delta.Chunk || a.rec.Op == delta.Share {
		first, last = uint64(a.rec.Index), uint64(a.rec.Index)
	}
	return a.kind(slot) == inode.File && !(side{s: a.s}).ascend(slot, first, last, func(_ uint64, c uint32) bool {
		a.effort++
		return a.s.leaseOf(c) == 0
	})
}

// open lets the receiver write a file, whose Set brings the flags back. It returns 0 for a lost one.
func (a *applier) open(slot uint32) inode.Ino {
	if slices.Contains(a.m.lost, slot) {
		return 0
	}
	if a.s.setExtra(slot, a.s.extra(slot)&^inode.Guards) {
		a.s.touch(slot)
	}
	return a.s.numberOf(slot)
}

// rollBackChunk gives a file the chunk that it has in the snapshot of a rollback, whose IDs are slots.
func (a *applier) rollBackChunk(slot uint32) {
	if in, from, code := a.s.sourceFile(inode.Ino(a.rec.ID).In(a.m.Receipt.To)); code == status.OK {
		a.takeChunk(slot, in, from, a.rec.Index)
	}
}

// share applies a delta.Share. A file that would get the chunk of a lost one is lost, too, so the next delta has it whole.
func (a *applier) share(slot uint32) error {
	s, r := a.s, a.rec
	from, lost := a.slot(r.From.ID), a.m.lost
	ino := s.numberOf(from)
	if !r.From.New {
		base, _ := SnapsOf(s).Get(a.m.Receipt.From)
		ino, lost = ino.In(base.ID), base.Lost
	}
	in, _, code := s.sourceFile(ino)
	switch {
	case code != status.OK || r.From.New && from == slot:
		return a.refuse("names no file to take the chunk from")
	case slices.Contains(a.m.lost, slot):
		return nil
	case slices.Contains(lost, from) && s.leasedIn(slot):
		return status.Again
	case slices.Contains(lost, from):
		return a.lose(slot)
	case within(in.inode(from).size, r.From.Index) != within(r.Size, r.Index) || r.Size < s.inodes.at(slot).size:
		return a.refuse("does not fit the sizes of its files")
	}
	if c := in.chunkAt(from, uint64(r.From.Index)); c != 0 && s.leaseOf(c) != 0 {
		return status.Again
	}
	a.takeChunk(slot, in, from, r.From.Index)
	s.touch(slot)
	return nil
}

// takeChunk gives a file the record's size, and at the record's index a chunk of another one.
func (a *applier) takeChunk(slot uint32, in side, from, index uint32) {
	a.resize(slot, a.rec.Size)
	old := a.s.weigh(slot)
	in.shareOne(from, index, slot, a.rec.Index, a.res)
	a.s.reweigh(slot, old)
}

func (a *applier) resize(slot uint32, size uint64) {
	s, was := a.s, a.s.inodes.at(slot).size
	if size == was {
		return
	}
	SnapsOf(s).save(slot)
	ClassesOf(s).written(slot)
	old := s.weigh(slot)
	if s.setSize(slot, size); size < was {
		s.freeChunksFrom(slot, beyond(size), a.res)
		s.clip(slot, size)
	}
	if s.reweigh(slot, old); size > was {
		noteHoleFrom(s, slot, was)
	}
	s.touch(slot)
}

func (a *applier) lose(slot uint32) error {
	if m := a.m; !slices.Contains(m.lost, slot) {
		if len(m.lost) == delta.MaxLost {
			return status.Limitf(status.IO, "the source cannot read more than %d files; repair or remove them there", delta.MaxLost)
		}
		m.lost = append(slices.Clip(m.lost), slot)
	}
	a.resize(slot, 0)
	a.s.edit(slot).setPerm(0)
	a.s.touch(slot)
	return nil
}

func (a *applier) set(slot uint32) {
	s, to, size := a.s, a.rec.Attr, a.rec.Size
	if slices.Contains(a.m.lost, slot) {
		to.Mode, size = 0, 0
	}
	if a.kind(slot) == inode.File {
		a.resize(slot, size)
	}
	n := s.edit(slot)
	n.setPerm(to.Mode)
	n.atime, n.mtime, n.ctime, n.btime = to.Atime, to.Mtime, to.Ctime, to.Btime
	t := *s.traitsOf(n)
	t.uid, t.gid = to.Uid, to.Gid
	t.setExtra(to.Extra)
	s.handOver(slot, &t)
	if s.setTraits(slot, t); n.flags&inode.HasXattr != 0 {
		a.effort += recordEffort * footprint(s, slot).Xattrs
		s.freeXattrs(slot)
		s.flagXattrs(slot)
		recount(s, slot)
	}
	s.touch(slot)
	s.follow(slot)
}

func (a *applier) setXattr(slot uint32) error {
	s, r, value := a.s, a.rec, []byte(a.rec.Value)
	a.effort += footprint(s, slot).Xattrs
	probe := inode.Attr{Kind: a.kind(slot)}
	if _, code := probe.SetXattr(r.Name, value, 0, false, s.findXattr(slot, r.Name) != 0, s.xattrNames(slot)); code != status.OK {
		return a.refuse("has an attribute that the inode cannot take: " + code.Error())
	}
	s.setXattr(slot, r.Name, value)
	s.touch(slot)
	s.follow(slot)
	return nil
}
