package trash

import (
	"cmp"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// found is an entry that had the path of a query. There may be many: each version of a name, in the present directory
// and in each earlier one of that path, removed or renamed since.
type found struct {
	ino      inode.Ino
	before   int64 // not 0: a directory above it was renamed then, so what was removed later had another path
	until    int64 // when it lost the path
	contents bool  // a directory of which the contents are meant, not itself
}

// finder follows the names of a path through the trash.
type finder struct {
	*walk
	top    inode.Ino // the trash of the mount
	names  []string
	seen   map[visit]bool
	found  []found
	denied error
}

type visit struct {
	ino   inode.Ino
	depth int
}

// find lists what the query means, the newest first; false: it has reported why there is nothing. mayBeEmpty: it
// is no error if nothing was removed from a directory that exists.
func (w *walk) find(mayBeEmpty bool) (list []found, ok bool) {
	f := &finder{walk: w, top: w.State.TrashOf(w.Caller.Top()), seen: map[visit]bool{}}
	if w.State.InTrash(w.Caller.Top()) { // a bind mount shows a directory of the trash
		f.top = w.Caller.Top()
	}
	living := false
	if w.Ino != 0 {
		f.byInode()
	} else {
		living = f.byPath()
	}
	if w.at.cursor.Living = living; len(f.found) == 0 && w.From == nil && (!living || !mayBeEmpty) {
		w.emit(Step{Path: w.Path, Err: cmp.Or[error](f.denied, status.NotFound)})
		return nil, false
	}
	slices.SortStableFunc(f.found, func(a, b found) int { return cmp.Compare(b.until, a.until) })
	return f.found, true
}

// reach checks that the caller could change into a directory of the trash by its path.
func (f *finder) reach(dir inode.Ino) error {
	if f.top == 0 {
		return status.NotFound
	}
	inTrash := *f.Caller
	inTrash.Root = f.top
	return inTrash.Enter(dir)
}

// deny notes that a way is closed. What lies outside the mount does not exist.
func (f *finder) deny(err error) bool {
	if err != nil && err != status.NotFound {
		f.denied = err
	}
	return err != nil
}

func (f *finder) byInode() {
	if e, ok := f.trash.Entry(f.Ino); ok && e.Role != state.MovedDir && !f.hidden(e.Ino) && !f.deny(f.reach(e.Dir)) {
		f.found = append(f.found, found{ino: e.Ino, contents: e.Role == state.LiveMirror})
	}
}

// byPath follows the path from the root of the mount, and says whether it names a directory that exists.
func (f *finder) byPath() (living bool) {
	st, start := f.State, f.top
	f.names = strings.FieldsFunc(f.Path, func(r rune) bool { return r == '/' })
	if st.InTrash(f.Dir) {
		if start, living = f.Dir, len(f.names) == 0; f.deny(f.reach(start)) {
			return false
		}
	} else {
		if f.deny(f.Caller.Enter(f.Dir)) {
			return false
		}
		if living = f.isLiving(); f.From != nil {
			living = f.From.Living
		}
		above := strings.TrimPrefix(st.PathOf(f.Dir), st.PathOf(f.Caller.Top()))
		f.names = append(strings.FieldsFunc(above, func(r rune) bool { return r == '/' }), f.names...)
	}
	if e, ok := f.trash.Entry(start); ok {
		f.meet(&e, 0, found{until: math.MaxInt64, contents: living})
	}
	if living {
		f.denied = nil // an earlier directory of this path may have been another user's
	}
	return living
}

// isLiving says whether the names lead from the open directory to one that the caller can see.
func (f *finder) isLiving() bool {
	dir := f.Dir
	for _, name := range f.names {
		if f.Caller.Search(dir) != nil {
			return false
		}
		dir, _ = f.State.Lookup(dir, name)
	}
	a, _ := f.State.Attr(dir)
	return a.Kind == inode.Dir
}

// meet goes on with an entry that had the first depth names of the path.
func (f *finder) meet(e *state.TrashEntry, depth int, how found) {
	switch {
	case f.hidden(e.Ino):
		return
	case e.Role == state.MovedDir:
		moved, ok := f.trash.Entry(e.Target)
		if !ok || f.reach(moved.Dir) != nil || depth == len(f.names) && f.covered(moved.Ino) {
			return
		}
		how.until = min(how.until, e.Removed)
		how.before, how.contents, e = how.until, how.contents || depth == len(f.names), &moved
	case e.Role != state.LiveMirror && depth > 0:
		if how.before != 0 && e.Removed >= how.before && !e.IsDir() {
			return
		}
		how.until = min(how.until, e.Removed)
	}
	if f.seen[visit{e.Ino, depth}] {
		return
	}
	f.seen[visit{e.Ino, depth}] = true
	if depth == len(f.names) {
		how.ino, how.contents = e.Ino, e.IsDir() && (how.contents || e.Role == state.LiveMirror)
		f.found = append(f.found, how)
	} else if e.IsDir() && !f.deny(f.Caller.Search(e.Ino)) {
		f.versions(e.Ino, depth, how)
	}
}

// covered says whether a directory is in the first one that was found.
func (f *finder) covered(dir inode.Ino) bool {
	return len(f.found) > 0 && f.State.Below(dir, f.found[0].ino)
}

// versions meets what has the next name in a directory of the trash, and all that had it.
func (f *finder) versions(dir inode.Ino, depth int, how found) {
	name := f.names[depth]
	ino, _ := f.State.Lookup(dir, name)
	if e, ok := f.trash.Entry(ino); ok && (e.Role == state.LiveMirror || e.Was != name) {
		f.meet(&e, depth+1, how)
	}
	for e, ok := f.trash.Newest(dir, name); ok; e, ok = f.trash.Entry(e.Older) {
		if f.meet(&e, depth+1, how); !f.emit(Step{}) {
			return
		}
	}
}

// open gives the entry of something that was found, and has paths go on from there; false: it is gone. Where its
// contents are meant it is named as the query names it.
func (w *walk) open(f *found) (state.TrashEntry, bool) {
	e, ok := w.trash.Entry(f.ino)
	dir, name := path.Split(w.Path)
	if w.path = append(w.path[:0], dir...); f.contents {
		e.Name = name
	}
	return e, ok && !w.ended && !w.outside(e.Ino)
}
