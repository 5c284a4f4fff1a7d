package grants

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
)

// A mount whose request is answered early, because it is under revocation, does not go to the back of the queue.
func TestYieldKeepsThePlace(t *testing.T) {
	f := newFixture(t)
	f.m.Grant(b, f.file, inode.R)
	var served []uint64
	turns := map[uint64]*Turn{}
	ask := func(id uint64) {
		try := func() {
			if f.m.Revoking(f.file, id) {
				turns[id].Yield()
			} else if turns[id].Due() {
				served = append(served, id)
			}
		}
		turns[id] = f.m.Queue(id, f.file, false, try)
		try()
	}
	ask(a)
	ask(b)
	ask(c)
	f.m.RevokeOthers(nil, a, f.file, rw)
	f.Run()
	f.answer()
	ask(d)
	ask(b)
	for i := 0; i < len(served); i++ {
		turns[served[i]].End()
		f.Run()
	}
	if want := []uint64{a, b, c, d}; !slices.Equal(served, want) || f.m.AnyQueued() {
		t.Errorf("served %v, want %v; some are left: %v", served, want, f.m.AnyQueued())
	}
}

// Readers that keep coming do not hold a writer up.
func TestLateReaderWaitsBehindWriter(t *testing.T) {
	f := newFixture(t)
	queue := func(id uint64, shared bool) *Turn { return f.m.Queue(id, f.file, shared, func() {}) }
	first, writer, along := queue(a, true), queue(b, false), queue(c, true)
	first.End()
	late := queue(d, true)
	if !along.Due() || writer.Due() || late.Due() {
		t.Fatalf("due: the second reader %v, the writer %v, the late reader %v", along.Due(), writer.Due(), late.Due())
	}
	if along.End(); !writer.Due() || late.Due() {
		t.Fatalf("due: the writer %v, the late reader %v", writer.Due(), late.Due())
	}
}
