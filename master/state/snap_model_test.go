package state

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
)

// snapMachine changes a tree at random, under snapshots that come and go. snap_oracle_test.go judges them.
type snapMachine struct {
	*scene
	rng     *rand.Rand
	changes []func() // each run has its own mix
	acl     []byte
	taken   []*takenSnap
	serial  int

	dirs, files, all, trashed []inode.Ino // dirs are those outside the trash

	contents map[chunk.ID]int
	stored   map[chunk.ID]bool // what chunkservers keep, by the results of the ops
	view     *View             // that is being saved while changes go on
	image    []savedBlock      // what it must give
}

var snapNames = []string{"a", "b", "c", "d"}

// TestSnapsAtRandom compares snapshots with deep copies. The scene checks the state after each op.
func TestSnapsAtRandom(t *testing.T) {
	for seed := range seeds.Of(t, seeds.Count(40, 400)) {
		x := newSnapMachine(t, seed)
		for most := oneOf(x, 1, 3, 8); len(x.log) < 600; {
			x.step(most)
		}
		x.finish()
	}
}

func newSnapMachine(t *testing.T, seed uint64) *snapMachine {
	x := &snapMachine{
		scene: newScene(t, true), rng: rand.New(rand.NewPCG(seed, 0)), contents: map[chunk.ID]int{}, stored: map[chunk.ID]bool{},
		acl: aclBytes(t, "u::rwx,u:7:r--,g::r--,m::r-x,o::---"),
	}
	if seed%4 != 0 {
		x.do(&UpgradeSnaps{})
	}
	x.do(&SetClass{codedClass})
	x.make("/a/", "/a/a/", "/b/", "/a/b", "/a/a/b")
	x.changes = []func(){x.create, x.create, x.move, x.overwrite}
	for _, change := range []func(){
		x.create, x.remove, x.removeTree, x.move, x.hardLink, x.setAttr, x.setXattr, x.touch, x.useTrash,
		x.overwrite, x.truncate, x.share, x.clone, x.classify, x.recode,
	} {
		x.changes = append(x.changes, slices.Repeat([]func(){change}, oneOf(x, 0, 1, 1, 4))...)
	}
	return x
}

// oneOf returns the zero value if there is nothing to choose from.
func oneOf[T any](x *snapMachine, list ...T) (chosen T) {
	if len(list) > 0 {
		chosen = list[x.rng.IntN(len(list))]
	}
	return chosen
}

func (x *snapMachine) snaps() Snaps    { return SnapsOf(x.kept) }
func (x *snapMachine) one(of int) bool { return x.rng.IntN(of) == 0 }
func (x *snapMachine) next() int       { x.serial++; return x.serial }
func (x *snapMachine) dir() inode.Ino  { return oneOf(x, x.dirs...) }
func (x *snapMachine) file() inode.Ino { return oneOf(x, x.files...) }
func (x *snapMachine) ino() inode.Ino  { return oneOf(x, x.all...) }
func (x *snapMachine) name() string    { return oneOf(x, snapNames...) }
func (x *snapMachine) index() uint32   { return oneOf[uint32](x, 0, 0, 1, 17) }
func (x *snapMachine) hold() []uint64  { return oneOf(x, nil, nil, nil, []uint64{1}) }

func (x *snapMachine) sizeAt(index uint32) uint64 {
	return uint64(index)*chunk.Size + oneOf[uint64](x, 0, 100, 9<<20, chunk.Size)
}

func (x *snapMachine) attrOf(ino inode.Ino) inode.Attr {
	a, _ := x.kept.Attr(ino)
	return a
}

// nameOf draws a name of an inode.
func (x *snapMachine) nameOf(ino inode.Ino) NamePlace {
	var list []NamePlace
	x.kept.Names(ino, func(dir inode.Ino, name string) { list = append(list, NamePlace{dir, name}) })
	return oneOf(x, list...)
}

// run applies an op that may fail, and follows what it does to the disks.
func (x *snapMachine) run(op Op) Result {
	r := x.tryAs(1, op)
	for _, f := range r.Effects.Freed {
		delete(x.stored, f.ID)
		delete(x.contents, f.ID)
	}
	for _, k := range r.Chunks {
		if !k.Bare {
			x.stored[k.ID] = true
		}
	}
	return r
}

// survey lists the inodes that a mount can name.
func (x *snapMachine) survey() {
	x.dirs, x.files, x.all, x.trashed = nil, nil, nil, nil
	x.kept.Inodes(func(a inode.Attr) bool {
		living := x.kept.Within(a.Ino, inode.Root)
		if living {
			x.all = append(x.all, a.Ino)
		} else if a.Flags&inode.Trashed != 0 {
			x.trashed = append(x.trashed, a.Ino)
		}
		if living && a.Kind == inode.Dir {
			x.dirs = append(x.dirs, a.Ino)
		} else if a.Kind == inode.File && (living || x.kept.Holds(a.Ino) != nil) {
			x.files = append(x.files, a.Ino)
		}
		return true
	})
}

func (x *snapMachine) change() {
	x.survey()
	oneOf(x, x.changes...)()
}

// step does anything, with up to most snapshots.
func (x *snapMachine) step(most int) {
	x.survey()
	switch what, k := x.rng.IntN(100), oneOf(x, x.taken...); {
	case what < 10 && len(x.taken) < most:
		x.take()
	case what < 5:
		x.drop(oneOf(x, 1, 1, 2, most))
	case what < 14 && k != nil:
		x.checkWays(k)
		x.checkDiff(k)
	case what == 14:
		x.saveImage()
	case what == 15 && x.one(4):
		x.run(&Leap{uint64(x.next())})
	case what < 35:
		x.reap()
	default:
		x.change()
	}
	if k := oneOf(x, x.taken...); k != nil {
		x.checkEqual(k)
	}
}

func (x *snapMachine) take() {
	root := oneOf(x, inode.Root, x.dir(), oneOf(x, append(x.snaps().Roots(), x.dir())...))
	o := &CreateSnap{Root: root, Name: fmt.Sprint("s", x.next())}
	r := x.run(o)
	for ; r.Code == status.Again; r = x.run(o) {
		x.commit(oneOf(x, x.kept.LeasesOf(1)...))
	}
	k := &takenSnap{tree: x.read(root, deepCopy{})}
	k.Snap, _ = x.snaps().Get(r.Ino.Snap())
	for dir := root; dir != inode.Root; k.above = append(k.above, dir) {
		dir = x.kept.ParentOf(dir)
	}
	x.taken = append(x.taken, k)
}

// drop removes up to n snapshots.
func (x *snapMachine) drop(n int) {
	var ids []inode.SnapID
	for range min(n, len(x.taken)) {
		i := x.rng.IntN(len(x.taken))
		x.checkEqual(x.taken[i])
		ids = append(ids, x.taken[i].ID)
		x.taken = slices.Delete(x.taken, i, i+1)
	}
	if slices.Sort(ids); x.one(3) {
		x.checkSpace(ids)
	} else {
		x.do(&RemoveSnaps{ids})
	}
}

func (x *snapMachine) reap() {
	if x.snaps().Reaping() {
		x.run(&ReapSnaps{oneOf[uint32](x, 1, 1, 2, 9)})
	}
}

// saveImage restarts from an image and freezes a view, or saves the view that it has frozen before.
func (x *snapMachine) saveImage() {
	if x.view == nil {
		if _, copying := x.kept.Copying(); !copying {
			x.image = saved(x.t, x.kept)
			x.kept = loaded(x.t, x.image)
			x.view = x.kept.Freeze()
		}
		return
	}
	var got []savedBlock
	err := x.view.Save(func(section string, b []byte) error {
		got = append(got, savedBlock{section, slices.Clone(b)})
		return nil
	})
	if err != nil || !slices.EqualFunc(got, x.image, sameBlock) {
		x.t.Fatalf("a view has changed: %v", err)
	}
	x.view.Release()
	x.view = nil
}

// finish replays the changelog, and removes all snapshots: only the living tree may be left.
func (x *snapMachine) finish() {
	for x.kept.copying != nil {
		x.clone()
	}
	s := New(0)
	for i := range x.log {
		e, _, err := DecodeEntry(AppendEntry(nil, &x.log[i]))
		if err != nil {
			x.t.Fatal(err)
		}
		s.Apply(&e)
	}
	if !slices.EqualFunc(saved(x.t, s), saved(x.t, x.kept), sameBlock) {
		x.t.Fatal("the changelog gives another state")
	}
	for len(x.taken) > 0 {
		x.drop(1)
	}
	x.checkSpace(nil)
	b, slots := &x.kept.snaps, uint64(x.kept.inodes.live())
	if b.versions.live()+b.notes.count > 0 || len(b.list)+len(b.roots) > 0 || slots != x.kept.Totals().Inodes {
		x.t.Fatalf("%d versions, %d notes, %v and %d slots are left for %+v",
			b.versions.live(), b.notes.count, b.list, slots, x.kept.Totals())
	}
}

func (x *snapMachine) create() {
	o := &Make{Parent: x.dir(), Name: x.name(), Mode: 0o6755, Rdev: 5}
	o.What = oneOf(x, inode.File, inode.File, inode.File, inode.Dir, inode.Dir, inode.Symlink, inode.CharDev)
	if o.Lease = o.What == inode.File && x.one(2); o.What == inode.Symlink {
		o.Target = fmt.Sprint("target ", x.next())
	}
	if len(x.all) < 16 {
		x.run(o)
	}
}

func (x *snapMachine) unlink(at NamePlace) {
	ino, _ := x.kept.Lookup(at.Dir, at.Name)
	o := Remove{Parent: at.Dir, Name: at.Name, Dir: x.attrOf(ino).Kind == inode.Dir, Hold: x.hold()}
	x.run(oneOf[Op](x, &o, &DiscardBy{o, x.by}, &DiscardBy{o, x.by}, &DropCopied{o}))
}

func (x *snapMachine) remove() { x.unlink(x.nameOf(x.ino())) }

func (x *snapMachine) removeTree() {
	var remove func(at NamePlace)
	remove = func(at NamePlace) {
		if ino, ok := x.kept.Lookup(at.Dir, at.Name); ok {
			for _, name := range snapNames {
				remove(NamePlace{ino, name})
			}
			x.unlink(at)
		}
	}
	if len(x.all) > 8 {
		remove(x.nameOf(x.dir()))
	}
}

func (x *snapMachine) move() {
	from, to := x.nameOf(x.ino()), NamePlace{x.dir(), x.name()}
	o := Rename{Parent: from.Dir, Name: from.Name, NewParent: oneOf(x, to.Dir, to.Dir, from.Dir), NewName: to.Name, Hold: x.hold()}
	if to = x.nameOf(x.ino()); x.one(3) {
		o.NewParent, o.NewName, o.Flags = to.Dir, to.Name, RenameExchange
	}
	x.run(oneOf[Op](x, &o, &ReplaceBy{o, x.by}, &Whiteout{ReplaceBy{o, x.by}, 5}))
}

func (x *snapMachine) hardLink() {
	x.run(&Link{Ino: oneOf(x, x.file(), x.ino()), Parent: x.dir(), Name: x.name()})
}

func (x *snapMachine) setAttr() {
	a, n := x.attrOf(x.ino()), x.rng.Uint32N(4)
	what := oneOf[uint32](x, inode.SetMode, inode.SetUid, inode.SetGid, inode.SetMtime, inode.SetKill)
	x.run(oneOf[Op](x,
		&SetAttr{Ino: a.Ino, Valid: what, Mode: 0o700 + n, Uid: n, Gid: n, Mtime: int64(n)},
		&Commit{[]CommitFile{{Ino: a.Ino, Size: a.Size, Mtime: a.Mtime, Sets: what, Mode: n, Uid: n, Gid: n, Kill: x.one(2)}}},
		&SetMany{Inos: []inode.Ino{a.Ino}, Valid: inode.SetTrash, Trash: 20 * n},
		&SetExtra{Inos: []inode.Ino{a.Ino}, Set: inode.Snapshot},
	))
}

func (x *snapMachine) setXattr() {
	ino, name := x.ino(), oneOf(x, "user.a", "user.a", inode.XattrCaps, inode.XattrAccess, inode.XattrDefault)
	value := slices.Repeat([]byte{byte(x.next())}, oneOf(x, 0, 20, 3000))
	if inode.IsACL(name) {
		value = x.acl
	}
	x.run(oneOf[Op](x, &SetXattr{Ino: ino, Name: name, Value: value}, &RemoveXattr{Ino: ino, Name: name}))
}

// touch sets an atime as a read does.
func (x *snapMachine) touch() {
	a, before := x.attrOf(x.ino()), x.snaps().Versions()
	x.run(oneOf[Op](x,
		&SetAttr{Ino: a.Ino, Valid: inode.SetAtime | inode.SetCtime, Atime: x.now, Mtime: a.Ctime},
		&Commit{[]CommitFile{{Ino: a.Ino, Size: a.Size, Mtime: a.Mtime, Sets: inode.SetAtime, Atime: x.now}}},
	))
	if x.snaps().Versions() != before {
		x.t.Fatalf("an atime has saved inode %d", a.Ino)
	}
}

func (x *snapMachine) useTrash() {
	ino := oneOf(x, x.trashed...)
	e, _ := x.kept.Trash().Entry(ino)
	at, places := x.nameOf(ino), []TrashPlace{e.TrashPlace}
	x.run(oneOf[Op](x,
		&Recover{Entries: places}, &Recover{Entries: places, To: x.dir(), Selection: Selection{All: true}},
		&ReplaceBy{Rename{Parent: at.Dir, Name: at.Name, NewParent: x.dir(), NewName: x.name()}, x.by},
		&FillLink{ino}, &PurgeEntries{places}, &Expire{Until: x.now + 1e12, Max: 5}, &ReleaseHold{Inos: x.files},
	))
}

// overwrite takes the leader's steps towards a lease. It may stop after each, so that anything can come between.
func (x *snapMachine) overwrite() {
	ino, index := x.file(), x.index()
	for !x.one(10) {
		o := Lease{ino, index, 1}
		r := x.run(oneOf[Op](x, &o, &SparseLease{o}))
		switch clone, shared := x.kept.Shared(ino, index); {
		case shared != (r.Code == status.Again) || shared != x.slot(ino, index).Shared:
			x.t.Fatalf("%s: %v, and the chunk is shared: %v", &o, r.Code, shared)
		case r.Code == status.OK:
			if delete(x.contents, r.Chunks[0].ID); !x.one(4) {
				x.commit(ChunkInfo{ChunkSlot: r.Chunks[0], Ino: ino})
			}
			return
		case !shared:
			return
		case clone.To == 0:
			x.run(&Keep{ino, index})
		default:
			x.contents[clone.To] = x.content(clone.From)
			if x.reap(); x.one(10) && len(x.taken) < 8 { // while the chunkservers clone it
				x.take()
			}
			x.run(&Unshare{ino, index, clone.To})
		}
	}
}

// commit ends a lease.
func (x *snapMachine) commit(k ChunkInfo) {
	f := CommitFile{
		Ino: k.Ino, Size: max(x.attrOf(k.Ino).Size, x.sizeAt(k.Index)), Mtime: oneOf(x, x.now, x.attrOf(k.Ino).Mtime),
		Trimmed: oneOf(x, nil, []uint32{k.Index}), Ended: []LeaseEnd{{k.Index, k.ID, k.Version, !x.one(6)}},
	}
	if x.one(3) {
		f.Ended = append(f.Ended, LeaseEnd{Index: x.index(), Version: 7}) // filled pages
	}
	if x.one(8) {
		x.run(&LeaseDrop{Chunk: k.ID, Version: k.Version + 1})
	} else {
		x.run(&Commit{[]CommitFile{f}})
	}
}

func (x *snapMachine) truncate() {
	o := SetAttr{Ino: x.file(), Valid: inode.SetSize, Size: x.sizeAt(x.index())}
	k := x.slot(o.Ino, x.index())
	x.run(oneOf[Op](x, &o, &SparseSetAttr{o}, &Commit{[]CommitFile{{Ino: o.Ino, Size: o.Size}}},
		&Substitute{Ino: o.Ino, Index: k.Index, Chunk: k.ID, Version: k.Version}))
}

// source returns a living inode, or at times one of a snapshot.
func (x *snapMachine) source(living inode.Ino) inode.Ino {
	if k := oneOf(x, x.taken...); k != nil && x.one(3) {
		return inode.Ino(oneOf(x, slices.Sorted(maps.Keys(k.tree))...)).In(k.ID)
	}
	return living
}

func (x *snapMachine) share() {
	at, count := x.index(), oneOf[uint32](x, 1, 2)
	last := at + count - 1 // a leader always logs a size that reaches into this chunk
	x.run(&Share{x.source(x.file()), x.index(), count, x.file(), at, max(x.sizeAt(last), uint64(last)*chunk.Size+1)})
}

// clone begins one, or takes it a step further.
func (x *snapMachine) clone() {
	switch k, running := x.kept.Copying(); {
	case k.Whole:
		x.run(&SnapshotEnd{Drop: x.one(8)})
	case k.Failed != status.OK:
		x.run(&SnapshotStep{1000}) // link counts are wrong until all of it is removed
	case running:
		x.run(&SnapshotStep{3})
	case len(x.all) < 24:
		how := oneOf[uint8](x, 0, CopyLinks|CopyReplace, CopyReplace|CopyDiscard)
		o := Snapshot{Source: x.source(x.ino()), Parent: x.dir(), Name: x.name(), How: how}
		x.run(oneOf[Op](x, &o, &CheckedSnapshot{Snapshot: o}))
	}
}

func (x *snapMachine) classify() {
	inos := []inode.Ino{x.ino(), x.file()}
	x.run(&SetMany{Inos: inos, Valid: inode.SetGoal, Goal: oneOf(x, 1, 3, codedClass.Number, codedClass.Number)})
	x.run(oneOf[Op](x, &Archive{inos, ArchiveSet}, &Archive{x.files, ArchiveClear},
		&RemoveClass{codedClass.Number}, &SetClass{codedClass}))
}

// recode gives any chunk another form, also one that only snapshots have.
func (x *snapMachine) recode() {
	var list []ChunkInfo
	x.kept.Chunks(func(k ChunkInfo) bool {
		if !k.Part && k.Lease == 0 {
			list = append(list, k)
		}
		return true
	})
	k := oneOf(x, list...)
	if k.ID == 0 {
		return
	}
	content := x.content(k.ID)
	if k.Coded && x.one(2) {
		x.contents[x.run(&Unstripe{k.ID, k.Version, x.reserve(1)[0]}).Chunks[0].ID] = content
		return
	}
	parts := x.reserve(3)
	for _, id := range parts {
		x.stored[id] = true
	}
	x.contents[x.run(&SetStripe{k.ID, k.Version, NewStripe{2, chunk.Size, parts}}).Chunks[0].ID] = content
}
