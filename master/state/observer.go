package state

import (
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
)

// An Observer reports what entries do to the paths below a directory. It does not interpret operations: the functions
// that add, drop and move names call it, and so does Snaps.save, which precedes every change of an inode but that of
// its atime. The trash, snapshots and clones under way have no path from the root, so nothing is reported of them.
//
// INVARIANT: the changes, applied in order to the tree before an entry, give the tree behind it. They depend only on
// the state and the entry.

// ChangeKind says what has happened to a path.
type ChangeKind uint8

// The kinds. The first four add a name; that of a directory is followed by those of all that is below it.
const (
	NameCreated    ChangeKind = iota + 1 // also: moved in from outside
	NameLinked                           // a further name, or the first one of an O_TMPFILE
	NameCloned                           // part of a clone that has got its place
	NameRestored                         // from the trash
	NameRemoved                          // with all that is below it; also: moved out
	NameRenamed                          // to a name that is free
	NamesExchanged                       // Attr is of what is at Path now
	DataWritten                          // once for each name of the file
	AttrChanged                          // likewise: mode, owners, mtime, flags, class, trash time, extended attributes
)

// MaxObservedPath is the length in bytes up to which paths are reported. Without a bound, the reports of nested
// directories would grow with the square of their depth.
const MaxObservedPath = 4096

// ObservedPath says where a name is.
type ObservedPath struct {
	Text string
	Cut  bool // the path is too long, and Text is that of the deepest directory above whose path is not
}

// Change is one report of an Observer.
type Change struct {
	Kind ChangeKind
	Path ObservedPath
	From ObservedPath // the other path of NameRenamed and NamesExchanged
	Attr inode.Attr
	By   *Actor // valid during the report
}

// Actor is who has caused an entry, as far as the changelog says.
type Actor struct {
	Host       string // "": no mount, but the master or a tool with the cluster key
	Mount      string
	Credential string
	Known      bool // Uid is
	Uid        uint32
	Pid        uint32 // 0: not known
	Command    string
}

// Observer applies entries to a State that is not a master's. Its exported fields must be set, and never change.
type Observer struct {
	Top    string    // absolute, clean and within MaxObservedPath; it need not exist
	Skip   inode.Ino // a directory that counts as outside of Top; 0: none
	Report func(Change)

	// Of the entry that is being applied.
	s       *State
	by      Actor
	adds    ChangeKind
	edits   []edit            // in the order of their first change
	editsOf map[inode.Ino]int // index in edits

	edges []uint32 // a buffer of locate
}

// edit is an inode that an entry may be changing.
type edit struct {
	ino     inode.Ino
	before  observed
	written bool // also if size and mtime stay
}

// observed is what counts as a change of an inode.
type observed struct {
	size  uint64
	mtime int64
	attrs observedAttrs
}

type observedAttrs struct {
	perm, uid, gid, trash uint32
	extra                 inode.Extra
	class                 uint8
	xattrs                uint64 // sum of their hashes
}

// Apply is State.Apply. Report is called in the middle of it, and must not use s.
func (o *Observer) Apply(s *State, e *Entry) Result {
	o.s, o.by, o.adds = s, actorOf(s, e), NameCreated
	switch e.Op.(type) {
	case *Link:
		o.adds = NameLinked
	case *SnapshotEnd, *MergeStep:
		o.adds = NameCloned
	}
	if o.editsOf == nil {
		o.editsOf = map[inode.Ino]int{}
	}
	s.observer = o
	r := s.Apply(e)
	s.observer = nil
	for i := range o.edits {
		o.reportEdit(&o.edits[i], e.Op.Code() == OpSetAttr || e.Op.Code() == OpSparseSetAttr)
		delete(o.editsOf, o.edits[i].ino)
	}
	o.edits = o.edits[:0]
	return r
}

// actorOf must precede the entry.
func actorOf(s *State, e *Entry) (by Actor) {
	session := e.Session
	if e.Checkpoint != nil {
		session = e.Checkpoint.Session
	}
	user := func(uid uint32) { by.Known, by.Uid = true, uid }
	process := func(p *Remover) { by.Known, by.Uid, by.Pid, by.Command = p.Known, p.Uid, p.Pid, p.Command }
	switch op := e.Op.(type) {
	case *Make:
		user(op.Uid)
	case *DiscardBy:
		process(&op.By)
	case *ReplaceBy:
		process(&op.By)
	case *Whiteout:
		process(&op.By)
	case *Recover:
		user(op.Uid)
	case *RecoverFor:
		user(op.Uid)
	case *Expire: // the only paths that it changes are those of a restore that goes on
		if t := s.Trash(); t.restoring() {
			user(t.root().restore.uid)
		}
	case *SnapshotEnd, *MergeStep:
		if c := s.copying; c != nil {
			if user(c.op.Uid); c.began.Session != 0 {
				session = c.began.Session
			}
		}
	}
	if ses := s.session(session); ses != nil {
		by.Host, by.Mount, by.Credential = ses.info.Host, ses.info.Mount, ses.info.Credential
	}
	return by
}

// The hooks. In a master o is nil, and each is inlined to that test.

// added follows the making of a name.
func (o *Observer) added(edge uint32) {
	if o != nil {
		o.reportAdded(o.locate(edge))
	}
}

// dropping precedes the removal of a name.
func (o *Observer) dropping(edge uint32) {
	if o != nil {
		o.reportRemoved(o.locate(edge))
	}
}

// moving precedes the move of a name.
func (o *Observer) moving(edge uint32) (from located) {
	if o != nil {
		from = o.locate(edge)
	}
	return from
}

// moved follows it.
func (o *Observer) moved(from located, edge uint32) {
	if o != nil {
		o.reportMoved(from, o.locate(edge))
	}
}

// exchanged follows swapNames, which moving has preceded for both names.
func (o *Observer) exchanged(wasA, wasB located, a, b uint32) {
	if o != nil {
		o.reportExchanged(wasA, wasB, a, b)
	}
}

// restoring says that the names which the entry adds from here on come from the trash.
func (o *Observer) restoring() {
	if o != nil {
		o.adds = NameRestored
	}
}

// editing precedes a change of an inode.
func (o *Observer) editing(slot uint32) {
	if o != nil {
		o.noteEdit(slot, false)
	}
}

// written says that a lease has ended under which bytes of a file have changed, or may have.
func (o *Observer) written(slot uint32) {
	if o != nil {
		o.noteEdit(slot, true)
	}
}

// located is an inode under one of its paths. The zero value is none.
type located struct {
	path ObservedPath
	slot uint32
}

// locate returns none for a name that the root does not lead to, or only through Skip.
func (o *Observer) locate(edge uint32) located {
	s, slot := o.s, o.s.edges.at(edge).child
	for o.edges = o.edges[:0]; edge != 0; {
		e := s.edges.at(edge)
		if s.numberOf(e.child) == o.Skip {
			break
		}
		if o.edges = append(o.edges, edge); s.numberOf(e.parent) == inode.Root {
			return located{o.extend(ObservedPath{}, o.edges...), slot}
		}
		edge = s.inodes.at(e.parent).name
	}
	return located{}
}

// extend appends the names of edges to a path, the last one first.
func (o *Observer) extend(p ObservedPath, edges ...uint32) ObservedPath {
	if p.Cut {
		return p
	}
	text := append(make([]byte, 0, 256), p.Text...)
	for _, edge := range slices.Backward(edges) {
		name := o.s.nameOf(o.s.edges.at(edge))
		if len(text)+1+len(name) > MaxObservedPath {
			return ObservedPath{Text: string(text), Cut: true}
		}
		text = append(append(text, '/'), name...)
	}
	return ObservedPath{Text: string(text)}
}

// pathBelow reports whether a path is dir or lies below it, and returns the rest.
func pathBelow(path, dir string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(path, strings.TrimSuffix(dir, "/"))
	return rest, ok && path != "" && dir != "" && (rest == "" || rest[0] == '/')
}

func (o *Observer) inside(p located) bool {
	_, ok := pathBelow(p.path.Text, o.Top)
	return ok
}

// clip returns the part of a tree that is observed: all of it, Top if that lies in it, or none.
func (o *Observer) clip(p located) located {
	if o.inside(p) {
		return p
	}
	rest, ok := pathBelow(o.Top, p.path.Text)
	if !ok || p.path.Cut {
		return located{}
	}
	for name := range strings.SplitSeq(rest[1:], "/") {
		edge := o.s.lookup(p.slot, name)
		if edge == 0 || o.s.numberOf(o.s.edges.at(edge).child) == o.Skip {
			return located{}
		}
		p.slot = o.s.edges.at(edge).child
	}
	return located{ObservedPath{Text: o.Top}, p.slot}
}

func (o *Observer) report(kind ChangeKind, p located) { o.reportFrom(kind, p, ObservedPath{}) }

func (o *Observer) reportFrom(kind ChangeKind, p located, from ObservedPath) {
	o.Report(Change{Kind: kind, Path: p.path, From: from, Attr: o.s.common(p.slot), By: &o.by})
}

func (o *Observer) reportRemoved(p located) {
	if p = o.clip(p); p.slot != 0 {
		o.report(NameRemoved, p)
	}
}

func (o *Observer) reportAdded(p located) {
	if p = o.clip(p); p.slot == 0 {
		return
	}
	o.reportTree(p)
	if o.s.inodes.at(p.slot).flags&manyNames == 0 { // only what follows this report is a change
		o.noteEdit(p.slot, false).before = o.observe(p.slot)
	}
}

// reportTree reports a directory before its names, and those in the order in which they were made.
func (o *Observer) reportTree(top located) {
	type level struct {
		located        // levels whose path is cut share its text
		next    uint64 // the place from which names are still to be reported
	}
	var levels []level
	s := o.s
	visit := func(p located) {
		if o.report(o.adds, p); s.inodes.at(p.slot).kind() == inode.Dir {
			levels = append(levels, level{located: p})
		}
	}
	for visit(top); len(levels) > 0; {
		dir := &levels[len(levels)-1]
		names := s.entriesOf(dir.slot)
		name := s.nodes.ceiling(&names, dir.next)
		if dir.next = name.key + 1; name.value == 0 {
			levels = levels[:len(levels)-1]
		} else if child := s.edges.at(name.value).child; s.numberOf(child) != o.Skip {
			visit(located{o.extend(dir.path, name.value), child})
		}
	}
}

func (o *Observer) reportMoved(from, to located) {
	if o.inside(from) && o.inside(to) {
		o.reportFrom(NameRenamed, to, from.path)
		return
	}
	o.reportRemoved(from)
	o.reportAdded(to)
}

func (o *Observer) reportExchanged(wasA, wasB located, a, b uint32) {
	if o.inside(wasA) && o.inside(wasB) {
		o.reportFrom(NamesExchanged, o.locate(b), wasA.path)
		return
	}
	o.reportRemoved(wasA)
	o.reportRemoved(wasB)
	o.reportAdded(o.locate(a))
	o.reportAdded(o.locate(b))
}

func (o *Observer) observe(slot uint32) observed {
	s, n := o.s, o.s.inodes.at(slot)
	t := s.traitsOf(n)
	attrs := observedAttrs{perm: n.perm(), uid: t.uid, gid: t.gid, trash: t.trash, class: n.goal}
	attrs.extra = t.extra() &^ inode.Snapshot // which any change clears
	s.xattrsOf(slot, func(x uint32, name []byte) bool {
		rec := s.xattrs.at(x)
		attrs.xattrs += hashBytes(hashBytes(0, name), s.blobs.get(rec.value, int(rec.size)))
		return true
	})
	return observed{n.size, n.mtime, attrs}
}

// noteEdit remembers an inode as it is, unless the entry has changed it already. It returns nil for one without a path.
func (o *Observer) noteEdit(slot uint32, written bool) *edit {
	ino := o.s.numberOf(slot)
	if o.s.inodes.at(slot).name == 0 && ino != inode.Root {
		return nil
	}
	i, ok := o.editsOf[ino]
	if !ok {
		i, o.editsOf[ino] = len(o.edits), len(o.edits)
		o.edits = append(o.edits, edit{ino: ino, before: o.observe(slot)})
	}
	o.edits[i].written = o.edits[i].written || written
	return &o.edits[i]
}

// reportEdit compares an inode with what it was. A new mtime is a write, or in a directory follows from its names,
// unless the entry is one that sets attributes.
func (o *Observer) reportEdit(e *edit, sets bool) {
	s, slot := o.s, o.s.slotOf(e.ino)
	if slot == 0 {
		return
	}
	now := o.observe(slot)
	timed, resized := now.mtime != e.before.mtime, now.size != e.before.size
	wrote := s.inodes.at(slot).kind() == inode.File && (e.written || resized || timed && !sets)
	set := now.attrs != e.before.attrs || timed && sets && !wrote
	if !wrote && !set {
		return
	}
	under := func(p located) {
		if wrote && o.inside(p) {
			o.report(DataWritten, p)
		}
		if set && o.inside(p) {
			o.report(AttrChanged, p)
		}
	}
	if e.ino == inode.Root {
		under(located{ObservedPath{Text: "/"}, slot})
	}
	s.eachName(slot, func(edge uint32) bool { under(o.locate(edge)); return true })
}
