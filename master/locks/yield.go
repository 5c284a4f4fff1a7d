package locks

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/inode"
)

// Yield frees the locks in r's way, from the first on, for as long as yields agrees for their sessions. An owner loses
// all its locks of that kind on the file.
func (t *Table) Yield(r *Request, yields func(session uint64, ino inode.Ino) bool) (woken []Woken) {
	want := r.Lock
	if r.Flock {
		want.Start, want.End = allBytes.start, allBytes.end
	}
	f := t.file(r.key())
	if f == nil || want.Type >= Free || want.Start > want.End {
		return nil
	}
	released := false
	for l := f.conflict(&want); l != nil && yields(l.Owner.Session, r.Ino); l = f.conflict(&want) {
		released = t.release(f, l.Owner)
	}
	if released {
		woken = t.wake(f, allBytes)
		t.sweep(f)
	}
	return woken
}

// YieldToWaiters is Yield for each request of a session that waits.
func (t *Table) YieldToWaiters(session uint64, yields func(session uint64, ino inode.Ino) bool) (woken []Woken) {
	s := t.sessions[session]
	if s == nil {
		return nil
	}
	for _, token := range slices.Sorted(maps.Keys(s.waits)) {
		if w := s.waits[token]; w != nil {
			woken = append(woken, t.Yield(&w.Request, yields)...)
		}
	}
	return woken
}
