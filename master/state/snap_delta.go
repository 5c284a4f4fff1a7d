package state

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/status"
)

// A delta goes through the inodes that have changed between two snapshots, like a diff: once for the names that
// directories have lost, and once for all else. So no directory is ever moved below itself. What is new is listed depth
// first; that needs no stack, since a directory knows its place in its parent. The delta.ID of an inode is its slot.

// Delta lists the records that make one snapshot of another. Whatever its Cursor is, they tell of nothing else.
type Delta struct {
	From, To inode.SnapID // of one root, in either order. From 0: an empty directory
	Again    []uint32     // slots of files that are to be sent whole
	Shares   bool         // a chunk that the base has in any file is a delta.Share
	Cursor   DeltaCursor

	bound map[uint32]bool // what it has listed a delta.Bind for
}

// The passes of a delta.
const (
	passRemove uint8 = iota
	passChange
	passAgain // the files that the target lacks, although they have not changed
	passDone
)

// The stages of an inode.
const (
	stageTruncate uint8 = iota
	stageChunks
	stageXattrs
)

// DeltaCursor is where a Delta goes on, also under another leader.
type DeltaCursor struct {
	pass  uint8
	next  uint64 // the serial of a version; in passAgain, a slot
	dir   uint32 // whose names below bound are still to come
	bound uint64
	inode uint32 // whose records come before those
	stage uint8
	index uint64 // of its next chunk
	xattr string // its last one
}

// Fields encodes and decodes. Targets store a cursor, so later versions must understand it.
func (d *DeltaCursor) Fields(c *codec.Codec) {
	c.U8(&d.pass)
	c.U64(&d.next)
	c.U32(&d.dir)
	c.U64(&d.bound)
	c.U32(&d.inode)
	c.U8(&d.stage)
	c.U64(&d.index)
	c.Str(&d.xattr, inode.NameMax)
}

// lister is one step of a Delta.
type lister struct {
	*Delta
	t     Snaps
	sides differ
	lists []tree
	whole []uint32 // Again, and what either side has lost
	lost  []uint32
	emit  func(delta.Record)
}

// StepDelta goes on with a delta, and asks more after each small piece of work. Neither function may change the state.
func (t Snaps) StepDelta(d *Delta, more func() bool, emit func(delta.Record)) (done bool, code status.Code) {
	to, found := t.Get(d.To)
	from, based := t.Get(d.From)
	if !found || d.From != 0 && (!based || from.Root != to.Root) {
		return false, status.NotFound
	}
	l, at := lister{Delta: d, t: t, lost: to.Lost, emit: emit}, &d.Cursor
	l.sides = differ{t: t, top: uint32(to.Root), early: min(d.From, d.To), later: max(d.From, d.To)}
	l.lists = t.s.snaps.lists(to.Root, l.sides.early, l.sides.later)
	l.whole = slices.Sorted(slices.Values(slices.Concat(d.Again, from.Lost, to.Lost)))
	if at.inode != 0 && !l.has(d.To, at.inode) || at.dir != 0 && (!l.has(d.To, at.dir) || l.kind(at.dir) != inode.Dir) {
		return false, status.BadMessage
	}
	for {
		switch {
		case at.inode != 0:
			l.listInode()
		case at.dir != 0:
			l.listName()
		case at.pass >= passDone:
			return true, status.OK
		case d.From == 0:
			at.pass = passDone
			l.enter(l.sides.top)
		case at.pass == passAgain:
			l.nextWhole()
		default:
			l.nextVersion()
		}
		if !more() {
			return false, status.OK
		}
	}
}

func (l *lister) has(id inode.SnapID, slot uint32) bool { return id != 0 && l.sides.has(id, slot) }
func (l *lister) common(slot uint32) bool               { return l.has(l.From, slot) && l.has(l.To, slot) }
func (l *lister) kind(slot uint32) inode.Kind           { return l.inodeAt(l.To, slot).kind() }

func (l *lister) inodeAt(id inode.SnapID, slot uint32) *inodeRec {
	return l.t.s.inodes.at(l.t.recordAt(id, slot).inode)
}

func (l *lister) id(slot uint32) delta.ID {
	if slot == l.sides.top {
		return delta.Root
	}
	return delta.ID(slot)
}

// firstName returns the first name that an inode has in a snapshot. It may have others outside.
func (l *lister) firstName(id inode.SnapID, slot uint32) (first position) {
	r := l.t.recordAt(id, slot)
	if l.t.s.inodes.at(r.inode).kind() == inode.Dir {
		return l.t.positionOf(r)
	}
	l.t.eachPosition(r, func(p position) bool {
		first = p
		return !l.has(id, p.dir)
	})
	return first
}

// bind lists the way to an inode of the base.
func (l *lister) bind(slot uint32) {
	if l.bound == nil {
		l.bound = map[uint32]bool{l.sides.top: true}
	}
	var way []delta.Record
	for !l.bound[slot] {
		p := l.firstName(l.From, slot)
		way = append(way, delta.Record{Op: delta.Bind, ID: l.id(slot), Dir: l.id(p.dir), Name: l.t.nameAt(l.From, p)})
		l.bound[slot], slot = true, p.dir
	}
	for _, r := range slices.Backward(way) {
		l.emit(r)
	}
}

// enter makes the records of an inode the next ones, and then those of its names.
func (l *lister) enter(slot uint32) {
	at := &l.Cursor
	if at.pass != passRemove {
		at.inode, at.stage, at.index, at.xattr = slot, stageTruncate, 0, ""
	}
	if l.kind(slot) == inode.Dir {
		at.dir, at.bound = slot, maxPlace+1
	}
}

func (l *lister) nextVersion() {
	at := &l.Cursor
	for serial, version := range l.t.s.nodes.ascendAll(l.lists, at.next) {
		at.next = serial + 1
		if v := l.t.at(version); v.has(l.sides.early) && !v.has(l.sides.later) && l.common(v.origin) {
			if l.enter(v.origin); at.inode != 0 {
				l.bind(v.origin)
			}
		}
		return
	}
	at.pass, at.next = at.pass+1, 0
}

func (l *lister) nextWhole() {
	at := &l.Cursor
	i := slices.IndexFunc(l.whole, func(slot uint32) bool { return uint64(slot) >= at.next })
	if i < 0 {
		at.pass = passDone
		return
	}
	slot := l.whole[i]
	if at.next = uint64(slot) + 1; l.common(slot) && l.kind(slot) == inode.File && l.t.recordAt(l.From, slot).has(l.To) {
		l.bind(slot)
		l.enter(slot)
	}
}

// listName lists the next name of the cursor's directory that only one side has, or leaves the directory.
func (l *lister) listName() {
	s, at, own, other := l.t.s, &l.Cursor, l.To, l.From
	if at.pass == passRemove {
		own, other = other, own
	}
	dir, old := at.dir, l.has(l.From, at.dir)
	for place, edge := range l.sides.candidates(DiffFrame{Dir: dir, Bound: at.bound}, own, other) {
		if at.bound = place; edge == 0 {
			return
		}
		child, name := s.edges.at(edge).child, string(s.nameOf(s.edges.at(edge)))
		switch {
		case old && s.edges.at(l.t.layersAt(other, dir).lookup(l.t, name)).child == child: // it was moved away and back
		case at.pass == passRemove:
			l.bind(dir)
			l.emit(delta.Record{Op: delta.Remove, Dir: l.id(dir), Name: name})
		case l.has(l.From, child):
			l.bind(child)
			l.emit(delta.Record{Op: delta.Link, ID: l.id(child), Dir: l.id(dir), Name: name})
		default:
			l.listNew(child, position{dir, place}, name)
		}
		return
	}
	if at.dir = 0; !old && dir != l.sides.top {
		up := l.firstName(l.To, dir)
		at.dir, at.bound = up.dir, up.place
	}
}

func (l *lister) listNew(slot uint32, p position, name string) {
	ino := inode.Ino(slot).In(l.To)
	a, _ := l.t.attr(ino)
	target, _ := l.t.s.Target(ino)
	l.emit(delta.Record{Op: delta.Make, ID: l.id(slot), Dir: l.id(p.dir), Name: name, Kind: a.Kind, Rdev: a.Rdev, Value: target})
	if l.firstName(l.To, slot) == p {
		l.enter(slot)
	}
}

// listInode lists the next record of the cursor's inode.
func (l *lister) listInode() {
	at := &l.Cursor
	if at.stage >= stageXattrs {
		l.listXattr()
		return
	}
	a, _ := l.t.attr(inode.Ino(at.inode).In(l.To))
	if a.Kind != inode.File {
		a.Size = 0
	} else if l.listContent(a.Size) {
		return
	}
	l.emit(delta.Record{Op: delta.Set, ID: l.id(at.inode), Size: a.Size, Attr: delta.Attr{
		Mode: a.Mode, Uid: a.Uid, Gid: a.Gid, Extra: a.Extra, Atime: a.Atime, Mtime: a.Mtime, Ctime: a.Ctime, Btime: a.Btime,
	}})
	at.stage = stageXattrs
}

// listContent compares the next chunk of a file, and reports whether there was one. A chunk is the same only if both
// sides read it from the same record: numbers, versions, sizes and times prove nothing.
func (l *lister) listContent(size uint64) bool {
	t, at := l.t, &l.Cursor
	slot, id := at.inode, l.id(at.inode)
	var old layers
	var common uint64
	var cut bool
	if l.has(l.From, slot) {
		if cut = l.sentWhole(slot); !cut {
			was := l.inodeAt(l.From, slot).size
			old, common, cut = t.layersAt(l.From, slot), min(was, size), size < was
		}
	}
	if at.stage == stageTruncate {
		if at.stage = stageChunks; cut {
			l.emit(delta.Record{Op: delta.Truncate, ID: id, Size: common})
		}
		if slices.Contains(l.lost, slot) {
			l.emit(delta.Record{Op: delta.Lose, ID: id, Value: "the source has not received it either"})
		}
	}
	now := t.layersAt(l.To, slot)
	for index := range t.s.nodes.ascendAll(slices.Concat(old, now).trees(t), at.index) {
		if index >= beyond(size) {
			break
		}
		had, has := uint32(0), now.entry(t, index)
		if index < beyond(common) {
			had = old.entry(t, index)
		}
		if grown := common < min(size, (index+1)*chunk.Size); had != has || has != 0 && grown {
			l.listChunk(delta.Record{Op: delta.Chunk, ID: id, Index: uint32(index), Size: size, Common: common}, has)
		}
		at.index = index + 1
		return true
	}
	return false
}

// maxSharersTried bounds the search for a chunk in the base. It may have any number of clones elsewhere.
const maxSharersTried = 256

// listChunk lists the delta.Chunk for a chunk slot, which is 0 for a hole, or a delta.Share in its place.
func (l *lister) listChunk(r delta.Record, slot uint32) {
	s, tried := l.t.s, 0
	search := func(other uint32) (more bool) {
		file, index := l.t.originOf(s.chunks.at(other).owner), s.detailOf(other).index
		if tried++; !l.has(l.From, file) || l.sentWhole(file) || (side{s, l.From}).chunkAt(file, uint64(index)) != other ||
			s.detailOf(other).valid != s.detailOf(slot).valid || within(l.inodeAt(l.From, file).size, index) != within(r.Size, r.Index) {
			return tried < maxSharersTried
		}
		l.bind(file)
		r.Op, r.Common, r.From = delta.Share, 0, delta.Origin{ID: l.id(file), Index: index}
		return false
	}
	if l.Shares && l.From != 0 && slot != 0 && !l.sentWhole(l.Cursor.inode) && s.sharers.count > 0 && search(s.chunkFor(slot)) {
		s.eachAlias(s.chunkFor(slot), search)
	}
	l.emit(r)
}

func (l *lister) sentWhole(slot uint32) bool {
	_, found := slices.BinarySearch(l.whole, slot)
	return found
}

// listXattr goes by name, since a version need not have them in the order of its inode.
func (l *lister) listXattr() {
	s, at, next := l.t.s, &l.Cursor, ""
	own := l.t.recordAt(l.To, at.inode).inode
	s.xattrsOf(own, func(_ uint32, name []byte) bool {
		if string(name) > at.xattr && (next == "" || string(name) < next) {
			next = string(name)
		}
		return true
	})
	if at.xattr = next; next == "" {
		at.inode = 0
		return
	}
	value, _ := s.xattr(own, next)
	l.emit(delta.Record{Op: delta.Xattr, ID: l.id(at.inode), Name: next, Value: string(value)})
}
