// Package trash plans what is done with the trash: which entries a path means, which of them a user may list, restore
// and purge, what that adds to quotas, and which are given up when space is short.
//
// It reads the state and changes nothing; package trashkeeper logs what it plans. The trash may have millions of
// entries, so each plan is a sequence that also yields after each entry which it passes over. Between two steps the
// loop serves others, and the state may change: plans keep inode numbers and places, and look again.
package trash

import (
	"path"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// ErrRemovedLink refuses to read a state.RemovedLink.
var ErrRemovedLink = status.Errorf(status.Access,
	"it is a removed name of a file that has others; restore it to read it")

// ErrForeignLink refuses to restore what has Cost.Foreign: the caller would get that file.
var ErrForeignLink = status.Errorf(status.Perm,
	"it is or has a name of a file outside the root of this credential; restore it on another mount")

// Filter chooses entries. The zero value chooses all.
type Filter struct {
	Name   string // pattern, as in path.Match
	Owner  *uint32
	Kind   string // as Kind gives it
	After  int64  // removed then or later
	Before int64
}

// Kind is what tools call a kind of inode.
func Kind(k inode.Kind) string {
	switch k {
	case inode.File:
		return "file"
	case inode.Dir:
		return "directory"
	case inode.Symlink:
		return "symlink"
	}
	return "other"
}

// inside says whether the filter is about the things themselves, so that removed directories are searched for them.
func (f *Filter) inside() bool { return f.Name != "" || f.Owner != nil || f.Kind != "" }

func (f *Filter) matches(st *state.State, e *state.TrashEntry) bool {
	if e.Removed < f.After || f.Before != 0 && e.Removed >= f.Before {
		return false
	}
	if !f.inside() {
		return true
	}
	a, _ := st.Attr(e.Ino)
	return (f.Name == "" || match(f.Name, e.Was) || match(f.Name, e.Name)) &&
		(f.Owner == nil || *f.Owner == a.Uid) && (f.Kind == "" || f.Kind == Kind(a.Kind))
}

func match(pattern, name string) bool {
	ok, _ := path.Match(pattern, name) // the question was refused if the pattern is wrong
	return ok
}

// Query is what a tool asks about.
type Query struct {
	State  *state.State
	Caller *access.Caller
	Dir    inode.Ino // which the tool has open, living or in the trash
	Path   string    // below Dir; empty: all that was removed there
	Ino    inode.Ino // not 0: this entry, anywhere in the trash of the mount, instead
	Into   inode.Ino // not 0: entries are restored into this directory
	From   *Cursor   // not nil: a restore or purge goes on after it
	Filter
	state.Selection
}

// Step is one step of a plan. The zero value says only that some work was done.
type Step struct {
	Entry state.TrashEntry // with an inode: it is to be listed, restored or purged
	Path  string           // below Query.Dir
	Err   error            // why nothing is done with Path
	Cost  *Cost            // of a restore, if there are quotas
	Alone bool             // a restore that makes directories: the next step must be planned when they are there
	Left  uint64           // inodes that the query does not take, though they are at its path
	Named bool             // it is the one version that the query names: then the same query would name the next older one
	Mark  *Mark            // where the plan is after it; nil: where it was
}

// walk is a plan under way.
type walk struct {
	named inode.Ino // see Step.Named
	Query
	trash state.Trash
	yield func(Step) bool
	ended bool   // the rest is not wanted
	path  []byte // of the directory that is being read, with a slash at the end unless it is empty
	depth int    // of that directory, below the one at which the walk began

	at     Mark
	resume []Visit // what the walk has still to descend of Query.From
}

func (q Query) walk(yield func(Step) bool) *walk {
	return &walk{Query: q, trash: q.State.Trash(), yield: yield}
}

// emit yields a step; false: the plan ends.
func (w *walk) emit(s Step) bool {
	if s.Entry.Ino != 0 {
		w.at.cursor.Taken = true
		s.Named = s.Entry.Ino == w.named
	}
	// A MovedDir goes before the directory that the walk is at.
	if w.at.cursor.Found != 0 && (s.Err != nil || s.Left > 0 || s.Entry.Ino != 0 && s.Entry.Role != state.MovedDir) {
		s.Mark = new(w.at)
	}
	w.ended = w.ended || !w.yield(s)
	return !w.ended
}

// pace yields the empty steps for one entry. It takes more of them in a deep tree, since outside walks up to the top.
func (w *walk) pace() bool {
	const levelsPerStep = 256
	for range 1 + w.depth/levelsPerStep {
		w.emit(Step{})
	}
	return !w.ended
}

// ViewOf returns the view of a caller, who may be nil.
func ViewOf(who *access.Caller) state.TrashView {
	if who == nil || who.Grant == 0 {
		return state.TrashView{}
	}
	return state.TrashView{Tenant: who.Fence, Grant: who.Grant}
}

func (w *walk) hidden(ino inode.Ino) bool { return w.trash.Hides(ViewOf(w.Caller), ino) }

// outside reports whether an inode is neither below the caller's fence nor in his view of its trash.
func (w *walk) outside(ino inode.Ino) bool {
	if w.Caller == nil || w.Caller.Fence == 0 {
		return false
	}
	return w.hidden(ino) ||
		!w.State.Within(ino, w.Caller.Fence) && !w.State.Within(ino, w.State.TrashOf(w.Caller.Fence))
}

func (w *walk) pathOf(e *state.TrashEntry) string { return string(w.path) + e.Name }

// each calls fn for the entries in a directory of the trash from the oldest to the newest, but not for MovedDirs, nor
// for what was removed at the time before or later, unless that is 0.
func (w *walk) each(dir inode.Ino, before int64, fn func(e *state.TrashEntry)) {
	for at := (state.TrashPlace{Dir: dir, Place: w.skipDone(dir, fn)}); w.pace(); {
		e, ok := w.trash.Next(at)
		if !ok || w.outside(dir) { // it may have been moved since the last step
			w.at.cursor.finished(dir)
			return
		}
		if at.Place = e.Place + 1; w.at.cursor.met(&e) {
			continue
		}
		if e.Role != state.MovedDir && !w.hidden(e.Ino) && (before == 0 || e.Role == state.LiveMirror || e.Removed < before) {
			w.visit(dir, Visit{e.Ino, e.Place}, &e, fn)
		}
	}
}

// enter is each for a directory that the caller must be able to list. quiet: it is no error if he cannot.
func (w *walk) enter(dir *state.TrashEntry, before int64, quiet bool, fn func(e *state.TrashEntry)) {
	if w.isEmpty(dir.Ino) {
		return
	}
	if err := w.Caller.List(dir.Ino); err != nil {
		if !quiet {
			w.emit(Step{Path: w.pathOf(dir), Err: err})
		}
		return
	}
	n := len(w.path)
	if dir.Name != "" {
		w.path = append(append(w.path, dir.Name...), '/')
	}
	w.depth++
	w.each(dir.Ino, before, fn)
	w.depth--
	w.path = w.path[:n]
}

func (w *walk) isEmpty(dir inode.Ino) bool {
	_, some := w.trash.Next(state.TrashPlace{Dir: dir})
	return !some
}

// leave reports that an entry stays in the trash.
func (w *walk) leave(e *state.TrashEntry) {
	left, _ := w.State.Counters(e.Ino)
	if e.Role != state.LiveMirror {
		left.Inodes++
	}
	w.emit(Step{Left: left.Inodes})
}
