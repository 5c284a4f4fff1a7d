package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// The source of a clone or of a Share is a living inode, or one in a read-only snapshot. Either way it is known by the slot
// of the living inode. A snapshot keeps its chunks, so none is put aside; the clone fails if the snapshot is removed.

// side is the living tree, or a snapshot.
type side struct {
	s  *State
	id inode.SnapID // 0: the living tree
}

// sourceOf finds an inode that can be copied; slot 0: there is none.
func (s *State) sourceOf(ino inode.Ino) (in side, slot uint32) {
	snap := s.snaps.find(ino.Snap())
	if snap == nil || !SnapsOf(s).under(snap.ID, uint32(ino), uint32(snap.Root)) {
		return side{s: s}, s.slotOf(ino)
	}
	return side{s, snap.ID}, uint32(ino)
}

// record returns the slot that has the attributes of an inode.
func (d side) record(slot uint32) uint32 {
	if d.id == 0 {
		return slot
	}
	return SnapsOf(d.s).recordAt(d.id, slot).inode
}

func (d side) inode(slot uint32) *inodeRec { return d.s.inodes.at(d.record(slot)) }

// linked reports whether an inode has several names.
func (d side) linked(n *inodeRec) bool {
	return n.flags&manyNames != 0 || d.id != 0 && n.kind() != inode.Dir && d.s.traitsOf(n).nlink > 1
}

// large reports whether a file may have several chunks.
func (d side) large(n *inodeRec) bool {
	return n.flags&manyChunks != 0 || d.id != 0 && n.size > chunk.Size
}

// chunkAt returns the chunk slot at an index of a file, or 0.
func (d side) chunkAt(file uint32, index uint64) uint32 {
	if t := SnapsOf(d.s); d.id != 0 {
		return t.layersAt(d.id, file).entry(t, index)
	}
	own := d.s.entriesOf(file)
	return d.s.nodes.get(&own, index)
}

// ascend is forest.ascend for the names of a directory, or the chunks of a file.
func (d side) ascend(slot uint32, first, last uint64, fn func(key uint64, value uint32) bool) bool {
	if d.id == 0 {
		own := d.s.entriesOf(slot)
		return d.s.nodes.ascend(&own, first, last, fn)
	}
	t := SnapsOf(d.s)
	l := t.layersAt(d.id, slot)
	for key := range d.s.nodes.ascendAll(l.trees(t), first) {
		if key > last || key >= l.end(t) {
			break
		}
		if value := l.entry(t, key); value != 0 && !fn(key, value) {
			return false
		}
	}
	return true
}

// sourceFile is fileOf for a file that may be in a snapshot.
func (s *State) sourceFile(ino inode.Ino) (side, uint32, status.Code) {
	in, slot := s.sourceOf(ino)
	if in.id != 0 && in.inode(slot).kind() == inode.File {
		return in, slot, status.OK
	}
	slot, code := s.fileOf(ino)
	return in, slot, code
}

// OpCloneNames is the code of CloneNames.
const OpCloneNames OpCode = 79

// CloneNames is a CheckedSnapshot of a directory in a read-only snapshot, with only some of its names. A directory that
// it is merged with gets its attributes only if there are no Names.
type CloneNames struct {
	CheckedSnapshot
	Names []string
}

// Code is OpCloneNames.
func (*CloneNames) Code() OpCode { return OpCloneNames }

// Fields encodes and decodes.
func (o *CloneNames) Fields(c *codec.Codec) {
	o.CheckedSnapshot.Fields(c)
	codec.List(c, &o.Names, maxMerged, 1, func(c *codec.Codec, name *string) { c.Str(name, maxName) })
}

func (o *CloneNames) String() string {
	text := o.CheckedSnapshot.String()
	for _, name := range o.Names {
		text += "," + escape(name)
	}
	return fmt.Sprintf("CLONENAMES(%s)", text)
}

func (o *CloneNames) apply(s *State, e *Entry, r *Result) {
	t, only := SnapsOf(s), []item{}
	dir := t.layersOf(o.Source, inode.Dir)
	for _, name := range o.Names {
		if edge := dir.lookup(t, name); edge != 0 {
			only = append(only, item{s.edges.at(edge).place(), edge})
		}
	}
	if dir == nil || len(only) < len(o.Names) {
		r.Code = status.NotFound
		return
	}
	slices.SortFunc(only, func(a, b item) int { return cmp.Compare(a.key, b.key) })
	o.begin(s, o.caller(s), slices.Compact(only), e, r)
}

// eachName is side.ascend for the names of a directory that are to be copied.
func (c *copying) eachName(dir uint32, first uint64, fn func(place uint64, edge uint32) bool) bool {
	if c.only == nil || dir != c.source {
		return c.from.ascend(dir, first, maxPlace, fn)
	}
	return !slices.ContainsFunc(c.only, func(name item) bool { return name.key >= first && !fn(name.key, name.value) })
}

// takeChunk gives a file of the copy a chunk of the snapshot. Unless it was repaired, that is as in the view.
func (c *copying) takeChunk(s *State, at filePlace, to uint32) {
	if slot := (side{s, c.from.of(at.file).id}).chunkAt(at.file, uint64(at.index)); slot != 0 {
		p, of := s.lookAt(slot), s.chunkFor(slot)
		p.owner = to
		s.addChunk(s.newAlias(of, p))
		ClassesOf(s).sharersChanged(of)
	}
}

// Alike reports whether a living inode has the kind, mode, owners, mtime and extended attributes of one in a snapshot, and,
// unless they are directories, its contents. Files must share their chunks for that.
func (t Snaps) Alike(old, living inode.Ino) bool {
	s, now := t.s, t.s.slotOf(living)
	in, slot := s.sourceOf(old)
	if slot == 0 || now == 0 {
		return false
	}
	was := in.record(slot)
	a, b := s.inodes.at(was), s.inodes.at(now)
	return was == now || a.kind() == b.kind() && a.mtime == b.mtime && s.alike(now, s, was) && in.sameContents(slot, now)
}

// sameContents compares an inode with a living one of its kind, but not the names in directories.
func (d side) sameContents(slot, living uint32) bool {
	s, a, b := d.s, d.inode(slot), d.s.inodes.at(living)
	switch a.kind() {
	case inode.File:
		other, count := s.chunkTree(b), uint32(0)
		return a.size == b.size && d.ascend(slot, 0, maxIndex, func(index uint64, x uint32) bool {
			y := s.nodes.get(&other, index)
			count++
			return y != 0 && s.chunkFor(x) == s.chunkFor(y) && s.detailOf(x).valid == s.detailOf(y).valid
		}) && count == other.count
	case inode.Symlink:
		return slices.Equal(s.blobs.get(a.ext, int(a.size)), s.blobs.get(b.ext, int(b.size)))
	case inode.CharDev, inode.BlockDev:
		return a.ext == b.ext
	}
	return true
}
