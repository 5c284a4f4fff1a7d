package trash

import (
	"iter"

	"github.com/varvefs/varve/master/state"
)

// Purge plans what rm -r would do to the entries that a query means. A directory comes behind all that is in it, and
// only goes if it is empty by then. Of several versions of a path it takes the newest, unless there is a filter or all
// are selected.
func Purge(q Query) iter.Seq[Step] {
	return func(yield func(Step) bool) {
		w := q.walk(yield)
		all, _ := w.matching(true) // the newest goes last: until then the same query has the same meaning
		several := w.All || w.Filter != Filter{}
		for f, e := range all {
			newest := w.at.cursor.Last
			if newest && !several {
				w.named = e.Ino
			}
			switch {
			case f.contents:
				w.purgeIn(e, f.before, w.Filter)
				if e.Role == state.LiveMirror {
					w.prune(e)
				} else if w.Filter == (Filter{}) && w.Caller.Remove(e.Dir, e.Ino) == nil {
					w.takeMoved(e)
					w.emit(Step{Entry: *e})
				}
			case newest || several:
				w.purge(e, f.before, w.Filter)
			default:
				w.leave(e)
			}
		}
	}
}

func (w *walk) purgeIn(dir *state.TrashEntry, before int64, filter Filter) {
	w.enter(dir, before, filter != Filter{}, func(e *state.TrashEntry) { w.purge(e, before, filter) })
}

func (w *walk) purge(e *state.TrashEntry, before int64, filter Filter) {
	chosen := e.Role != state.LiveMirror && filter.matches(w.State, e)
	if e.IsDir() {
		if chosen { // all in it goes that is of the same owner and time
			filter.Name, filter.Kind = "", ""
		}
		w.purgeIn(e, before, filter)
	}
	if e.Role == state.LiveMirror {
		w.prune(e)
		return
	}
	now, there := w.trash.At(e.TrashPlace)
	if !chosen || !there {
		return
	}
	if err := w.Caller.Remove(now.Dir, now.Ino); err != nil {
		w.emit(Step{Path: w.pathOf(e), Err: err})
		return
	}
	w.takeMoved(&now)
	w.emit(Step{Entry: now})
}

// prune has the mirror of a living directory go if nothing is left in it: it holds nothing that rights protect.
func (w *walk) prune(e *state.TrashEntry) {
	if e.Dir != 0 && e.Target != w.Caller.Top() {
		if w.Filter == (Filter{}) && w.Caller.Add(e.Ino) == nil {
			w.takeMoved(e)
		}
		w.emit(Step{Entry: *e})
	}
}

// takeMoved plans the end of the MovedDirs in a directory that is to go.
func (w *walk) takeMoved(dir *state.TrashEntry) {
	for at := (state.TrashPlace{Dir: dir.Ino}); dir.IsDir() && w.emit(Step{}); at.Place++ {
		e, ok := w.trash.Next(at)
		if !ok {
			return
		}
		if at.Place = e.Place; e.Role == state.MovedDir && !w.hidden(e.Ino) && w.Caller.Remove(e.Dir, e.Ino) == nil {
			w.emit(Step{Entry: e})
		}
	}
}
