package fuse

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/inode"
)

// movingFor is how long after a rename between directories another one is expected.
const movingFor = 200 * time.Millisecond

// aliases knows where the kernel has the dentry of each directory that it has not forgotten; see moved.go. That takes
// about 200 bytes for each, a sixth of what the kernel needs for it. The zero value is empty.
type aliases struct {
	serial atomic.Uint64 // of the last stand-in

	mu     sync.Mutex
	dirs   map[inode.Ino]*alias
	byName map[entryName]inode.Ino // by alias.at

	moves     int // renames between directories in work
	lastMove  time.Time
	lastMover uint32 // thread
}

// alias is the dentry of one directory.
type alias struct {
	lookups uint64    // the kernel's count, which FORGETs bring down
	at      entryName // where it was answered last; zero: only by its number
	move    *aliasMove
}

// aliasMove is an answer that the kernel may have failed to move the dentry for.
type aliasMove struct {
	from    entryName
	thread  uint32  // that has asked; the kernel repeats its call once after a failure
	evicted *notice // nil: the dentry at from was left alone
	pinned  bool    // it is in use and has outlived that
}

// answered counts an entry of a directory that the kernel is given. at is zero for one without a name.
func (t *aliases) answered(ino inode.Ino, at entryName, thread uint32) {
	if ino.ReadOnly() {
		return // it never moves
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.dirs[ino]
	if a == nil {
		if t.dirs == nil {
			t.dirs, t.byName = make(map[inode.Ino]*alias), make(map[entryName]inode.Ino)
		}
		a = &alias{}
		t.dirs[ino] = a
	}
	a.lookups++
	if at.dir == 0 {
		return
	}
	switch {
	case a.at.dir != 0 && a.at.dir != at.dir:
		a.move = &aliasMove{from: a.at, thread: thread}
	case a.move != nil && a.move.pinned && !t.moving(thread):
		a.move = nil // nothing is in the way this time
	}
	t.place(ino, a, at)
}

// place notes where a dentry is. mu is held.
func (t *aliases) place(ino inode.Ino, a *alias, at entryName) {
	if a.at != at && t.byName[a.at] == ino {
		delete(t.byName, a.at)
	}
	if a.at = at; at.dir != 0 {
		t.byName[at] = ino
	}
}

// forget takes a FORGET, of any kind of inode.
func (t *aliases) forget(ino inode.Ino, lookups uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.dirs[ino]
	if a == nil {
		return
	}
	if a.lookups -= min(lookups, a.lookups); a.lookups == 0 {
		t.place(ino, a, entryName{})
		delete(t.dirs, ino)
	}
}

// elsewhere says whether the kernel may have a directory's dentry in another one than parent, and whether another
// thread may hold the locks that it needs to move it.
func (t *aliases) elsewhere(ino, parent inode.Ino, thread uint32) (elsewhere, busy bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.dirs[ino]
	if a == nil || a.at.dir == 0 || a.at.dir == parent && (a.move == nil || !a.move.pinned) {
		return false, false
	}
	return true, t.moving(thread)
}

// moving says whether another thread is likely to be in a rename between directories. mu is held.
func (t *aliases) moving(thread uint32) bool {
	return t.moves > 0 || t.lastMover != thread && time.Since(t.lastMove) < movingFor
}

// beginRename and endRename note a RENAME.
func (t *aliases) beginRename(from, to entryName) {
	if from.dir == to.dir {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.moves++
}

func (t *aliases) endRename(from, to entryName, thread uint32, moved, exchange bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if from.dir != to.dir {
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

// eviction returns the notification that takes a directory's dentry from where it was, and begins it by send if need
// be; nil: none is due. It is due now, or when the thread asks again for which the dentry was to be moved. send returns
// whether the dentry is still there.
func (t *aliases) eviction(
	ino inode.Ino, thread uint32, now bool, send func(by *carrier, from entryName) (pinned bool),
) (n *notice, from entryName) {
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
	evicted := newNotice(func(by *carrier) {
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
