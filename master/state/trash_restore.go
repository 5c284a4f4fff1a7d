package state

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// A directory comes back as a new one that has its name at once and is then filled: by the entry of the changelog
// that begins it, and by the Expire entries that follow. One directory is filled at a time, and the master keeps
// mounts out of it meanwhile (Filling). How far it is, is part of the state, so that a new leader goes on.

// restoreStep is how many entries are looked at when a directory begins to come back.
const restoreStep = 512

// Selection says which entries come back with a directory. With the zero value a removed directory gets what its
// removal took, and any other one the newest version of each name, except those that were replaced or temporary.
type Selection struct {
	At  int64 // not 0: what it had at this time, in nanoseconds since 1970
	All bool  // everything
}

// Removal identifies the removal of a directory. The zero value is none.
type Removal struct{ remover, since uint32 }

// Number identifies a removal in a Checkpoint.
func (of Removal) Number() uint64 { return uint64(of.remover)<<32 | uint64(of.since) }

// RemovalOf is the inverse of Removal.Number.
func RemovalOf(number uint64) Removal { return Removal{uint32(number >> 32), uint32(number)} }

func (t Trash) removalOf(x uint32) Removal {
	if t.at(x).role != RemovedDir {
		return Removal{}
	}
	return Removal{t.at(x).remover, t.mirrorRec(x).since}
}

// took says whether an entry is part of the removal of its directory.
func (of Removal) took(e *entryRec) bool {
	return e.remover == of.remover && e.run >= of.since && e.role != LiveMirror &&
		(e.cause == inode.Unlinked || e.cause == inode.Temporary)
}

// selects says whether an entry comes back with its directory. Entries must be restored from the oldest to the newest.
func (t Trash) selects(x uint32, sel Selection, of Removal) bool {
	e := t.at(x)
	older, newer := e.versions.older, e.versions.newer
	switch {
	case e.role == MovedDir:
		return false
	case e.role == LiveMirror, sel.All:
		return true
	case sel.At != 0:
		return e.cause != inode.Journal && e.cause != inode.Temporary && e.removed > sel.At &&
			t.s.inodes.at(e.inode).btime <= sel.At && (older == 0 || t.at(older).removed <= sel.At)
	case of != Removal{}:
		return of.took(e) && (newer == 0 || !of.took(t.at(newer)))
	}
	return e.cause == inode.Unlinked && (newer == 0 || t.at(newer).role == MovedDir)
}

// RestoreCounts is what came of restoring a directory.
type RestoreCounts struct {
	Inodes  uint64 // restored
	Bytes   uint64 // the sizes of their files
	Left    uint64 // inodes that stay in the trash
	Partial uint64 // directories of which something had been given up
}

// restoreRec is the directory that is being filled, or was last.
type restoreRec struct {
	RestoreCounts
	Selection
	top   inode.Ino
	uid   uint32
	frame uint32 // the innermost one; 0: it is done
}

func (j *restoreRec) fields(c *codec.Codec) {
	for _, v := range []*uint64{&j.Inodes, &j.Bytes, &j.Left, &j.Partial} {
		c.U64(v)
	}
	c.I64(&j.At)
	c.Bool(&j.All)
	codec.Uint(c, &j.top)
	c.U32(&j.uid)
	c.U32(&j.frame)
}

// frameRec is one directory on the way down. Either of the two may be gone by the next step.
type frameRec struct {
	from   inode.Ino // in the trash
	to     inode.Ino
	cursor uint64 // place in from
	mtime  int64  // that to gets at the end
	of     Removal
	up     uint32
}

func (f *frameRec) fields(c *codec.Codec) {
	codec.Uint(c, &f.from)
	codec.Uint(c, &f.to)
	c.U64(&f.cursor)
	c.I64(&f.mtime)
	c.U32(&f.of.remover)
	c.U32(&f.of.since)
	c.U32(&f.up)
}

func (t Trash) restoring() bool { return t.Upgraded() && t.root().restore.frame != 0 }

// Filling gives the directory that has come back and is not complete yet, 0: none.
func (t Trash) Filling() inode.Ino {
	if !t.restoring() {
		return 0
	}
	return t.root().restore.top
}

// Filled tells what came of the directory that was restored last.
func (t Trash) Filled() RestoreCounts { return t.root().restore.RestoreCounts }

// restorable is OK if a user can restore an entry now.
func (t Trash) restorable(x, uid uint32) status.Code {
	switch e := t.at(x); {
	case e.role == MovedDir:
		return status.ReadOnly
	case e.mirror != 0 && t.restoring():
		return status.Busy
	case e.role != RemovedLink:
	case MirrorsOf(t.s).Over(t.s.numberOf(e.target)) != 0:
		return status.ReadOnly
	case !t.mayRelink(x, uid), !t.s.extra(e.target).MayMove():
		return status.Perm
	case t.s.traitsOf(t.s.inodes.at(e.target)).nlink >= inode.LinkMax:
		return status.TooManyLinks
	}
	return status.OK
}

// restorer is the user who restores, and the view of his mount.
type restorer struct {
	uid  uint32
	view TrashView
}

// moveOut is a rename out of the trash, to a name that is free.
func (t Trash) moveOut(edge, to uint32, name string, by restorer, r *Result) {
	r.Ino = t.s.numberOf(t.restore(t.entryOf(t.s.edges.at(edge).child), to, name, Selection{}, by, r))
}

// restore brings an entry back under a name that is free, and gives the inode that has it. The times of the
// directory are the caller's.
func (t Trash) restore(x, to uint32, name string, sel Selection, by restorer, r *Result) uint32 {
	if t.at(x).mirror == 0 {
		return t.restoreFile(x, to, name, r)
	}
	job := &t.s.trash.root.mut(1).restore
	t.s.commands.keepFilled(job)
	*job = restoreRec{Selection: sel, uid: by.uid}
	if t.Separated() {
		t.s.trash.tenancy.mut(1).restorer = by.view
	}
	dir := t.enter(x, to, name)
	job.top = t.s.numberOf(dir)
	t.fill(restoreStep, r)
	return dir
}

func (t Trash) restoreFile(x, to uint32, name string, r *Result) uint32 {
	s, file, from, edge := t.s, t.at(x).inode, t.at(x).dir, t.edge(x)
	s.observer.restoring()
	if t.at(x).role == RemovedLink {
		file = t.relink(x, to, name, r)
	} else {
		t.dropEntry(x)
		s.moveName(edge, to, name)
	}
	delete(s.orphans, file)
	s.changed(file, s.head.time).flags &^= nameless
	t.emptied(from, emptyStays)
	r.Inos = append(r.Inos, s.numberOf(file))
	return file
}

// remake makes an empty directory like one of the trash. If that one was removed it becomes its mirror.
func (t Trash) remake(x, to uint32, name string) uint32 {
	s := t.s
	dir := s.newDirLike(t.at(x).inode)
	s.observer.restoring()
	s.addName(to, dir, name)
	s.addLinks(to, 1)
	if t.at(x).role == RemovedDir {
		restoreRoots(s, s.numberOf(t.at(x).inode), s.numberOf(dir))
		t.revive(x, dir)
	}
	return dir
}

// enter remakes a directory and begins a frame for it.
func (t Trash) enter(x, to uint32, name string) uint32 {
	s, from := t.s, t.at(x).inode
	job := &s.trash.root.mut(1).restore
	if job.Inodes++; t.mirrorRec(x).partial {
		job.Partial++
	}
	f := frameRec{from: s.numberOf(from), mtime: s.inodes.at(from).mtime, of: t.removalOf(x), up: job.frame}
	dir := t.remake(x, to, name)
	f.to, job.frame = s.numberOf(dir), s.trash.frames.alloc()
	*s.trash.frames.mut(job.frame) = f
	return dir
}

// fill goes on with the directory that comes back, for so many entries.
func (t Trash) fill(most int, r *Result) {
	s := t.s
	job := &s.trash.root.mut(1).restore
	for ; most > 0 && job.frame != 0; most-- {
		f := s.trash.frames.mut(job.frame)
		to := s.slotOf(f.to)
		if to != 0 && s.traitsOf(s.inodes.at(to)).nlink == 0 {
			to = 0
		}
		x := t.next(f.from, f.cursor)
		if x == 0 || to == 0 {
			t.leave(job, to, r)
			continue
		}
		f.cursor = s.edges.at(t.edge(x)).place() + 1
		t.fillWith(job, x, to, f.of, r)
	}
}

// fillWith restores one entry into the directory to, if it is selected.
func (t Trash) fillWith(job *restoreRec, x, to uint32, of Removal, r *Result) {
	s, e := t.s, t.at(x)
	isDir := e.mirror != 0
	switch {
	case e.role == MovedDir, e.role == LiveMirror && s.numberOf(e.target) == job.top:
	case t.hides(extOf(&s.trash.tenancy, 1).restorer, x):
	case !t.selects(x, job.Selection, of),
		isDir && s.traitsOf(s.inodes.at(to)).nlink >= inode.LinkMax,
		!isDir && t.restorable(x, job.uid) != status.OK:
		job.Left += t.inodesOf(x)
	case isDir:
		t.enter(x, to, t.nameFor(x, to, job.Selection))
	default:
		job.Inodes++
		if n := s.inodes.at(t.restoreFile(x, to, t.nameFor(x, to, job.Selection), r)); n.kind() == inode.File {
			job.Bytes += n.size
		}
	}
}

// leave ends the innermost frame. Its directory in the trash goes if nothing is left in it.
func (t Trash) leave(job *restoreRec, to uint32, r *Result) {
	s, f := t.s, *t.s.trash.frames.at(job.frame)
	s.trash.frames.release(job.frame, frameRec{})
	job.frame = f.up
	if to != 0 {
		s.changed(to, s.head.time).mtime = f.mtime
	}
	from := s.slotOf(f.from)
	if x := t.entryOf(from); x != 0 && t.at(x).role == LiveMirror && s.countIn(from) == 0 {
		for moved := t.referrer(from); moved != 0; moved = t.referrer(from) {
			t.prune(moved, r)
		}
		t.prune(x, r)
	}
}

// prune takes away an entry that holds nothing.
func (t Trash) prune(x uint32, r *Result) {
	r.Inos = append(r.Inos, t.s.numberOf(t.at(x).inode))
	t.s.loseName(t.edge(x), nil, t.s.head.time, &Result{}) // r.Last is that of what a rename has replaced
}

// nameFor gives the name under which an entry comes back into a directory. Where all versions come back, the
// older ones keep the time in theirs.
func (t Trash) nameFor(x, to uint32, sel Selection) string {
	name := t.was(x)
	if t.at(x).role == LiveMirror || sel.All && t.at(x).versions.newer != 0 {
		name = t.s.nameOf(t.s.edges.at(t.edge(x)))
	}
	return t.s.vacantName(to, string(name), t.at(x).mirror != 0, t.s.dirs.at(t.s.inodes.at(to).ext).next)
}

// inodesOf counts an entry and all that is below it.
func (t Trash) inodesOf(x uint32) uint64 {
	if t.at(x).mirror == 0 {
		return 1
	}
	dir := t.at(x).inode
	return 1 + t.s.usedBelow(dir)[inode.UsedInodes] - ExtraInodesBelow(t.s, t.s.numberOf(dir))
}

// findHome finds the living directory that entries of a directory in the trash come back to. If that has to be made
// again it gives the nearest one above, and the entries of those that are missing, the uppermost last. A directory of
// the same name and owner takes the place of one that was removed.
func (t Trash) findHome(x uint32) (home uint32, missing []uint32) {
	s := t.s
	for ; t.at(x).role != LiveMirror; x = t.entryOf(t.at(x).dir) {
		missing = append(missing, x)
	}
	for home = t.at(x).target; len(missing) > 0; missing = missing[:len(missing)-1] {
		x = missing[len(missing)-1]
		edge := s.lookup(home, string(t.was(x)))
		if edge == 0 {
			break
		}
		n := s.inodes.at(s.edges.at(edge).child)
		if n.kind() != inode.Dir || s.traitsOf(n).uid != s.traitsOf(s.inodes.at(t.at(x).inode)).uid {
			break
		}
		home = s.edges.at(edge).child
	}
	return home, missing
}

// home is findHome that makes what is missing.
func (t Trash) home(x uint32) uint32 {
	home, missing := t.findHome(x)
	for i := len(missing) - 1; i >= 0; i-- {
		t.s.modified(home, t.s.head.time)
		home = t.remake(missing[i], home, t.nameFor(missing[i], home, Selection{}))
	}
	return home
}

func (o *Recover) apply(s *State, _ *Entry, r *Result) { o.recoverAll(s, TrashView{}, r) }

func (o *Recover) recoverAll(s *State, view TrashView, r *Result) {
	t := s.Trash()
	to, isDir := s.dirOf(o.To)
	switch {
	case o.To == 0:
	case to == 0 || s.traitsOf(s.inodes.at(to)).nlink == 0:
		r.Code = status.NotFound
	case !isDir:
		r.Code = status.NotDir
	case s.trashed(to):
		r.Code = status.ReadOnly
	}
	if r.Code != status.OK {
		return
	}
	r.Codes, r.Names = make([]status.Code, len(o.Entries)), make([]NamePlace, len(o.Entries))
	for i, p := range o.Entries {
		r.Names[i], r.Codes[i] = o.recover(t, view, t.find(p), to, r)
	}
}

func (o *Recover) recover(t Trash, view TrashView, x, to uint32, r *Result) (NamePlace, status.Code) {
	if x == 0 || t.hides(view, x) {
		return NamePlace{}, status.NotFound
	}
	if code := t.restorable(x, o.Uid); code != status.OK {
		return NamePlace{}, code
	}
	s := t.s
	if to == 0 {
		to = t.home(t.entryOf(t.at(x).dir))
	}
	if t.at(x).mirror != 0 && s.traitsOf(s.inodes.at(to)).nlink >= inode.LinkMax {
		return NamePlace{}, status.TooManyLinks
	}
	name := t.nameFor(x, to, o.Selection)
	r.Ino = s.numberOf(t.restore(x, to, name, o.Selection, restorer{o.Uid, view}, r))
	s.modified(to, s.head.time)
	return NamePlace{s.numberOf(to), name}, status.OK
}

func (o *Restore) apply(s *State, e *Entry, r *Result) {
	if !s.Trash().Upgraded() {
		o.applyV1(s, r)
		return
	}
	edge, from, code := s.findName(o.Parent, o.Name)
	if code == status.OK && !s.trashed(from) {
		code = status.Invalid
	}
	if r.Code = code; code != status.OK {
		return
	}
	if (&Recover{Entries: []TrashPlace{{o.Parent, s.edges.at(edge).place()}}, To: o.To}).apply(s, e, r); r.Code == status.OK {
		r.Code, r.Codes, r.Trash = r.Codes[0], nil, o.Parent
	}
}
