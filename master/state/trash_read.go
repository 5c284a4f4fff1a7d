package state

import (
	"path"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// TrashEntry describes an entry of the trash. Methods of Trash take it until the state changes.
type TrashEntry struct {
	TrashPlace
	Ino     inode.Ino
	Name    string // in the trash
	Was     string // the name that it had
	Role    Role
	Cause   inode.Cause
	Removed int64     // nanoseconds since 1970
	Expires int64     // a directory stays until it is empty, too
	Target  inode.Ino // of a RemovedLink the file, of a LiveMirror the directory, of a MovedDir the mirror or 0
	Removal Removal   // of a RemovedDir
	Older   inode.Ino // the version before it, 0: none
	Newer   inode.Ino // the one behind it
	Later   inode.Ino // the next one of its account
	Use     inode.Usage

	slot uint32
}

// IsDir says whether other entries can be in it.
func (e *TrashEntry) IsDir() bool { return e.Role == RemovedDir || e.Role == LiveMirror }

func (t Trash) describe(x uint32) (TrashEntry, bool) {
	if x == 0 {
		return TrashEntry{}, false
	}
	s, rec := t.s, t.at(x)
	number := func(x uint32) inode.Ino {
		if x == 0 {
			return 0
		}
		return s.numberOf(t.at(x).inode)
	}
	e := TrashEntry{
		Ino: number(x), Was: string(t.was(x)), Role: rec.role, Cause: rec.cause, Removed: rec.removed, Expires: t.dueOf(x),
		Target: s.numberOf(rec.target), Removal: t.removalOf(x), Older: number(rec.versions.older),
		Newer: number(rec.versions.newer), Later: number(rec.after), Use: rec.use(s.classes.price(rec.goal)), slot: x,
	}
	if edge := t.edge(x); edge != 0 {
		e.Dir, e.Place, e.Name = s.numberOf(rec.dir), s.edges.at(edge).place(), string(s.nameOf(s.edges.at(edge)))
	}
	if rec.role == LiveMirror {
		e.Was = e.Name
	} else if rec.due == never {
		e.Expires = later(rec.removed, s.traitsOf(s.inodes.at(rec.inode)).trash)
	}
	return e, true
}

// Entry describes an inode in the trash; false: it is not there.
func (t Trash) Entry(ino inode.Ino) (TrashEntry, bool) { return t.describe(t.entryOf(t.s.slotOf(ino))) }

// At gives the entry at a place; false: it is gone.
func (t Trash) At(p TrashPlace) (TrashEntry, bool) { return t.describe(t.find(p)) }

// Next gives the first entry from a place on. Later places have entries that came later.
func (t Trash) Next(p TrashPlace) (TrashEntry, bool) { return t.describe(t.next(p.Dir, p.Place)) }

// Newest gives the entry of a directory in the trash that was removed last under a name.
func (t Trash) Newest(dir inode.Ino, name string) (TrashEntry, bool) {
	return t.describe(t.newest(t.s.slotOf(dir), name))
}

func (t Trash) find(p TrashPlace) uint32 {
	x := t.next(p.Dir, p.Place)
	if x == 0 || t.s.edges.at(t.edge(x)).place() != p.Place {
		return 0
	}
	return x
}

func (t Trash) next(ino inode.Ino, from uint64) (x uint32) {
	s := t.s
	dir, isDir := s.dirOf(ino)
	if !isDir {
		return 0
	}
	names := s.dirs.at(s.inodes.at(dir).ext).names
	s.nodes.ascend(&names, from, maxPlace, func(_ uint64, edge uint32) bool {
		x = t.entryOf(s.edges.at(edge).child)
		return false
	})
	return x
}

// Selects says whether an entry comes back with its directory, of which this is the removal.
func (t Trash) Selects(e *TrashEntry, sel Selection, of Removal) bool {
	return t.selects(e.slot, sel, of)
}

// Restorable is OK if nothing about the entry itself keeps a user from restoring it now.
func (t Trash) Restorable(e *TrashEntry, uid uint32) status.Code { return t.restorable(e.slot, uid) }

// Home gives the living directory that entries of a directory in the trash come back to. If that has to be made again
// it gives the nearest one above, and the directories of the trash that will be remade, the uppermost last.
func (t Trash) Home(dir *TrashEntry) (home inode.Ino, missing []inode.Ino) {
	slot, entries := t.findHome(dir.slot)
	for _, x := range entries {
		missing = append(missing, t.s.numberOf(t.at(x).inode))
	}
	return t.s.numberOf(slot), missing
}

// InTrash tells whether an inode has no name but in the trash.
func (s *State) InTrash(ino inode.Ino) bool {
	slot := s.slotOf(ino)
	return slot != 0 && s.inTrash(slot)
}

// TrashTop is the directory that mirrors the root, 0: nothing was ever removed into the trash.
func (s *State) TrashTop() inode.Ino { return s.numberOf(s.trashTop()) }

// TrashOf gives the directory with what was removed below dir, 0: nothing was.
func (s *State) TrashOf(dir inode.Ino) inode.Ino {
	slot, isDir := s.dirOf(dir)
	if !isDir {
		return 0
	}
	t := s.Trash()
	if !t.Upgraded() {
		return s.numberOf(s.findMirror(slot))
	}
	if x := t.referrer(slot); x != 0 && t.at(x).role == LiveMirror {
		return s.numberOf(t.at(x).inode)
	}
	return 0
}

// Mirrors gives the directory of which one in the trash has what was removed there; 0: it was removed
// itself, or dir is not in the trash.
func (s *State) Mirrors(dir inode.Ino) inode.Ino {
	slot, isDir := s.dirOf(dir)
	if !isDir || !s.trashed(slot) {
		return 0
	}
	if t := s.Trash(); t.Upgraded() {
		return s.numberOf(t.at(t.entryOf(slot)).target)
	}
	return s.numberOf(s.slotOf(inode.Ino(s.trashV1.shades.at(s.trashV1.shadeOf(slot)).of)))
}

// Returning tells whether an Expire has something to do for what came back from the trash.
func (s *State) Returning() bool { return s.Trash().restoring() || s.trashV1.returning() }

// TrashDue is when something in the trash may be due, 0 while there is something to do for what came back; false:
// nothing ever is.
func (s *State) TrashDue() (int64, bool) {
	at := s.Trash().due()
	if s.trashV1.due.n > 0 {
		at = s.trashV1.shades.at(s.trashV1.dueAt(0)).due
	}
	if s.Returning() {
		at = 0
	}
	return max(at, 0), at != never
}

// TrashedAs gives the name that something in the trash had before another one took it; "" if there is no such thing.
func (s *State) TrashedAs(dir inode.Ino, name string) string {
	edge, _, code := s.findName(dir, name)
	if code != status.OK {
		return ""
	}
	return s.nameBefore(edge)
}

func (s *State) nameBefore(edge uint32) string {
	if e, ok := s.Trash().describe(s.Trash().entryOf(s.edges.at(edge).child)); ok {
		return e.Was
	}
	return s.before(edge)
}

// HomeOf gives the directory where what is in a directory of the trash is restored to, or the nearest one above it if
// that has to be made again.
func (s *State) HomeOf(dir inode.Ino) (home inode.Ino, there bool) {
	slot, isDir := s.dirOf(dir)
	if !isDir || !s.trashed(slot) {
		return 0, false
	}
	if t := s.Trash(); t.Upgraded() {
		slot, missing := t.findHome(t.entryOf(slot))
		return s.numberOf(slot), len(missing) == 0
	}
	slot, there = s.findHome(slot)
	return s.numberOf(slot), there
}

// TrashFiles calls fn for the removed files in the trash, of the inodes whose number leaves part when it is divided by
// parts, until it returns false. It begins with inode slot from, looks at no more than most of them, and gives where to
// go on, 0: that was all.
func (s *State) TrashFiles(part, parts, from uint32, most int, fn func(inode.Ino) bool) (next uint32) {
	t, slot := s.Trash(), uint64(max(from, 1))
	slot += (uint64(part) + uint64(parts) - slot%uint64(parts)) % uint64(parts)
	for more := true; slot < uint64(s.inodes.n) && s.trashTop() != 0; slot += uint64(parts) {
		if most--; most < 0 || !more {
			return uint32(slot)
		}
		n, x := s.inodes.at(uint32(slot)), t.entryOf(uint32(slot))
		if x != 0 && t.at(x).role == RemovedFile || n.mode != 0 && n.kind() != inode.Dir && s.inTrashV1(uint32(slot)) {
			more = fn(n.number(uint32(slot)))
		}
	}
	return 0
}

// Restored is the path, below the root and without a slash before it, where something that is in the trash comes back
// to; "" if it is not.
func (s *State) Restored(ino inode.Ino) string {
	slot := s.slotOf(ino)
	if slot == 0 || slot == s.trashTop() || !s.inTrash(slot) {
		return ""
	}
	for below := ""; ; slot = s.above(slot) {
		below = path.Join(s.nameBefore(s.firstName(s.inodes.at(slot))), below)
		if home, there := s.HomeOf(s.numberOf(s.above(slot))); there {
			return strings.TrimPrefix(path.Join(s.PathOf(home), below), "/")
		}
	}
}
