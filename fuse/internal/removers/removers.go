// Package removers tells for each unlink, rmdir and rename which process does it and why, so that the trash can bring
// back one removal: the files that rm -r took, and not the journal that a database removed a moment before.
//
// Package fuse reports the calls that matter. A Table has one lock, a leaf, and is of bounded size: what it forgets
// makes a removal look like an ordinary one.
package removers

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

const (
	// pause is how long a process must have removed nothing for its next removal to be another one.
	pause = 5 * time.Minute
	// trust is for how long the number of a thread is taken to mean the same one.
	trust = time.Second
	// most bounds each map.
	most = 4096
	// recent is how many of the files that a thread has created are remembered.
	recent = 4
)

// Process identifies a process. The zero value is one that cannot be seen.
type Process struct {
	Pid     uint32
	Started uint32 // in any unit
	Command string
}

// Table is what a mount remembers of its callers. The zero value is ready to use.
type Table struct {
	// Find and Now replace /proc and the clock in tests.
	Find func(thread uint32) Process
	Now  func() time.Time

	mu      sync.Mutex
	threads map[uint32]*thread
	runs    map[Process]run
	dirs    map[inode.Ino]lastRemover
}

type thread struct {
	process Process
	found   time.Time
	created [recent]creation  // the last one first
	locked  [recent]inode.Ino // files on which its last record lock was one for writing
}

// creation is a file that a thread has created.
type creation struct {
	dir, ino  inode.Ino
	name      string
	exclusive bool // with O_EXCL
	locking   bool // the thread has taken a write lock on another file since, and not given a lock up
}

// run is a row of removals by one process.
type run struct {
	number uint32
	last   time.Time
}

// lastRemover is the process that has removed a name in a directory last.
type lastRemover struct {
	process Process
	anew    bool // it has made one there since
}

// put stores a value. In a full map another one goes.
func put[K comparable, V comparable](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
	if len(*m) <= most {
		return
	}
	for other := range *m {
		if other != key {
			delete(*m, other)
			return
		}
	}
}

func (t *Table) now() time.Time {
	if t.Now != nil {
		return t.Now()
	}
	return time.Now()
}

// thread finds or makes the record of a thread. mu is held.
func (t *Table) thread(id uint32) *thread {
	th := t.threads[id]
	if th == nil {
		th = &thread{}
		put(&t.threads, id, th)
	}
	return th
}

// process finds the process of a thread. mu is held before and after.
func (t *Table) process(id uint32, now time.Time) Process {
	th := t.thread(id)
	if now.Sub(th.found) > trust {
		find := t.Find
		if find == nil {
			find = findProcess
		}
		t.mu.Unlock()
		p := find(id)
		t.mu.Lock()
		th.process, th.found = p, now
	}
	return th.process
}

// Named notes that a thread has made a name in a directory.
func (t *Table) Named(id uint32, dir inode.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if last, ok := t.dirs[dir]; ok && !last.anew && t.process(id, t.now()) == last.process {
		put(&t.dirs, dir, lastRemover{last.process, true})
	}
}

// Created notes that a thread has created a file and opened it.
func (t *Table) Created(id uint32, dir inode.Ino, name string, ino inode.Ino, exclusive bool) {
	t.Named(id, dir)
	t.mu.Lock()
	defer t.mu.Unlock()
	th := t.thread(id)
	copy(th.created[1:], th.created[:])
	th.created[0] = creation{dir: dir, ino: ino, name: name, exclusive: exclusive}
}

// Locked notes that a thread has taken a record lock for writing on a file, or given one up.
func (t *Table) Locked(id uint32, ino inode.Ino, holds bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	th := t.thread(id)
	switch i := slices.Index(th.locked[:], ino); {
	case i >= 0 && !holds:
		th.locked[i] = 0
	case i < 0 && holds:
		copy(th.locked[1:], th.locked[:])
		th.locked[0] = ino
	}
	for i := range th.created {
		if c := &th.created[i]; !holds || c.ino == ino {
			c.locking = false
		} else if i == 0 {
			c.locking = true
		}
	}
}

// Renaming describes the process of a thread that renames.
func (t *Table) Renaming(id, uid uint32) wire.Remover {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.describe(t.process(id, t.now()), uid)
}

func (t *Table) describe(p Process, uid uint32) wire.Remover {
	return wire.Remover{Uid: uid, Pid: p.Pid, Run: p.Started + t.runs[p].number, Command: p.Command}
}

// Removing describes the removal of a name by a thread.
func (t *Table) Removing(id, uid uint32, dir inode.Ino, name string) wire.Remover {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	p := t.process(id, now)
	r, known := t.runs[p]
	if known && now.Sub(r.last) > pause {
		r.number++
	}
	put(&t.runs, p, run{r.number, now})
	by := t.describe(p, uid)
	if p.Pid == 0 {
		return by
	}
	by.Anew = t.dirs[dir] == lastRemover{p, true}
	put(&t.dirs, dir, lastRemover{process: p})
	th := t.thread(id)
	for i := range th.created {
		if c := &th.created[i]; c.dir == dir && c.name == name {
			by.Cause, *c = c.cause(), creation{}
			break
		}
	}
	if th.locked != [recent]inode.Ino{} && isSQLiteJournal(name) {
		by.Cause = inode.Journal
	}
	return by
}

// isSQLiteJournal says whether a name is one of those that SQLite gives the files beside a database. It removes them
// under a write lock, also those that another process has created.
func isSQLiteJournal(name string) bool {
	return strings.HasSuffix(name, "-journal") || strings.HasSuffix(name, "-wal") || strings.HasSuffix(name, "-shm")
}

// cause is why the thread that has created a file removes it.
func (c *creation) cause() inode.Cause {
	switch {
	case c.locking:
		return inode.Journal
	case c.exclusive:
		return inode.Temporary
	}
	return inode.Unlinked
}
