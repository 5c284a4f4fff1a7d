package state

import (
	"slices"
	"sync"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/memtable"
)

// Aliases knows where the kernel has the dentry of each directory that it has not forgotten; see fuse/moved.go. That takes
// about 300 bytes for each, a quarter of what the kernel needs for it.
type Aliases struct {
	store *Store

	mu     sync.Mutex
	dirs   map[inode.Ino]*alias
	byName map[EntryName]inode.Ino // by alias.at
}

// alias is the dentry of one directory.
type alias struct {
	*aliasRecord
	key  memtable.Key
	at   EntryName // where it was answered last; zero: only by its number
	move *Move     // nil: it is there
}

type aliasRecord struct {
	ino     inode.Ino
	lookups uint64 // the kernel's count, which FORGETs bring down, below the bits of a Move
	parent  inode.Ino
	name    memtable.Key
}

// What a successor learns of a Move. One of 0.6.0 takes these bits for references, and only keeps the record too long.
const (
	moveBit    = 1 << 62
	offeredBit = 1 << 61
	moveBits   = moveBit | offeredBit
)

// setMove also notes m in the record. mu is held.
func (a *alias) setMove(m *Move) {
	var bits uint64
	if m != nil {
		if bits = moveBit; m.Offered.Dir != 0 {
			bits |= offeredBit
		}
	}
	a.move, a.lookups = m, a.lookups&^moveBits|bits
}

// LoadAliases returns the table that s keeps. Call it once.
func (s *Store) LoadAliases() *Aliases {
	n := s.aliases.Len()
	t := &Aliases{store: s, dirs: make(map[inode.Ino]*alias, n), byName: make(map[EntryName]inode.Ino, n)}
	for key, r := range s.aliases.All() {
		a := &alias{aliasRecord: r, key: key}
		if t.dirs[r.ino] = a; r.parent != 0 {
			a.at = EntryName{r.parent, string(s.text(r.name))}
			t.byName[a.at] = r.ino
		}
		switch r.lookups & moveBits {
		case moveBits:
			a.move = &Move{Offered: a.at, Inherited: true}
		case moveBit:
			a.move = &Move{Inherited: true}
		}
	}
	return t
}

// Move says that the kernel may have the dentry of a directory at an old name. It does not change.
type Move struct {
	From    []EntryName // the last of those names
	Offered EntryName   // where the kernel was last given the directory; zero: it has had a stand-in since

	// Inherited: an earlier worker has given that answer, so any call may be in its second attempt. From is unknown.
	Inherited bool
}

// moveNames is how many old names a Move has at most.
const moveNames = 4

// doubt gives the alias a new Move, in which its last name is an old one. mu is held.
func (a *alias) doubt(offered EntryName) {
	var from []EntryName
	if a.move != nil {
		from = a.move.From
	}
	if a.at != offered && !slices.Contains(from, a.at) {
		from = slices.Concat(from[max(len(from)+1-moveNames, 0):], []EntryName{a.at})
	}
	a.setMove(&Move{From: from, Offered: offered})
}

// Answered counts an entry of a directory that the kernel is given. at is zero for one without a name.
func (t *Aliases) Answered(ino inode.Ino, at EntryName) {
	if ino.ReadOnly() {
		return // it never moves
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.count(ino); at.Dir != 0 {
		t.place(ino, a, at)
	}
}

// count counts an entry. mu is held.
func (t *Aliases) count(ino inode.Ino) *alias {
	a := t.dirs[ino]
	if a == nil {
		a = &alias{}
		a.key, a.aliasRecord = t.store.aliases.Add(aliasRecord{ino: ino})
		t.dirs[ino] = a
	}
	a.lookups++
	return a
}

// place notes where a dentry is. mu is held.
func (t *Aliases) place(ino inode.Ino, a *alias, at EntryName) {
	if a.at != at && t.byName[a.at] == ino {
		delete(t.byName, a.at)
	}
	if a.at != at {
		a.parent = 0 // so that no name is ever taken for one of another directory
		t.store.setText(&a.name, at.Name)
		a.parent = at.Dir
	}
	if a.at = at; at.Dir != 0 {
		t.byName[at] = ino
	}
}

// Forget takes a FORGET, of any kind of inode.
func (t *Aliases) Forget(ino inode.Ino, lookups uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.dirs[ino]
	if a == nil {
		return
	}
	if a.lookups -= min(lookups, a.lookups&^moveBits); a.lookups&^moveBits == 0 {
		t.place(ino, a, EntryName{})
		t.store.aliases.Remove(a.key)
		delete(t.dirs, ino)
	}
}

// Moved returns nil if the kernel can take a directory at a name without moving its dentry from another parent.
func (t *Aliases) Moved(ino inode.Ino, at EntryName) *Move {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.dirs[ino]
	if a == nil || a.at.Dir == 0 {
		return nil
	}
	if a.at.Dir != at.Dir && (a.move == nil || a.move.Offered.Dir != 0) {
		a.doubt(EntryName{})
	}
	return a.move
}

// Offer is Answered for an entry to which the kernel may fail to move the dentry.
func (t *Aliases) Offer(ino inode.Ino, at EntryName) *Move {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.count(ino)
	a.doubt(at)
	t.place(ino, a, at)
	return a.move
}

// Arrived ends a move of which the dentry was seen at the offered name; false: the kernel has had other answers since.
func (t *Aliases) Arrived(ino inode.Ino, m *Move) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.dirs[ino]
	if a != nil && a.move == m {
		a.setMove(nil)
	}
	return a == nil || a.move == nil
}

// MayEvict reports whether an old name of a directory has not become that of another one.
func (t *Aliases) MayEvict(ino inode.Ino, from EntryName) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	has := t.byName[from]
	return from.Dir != 0 && (has == 0 || has == ino)
}

// Renamed notes a RENAME that has succeeded. standIn: one of the two parents was a stand-in.
func (t *Aliases) Renamed(from, to EntryName, exchange, standIn bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	rename := func(ino inode.Ino, to EntryName) {
		if a := t.dirs[ino]; a != nil {
			if standIn || a.move != nil {
				a.doubt(EntryName{})
			}
			t.place(ino, a, to)
		}
	}
	source, target := t.byName[from], t.byName[to]
	if rename(source, to); exchange {
		rename(target, from)
	}
}

// NewStandIn returns the node id of a stand-in.
func (t *Aliases) NewStandIn(ino inode.Ino) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.dirs[ino]; a != nil && a.move != nil {
		a.doubt(EntryName{})
	}
	return standIn | t.store.Mount.standIns.Add(1)<<StandInBits&^trashKind | uint64(ino)
}
