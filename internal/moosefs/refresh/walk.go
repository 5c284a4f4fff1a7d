package refresh

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/parallel"
)

const (
	askers      = 32
	dirsAtOnce  = 256
	inodesAhead = 4096
	// lateSeconds is by how much a ctime may follow its change.
	lateSeconds = 60
)

// visit is a name that a walk has come to. That of the top directory is empty.
type visit struct {
	dir, ino metadata.Ino
	name     []byte
	deep     uint64 // the last line that has touched a whole tree with it
}

// walk is one of a Refresher, breadth first.
type walk struct {
	*Refresher
	now   source
	dirs  []visit // whose names are still to be visited
	stale []visit // that are to be asked for
	gone  map[metadata.Ino]bool
	used  [256]bool // classes
}

// Walk makes a directory of the tree, and all below it, at least as new as the tree's Version. It may have some later
// changes: a name that is moved meanwhile may be missing, until a walk follows that has seen the line.
func (r *Refresher) Walk(ctx context.Context, t *metadata.Tree, top metadata.Ino) error {
	r.begin(t)
	w := walk{Refresher: r, now: source(len(r.sources)), gone: map[metadata.Ino]bool{}}
	r.sources, r.marked = append(r.sources, t.Version), false
	if err := r.AskClasses(ctx); err != nil {
		return err
	}
	w.consider(visit{ino: top, deep: max(r.all, r.markAbove(top))}, nil)
	for {
		if err := w.askStale(ctx); err != nil {
			return err
		}
		switch {
		case w.gone[top]:
			return ErrGone
		case t.Full():
			return errors.New("MooseFS has more than 2^32 names or chunks")
		case len(w.dirs) == 0:
			maps.DeleteFunc(t.Classes, func(id uint8, c metadata.Class) bool { return !w.used[id] && !slices.Contains(r.listed, c) })
			return nil
		}
		if err := w.enterDirs(ctx); err != nil {
			return err
		}
	}
}

// classID returns 0 if the tree has no class with that name of MooseFS.
func (r *Refresher) classID(name string) uint8 {
	for id, c := range r.tree.Classes {
		if c.Name == name {
			return id
		}
	}
	return 0
}

// AskClasses must be called before the first line.
func (r *Refresher) AskClasses(ctx context.Context) (err error) {
	if r.listed, err = r.Master.Classes(ctx); err == nil && r.tree != nil {
		r.putClasses()
	}
	return err
}

// putClasses gives a new class any free number, since MooseFS 3 lists none. One that is gone stays until a walk has
// found that no inode has it.
func (r *Refresher) putClasses() {
	for _, c := range r.listed {
		id := r.classID(c.Name)
		for free := uint8(1); id == 0 && free != 0; free++ {
			if _, used := r.tree.Classes[free]; !used {
				id = free
			}
		}
		if id != 0 {
			r.tree.Classes[id] = c
		}
	}
	r.classes = map[string]uint8{}
	for id, c := range r.tree.Classes {
		r.classes[manifest.ClassOf(c).Name] = id
	}
}

// differs compares an inode of the tree with what a listing shows.
func (w *walk) differs(ino metadata.Ino, shown *metadata.Attr) bool {
	a := w.tree.Attr(ino)
	return a.Kind == 0 || a.Kind >= metadata.Trashed || shown != nil && (a.Kind != shown.Kind || w.tree.Mode(ino) != shown.Mode ||
		a.Uid != shown.Uid || a.Gid != shown.Gid || a.Size != shown.Size || a.Mtime != shown.Mtime || a.Ctime != shown.Ctime)
}

// consider decides whether the master is to be asked for an inode. shown may be nil.
func (w *walk) consider(v visit, shown *metadata.Attr) {
	if w.stamp(v.ino).visited == w.now {
		w.reach(v)
		return
	}
	v.deep = max(v.deep, w.below[v.ino])
	touched := max(v.deep, w.inodes[v.ino].version)
	isStale := func() bool {
		own := w.stamp(v.ino).own
		return own != w.now && (touched >= w.sources[own] || own < firstWalk && (w.Depth == All || v.dir == 0) || w.differs(v.ino, shown))
	}
	stale := isStale()
	if (stale || w.anyDir != 0 && w.tree.Attr(v.ino).Kind == metadata.Dir) && w.adopt(v.ino, touched) {
		stale = isStale()
	}
	if stale || w.stamp(v.ino).own == w.now { // then it is being asked for under another name
		w.stale = append(w.stale, v)
	} else {
		w.reach(v)
	}
}

// reach is for an inode that is up to date. A directory that was moved during the walk keeps only one name.
func (w *walk) reach(v visit) {
	s, a := w.stamp(v.ino), w.tree.Attr(v.ino)
	if w.used[a.Class] = w.used[a.Class] || a.Kind.HasClass(); w.gone[v.ino] || s.visited == w.now {
		w.tree.DropName(v.dir, v.name)
		w.doubtNames(v.dir)
	} else if a.Kind == metadata.Dir {
		s.visited, w.dirs = w.now, append(w.dirs, v)
	}
}

// doubtNames has the next walk list a directory again, as it would at first. No line names it if one above it is moved
// out of the mount's reach and back.
func (w *walk) doubtNames(dir metadata.Ino) { w.stamp(dir).names = fromImage }

// each leaves the answers about inodes that are gone empty.
func each(ctx context.Context, n int, ask func(ctx context.Context, i int) error) error {
	return parallel.Each(ctx, askers, n, func(ctx context.Context, i int) error {
		if err := ask(ctx, i); !errors.Is(err, ErrGone) {
			return err
		}
		return nil
	})
}

func (w *walk) askStale(ctx context.Context) error {
	type answer struct {
		ino   metadata.Ino
		in    *metadata.Inode
		class string
	}
	var answers []answer
	for _, v := range w.stale {
		if s := w.stamp(v.ino); s.own != w.now {
			s.own, answers = w.now, append(answers, answer{ino: v.ino})
		}
	}
	if err := each(ctx, len(answers), func(ctx context.Context, i int) (err error) {
		a := &answers[i]
		a.in, a.class, err = w.Master.Inode(ctx, a.ino)
		return err
	}); err != nil {
		return err
	}
	for _, a := range answers {
		if a.in == nil {
			w.gone[a.ino], w.stamp(a.ino).own = true, fromImage
		} else if err := w.put(ctx, a.ino, a.in, a.class); err != nil {
			return err
		}
	}
	for _, v := range w.stale {
		w.reach(v)
	}
	w.stale = w.stale[:0]
	return nil
}

func (w *walk) put(ctx context.Context, ino metadata.Ino, in *metadata.Inode, class string) error {
	if in.Class = w.classID(class); in.Class == 0 && in.Kind.HasClass() {
		if err := w.AskClasses(ctx); err != nil {
			return err
		}
		if in.Class = w.classID(class); in.Class == 0 {
			return fmt.Errorf("the class %q of MooseFS has just been renamed, or is the 256th since its last image; run the command again", class)
		}
	}
	if m, touched := w.inodes[ino]; touched {
		w.vote(m.ctime, in.Ctime, m.ctime)
	}
	w.tree.Put(ino, in)
	return nil
}

// vote compares a ctime with that of the master, which can only have got another one after some time.
func (w *walk) vote(expected, ctime, after uint32) {
	if expected == 0 {
		return
	}
	if w.Tried++; ctime == expected {
		w.Agreed++
	} else if ctime+lateSeconds < after {
		w.Contradicted++
	}
}

// enterDirs considers the names of some directories.
func (w *walk) enterDirs(ctx context.Context) error {
	dirs := w.dirs[:min(len(w.dirs), dirsAtOnce)]
	w.dirs = w.dirs[len(dirs):]
	var listed []metadata.Ino
	for _, d := range dirs {
		s := w.stamp(d.ino)
		if s.own > s.names || w.anyDir >= w.sources[s.names] || s.names < firstWalk && w.Depth >= Listings {
			s.names, listed = w.now, append(listed, d.ino)
		}
	}
	listings, answered := make([][]metadata.Name, len(listed)), make([]bool, len(listed))
	if err := each(ctx, len(listed), func(ctx context.Context, i int) (err error) {
		listings[i], err = w.Master.Names(ctx, listed[i])
		answered[i] = err == nil
		return err
	}); err != nil {
		return err
	}
	for _, d := range dirs {
		if len(listed) > 0 && listed[0] == d.ino {
			if w.considerListing(d, listings[0]); !answered[0] {
				w.doubtNames(d.ino)
			}
			listed, listings, answered = listed[1:], listings[1:], answered[1:]
		} else {
			w.considerKnown(d)
		}
		if len(w.stale) >= inodesAhead {
			if err := w.askStale(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *walk) child(d visit, name []byte, ino metadata.Ino) visit {
	return visit{dir: d.ino, ino: ino, name: name, deep: max(d.deep, w.places[d.ino][string(name)])}
}

func (w *walk) considerListing(d visit, names []metadata.Name) {
	w.tree.SetNames(d.ino, names)
	for i := range names {
		n := &names[i]
		if _, touched := w.inodes[n.Ino]; !touched && w.deepest == 0 && w.stamp(n.Ino).own == fromImage {
			w.vote(w.tree.Attr(n.Ino).Ctime, n.Shown.Ctime, w.tree.Time)
		}
		w.consider(w.child(d, n.Name, n.Ino), &n.Shown)
		w.tree.SetLinks(n.Ino, n.Links)
	}
}

// considerKnown takes a directory of the base as a listing for what the image has of its inodes.
func (w *walk) considerKnown(d visit) {
	adopted := w.stamp(d.ino).names == fromBase
	for name, ino := range w.tree.Children(d.ino) {
		var shown *metadata.Attr
		if adopted && w.stamp(ino).own == fromImage {
			if i, found := w.inBase(ino); found {
				shown = new(w.Base.Entry(i).Attr)
			}
		}
		w.consider(w.child(d, name, ino), shown)
	}
}
