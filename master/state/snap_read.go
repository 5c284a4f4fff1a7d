package state

import (
	"path"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
)

// The methods of State that read take three more kinds of numbers:
//
//   - An inode in a snapshot. Only Within checks that the snapshot has it: a made-up number may find an inode that was
//     outside its root.
//   - An inode.SnapDirName. It has attributes and a path. Its names are Snaps.Having, less what the asker may not see.
//   - The own inode of a version, which State.Chunk and FilesWith name for a saved chunk. It is a file with the saved
//     chunks only, and has the path that Shown has.

// resolve returns the record of an inode in a snapshot.
func (t Snaps) resolve(ino inode.Ino) record {
	if t.s.snaps.find(ino.Snap()) == nil {
		return record{}
	}
	return t.recordAt(ino.Snap(), uint32(ino))
}

// readable is slotOf for reading attributes: it also finds those of a version, and of an inode in a snapshot.
func (s *State) readable(ino inode.Ino) uint32 {
	if ino.ReadOnly() {
		return SnapsOf(s).resolve(ino).inode
	}
	return s.anySlotOf(ino)
}

// layersOf returns those of an inode in a snapshot, if it is of a kind.
func (t Snaps) layersOf(ino inode.Ino, kind inode.Kind) layers {
	if t.s.inodes.at(t.resolve(ino).inode).kind() != kind {
		return nil
	}
	return t.layersAt(ino.Snap(), uint32(ino))
}

// Origin returns the living inode that one in a snapshot has become, or the directory of an inode.SnapDirName; 0: it is gone.
func (t Snaps) Origin(ino inode.Ino) inode.Ino {
	slot := uint32(ino)
	if slot >= t.s.inodes.n {
		return 0
	}
	living := t.s.numberOf(t.s.slotOf(t.s.numberOf(slot)))
	if t.resolve(ino).inode != 0 || living.SnapDir() == ino && t.s.inodes.at(slot).kind() == inode.Dir {
		return living
	}
	return 0
}

// Shown returns, for the own inode of a version, its number in the newest snapshot that has it. It returns any other
// number as it is, and so that of a version which is about to be reaped.
func (t Snaps) Shown(ino inode.Ino) inode.Ino {
	version := t.versionIn(t.s.anySlotOf(ino))
	if version == 0 {
		return ino
	}
	v := t.at(version)
	for _, h := range t.holders(v.origin, v.idRange) {
		ino = max(ino, inode.Ino(v.origin).In(h.id))
	}
	return ino
}

// attr is State.Attr. Gen is the first SnapID for which the record holds: it is equal in two snapshots only if the inode
// has not changed between them.
func (t Snaps) attr(ino inode.Ino) (inode.Attr, bool) {
	if ino.IsSnapDir() {
		return t.snapDirAttr(ino)
	}
	r := t.resolve(ino)
	if r.inode == 0 {
		return inode.Attr{}, false
	}
	a := t.s.attr(r.inode)
	if r.version != 0 {
		a.Size, a.Blocks = t.s.inodes.at(r.inode).size, t.at(r.version).blocks
	}
	a.Ino, a.Gen, a.Flags = ino, uint64(r.from), a.Flags&attrFlags
	return a, true
}

// snapDirAttr has the time of the last entry, so that no cache takes the directory for unchanged.
func (t Snaps) snapDirAttr(ino inode.Ino) (inode.Attr, bool) {
	dir, ok := t.s.Attr(t.Origin(ino))
	if !ok {
		return inode.Attr{}, false
	}
	now := t.s.head.time
	return inode.Attr{
		Ino: ino, Kind: inode.Dir, Mode: 0o555, Nlink: 1, Uid: dir.Uid, Gid: dir.Gid, Goal: dir.Goal, Class: dir.Class,
		Atime: now, Mtime: now, Ctime: now, Btime: dir.Btime, Gen: uint64(now),
	}, true
}

// lookup is State.Lookup.
func (t Snaps) lookup(dir inode.Ino, name string) (inode.Ino, bool) {
	dir = t.ShownDir(dir)
	edge := t.layersOf(dir, inode.Dir).lookup(t, name)
	if edge == 0 {
		return 0, false
	}
	return inode.Ino(t.s.edges.at(edge).child).In(dir.Snap()), true
}

// readDir is State.ReadDir.
func (t Snaps) readDir(dir inode.Ino, cookie uint64, most int, fn func(string, uint64, inode.Ino) bool) bool {
	l := t.layersOf(dir, inode.Dir)
	for place, edge := range l.names(t, cookie-1) {
		e := t.s.edges.at(edge)
		if most--; !fn(string(t.s.nameOf(e)), place+1, inode.Ino(e.child).In(dir.Snap())) || most == 0 {
			break
		}
	}
	return l != nil
}

// fileChunks is State.FileChunks.
func (t Snaps) fileChunks(file inode.Ino, first, last uint64, fn func(ChunkSlot) bool) {
	for _, slot := range t.layersOf(file, inode.File).chunks(t, first, last) {
		info := t.s.slotInfo(slot)
		if info.Shared = true; !fn(info) {
			return
		}
	}
}

// within is State.Within. For a living top, an inode must have been below it at the time of its snapshot. If top is above
// the snapshot's root, that must still be so.
func (t Snaps) within(ino, top inode.Ino) bool {
	if ino.IsSnapDir() {
		return ino == top || t.s.Within(t.Origin(ino), top)
	}
	id, slot := ino.Snap(), uint32(ino)
	snap := t.s.snaps.find(id)
	if top.IsSnapDir() {
		top = t.Origin(top)
	}
	if snap == nil || top.Snap() != id && t.s.slotOf(top) == 0 {
		return false
	}
	if root := uint32(snap.Root); !t.under(id, uint32(top), root) {
		return slices.Contains(snap.above, top) && t.s.Within(snap.Root, top) && t.under(id, slot, root)
	}
	return t.under(id, slot, uint32(top))
}

// nameAt returns the name at a position in a snapshot that has its directory.
func (t Snaps) nameAt(id inode.SnapID, p position) string {
	return string(t.s.nameOf(t.s.edges.at(t.layersAt(id, p.dir).entry(t, p.place))))
}

// pathFrom returns the path from top to a directory that is under it in a snapshot.
func (t Snaps) pathFrom(id inode.SnapID, top, dir uint32) string {
	var names []string
	for slot, r := range t.ancestors(id, dir) {
		if slot == top {
			break
		}
		names = append(names, t.nameAt(id, t.positionOf(r)))
	}
	slices.Reverse(names)
	return strings.Join(names, "/")
}

// eachName calls fn for the names that an inode has in its snapshot, until it returns false.
func (t Snaps) eachName(ino inode.Ino, fn func(parent inode.Ino, name string) bool) {
	switch snap := t.s.snaps.find(ino.Snap()); {
	case ino.IsSnapDir() && t.Origin(ino) != 0:
		fn(t.Origin(ino), inode.SnapDirName)
	case snap == nil:
	case ino == snap.Root.In(snap.ID):
		fn(snap.Root.SnapDir(), snap.Name)
	default:
		t.eachPosition(t.resolve(ino), func(p position) bool {
			return !t.under(snap.ID, p.dir, uint32(snap.Root)) || fn(inode.Ino(p.dir).In(snap.ID), t.nameAt(snap.ID, p))
		})
	}
}

func (t Snaps) firstName(ino inode.Ino) (parent inode.Ino, name string) {
	t.eachName(ino, func(p inode.Ino, n string) bool {
		parent, name = p, n
		return false
	})
	return parent, name
}

// pathOf is State.PathOf. It leads through the inode.SnapDirName of the snapshot's root.
func (t Snaps) pathOf(ino inode.Ino) string {
	parent, name := t.firstName(ino)
	if snap := t.s.snaps.find(parent.Snap()); snap != nil {
		inside := t.pathFrom(snap.ID, uint32(snap.Root), uint32(parent))
		return path.Join(t.s.PathOf(snap.Root), inode.SnapDirName, snap.Name, inside, name)
	}
	if above := t.s.PathOf(parent); above != "" {
		return path.Join(above, name)
	}
	return ""
}

// Entrance returns the living directory whose inode.SnapDirName has a directory of a snapshot, for those who see only
// what is within top; 0: there is none.
func (s *State) Entrance(dir, top inode.Ino) inode.Ino {
	snap, ok := SnapsOf(s).Get(dir.Snap())
	if living := SnapsOf(s).Origin(dir); ok && s.Within(living, snap.Root) && s.Within(dir, top) {
		return living
	}
	return 0
}
