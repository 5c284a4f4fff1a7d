package state

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// A version is an inode as it was for a range of snapshots. Its attributes are in an inode of its own that has no name
// and counts nowhere. Of its entries, which are the names of a directory or the chunks of a file, it has only those that
// were changed while it was the newest version. The others it finds in the next version, and at last in the living inode.
// So a change of one name or chunk saves one, and saved chunks belong to a file like all others.
//
// INVARIANT: the slot of an inode that has versions is not used again, so it stands for one inode in all snapshots.

// versionRec is a version.
type versionRec struct {
	idRange
	reach  uint64       // newer entries count for it only below this place or index
	blocks uint64       // of a file, as in inode.Attr
	origin uint32       // slot of the living inode; 0: free
	inode  uint32       // its own
	older  uint32       // versionRec
	stamp  inode.SnapID // in the newest version: that of the living inode
	lists  uint32       // how many snapshots list it
	names  uint32       // blob: a position for each
	count  uint32       // of the names
	holes  tree         // indexes at which a file had no chunk, and has got one since
}

func (v *versionRec) fields(c *codec.Codec) {
	c.U32((*uint32)(&v.from))
	c.U32((*uint32)(&v.to))
	c.U64(&v.reach)
	c.U64(&v.blocks)
	for _, n := range [...]*uint32{&v.origin, &v.inode, &v.older, (*uint32)(&v.stamp), &v.lists, &v.names, &v.count} {
		c.U32(n)
	}
	v.holes.fields(c)
}

// idRange is the snapshots from one to another, both included.
type idRange struct{ from, to inode.SnapID }

func (r idRange) has(id inode.SnapID) bool { return r.from <= id && id <= r.to }

// position is where a name is.
type position struct {
	dir   uint32
	place uint64
}

const positionBytes = 12

func (t Snaps) at(v uint32) *versionRec  { return t.s.snaps.versions.at(v) }
func (t Snaps) mut(v uint32) *versionRec { return t.s.snaps.versions.mut(v) }

// noteVersion marks a note that is a versionRec: the newest of a living or freed inode, or that which the slot belongs
// to. Any other note is a stamp.
const noteVersion = 1 << 31

// note returns the stamp of an inode, and the versionRec of its note or 0. The stamp is the last snapshot that was taken
// before the inode was made or changed: later ones have it as it is, if at all.
func (t Snaps) note(slot uint32) (stamp inode.SnapID, v uint32) {
	note := t.s.nodes.get(&t.s.snaps.notes, uint64(slot))
	if note&noteVersion == 0 {
		return inode.SnapID(note), 0
	}
	v = note &^ noteVersion
	return t.at(v).stamp, v
}

func (t Snaps) setNote(slot, note uint32) { t.s.nodes.set(&t.s.snaps.notes, uint64(slot), note) }

// versionIn returns the version whose own inode a slot is, or 0.
func (t Snaps) versionIn(slot uint32) uint32 {
	if t.s.inodes.at(slot).name == 0 {
		if _, v := t.note(slot); v != 0 && t.at(v).inode == slot {
			return v
		}
	}
	return 0
}

// record is one state of an inode: a version, or the living one.
type record struct {
	idRange
	inode   uint32 // has the attributes; 0: there is no such record
	version uint32 // 0: it is the living one
}

// records yields the states of an inode, the newest first.
func (t Snaps) records(slot uint32) iter.Seq[record] {
	return func(yield func(record) bool) {
		stamp, v := t.note(slot)
		if v != 0 && t.at(v).origin != slot {
			return
		}
		if t.s.inodes.at(slot).mode != 0 && !yield(record{idRange{stamp + 1, Living}, slot, 0}) {
			return
		}
		for v != 0 && yield(record{t.at(v).idRange, t.at(v).inode, v}) {
			v = t.at(v).older
		}
	}
}

// recordAt returns an inode as it was when a snapshot was taken. It may be unknown if the snapshot does not have it.
func (t Snaps) recordAt(id inode.SnapID, slot uint32) record {
	if slot < t.s.inodes.n {
		for r := range t.records(slot) {
			if r.has(id) {
				return r
			}
		}
	}
	return record{}
}

// eachPosition calls fn for the names of a record until it returns false.
func (t Snaps) eachPosition(r record, fn func(position) bool) {
	if r.version == 0 {
		t.s.eachName(r.inode, func(edge uint32) bool {
			e := t.s.edges.at(edge)
			return fn(position{e.parent, e.place()})
		})
		return
	}
	v := t.at(r.version)
	for b := range slices.Chunk(t.s.blobs.get(v.names, int(v.count)*positionBytes), positionBytes) {
		if !fn(position{getUint32(b), binary.LittleEndian.Uint64(b[4:])}) {
			return
		}
	}
}

// positionOf returns the first name of a record, and so the only one of a directory; dir 0: it has none.
func (t Snaps) positionOf(r record) (first position) {
	t.eachPosition(r, func(p position) bool {
		first = p
		return false
	})
	return first
}

// entriesOf returns the names of a directory by place, or the chunks of a file by index.
func (s *State) entriesOf(slot uint32) tree {
	switch n := s.inodes.at(slot); n.kind() {
	case inode.Dir:
		return s.dirs.at(n.ext).names
	case inode.File:
		return s.chunkTree(n)
	}
	return tree{}
}

// inherits reports whether a version takes an entry from the next record.
func (t Snaps) inherits(version uint32, key uint64) bool {
	v := t.at(version)
	own := t.s.entriesOf(v.inode)
	return key < v.reach && t.s.nodes.get(&own, key) == 0 && t.s.nodes.get(&v.holes, key) == 0
}

// layers is where the entries of an inode in a snapshot are: its record and all newer ones, in that order.
type layers []record

func (t Snaps) layersAt(id inode.SnapID, slot uint32) (list layers) {
	for r := range t.records(slot) {
		if list = append(list, r); r.has(id) {
			slices.Reverse(list)
			return list
		}
	}
	return nil
}

// entry returns the edge at a place, or the chunk slot at an index; 0: there is none.
func (l layers) entry(t Snaps, key uint64) uint32 {
	for _, r := range l {
		if r.version == 0 || !t.inherits(r.version, key) {
			own := t.s.entriesOf(r.inode)
			return t.s.nodes.get(&own, key)
		}
	}
	return 0
}

func (l layers) trees(t Snaps) []tree {
	trees := make([]tree, len(l))
	for i, r := range l {
		trees[i] = t.s.entriesOf(r.inode)
	}
	return trees
}

// end returns the bound of the places or indexes. The reach of a file may be below chunks that its version has itself.
func (l layers) end(t Snaps) uint64 {
	switch n := t.s.inodes.at(l[0].inode); {
	case n.kind() == inode.File:
		return beyond(n.size)
	case l[0].version != 0:
		return t.at(l[0].version).reach
	}
	return maxPlace + 1
}

// names yields the places below a bound and the edges of a directory, the youngest first.
func (l layers) names(t Snaps, bound uint64) iter.Seq2[uint64, uint32] {
	if len(l) > 0 {
		bound = min(bound, l.end(t))
	}
	return t.s.nodes.descendAll(l.trees(t), bound)
}

// chunks yields the indexes from first to last and the chunk slots of a file.
func (l layers) chunks(t Snaps, first, last uint64) iter.Seq2[uint64, uint32] {
	return func(yield func(uint64, uint32) bool) {
		for index := range t.s.nodes.ascendAll(l.trees(t), first) {
			if index > last || index >= l.end(t) {
				return
			}
			if slot := l.entry(t, index); slot != 0 && !yield(index, slot) {
				return
			}
		}
	}
}

// lookup returns the edge of a name in a directory, or 0.
func (l layers) lookup(t Snaps, name string) uint32 {
	for _, r := range l {
		if edge := t.s.lookup(r.inode, name); edge != 0 {
			if l.entry(t, t.s.edges.at(edge).place()) == edge {
				return edge
			}
			break // it was made later. An older one would have been saved before that
		}
	}
	return 0
}
