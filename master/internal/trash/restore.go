package trash

import (
	"iter"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// Restore plans what mv would do to the entries that a query means. Of all that had its path it takes the newest that
// has anything to restore, unless there is a filter or a selection.
func Restore(q Query) iter.Seq[Step] {
	return func(yield func(Step) bool) {
		w := q.walk(yield)
		all, ok := w.matching(false)
		several := w.Filter != Filter{} || w.Selection != state.Selection{}
		c := &w.at.cursor
		living := c.Contents || w.From != nil && c.Living
		for f, e := range all {
			living = living || f.contents
			switch resumed := len(w.resume) > 0; {
			case (c.Tried || c.Taken) && !several && !resumed:
				w.leave(e)
			case f.contents:
				w.restoreIn(e, f.before)
			case several:
				w.restoreIf(e, f.before, state.Removal{}, true)
			default:
				w.named, c.Tried = e.Ino, true
				w.restore(e)
			}
		}
		if ok && w.At != 0 && !c.Taken && !living {
			w.emit(Step{Path: w.Path, Err: status.Errorf(status.NotFound, "the trash has no version of that time")})
		}
	}
}

func (w *walk) restoreIn(dir *state.TrashEntry, before int64) {
	w.enter(dir, before, w.Filter != Filter{}, func(e *state.TrashEntry) { w.restoreIf(e, before, dir.Removal, false) })
}

// restoreIf restores an entry if the query chooses it. named: it has the path of the query.
func (w *walk) restoreIf(e *state.TrashEntry, before int64, of state.Removal, named bool) {
	switch {
	case e.Role == state.LiveMirror:
		w.restoreIn(e, before)
	case !w.matches(w.State, e):
		if e.IsDir() && w.inside() {
			w.restoreIn(e, before)
		}
	case w.Filter != Filter{} && w.Selection == state.Selection{}:
		if w.isCurrent(e, named) {
			w.restore(e)
		} else {
			w.leave(e)
		}
	case w.trash.Selects(e, w.Selection, of):
		w.restore(e)
	default:
		w.leave(e)
	}
}

// isCurrent says whether an entry that matches the filter is the newest version that does. What was replaced or
// temporary counts only if it is asked for by name.
func (w *walk) isCurrent(e *state.TrashEntry, named bool) bool {
	counts := func(e *state.TrashEntry) bool {
		return e.Role != state.MovedDir && (e.Cause == inode.Unlinked || named || w.Name != "")
	}
	newer, ok := w.trash.Entry(e.Newer)
	return counts(e) && !(ok && counts(&newer) && w.matches(w.State, &newer))
}

func (w *walk) restore(e *state.TrashEntry) {
	_, missing := w.Home(e)
	s := Step{Path: w.pathOf(e), Alone: e.IsDir() || len(missing) > 0}
	s.Alone = s.Alone || e.Role == state.RemovedLink && w.State.HasQuotas() // it changes what the next link costs
	if w.State.HasQuotas() || w.Caller.Fence != 0 {
		s.Cost = w.measure(e)
		for _, dir := range missing {
			a, _ := w.State.Attr(dir)
			s.Cost.add(&a, &inode.Usage{inode.UsedInodes: 1 + state.FootprintOf(w.State, dir).ExtraInodes()})
		}
	}
	now, there := w.trash.At(e.TrashPlace)
	if !there {
		return
	}
	if s.Cost != nil && s.Cost.Foreign {
		s.Err = ErrForeignLink
	} else if s.Err = w.mayRestore(&now); s.Err == nil {
		s.Entry = now
	}
	w.emit(s)
}

// Home gives the living directory that an entry comes back to, and the directories of the trash that are remade below
// it on the way, the uppermost last.
func (q *Query) Home(e *state.TrashEntry) (home inode.Ino, missing []inode.Ino) {
	t := q.State.Trash()
	dir, ok := t.Entry(e.Dir)
	if q.Into != 0 || !ok {
		return q.Into, nil
	}
	return t.Home(&dir)
}

// mayRestore checks that the caller could move the entry back, and each directory that is remade for it.
func (w *walk) mayRestore(e *state.TrashEntry) error {
	c := w.Caller
	to, missing := w.Home(e)
	if w.Into == 0 {
		if err := c.Enter(to); err != nil {
			return status.Access
		}
	}
	if n := len(missing); n > 0 {
		if err := c.Move(w.State.ParentOf(missing[n-1]), missing[n-1], to); err != nil {
			return err
		}
		to = e.Dir // which will be like it
	}
	if err := c.Move(e.Dir, e.Ino, to); err != nil {
		return err
	}
	if code := w.trash.Restorable(e, c.Uid); code != status.OK && code != status.Busy {
		return code
	}
	return nil
}
