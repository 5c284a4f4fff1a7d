package state

import (
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// deepCopy is all that can be read of a tree, by inode slot.
type deepCopy map[uint32]*copiedInode

type copiedInode struct {
	attr   inode.Attr
	text   string // target, ACL and xattrs
	names  []copiedName
	chunks []copiedChunk
}

type copiedName struct {
	name   string
	cookie uint64
	child  uint32
}

type copiedChunk struct {
	index, valid uint32
	content      int
}

// copiedLink is a name of an inode.
type copiedLink struct {
	dirName
	child uint32
}

// links returns the names below a directory, with their paths. Its own is ".".
func (c deepCopy) links(top uint32) map[copiedLink]string {
	all := map[copiedLink]string{{dirName{0, "."}, top}: "."}
	var walk func(dir uint32, at string)
	walk = func(dir uint32, at string) {
		for _, n := range c[dir].names {
			all[copiedLink{dirName{dir, n.name}, n.child}] = path.Join(at, n.name)
			walk(n.child, path.Join(at, n.name))
		}
	}
	walk(top, "")
	return all
}

func (c deepCopy) within(slot, top uint32) bool {
	return c[top] != nil &&
		(slot == top || slices.ContainsFunc(c[top].names, func(n copiedName) bool { return c.within(slot, n.child) }))
}

// takenSnap is a snapshot with what the living tree had at its time.
type takenSnap struct {
	Snap
	tree  deepCopy
	above []inode.Ino
}

// read adds an inode and all below it to a copy.
func (x *snapMachine) read(ino inode.Ino, into deepCopy) deepCopy {
	s := x.kept
	a, ok := s.Attr(ino)
	if !ok || a.Ino != ino {
		x.t.Fatalf("inode %x has %+v", uint64(ino), a)
	}
	if a.Ino, a.Gen, a.Atime = 0, 0, 0; a.Class != 0 {
		a.Goal = 0 // follows the class
	}
	n := &copiedInode{attr: a}
	into[uint32(ino)] = n
	if n.text, _ = s.Target(ino); a.Flags&inode.HasXattr != 0 {
		_, acl, _ := s.Permissions(ino)
		n.text += fmt.Sprint(acl)
		for name := range strings.SplitSeq(string(s.Xattrs(ino)), "\x00") {
			value, _ := s.Xattr(ino, name)
			n.text += name + "=" + string(value)
		}
	}
	s.FileChunks(ino, 0, uint32(beyond(a.Size)), func(k ChunkSlot) bool {
		n.chunks = append(n.chunks, copiedChunk{k.Index, k.Valid, x.content(k.ID)})
		if extent := StripesOf(s).Extent(k.ID); extent < min(k.Valid, within(a.Size, k.Index)) {
			x.t.Fatalf("%s has %+v, of which only %d bytes would be coded", s.PathOf(ino), k, extent)
		}
		return true
	})
	if a.Kind == inode.Dir {
		x.readNames(ino, into)
	}
	if entries := 0; ino.ReadOnly() {
		side{s, ino.Snap()}.ascend(uint32(ino), 0, maxPlace, func(uint64, uint32) bool { entries++; return true })
		if entries != len(n.names)+len(n.chunks) {
			x.t.Fatalf("a clone of %s would get %d entries of %+v", s.PathOf(ino), entries, n)
		}
	}
	return into
}

// readNames lists a directory two names at a time. Lookup must find these, and no others.
func (x *snapMachine) readNames(dir inode.Ino, into deepCopy) {
	n, listed := into[uint32(dir)], map[string]inode.Ino{}
	for cookie, had := uint64(0), -1; had < len(n.names); {
		had = len(n.names)
		x.kept.ReadDir(dir, cookie, 2, func(name string, next uint64, child inode.Ino) bool {
			n.names, listed[name], cookie = append(n.names, copiedName{name, next, uint32(child)}), child, next
			x.read(child, into)
			return true
		})
	}
	for _, name := range slices.AppendSeq(slices.Clone(snapNames), maps.Keys(listed)) {
		if got, _ := x.kept.Lookup(dir, name); got != listed[name] {
			x.t.Fatalf("%q in %s is %d, and is listed as %d", name, x.kept.PathOf(dir), got, listed[name])
		}
	}
}

// content stands for the bytes that chunkservers have under a number.
func (x *snapMachine) content(id chunk.ID) int {
	if x.contents[id] == 0 {
		x.contents[id] = x.next()
	}
	return x.contents[id]
}

func (x *snapMachine) checkEqual(k *takenSnap) {
	got := x.read(k.Root.In(k.ID), deepCopy{})
	for slot, want := range k.tree {
		if n := got[slot]; n == nil || n.attr != want.attr || n.text != want.text ||
			!slices.Equal(n.names, want.names) || !slices.Equal(n.chunks, want.chunks) {
			x.t.Fatalf("snapshot %d has in slot %d\n%+v, and had\n%+v", k.ID, slot, n, want)
		}
	}
}

// checkWays checks what leads upwards, also from numbers that are made up.
func (x *snapMachine) checkWays(k *takenSnap) {
	s, links := x.kept, k.tree.links(uint32(k.Root))
	for _, top := range x.dirs {
		above := slices.Contains(k.above, top) && s.Within(k.Root, top)
		for slot := range s.inodes.n + 1 {
			want := k.tree.within(slot, uint32(top)) || above && k.tree[slot] != nil
			if s.Within(inode.Ino(slot).In(k.ID), top) != want {
				x.t.Fatalf("slot %d of snapshot %d is within %d: want %v", slot, k.ID, top, want)
			}
		}
		offered := slices.ContainsFunc(x.snaps().Having(top), func(o Snap) bool { return o.ID == k.ID })
		if offered != (k.tree[uint32(top)] != nil && s.Within(top, k.Root)) {
			x.t.Fatalf("directory %d offers snapshot %d: %v", top, k.ID, offered)
		}
	}
	var got, want []string
	for _, p := range links {
		want = append(want, path.Join(s.PathOf(k.Root), inode.SnapDirName, k.Name, p))
	}
	for slot := range k.tree {
		s.Names(inode.Ino(slot).In(k.ID), func(dir inode.Ino, name string) { got = append(got, path.Join(s.PathOf(dir), name)) })
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		x.t.Fatalf("snapshot %d has the paths %q, want %q", k.ID, got, want)
	}
}

// checkDiff compares a snapshot with any of its root, or with the living tree.
func (x *snapMachine) checkDiff(from *takenSnap) {
	to := oneOf(x, x.taken...)
	if to.Root != from.Root || x.one(5) {
		to = &takenSnap{Snap: Snap{ID: Living}, tree: x.read(from.Root, deepCopy{})}
	}
	top := uint32(from.Root)
	if dir := oneOf(x, slices.Sorted(maps.Keys(from.tree))...); from.tree[dir].attr.Kind == inode.Dir && to.tree[dir] != nil {
		top = dir
	}
	if x.one(2) {
		from, to = to, from
	}
	var list []Difference
	for d := (Diff{Top: inode.Ino(top), From: from.ID, To: to.ID}); ; {
		done, code := x.snaps().StepDiff(&d, func() bool { return x.one(2) }, func(e Difference) { list = append(list, e) })
		if code != status.OK {
			x.t.Fatalf("%+v: %v", d, code)
		}
		if done {
			break
		}
		if x.reap(); max(from.ID, to.ID) != Living && x.one(8) {
			x.change()
		}
	}
	if err := applyDiff(list, from.tree, to.tree, top); err != nil {
		x.t.Fatalf("from %d to %d, below slot %d: %v; the diff is %+v", from.ID, to.ID, top, err, list)
	}
}

// applyDiff reports why a diff does not make one tree of another, or what it has too much.
func applyDiff(list []Difference, from, to deepCopy, top uint32) error {
	old, want := from.links(top), to.links(top)
	link := func(n DiffName) copiedLink {
		return copiedLink{dirName{uint32(n.Dir), path.Base(n.Path)}, uint32(n.Ino)}
	}
	have, changed := map[copiedLink]*copiedInode{}, map[copiedLink]Difference{}
	for l := range old {
		have[l] = from[l.child]
	}
	for _, d := range list {
		a, b := link(d.Old), link(d.New)
		switch {
		case old[a] != d.Old.Path || want[b] != d.New.Path:
			return fmt.Errorf("%+v has wrong paths", d)
		case d.What == Changed && changed[b].What == 0:
			changed[b] = d
		case d.What == Changed, want[a] != "", have[b] != nil, d.What != Added && have[a] == nil:
			return fmt.Errorf("%+v is too much", d)
		case d.What == Added:
			have[b] = to[b.child]
		case d.What == Renamed:
			have[b] = new(*have[a])
			have[b].attr.Ctime = to[b.child].attr.Ctime
			fallthrough
		default:
			delete(have, a)
		}
	}
	if !maps.EqualFunc(have, want, func(*copiedInode, string) bool { return true }) {
		return fmt.Errorf("it gives the names %v, want %v", have, want)
	}
	for l, n := range have {
		a, b, d := n.attr, to[l.child], changed[l]
		data := a.Kind == inode.File && a.Size != b.attr.Size || !slices.Equal(n.chunks, b.chunks)
		a.Size, a.Blocks = b.attr.Size, b.attr.Blocks
		if !d.Data && (data || (a != b.attr || n.text != b.text) != (d.What == Changed)) {
			return fmt.Errorf("%+v has become %+v, with %+v", n, b, d)
		}
	}
	return nil
}

// onlyInTrash counts the chunks that purging the trash would free.
func (x *snapMachine) onlyInTrash() (n uint64) {
	needed := map[chunk.ID]bool{}
	note := func(ino inode.Ino, stays bool) {
		x.kept.FileChunks(ino, 0, 1<<31, func(k ChunkSlot) bool { needed[k.ID] = needed[k.ID] || stays; return true })
	}
	x.kept.Inodes(func(a inode.Attr) bool { note(a.Ino, !x.kept.InTrash(a.Ino)); return true })
	for _, id := range x.snaps().IDs() {
		snap, _ := x.snaps().Get(id)
		for slot := range x.kept.inodes.n {
			if ino := inode.Ino(slot).In(id); x.kept.Within(ino, snap.Root) {
				note(ino, true)
			}
		}
	}
	for _, stays := range needed {
		if !stays {
			n++
		}
	}
	return n
}

// checkSpace removes snapshots, which must free what was predicted, and all chunks that nobody reads any more.
func (x *snapMachine) checkSpace(ids []inode.SnapID) {
	x.run(&ReapSnaps{math.MaxUint32})
	count := SpaceCount{IDs: ids}
	for !x.snaps().StepSpace(&count, func() bool { return x.one(2) }) {
	}
	versions, chunks := x.snaps().Versions(), x.kept.Totals().Chunks
	trash := x.onlyInTrash()
	x.run(&RemoveSnaps{ids})
	x.run(&ReapSnaps{math.MaxUint32})
	versions, chunks = versions-x.snaps().Versions(), chunks-x.kept.Totals().Chunks+x.onlyInTrash()-trash
	if count.Versions != uint64(versions) || count.Chunks != chunks {
		x.t.Fatalf("%d versions and %d chunks were freed, predicted: %+v", versions, chunks, count)
	}
	read := map[chunk.ID]bool{}
	note := func(ino inode.Ino) {
		x.kept.FileChunks(ino, 0, 1<<31, func(k ChunkSlot) bool { read[k.ID] = true; return true })
	}
	x.kept.Inodes(func(a inode.Attr) bool { note(a.Ino); return true })
	living := maps.Clone(read)
	for _, k := range x.taken {
		for slot := range k.tree {
			note(inode.Ino(slot).In(k.ID))
		}
	}
	stored := map[chunk.ID]bool{}
	x.kept.Chunks(func(k ChunkInfo) bool {
		if !k.Part && (!read[k.ID] || x.snaps().OnlySaved(k.ID) == living[k.ID]) {
			x.t.Fatalf("%+v is read: %v, by a living file: %v", k, read[k.ID], living[k.ID])
		}
		if !k.Bare {
			stored[k.ID] = true
		}
		return true
	})
	if !maps.Equal(stored, x.stored) {
		x.t.Fatalf("the disks have %v, the tree %v", x.stored, stored)
	}
}
