package state

import (
	"encoding/binary"
	"slices"

	"github.com/varvefs/varve/inode"
)

// INVARIANT: save comes before each change of what a snapshot shows of an inode, but for its atime. keepName, keepChunk
// or keepHole comes before each change of an entry.
//
// INVARIANT: a chunk that a snapshot has is under no lease. There was none below its root when it was taken, and a
// lease needs a Keep and an Unshare first.

// edit returns an inode for a change that snapshots must not show.
func (s *State) edit(slot uint32) *inodeRec {
	SnapsOf(s).save(slot)
	return s.inodes.mut(slot)
}

// born stamps a new inode: no snapshot that exists has it.
func (t Snaps) born(slot uint32) {
	if b := &t.s.snaps; len(b.list) > 0 {
		t.setNote(slot, uint32(b.last))
	}
}

// save makes a version of an inode if a snapshot has it as it is. It stamps also while all snapshots are removed
// ones: else the way up from their versions could lead through directories as they are today, and in a circle.
func (t Snaps) save(slot uint32) {
	t.s.observer.editing(slot)
	b := &t.s.snaps
	if len(b.list) == 0 {
		return
	}
	stamp, v := t.note(slot)
	if stamp == b.last || v != 0 && t.at(v).origin != slot {
		return
	}
	since := idRange{stamp + 1, b.last}
	if holders := t.holders(slot, since); len(holders) > 0 {
		v = t.newVersion(slot, since, v)
		t.mut(v).lists = uint32(len(holders))
		for _, h := range holders {
			root := b.roots[h.root]
			t.s.nodes.insert(&b.find(h.id).saved, root.serial, v)
			root.serial++
			b.roots[h.root] = root
		}
	}
	t.setNewest(slot, v, b.last)
}

// setNewest notes the newest version of an inode, which may be 0, and its stamp.
func (t Snaps) setNewest(slot, v uint32, stamp inode.SnapID) {
	if v == 0 {
		t.setNote(slot, uint32(stamp))
		return
	}
	t.mut(v).stamp = stamp
	t.setNote(slot, v|noteVersion)
}

// newVersion copies an inode without its entries.
func (t Snaps) newVersion(slot uint32, ids idRange, older uint32) uint32 {
	s := t.s
	n, v := *s.inodes.at(slot), versionRec{idRange: ids, origin: slot, inode: s.freshInode(), older: older}
	switch n.kind() {
	case inode.File:
		v.reach, v.blocks, n.ext = beyond(n.size), s.blocks(slot), 0
	case inode.Dir:
		d := *s.dirs.at(n.ext)
		v.reach, n.size, n.ext = d.next, uint64(d.names.count), s.dirs.alloc()
	case inode.Symlink:
		n.ext = put(&s.blobs, string(s.blobs.get(n.ext, int(n.size))))
	}
	n.uses, n.name, n.flags = s.inodes.at(v.inode).uses, 0, n.flags&archived
	*s.inodes.mut(v.inode) = n
	s.traits.mut(n.traits).refs++
	s.snaps.classes[n.goal]++

	names := make([]byte, 0, positionBytes)
	t.eachPosition(record{inode: slot}, func(p position) bool {
		names = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint32(names, p.dir), p.place)
		return true
	})
	v.names, v.count = put(&s.blobs, names), uint32(len(names)/positionBytes)

	version := s.snaps.versions.alloc()
	*t.mut(version) = v
	t.setNote(v.inode, version|noteVersion)
	copyXattrs(s, v.inode, slot)
	return version
}

// heir returns the version that must get an entry of a saved inode before that changes, or 0.
func (t Snaps) heir(slot uint32, key uint64) uint32 {
	_, v := t.note(slot)
	for v != 0 && t.at(v).origin == slot && t.inherits(v, key) {
		if v != t.s.snaps.dying {
			return v
		}
		v = t.at(v).older
	}
	return 0
}

// keepName saves a name, its directory and its inode.
func (t Snaps) keepName(edge uint32) {
	e := *t.s.edges.at(edge)
	t.save(e.parent)
	t.save(e.child)
	if v := t.heir(e.parent, e.place()); v != 0 {
		t.copyName(e, v)
	}
}

// copyName gives a version a name. Its inode does not know of it.
func (t Snaps) copyName(e edgeRec, version uint32) {
	s := t.s
	name, edge := slices.Clone(s.nameOf(&e)), s.edges.alloc()
	e.parent = t.at(version).inode
	h := hashBytes(s.nameSeed(e.parent), name)
	e.name, e.tag = put(&s.blobs, name), edgeTag(h)
	*s.edges.mut(edge) = e
	s.names.insert(edgeChain{s}, edge, h)
	s.nodes.insert(&s.dirs.mut(s.inodes.at(e.parent).ext).names, e.place(), edge)
	s.toggleName(edge)
}

// wants reports whether a snapshot reads a chunk slot in its living file.
func (t Snaps) wants(slot uint32) bool {
	if len(t.s.snaps.list) == 0 {
		return false
	}
	file, index := t.s.chunks.at(slot).owner, uint64(t.s.detailOf(slot).index)
	return t.heir(file, index) != 0 || index < beyond(t.s.inodes.at(file).size) && t.unsaved(file)
}

// keepChunk saves a file, and gives its version an alias of a chunk that it wants.
func (t Snaps) keepChunk(slot uint32) {
	if len(t.s.snaps.list) > 0 {
		t.save(t.s.chunks.at(slot).owner)
		t.aliasForHeir(slot)
	}
}

// aliasForHeir gives an alias of a chunk to the version that reads it in the living file, if there is one.
func (t Snaps) aliasForHeir(slot uint32) {
	s := t.s
	p := s.lookAt(slot)
	if v := t.heir(p.owner, uint64(p.index)); v != 0 {
		p.owner = t.at(v).inode
		s.addChunk(s.newAlias(s.chunkFor(slot), p))
		ClassesOf(s).sharersChanged(slot)
	}
}

// keepChunks is keepChunk for all of a file.
func (t Snaps) keepChunks(file uint32) {
	if len(t.s.snaps.list) > 0 {
		for _, slot := range t.s.nodes.ascendAll([]tree{t.s.entriesOf(file)}, 0) {
			t.keepChunk(slot)
		}
	}
}

// keepClass is for a file whose class or state changes. Those of its versions count only for chunks of which they have
// aliases.
func (t Snaps) keepClass(file uint32) {
	if _, v := t.note(file); v != 0 && t.Upgraded() {
		for _, slot := range t.s.nodes.ascendAll([]tree{t.s.entriesOf(file)}, 0) {
			t.aliasForHeir(slot)
		}
	}
}

// keepHole saves a file that is about to get a chunk where it has none.
func (t Snaps) keepHole(file, index uint32) {
	t.save(file)
	if v := t.heir(file, uint64(index)); v != 0 {
		t.s.nodes.insert(&t.mut(v).holes, uint64(index), 1)
	}
}
