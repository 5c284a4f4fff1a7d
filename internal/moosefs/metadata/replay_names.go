package metadata

import (
	"bytes"

	"github.com/varvefs/varve/inode"
)

const (
	setGid           = 0o2000
	sustainedBuckets = 256
	maxTrashPath     = 1024
)

// place reads a directory and a name, and returns its edge if there is one.
func (r *replay) place() (dir Ino, name []byte, e *edge) {
	dir, up := r.inode()
	if name = r.args.bytes(); !r.expect(up.Kind == Dir && validName(name)) {
		return 0, nil, nil
	}
	return dir, name, r.find(dir, name)
}

func (r *replay) modified(n *node) {
	n.Mtime, n.Ctime = r.now, r.now
	n.Flags &^= inode.Snapshot
}

func (r *replay) link(dir, child Ino, name []byte) {
	r.attach(dir, child, name)
	r.modified(r.node(dir))
	r.node(child).Ctime = r.now
}

func (r *replay) detach(e *edge) {
	n := r.node(e.child)
	n.links--
	n.Ctime, e.child = r.now, 0
	r.modified(r.node(e.parent))
}

// unlink takes a name away. With its last one a file goes to the trash, or is sustained.
func (r *replay) unlink(e *edge) {
	ino, n := e.child, r.node(e.child)
	r.detach(e)
	switch {
	case n.links > 0:
	case n.Kind != File || n.TrashHours == 0 && r.open[ino] == nil:
		r.drop(ino)
	default:
		if n.Kind = Trashed; n.TrashHours == 0 {
			n.Kind = Sustained
		}
		path := r.pathOf(e)
		r.setRemoved(ino, path[max(0, len(path)-maxTrashPath):])
	}
}

// newInode is a request for one.
type newInode struct {
	kind        Kind
	mode, umask uint16
	uid, gid    uint32
}

// make makes an inode, with what it inherits from its directory.
func (r *replay) make(ino, dir Ino, name []byte, want newInode) *node {
	up, n := r.node(dir), r.node(ino)
	r.take(ino)
	n.Attr = Attr{
		Kind: want.kind, Mode: want.mode & 0o7777, Uid: want.uid, Gid: want.gid, Atime: r.now, Mtime: r.now, TrashHours: 24,
		Flags: up.Flags &^ (inode.Guards | inode.Snapshot),
	}
	if n.Kind.HasClass() {
		n.Class, n.TrashHours = up.Class, up.TrashHours
	}
	if n.Kind != Dir {
		n.Flags &^= inode.NoEntryCache
	}
	if up.Mode&setGid != 0 {
		n.Gid = up.Gid
	}
	if a, has := r.aclOf(up, defaultACL); has {
		r.inheritACL(n, a)
		if n.Kind == Dir {
			n.acls[defaultACL] = up.acls[defaultACL]
		}
	} else {
		n.Mode &^= want.umask
	}
	r.link(dir, ino, name)
	return n
}

func (r *replay) inheritACL(n *node, a acl) {
	if a.isPlain() {
		n.Mode &= 0o7000 | a.user&7<<6 | a.group&7<<3 | a.other&7
		return
	}
	a.user, a.mask, a.other = a.user&(n.Mode>>6)&7, a.mask&(n.Mode>>3)&7, a.other&n.Mode&7
	n.Mode = n.Mode&0o7000 | a.user<<6 | a.group&7<<3 | a.other
	r.setACL(n, accessACL, &a)
}

// makeLogged makes the inode whose number is the result of the line.
func (r *replay) makeLogged(dir Ino, name []byte, taken *edge, want newInode) *node {
	ino := Ino(r.results.u32())
	if !r.expect(taken == nil && ino != 0 && r.Attr(ino).Kind == 0 && want.kind >= File && want.kind <= Socket) {
		return &node{}
	}
	return r.make(ino, dir, name, want)
}

func (r *replay) create() {
	dir, name, e := r.place()
	want := newInode{kind: Kind(r.args.u8()), mode: r.args.u16(), umask: r.args.u16(), uid: r.args.u32(), gid: r.args.u32()}
	if n, rdev := r.makeLogged(dir, name, e, want), r.args.u32(); n.Kind == BlockDev || n.Kind == CharDev {
		n.ext = rdev
	}
}

func (r *replay) symlink() {
	dir, name, e := r.place()
	target := r.texts.put(r.args.bytes())
	r.makeLogged(dir, name, e, newInode{kind: Symlink, mode: 0o777, uid: r.args.u32(), gid: r.args.u32()}).ext = uint32(target)
}

func (r *replay) hardLink() {
	ino, n := r.inode()
	if dir, name, e := r.place(); r.expect(e == nil && n.Kind != Dir && n.Kind < Trashed) {
		r.link(dir, ino, name)
	}
}

func (r *replay) remove() {
	if _, _, e := r.place(); r.expect(e != nil && e.child == Ino(r.results.u32()) && r.isEmpty(e.child)) {
		r.unlink(e)
	}
}

func (r *replay) move() {
	_, _, from := r.place()
	dir, name, to := r.place()
	ino := Ino(r.results.u32())
	if !r.expect(from != nil && from.child == ino && !r.within(dir, ino) && (to == nil || to == from || r.isEmpty(to.child))) {
		return
	}
	if to != nil && to.child == ino {
		return
	}
	if to != nil {
		r.unlink(to)
	}
	r.detach(from)
	r.link(dir, ino, name)
}

func (r *replay) trashed() (Ino, *node) {
	ino, n := r.inode()
	r.expect(n.Kind == Trashed)
	return ino, n
}

func (r *replay) setPath() {
	if ino, _ := r.trashed(); !r.misfit {
		r.setRemoved(ino, string(r.args.bytes()))
	}
}

// undelete makes the directories that are missing. The line does not have their numbers.
func (r *replay) undelete() {
	ino, n := r.trashed()
	names := bytes.FieldsFunc([]byte(r.removed[ino%trashBuckets][ino]), func(c rune) bool { return c == '/' })
	dir := Root
	for i, name := range names {
		if !r.expect(validName(name) && r.node(dir).Kind == Dir) {
			return
		}
		switch e := r.find(dir, name); {
		case e != nil:
			dir = e.child
		case i < len(names)-1:
			made := r.available()
			r.make(made, dir, name, newInode{kind: Dir, mode: 0o755})
			dir = made
		default:
			n.Kind = File
			delete(r.removed[ino%trashBuckets], ino)
			r.link(dir, ino, name)
			return
		}
	}
	r.expect(false)
}

// expel takes a file out of the trash, and reports whether it is gone.
func (r *replay) expel(ino Ino) bool {
	if r.open[ino] != nil {
		r.node(ino).Kind = Sustained
		return false
	}
	r.drop(ino)
	return true
}

func (r *replay) purge() {
	if ino, _ := r.trashed(); !r.misfit {
		r.expel(ino)
	}
}

// tally is what a line about many inodes has as its results, to check a replay.
type tally struct{ gone, kept, sum uint32 }

func (t *tally) count(ino Ino, gone bool) {
	if t.sum ^= uint32(ino); gone {
		t.gone++
	} else {
		t.kept++
	}
}

func (r *replay) emptyTrash() {
	var t tally
	for ino := range r.removed[r.args.u32()%trashBuckets] {
		n := r.node(ino)
		if n.Kind == Trashed && uint64(max(n.Atime, n.Mtime, n.Ctime))+3600*uint64(n.TrashHours) < uint64(r.now) {
			t.count(ino, r.expel(ino))
		}
	}
	r.expect(t == tally{r.results.u32(), r.results.u32(), r.results.u32()})
}

func (r *replay) emptySustained() {
	var t tally
	for i := r.args.u32() % sustainedBuckets; i < trashBuckets; i += sustainedBuckets {
		for ino := range r.removed[i] {
			if r.node(ino).Kind == Sustained && r.open[ino] == nil {
				t.count(ino, r.expel(ino))
			}
		}
	}
	r.expect(t == tally{gone: r.results.u32(), sum: r.results.u32()})
}

// freeInodes makes numbers available again. One that a mount still refers to waits for another turn.
func (r *replay) freeInodes() {
	var t tally
	for delay := uint64(r.args.u32()); len(r.free) > 0 && uint64(r.free[0].time)+delay < uint64(r.now); {
		ino := r.free[0].ino
		if r.free = r.free[1:]; r.open[ino] != nil {
			r.free = append(r.free, freed{ino, r.now})
		} else if r.Attr(ino).Kind == 0 && ino != 0 {
			r.giveBack(ino)
		}
		t.count(ino, r.open[ino] == nil)
	}
	r.expect(t == tally{r.results.u32(), r.results.u32(), r.results.u32()})
}
