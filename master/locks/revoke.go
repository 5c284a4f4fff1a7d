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
		f := t.file(k)
		if f == nil {
			continue
		}
		for _, w := range f.waiters() {
			if forbidden(&w.Lock) {
				woken = append(woken, Woken{w.Tag, status.Stale})
				t.unqueue(w)
			}
		}
		var losers []Owner
		for _, tree := range f.held {
			tree.each(func(l *Lock) bool {
				if forbidden(l) {
					losers = append(losers, l.Owner)
				}
				return true
			})
		}
		for _, o := range losers {
			if t.release(f, o) {
				sessions = append(sessions, o.Session)
			}
		}
		woken = append(woken, t.wake(f, allBytes)...)
		t.sweep(f)
	}
	slices.Sort(sessions)
	return slices.Compact(sessions), woken
}

// Forget removes all locks of an inode that is gone; its waiters end with Stale.
func (t *Table) Forget(ino inode.Ino) (woken []Woken) {
	_, woken = t.Revoke(ino, func(*Lock) bool { return true })
	return woken
}

// Holds reports whether the owner of r has any lock of its kind on its file.
func (t *Table) Holds(r *Request) bool {
	t.settleFile(r.Ino)
	if s := t.sessions[r.Owner.Session]; s != nil {
		for range s.held.Overlapping(r.key().entry(r.Lock).Whole()) {
			return true
		}
	}
	return false
}

// Files counts the files that have locks, once for each kind. It lacks those with claims that Settle has yet to enter.
func (t *Table) Files() int { return len(t.list) }

// FileAt is the file at a place below Files. Files only move to lower places, so a caller that goes from the last place
// to the first meets each one that has locks all the time, however the table changes meanwhile.
func (t *Table) FileAt(place int) inode.Ino { return t.list[place].ino }
