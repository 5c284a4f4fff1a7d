package state

import "github.com/varvefs/varve/inode"

// removal is a Remover on the mount of a session.
type removal struct {
	Remover
	session uint64
}

// discard takes a name away as unlink(2) or rmdir(2) do, and keeps it in the trash if its inode has a trash time and
// is not there already. The directory's times are the caller's.
func (by *removal) discard(s *State, edge uint32, hold []uint64, now int64, r *Result) {
	t := s.Trash()
	if !t.Upgraded() {
		s.discardV1(edge, hold, now, r)
		return
	}
	ref := *s.edges.at(edge)
	n := s.inodes.at(ref.child)
	isDir := n.kind() == inode.Dir
	if t.entryOf(ref.child) != 0 || s.traitsOf(n).trash == 0 && (!isDir || t.referrer(ref.child) == 0) {
		s.loseName(edge, hold, now, r)
		return
	}
	name, up, who := string(s.nameOf(&ref)), t.mirrorOf(ref.parent), t.holdRemover(by)
	t.removing(up, who, by.Anew, now)
	var x uint32
	if isDir {
		x = t.mirrorOf(ref.child)
		t.removing(x, who, false, now)
		t.keepDir(x, who)
		s.loseName(edge, hold, now, r)
	} else {
		x = t.keepName(edge, t.at(up).inode, name, hold, now, r)
		t.mut(x).remover = who
		t.chargeMemory(x)
	}
	e := t.mut(x)
	e.run, e.cause = t.mirrorRec(up).run, by.Cause
	r.Trash = s.numberOf(t.at(up).inode)
}

// discard is that of a name that a snapshot replaces.
func (s *State) discard(edge uint32, hold []uint64, now int64, r *Result) {
	(&removal{Remover: Remover{Cause: inode.Replaced}}).discard(s, edge, hold, now, r)
}

// removing notes in a mirror that who removes something from its directory, or that directory, before this changes
// the directory's times. The mirror keeps the mtime from before a row of removals.
func (t Trash) removing(x, who uint32, anew bool, now int64) {
	s, m := t.s, t.mirrorMut(x)
	mtime := s.inodes.at(t.at(x).target).mtime
	if s.trash.removers.at(who).pid == 0 {
		anew = mtime != m.after || s.head.time-m.active > runGap
		for up := x; up != 0; up = t.entryOf(t.at(up).dir) {
			t.wake(up, up != x, who)
		}
	}
	if anew {
		m.begin(who)
	}
	if mtime != m.after {
		s.inodes.mut(t.at(x).inode).mtime = mtime
	}
	m.after = now
}

// wake notes that an unknown process removes something below a mirror. In those above, too, a pause ends a run.
func (t Trash) wake(x uint32, above bool, who uint32) {
	m := t.mirrorMut(x)
	if above && t.s.head.time-m.active > runGap {
		m.begin(who)
	}
	m.active = t.s.head.time
}

// begin notes that what who has removed here until now is no part of what he removes next.
func (m *mirrorRec) begin(who uint32) {
	m.run++
	m.barrier, m.barrierBy = m.run, who
}

// keepDir has the mirror of an empty directory, which is about to go, stand for it. It takes over the reference to who.
func (t Trash) keepDir(x, who uint32) {
	s, e, m := t.s, t.mut(x), t.mirrorMut(x)
	dir := e.target
	s.resemble(e.inode, dir)
	s.inodes.mut(e.inode).ctime = s.head.time
	t.keepQuota(dir, e.inode)
	s.mounts.removed(s.numberOf(dir), s.numberOf(e.inode))
	t.refer(x, 0)
	t.dropRemover(e.remover)
	e.role, e.remover = RemovedDir, who
	if m.barrierBy == who {
		m.since = max(m.since, m.barrier)
	}
	t.record(x, string(s.nameOf(s.edges.at(t.edge(x)))), s.head.time)
}

// keepName moves the name of anything but a directory to a directory of the trash, and gives its entry.
func (t Trash) keepName(edge, to uint32, name string, hold []uint64, now int64, r *Result) (x uint32) {
	s, file := t.s, t.s.edges.at(edge).child
	had := t.hadOutside(file)
	t.vacate(to, name)
	if s.inodes.at(file).flags&manyNames != 0 {
		s.loseName(edge, hold, now, r)
		link := s.newLinkTo(file)
		s.inodes.mut(link).ctime = now
		s.addName(to, link, name)
		x = t.newEntry(link, RemovedLink)
		t.refer(x, file)
	} else {
		s.moveName(edge, to, name)
		x = t.newEntry(file, RemovedFile)
		t.arrived(file, hold, r)
	}
	t.record(x, name, s.head.time)
	t.enqueue(x, &had)
	return x
}

// arrived is for a file that has come into the trash. While it is open it shows no links.
func (t Trash) arrived(file uint32, hold []uint64, r *Result) {
	s := t.s
	n := s.changed(file, s.head.time)
	if holds := s.holding(file, hold); len(holds) > 0 {
		s.orphans[file] = holds
		n.flags |= nameless
		r.Orphan = true
	}
	r.Last = s.attr(file)
	r.Last.Nlink = 0
}

// losing is for a name that is about to be gone for good.
func (t Trash) losing(edge uint32) {
	child := t.s.edges.at(edge).child
	if x := t.entryOf(child); x != 0 {
		if up := t.entryOf(t.at(x).dir); t.at(up).role == RemovedDir && t.removalOf(up).took(t.at(x)) {
			t.mirrorMut(up).partial = true
		}
		t.dropEntry(x)
	} else if x = t.referrer(child); x != 0 && t.at(x).role == LiveMirror {
		t.keepDir(x, t.holdRemover(&removal{}))
	}
}

// The functions below are how the rest of the package reaches the trash, whichever version is in force.

// trashTop is the inode of the top of the trash, 0: nothing was ever put there.
func (s *State) trashTop() uint32 {
	if t := s.Trash(); t.Upgraded() {
		return t.root().top
	}
	return s.trashV1.top()
}

// trashed tells whether a directory is in the trash.
func (s *State) trashed(dir uint32) bool { return s.Trash().entryOf(dir) != 0 || s.trashedV1(dir) }

// inTrash tells whether an inode has no name but in the trash.
func (s *State) inTrash(slot uint32) bool { return s.Trash().entryOf(slot) != 0 || s.inTrashV1(slot) }

// follow is for an inode whose attributes have changed.
func (s *State) follow(slot uint32) {
	s.Trash().follow(slot)
	s.followV1(slot)
}

// emptied is for a directory that has lost a name.
func (s *State) emptied(dir, stays uint32) {
	s.Trash().emptied(dir, stays)
	s.emptiedV1(dir, stays)
}

// rewritten is for a file that was written.
func (s *State) rewritten(slot uint32) {
	t := s.Trash()
	if !t.Upgraded() {
		s.rewrittenV1(slot)
		return
	}
	if x := t.entryOf(slot); x != 0 {
		t.recharge(x)
	}
	t.catchUp(slot)
}

// closed is for a file in the trash that is no longer open in any of the mounts that had it open when it came.
func (s *State) closed(slot uint32) {
	s.inodes.mut(slot).flags &^= nameless
	ClassesOf(s).restate(slot)
	s.touch(slot)
	s.rewritten(slot)
}

// keptFor is for an inode in the trash that got another trash time, which counts from now.
func (s *State) keptFor(slot uint32) {
	t := s.Trash()
	if !t.Upgraded() {
		s.keptForV1(slot)
	} else if x := t.entryOf(slot); t.at(x).role != LiveMirror {
		if t.at(x).mirror != 0 {
			t.mirrorMut(x).expired = false
		}
		t.setDue(x, later(s.head.time, s.traitsOf(s.inodes.at(slot)).trash))
	}
}
