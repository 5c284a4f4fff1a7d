package conflict

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
)

// rig runs claims as the master does: one that cannot lock waits, and tries again.
type rig struct {
	*Table
	holder uint64 // of W on every directory
	locked []*Claim
}

func newRig() *rig {
	r := &rig{}
	r.Table = New(wait.New(func(f func()) { f() }), func(session uint64, _ inode.Ino) bool { return session == r.holder })
	return r
}

func (r *rig) begin(session uint64, names ...string) *Claim {
	c := &Claim{Session: session}
	for _, name := range names {
		c.Names = append(c.Names, pipeline.Name{Dir: inode.Root, Name: name})
	}
	r.try(c)
	return c
}

func (r *rig) try(c *Claim) {
	if until, ok := r.Lock(c); ok {
		r.locked = append(r.locked, c)
	} else {
		r.waits.Until(until, func() { r.try(c) })
	}
}

func (r *rig) end(c *Claim) {
	r.Unmark(c)
	r.Unlock(c)
}

func (r *rig) want(t *testing.T, locked ...*Claim) {
	t.Helper()
	if !slices.Equal(r.locked, locked) {
		t.Fatalf("locked %v, want %v", r.locked, locked)
	}
	r.locked = nil
}

func (r *rig) wantEmpty(t *testing.T) {
	t.Helper()
	if len(r.locks)+len(r.marks)+len(r.marksBy) != 0 {
		t.Errorf("left behind: %v, %v, %v", r.locks, r.marks, r.marksBy)
	}
}

func TestChangesOfOneNameFollowEachOther(t *testing.T) {
	r := newRig()
	first, rename, third, beside := r.begin(1, "a", "a"), r.begin(2, "b", "a"), r.begin(1, "a"), r.begin(3, "b")
	r.want(t, first, beside) // the rename holds nothing while it waits
	r.end(beside)
	r.end(first)
	r.want(t, rename)
	r.end(rename)
	r.want(t, third)
	r.end(third)
	r.wantEmpty(t)
}

func TestHolderOfTheDirectoryOvertakes(t *testing.T) {
	name := pipeline.Name{Dir: inode.Root, Name: "a"}
	for _, holderFirst := range []bool{true, false} {
		r := newRig()
		r.holder = 2
		other, async, next := r.begin(1, "a"), r.begin(2, "a"), r.begin(2, "a")
		r.want(t, other, async) // but not its own session's change
		if !r.LockedByOthers(name, 1) || !r.LockedByOthers(name, 2) {
			t.Error("each session must see the lock of the other")
		}
		if !holderFirst {
			r.end(other)
			r.want(t)
		}
		r.end(async)
		r.want(t, next)
		r.end(next)
		if r.LockedByOthers(name, 1) || r.LockedByOthers(name, 2) != holderFirst {
			t.Errorf("holder first: %v; wrong locks are left", holderFirst)
		}
		r.end(other)
		r.wantEmpty(t)
	}
}

func TestMarksOutlastTheFirst(t *testing.T) {
	const file = 7
	r := newRig()
	first, second, again := r.begin(1), r.begin(2), r.begin(1)
	r.Mark(first, file)
	r.Mark(second, file)
	r.end(first)
	if !r.MarkedByOthers(file, 1) || r.MarkedByOthers(file, 2) {
		t.Error("only the second session's mark must count")
	}
	r.Mark(again, file)
	r.end(second)
	if r.MarkedByOthers(file, 1) || !r.MarkedByOthers(file, 2) {
		t.Error("only the first session's new mark must count")
	}
	r.end(again)
	r.wantEmpty(t)
}

func TestMarks(t *testing.T) {
	const file = 7
	r := newRig()
	mine, masters := r.begin(1), r.begin(0)
	r.Mark(mine, file)
	r.Mark(mine, file)
	if !r.Marked(file) || r.MarkedByOthers(file, 1) || !r.MarkedByOthers(file, 2) {
		t.Error("a mark must count for other sessions only")
	}
	r.Mark(masters, file)
	if !r.MarkedByOthers(file, 1) {
		t.Error("the master's mark must count for every session")
	}
	woken := 0
	r.waits.Until(Unmarked(file), func() { woken++ })
	r.end(masters)
	r.end(mine)
	if woken != 1 || r.Marked(file) {
		t.Errorf("woken %d times; marked: %v", woken, r.Marked(file))
	}
	r.wantEmpty(t)
}
