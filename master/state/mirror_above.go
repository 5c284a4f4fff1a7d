package state

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// A snapshot or a clone of a directory above a mirror has what the mirror's readers see. While the living tree has a
// part of a delta, that is the mirror's newest snapshot. A snapshot above saves the living tree all the same, but the
// names in the mirror's root lead into that other snapshot, which stays for as long.

// Submirror is such a mirror.
type Submirror struct {
	In    inode.SnapID // the snapshot above, or Living
	Root  inode.Ino
	Shown inode.SnapID // 0: the mirror is empty
}

func (m *Submirror) fields(c *codec.Codec) {
	c.U32((*uint32)(&m.In))
	codec.Uint(c, &m.Root)
	c.U32((*uint32)(&m.Shown))
}

// submirrorsOf returns those of a snapshot. The caller must not change them.
func (b *snapTables) submirrorsOf(id inode.SnapID) []Submirror {
	first := func(id inode.SnapID) int {
		i, _ := slices.BinarySearchFunc(b.submirrors, id, func(m Submirror, id inode.SnapID) int { return int(m.In) - int(id) })
		return i
	}
	return b.submirrors[first(id):first(id+1)]
}

// Submirrors lists those that are top or below it, in a snapshot or in the Living tree.
func (t Snaps) Submirrors(id inode.SnapID, top inode.Ino) (list []Submirror) {
	if id != Living {
		list = slices.Clone(t.s.snaps.submirrorsOf(id))
		return slices.DeleteFunc(list, func(m Submirror) bool { return !t.under(id, uint32(m.Root), uint32(top)) })
	}
	mirrors := MirrorsOf(t.s)
	for i := range t.s.snaps.mirrors {
		// A receiver empties the tree before the receipt of a full copy has begun.
		m := &t.s.snaps.mirrors[i]
		if (m.begun || mirrors.Receiver(m.Root) != 0) && t.s.Within(m.Root, top) && !mirrors.Equals(m.Root, m.Newest) {
			list = append(list, Submirror{Living, m.Root, m.Newest})
		}
	}
	return list
}

// ShownDir returns the inode whose names a directory in a snapshot has. That of an empty Submirror does not exist.
func (t Snaps) ShownDir(dir inode.Ino) inode.Ino {
	for _, m := range t.s.snaps.submirrorsOf(dir.Snap()) {
		if m.Root.In(m.In) == dir {
			return m.Root.In(m.Shown)
		}
	}
	return dir
}

// Covered reports whether a directory in a snapshot lies below the root of a Submirror, where no reader may go.
func (t Snaps) Covered(dir inode.Ino) bool {
	return slices.ContainsFunc(t.s.snaps.submirrorsOf(dir.Snap()), func(m Submirror) bool {
		return dir != m.Root.In(m.In) && t.layersOf(dir, inode.Dir) != nil && t.under(m.In, uint32(dir), uint32(m.Root))
	})
}

// shownAbove reports whether a snapshot or a clone under way shows a snapshot of a mirror.
func (t Mirrors) shownAbove(id inode.SnapID) bool {
	shows := func(m Submirror) bool { return m.Shown == id }
	return slices.ContainsFunc(t.s.snaps.submirrors, shows) || t.s.copying != nil && slices.ContainsFunc(t.s.copying.from.mirrors, shows)
}

// OpSnapAbove is the code of SnapAbove.
const OpSnapAbove OpCode = 312

// SnapAbove is a CreateSnap that notes its Submirrors.
type SnapAbove struct{ CreateSnap }

// Code is OpSnapAbove.
func (*SnapAbove) Code() OpCode { return OpSnapAbove }

func (o *SnapAbove) String() string { return fmt.Sprintf("SNAPABOVE(%s)", &o.CreateSnap) }

func (o *SnapAbove) apply(s *State, e *Entry, r *Result) {
	if o.CreateSnap.apply(s, e, r); r.Code != status.OK {
		return
	}
	for _, m := range SnapsOf(s).Submirrors(Living, o.Root) {
		m.In = r.Ino.Snap()
		s.snaps.submirrors = append(s.snaps.submirrors, m)
	}
}

// shownSide is the side that a clone copies, with the snapshots of its Submirrors in their places.
type shownSide struct {
	side
	mirrors []Submirror
}

func (o *Snapshot) shownSide(view *State) shownSide {
	d := shownSide{side: side{view, o.Source.Snap()}}
	if d.id != 0 {
		d.mirrors = SnapsOf(view).Submirrors(d.id, o.Source)
	} else if o.How&CopyMirrors != 0 {
		d.mirrors = SnapsOf(view).Submirrors(Living, o.Source)
	}
	return d
}

// of returns the side on which an inode is read.
func (d shownSide) of(slot uint32) side {
	for _, m := range d.mirrors {
		if m.Shown != 0 && SnapsOf(d.s).under(m.Shown, slot, uint32(m.Root)) {
			return side{d.s, m.Shown}
		}
	}
	return d.side
}

func (d shownSide) record(slot uint32) uint32   { return d.of(slot).record(slot) }
func (d shownSide) inode(slot uint32) *inodeRec { return d.of(slot).inode(slot) }

func (d shownSide) ascend(slot uint32, first, last uint64, fn func(key uint64, value uint32) bool) bool {
	empty := slices.ContainsFunc(d.mirrors, func(m Submirror) bool { return m.Shown == 0 && uint32(m.Root) == slot })
	return empty || d.of(slot).ascend(slot, first, last, fn)
}
