package trash

import (
	"iter"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
)

// Cursor is a place in a restore or a purge, after which another plan can go on. One that began again would take the
// versions that have become the newest meanwhile. It is stored in the changelog as JSON.
type Cursor struct {
	// What was found at the path, and is being worked on.
	Found    inode.Ino `json:"found"`
	Before   int64     `json:"before,omitempty"`
	Until    int64     `json:"until,omitempty"`
	Contents bool      `json:"contents,omitempty"`
	Removal  uint64    `json:"removal,omitempty"` // that it had before a restore revived it
	Last     bool      `json:"last,omitempty"`    // no other follows

	Below  []Visit     `json:"below,omitempty"`  // from there down to the entry that is done; empty: it is done itself
	Passed []inode.Ino `json:"passed,omitempty"` // found before it with the same Until
	Moved  []Span      `json:"moved,omitempty"`  // directories that are done, and have got a later place
	Living bool        `json:"living,omitempty"` // the path named a directory when the first plan began
	Tried  bool        `json:"tried,omitempty"`  // a restore has chosen its version
	Taken  bool        `json:"taken,omitempty"`  // a step had an entry
}

// Visit is an entry, and the place where the plan has met it.
type Visit struct {
	Ino   inode.Ino `json:"i"`
	Place uint64    `json:"p"`
}

// Span is the places that directories have got in a directory of the trash which the plan has not finished.
type Span struct {
	Dir   inode.Ino `json:"d"`
	First uint64    `json:"f"`
	Last  uint64    `json:"l"`
}

// trail is the visits that lead to an entry, the innermost first.
type trail struct {
	Visit
	up *trail
}

// Mark is a Cursor that is cheap to make for each step.
type Mark struct {
	cursor Cursor // without Below
	trail  *trail
}

// Cursor returns nil for a nil Mark.
func (m *Mark) Cursor() *Cursor {
	if m == nil {
		return nil
	}
	c := m.cursor
	for t := m.trail; t != nil; t = t.up {
		c.Below = append(c.Below, t.Visit)
	}
	slices.Reverse(c.Below)
	return &c
}

// matching yields what the query means and is not done yet, with its entry.
func (w *walk) matching(oldestFirst bool) (seq iter.Seq2[*found, *state.TrashEntry], ok bool) {
	all, ok := w.remaining(oldestFirst)
	return func(yield func(*found, *state.TrashEntry) bool) {
		for i := range all {
			f, c := &all[i], &w.at.cursor
			e, there := w.open(f)
			if w.resume = nil; i == 0 && w.From != nil {
				w.resume, e.Removal = w.From.Below, state.RemovalOf(c.Removal)
				there = there && len(w.resume) > 0
			} else if c.Passed = append(c.Passed, c.Found); i == 0 || f.until != c.Until {
				c.Passed = nil
			}
			c.Found, c.Before, c.Until, c.Contents = f.ino, f.before, f.until, f.contents
			c.Removal, c.Last = e.Removal.Number(), i == len(all)-1
			if there && !yield(f, &e) {
				return
			}
		}
	}, ok
}

// remaining is find, from that of Query.From on.
func (w *walk) remaining(oldestFirst bool) (all []found, ok bool) {
	from := w.From
	if from == nil || !from.Last {
		if all, ok = w.find(w.Path == ""); oldestFirst {
			slices.Reverse(all)
		}
	}
	if from == nil {
		return all, ok
	}
	w.at.cursor = *from
	w.at.cursor.Below = nil
	all = slices.DeleteFunc(all, func(f found) bool {
		return f.ino == from.Found || slices.Contains(from.Passed, f.ino) ||
			f.until != from.Until && f.until < from.Until == oldestFirst
	})
	return slices.Insert(all, 0, found{ino: from.Found, before: from.Before, until: from.Until, contents: from.Contents}), true
}

// skipDone finishes the entry of a directory within which Query.From lies, and returns the place after it.
func (w *walk) skipDone(dir inode.Ino, fn func(e *state.TrashEntry)) (place uint64) {
	if len(w.resume) == 0 {
		return 0
	}
	v := w.resume[0]
	if w.resume = w.resume[1:]; len(w.resume) == 0 {
		w.noteMoved(dir, v)
	} else if e, ok := w.trash.Entry(v.Ino); ok && !w.outside(v.Ino) {
		w.visit(dir, v, &e, fn)
	}
	w.resume = nil
	return v.Place + 1
}

func (w *walk) visit(dir inode.Ino, v Visit, e *state.TrashEntry, fn func(e *state.TrashEntry)) {
	w.at.trail = &trail{v, w.at.trail}
	fn(e)
	if w.at.trail = w.at.trail.up; e.IsDir() && !w.ended {
		w.noteMoved(dir, v)
	}
}

// noteMoved keeps the plan from meeting a directory twice, and taking its older versions then. One that comes back under
// another name or parent gets a new place in the trash. Marks share Cursor.Moved, so it is copied.
func (w *walk) noteMoved(dir inode.Ino, v Visit) {
	now, ok := w.trash.Entry(v.Ino)
	if !ok || now.Role != state.LiveMirror || now.TrashPlace == (state.TrashPlace{Dir: dir, Place: v.Place}) {
		return
	}
	c := &w.at.cursor
	c.Moved = slices.Clone(c.Moved)
	if i := c.spanOf(now.Dir); i >= 0 {
		c.Moved[i] = Span{now.Dir, min(c.Moved[i].First, now.Place), max(c.Moved[i].Last, now.Place)}
	} else {
		c.Moved = append(c.Moved, Span{now.Dir, now.Place, now.Place})
	}
}

func (c *Cursor) spanOf(dir inode.Ino) int {
	return slices.IndexFunc(c.Moved, func(s Span) bool { return s.Dir == dir })
}

// met reports whether an entry is among Moved.
func (c *Cursor) met(e *state.TrashEntry) bool {
	if e.Role != state.LiveMirror {
		return false
	}
	i := c.spanOf(e.Dir)
	return i >= 0 && c.Moved[i].First <= e.Place && e.Place <= c.Moved[i].Last
}

// finished notes that the plan has read a directory to its end.
func (c *Cursor) finished(dir inode.Ino) {
	if i := c.spanOf(dir); i >= 0 {
		c.Moved = slices.Concat(c.Moved[:i], c.Moved[i+1:])
	}
}
