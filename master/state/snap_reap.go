package state

import (
	"slices"

	"github.com/varvefs/varve/inode"
)

// Reaping reports whether ReapSnaps has work to do.
func (t Snaps) Reaping() bool {
	b := &t.s.snaps
	return len(b.removed) > 0 || len(b.list) == 0 && b.notes.count > 0
}

// reap does one piece of that work.
func (t Snaps) reap(r *Result) {
	b := &t.s.snaps
	switch {
	case b.dying != 0:
		t.dissolve(b.dying, r)
	case len(b.removed) > 0:
		t.unlist()
	default: // all snapshots to come are behind all stamps
		t.s.nodes.remove(&b.notes, t.s.nodes.ceiling(&b.notes, 0).key)
	}
}

// unlist takes one version from the oldest removed snapshot, and passes it to an older one that has it.
func (t Snaps) unlist() {
	b := &t.s.snaps
	i, _ := b.place(b.removed[0])
	gone := &b.list[i]
	listed := t.s.nodes.ceiling(&gone.saved, 0)
	if listed.value == 0 {
		b.list, b.removed = slices.Delete(b.list, i, i+1), b.removed[1:]
		return
	}
	t.s.nodes.remove(&gone.saved, listed.key)
	v := t.mut(listed.value)
	for _, h := range t.holders(v.origin, idRange{v.from, gone.ID}) {
		if t.s.numberOf(h.root) == gone.Root {
			t.s.nodes.insert(&b.find(h.id).saved, listed.key, listed.value)
			return
		}
	}
	if v.lists--; v.lists == 0 {
		b.dying = listed.value
	}
}

// dissolve takes one entry from a version that no snapshot has, and passes it to the older version if that inherits it.
// After the last one it frees the version.
func (t Snaps) dissolve(version uint32, r *Result) {
	s, v := t.s, t.mut(version)
	inherited := func(key uint64) bool { return v.older != 0 && t.inherits(v.older, key) }
	own := s.entriesOf(v.inode)
	switch hole, entry := s.nodes.ceiling(&v.holes, 0), s.nodes.ceiling(&own, 0); {
	case hole.value != 0:
		if s.nodes.remove(&v.holes, hole.key); inherited(hole.key) {
			s.nodes.insert(&t.mut(v.older).holes, hole.key, hole.value)
		}
	case entry.value == 0:
		t.freeVersion(version, r)
		s.snaps.dying = 0
	case s.inodes.at(v.inode).kind() == inode.Dir:
		if inherited(entry.key) {
			t.copyName(*s.edges.at(entry.value), v.older)
		}
		s.freeEdge(entry.value)
	case inherited(entry.key):
		s.nodes.remove(&own, entry.key)
		s.setChunkTree(v.inode, own)
		p := s.placeOf(entry.value)
		p.owner = t.at(v.older).inode
		s.put(entry.value, p)
		s.addChunk(entry.value)
		r.Effects.Goal = append(r.Effects.Goal, s.goalSet(entry.value))
	default:
		s.freeOne(entry.value, r)
	}
}

// freeVersion frees a version without entries, and with the last one the slot of an inode that is gone.
func (t Snaps) freeVersion(version uint32, r *Result) {
	s, v := t.s, *t.at(version)
	if v.older != 0 {
		t.mut(v.older).reach = min(t.at(v.older).reach, v.reach)
	}
	if _, newer := t.note(v.origin); newer == version {
		t.setNewest(v.origin, v.older, v.stamp)
	} else {
		for t.at(newer).older != version {
			newer = t.at(newer).older
			s.snaps.effort++
		}
		t.mut(newer).older = v.older
	}
	if s.inodes.at(v.origin).mode == 0 {
		s.freeInodeSlot(v.origin)
	}
	s.snaps.classes[s.inodes.at(v.inode).goal]--
	f := footprint(s, v.inode)
	s.snaps.effort += f.Xattrs + f.XattrBytes/1024
	t.setNote(v.inode, 0)
	s.freeContents(v.inode, r)
	s.freeInodeSlot(v.inode)
	s.blobs.drop(v.names, int(v.count)*positionBytes)
	s.snaps.versions.release(version, versionRec{})
}
