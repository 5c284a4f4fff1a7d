package locks

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// Revoke ends the locks on an inode that forbidden picks, and all others that their owners have on it. Waiting requests
// that it picks end with Stale. It returns the sessions that have lost a lock.
func (t *Table) Revoke(ino inode.Ino, forbidden func(*Lock) bool) (sessions []uint64, woken []Woken) {
	for _, k := range []key{{ino, false}, {ino, true}} {
		f := t.files[k]
		if f == nil {
			continue
		}
		for i := len(f.waiting) - 1; i >= 0; i-- {
			if forbidden(&f.waiting[i].Lock) {
				woken = append(woken, Woken{f.waiting[i].Tag, status.Stale})
				t.unqueue(f, i)
			}
		}
		losers := map[Owner]bool{}
		for i := range f.held {
			if o := f.held[i].Owner; !losers[o] && forbidden(&f.held[i]) {
				losers[o], sessions = true, append(sessions, o.Session)
			}
		}
		if before := len(f.held); len(losers) > 0 {
			f.held = slices.DeleteFunc(f.held, func(l Lock) bool { return losers[l.Owner] })
			t.held += len(f.held) - before
			woken = append(woken, t.wake(k, f)...)
		}
		t.sweep(k, f)
	}
	slices.Sort(sessions)
	return slices.Compact(sessions), woken
}

// Holds reports whether the owner of r has any lock of its kind on its file.
func (t *Table) Holds(r *Request) bool {
	f := t.files[r.key()]
	return f != nil && f.holds(r.Owner)
}

// Files counts the files that have locks, once for each kind.
func (t *Table) Files() int { return len(t.list) }

// FileAt is the file at a place below Files. Files only move to lower places, so a caller that goes from the last place
// to the first meets each one that has locks all the time, however the table changes meanwhile.
func (t *Table) FileAt(place int) inode.Ino { return t.list[place].ino }
