package trash

import (
	"iter"

	"github.com/varvefs/varve/master/state"
)

// List plans a listing. A directory that was removed as a whole is one entry, and with inside all in it are, too.
// Directories that the caller may not list are passed over.
func List(q Query, inside bool) iter.Seq[Step] {
	return func(yield func(Step) bool) {
		w := q.walk(yield)
		all, _ := w.find(true)
		for i := range all {
			f := &all[i]
			var meet func(e *state.TrashEntry)
			meet = func(e *state.TrashEntry) {
				if w.At != 0 && !w.trash.Selects(e, w.Selection, state.Removal{}) {
					return
				}
				if e.Role != state.LiveMirror && w.matches(w.State, e) {
					w.emit(Step{Entry: *e, Path: w.pathOf(e)})
				}
				if e.Role == state.LiveMirror || e.Role == state.RemovedDir && inside {
					w.enter(e, f.before, true, meet)
				}
			}
			if e, ok := w.open(f); ok && f.contents {
				w.enter(&e, f.before, true, meet)
			} else if ok {
				meet(&e)
			}
		}
	}
}
