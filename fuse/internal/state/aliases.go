package state

import (
	"sync"
	"time"

	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/memtable"
)

// movingFor is how long after a rename between directories another one is expected.
const movingFor = 200 * time.Millisecond

// Aliases knows where the kernel has the dentry of each directory that it has not forgotten; see fuse/moved.go. That takes
// about 300 bytes for each, a quarter of what the kernel needs for it.
type Aliases struct {
	store *Store

	mu     sync.Mutex
	dirs   map[inode.Ino]*alias
	byName map[EntryName]inode.Ino // by alias.at

	moves     int // renames between directories in work
	lastMove  time.Time
	lastMover uint32 // thread
}

// alias is the dentry of one directory.
type alias struct {
	*aliasRecord
	key  memtable.Key
	at   EntryName // where it was answered last; zero: only by its number
	move *aliasMove
}

type aliasRecord struct {
	ino     inode.Ino
	lookups uint64 // the kernel's count, which FORGETs bring down
	parent  inode.Ino
	name    memtable.Key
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
	}
	return t
}

// aliasMove is an answer that the kernel may have failed to move the dentry for.
type aliasMove struct {
	from    EntryName
	thread  uint32         // that has asked; the kernel repeats its call once after a failure
	evicted *notify.Notice // nil: the dentry at from was left alone
	pinned  bool           // it is in use and has outlived that
}

// Answered counts an entry of a directory that the kernel is given. at is zero for one without a name.
func (t *Aliases) Answered(ino inode.Ino, at EntryName, thread uint32) {
	if ino.ReadOnly() {
		return // it never moves
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.dirs[ino]
	if a == nil {
		a = &alias{}
		a.key, a.aliasRecord = t.store.aliases.Add(aliasRecord{ino: ino})
		t.dirs[ino] = a
	}
	a.lookups++
	if at.Dir == 0 {
		return
	}
	switch {
	case a.at.Dir != 0 && a.at.Dir != at.Dir:
		a.move = &aliasMove{from: a.at, thread: thread}
	case a.move != nil && a.move.pinned && !t.moving(thread):
		a.move = nil // nothing is in the way this time
	}
	t.place(ino, a, at)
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
	if a.lookups -= min(lookups, a.lookups); a.lookups == 0 {
		t.place(ino, a, EntryName{})
		t.store.aliases.Remove(a.key)
		delete(t.dirs, ino)
	}
}

// Elsewhere says whether the kernel may have a directory's dentry in another one than parent, and whether another
// thread may hold the locks that it needs to move it.
func (t *Aliases) Elsewhere(ino, parent inode.Ino, thread uint32) (elsewhere, busy bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.dirs[ino]
	if a == nil || a.at.Dir == 0 || a.at.Dir == parent && (a.move == nil || !a.move.pinned) {
		return false, false
	}
	return true, t.moving(thread)
}

// moving says whether another thread is likely to be in a rename between directories. mu is held.
func (t *Aliases) moving(thread uint32) bool {
	return t.moves > 0 || t.lastMover != thread && time.Since(t.lastMove) < movingFor
}

// BeginRename and EndRename note a RENAME.
func (t *Aliases) BeginRename(from, to EntryName) {
	if from.Dir == to.Dir {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.moves++
}

func (t *Aliases) EndRename(from, to EntryName, thread uint32, moved, exchange bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if from.Dir != to.Dir {
		t.moves--
		t.lastMove, t.lastMover = time.Now(), thread
	}
	if !moved {
		return
	}
	source, target := t.byName[from], t.byName[to]
	if a := t.dirs[source]; a != nil {
		t.place(source, a, to)
	}
	if a := t.dirs[target]; a != nil && exchange {
		t.place(target, a, from)
	}
}

// Eviction returns the notification that takes a directory's dentry from where it was, and begins it by send if need
// be; nil: none is due. It is due now, or when the thread asks again for which the dentry was to be moved. send returns
// whether the dentry is still there.
func (t *Aliases) Eviction(
	ino inode.Ino, thread uint32, now bool, send func(by *notify.Sender, from EntryName) (pinned bool),
) (n *notify.Notice, from EntryName) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.dirs[ino]
	if a == nil || a.move == nil || a.move.pinned {
		return nil, from
	}
	m := a.move
	if m.evicted != nil || !now && m.thread != thread {
		return m.evicted, m.from
	}
	if t.byName[m.from] != 0 { // the kernel has dropped that dentry for another directory's
		a.move = nil
		return nil, from
	}
	evicted := notify.NewNotice(func(by *notify.Sender) {
		pinned := send(by, m.from)
		t.mu.Lock()
		defer t.mu.Unlock()
		if m.pinned = pinned; !pinned && a.move == m {
			a.move = nil
		}
	})
	m.evicted = &evicted
	return m.evicted, m.from
}

// NewStandIn returns the node id of a stand-in.
func (t *Aliases) NewStandIn(ino inode.Ino) uint64 {
	return standIn | t.store.Mount.standIns.Add(1)<<StandInBits&^nodeKind | uint64(ino)
}
