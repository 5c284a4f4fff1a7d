package locks

import (
	"cmp"
	"iter"
	"slices"

	"github.com/varvefs/varve/inode"
)

// From yields the files that have locks in ascending order, from an inode on, and whether those are flock locks. The
// table must not change meanwhile.
func (t *Table) From(first inode.Ino) iter.Seq2[inode.Ino, bool] {
	return func(yield func(inode.Ino, bool) bool) {
		t.files.AscendGreaterOrEqual(indexed{key: key{ino: first}}, func(f indexed) bool { return yield(f.ino, f.flock) })
	}
}

// Each calls fn for at most n files that have locks, from place at on, and tells where to go on; 0: that was the end.
// Between two calls the table may change: a file whose first lock comes or whose last one goes meanwhile may be met, or another be missed.
func (t *Table) Each(at, n int, fn func(ino inode.Ino, flock bool)) (next int) {
	end := len(t.list)
	if n < end-min(at, end) {
		end = at + n
		next = end
	}
	for _, k := range t.list[min(at, end):end] {
		fn(k.ino, k.flock)
	}
	return next
}

// Of gives at most n of the locks of a file that are held, and then of those that are waited for, in the order in which they
// would be granted. more are left out.
func (t *Table) Of(ino inode.Ino, flock bool, n int) (held, waiting []Lock, more int) {
	f := t.file(key{ino, flock})
	if f == nil {
		return nil, nil, 0
	}
	for _, tree := range f.held {
		before := len(held)
		tree.each(func(l *Lock) bool {
			held = append(held, *l)
			return len(held)-before < n
		})
	}
	slices.SortStableFunc(held, func(a, b Lock) int { return cmp.Compare(a.Start, b.Start) })
	held = held[:min(n, len(held))]
	all := f.waiters()
	for _, w := range all[:min(n-len(held), len(all))] {
		waiting = append(waiting, w.Lock)
	}
	return held, waiting, f.count - len(held) - len(waiting)
}

// FilesOf lists up to most inodes on which a session has locks or waits for them; false: there may be more.
func (t *Table) FilesOf(session uint64, most int) (inos []inode.Ino, all bool) {
	s := t.sessions[session]
	if s == nil {
		return nil, true
	}
	if slices.ContainsFunc(t.backlogs.list, func(b *backlog) bool { return b.session == s }) || len(s.waits) > most {
		return nil, false
	}
	for _, w := range s.waits {
		inos = append(inos, w.Ino)
	}
	seen := 0
	for e := range s.held.All {
		if len(inos) == 0 || inos[len(inos)-1] != e.Ino {
			inos = append(inos, e.Ino)
		}
		if seen++; len(inos) > most || seen > maxPerFile {
			return nil, false
		}
	}
	slices.Sort(inos)
	return slices.Compact(inos), true
}
