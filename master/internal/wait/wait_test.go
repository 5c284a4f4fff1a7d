package wait

import (
	"slices"
	"testing"
)

// recorder notes the order in which steps are resumed.
type recorder struct {
	*Table
	got []string
}

func newRecorder() *recorder { return &recorder{Table: New(func(f func()) { f() })} }

func (r *recorder) step(name string) func() { return func() { r.got = append(r.got, name) } }

func (r *recorder) want(t *testing.T, names ...string) {
	t.Helper()
	if !slices.Equal(r.got, names) {
		t.Errorf("resumed %q, want %q", r.got, names)
	}
	r.got = nil
}

func TestWakeResumesOnceInOrder(t *testing.T) {
	r := newRecorder()
	one, two := Condition{InodeUnmarked, 1}, Condition{InodeUnmarked, 2}
	r.Until(one, r.step("a"))
	r.Until(two, r.step("b"))
	r.UntilDeadline(one, 5, r.step("c"))
	if n := r.Count(one); n != 2 {
		t.Errorf("%d wait, want 2", n)
	}
	r.Wake(one)
	r.want(t, "a", "c")
	r.Wake(one)
	r.Expire(6)
	r.want(t)
	r.Wake(two)
	r.want(t, "b")
	if len(r.waiting)+len(r.timed) != 0 {
		t.Errorf("left behind: %v, %v", r.waiting, r.timed)
	}
}

func TestDeadlines(t *testing.T) {
	r := newRecorder()
	r.UntilDeadline(For(ServerBack), 20, r.step("late"))
	r.UntilDeadline(For(Leader), 10, r.step("tick"))
	r.UntilDeadline(For(ServerBack), 10, r.step("early"))
	r.Until(For(ServerBack), r.step("patient"))
	r.Expire(10)
	r.want(t)
	r.Expire(11)
	r.want(t, "tick", "early")
	if n := r.Count(For(ServerBack)); n != 2 || len(r.waiting) != 1 {
		t.Errorf("%d wait, for %d conditions; want 2 for 1", n, len(r.waiting))
	}
	r.Wake(For(ServerBack))
	r.want(t, "late", "patient")
}

func TestGroup(t *testing.T) {
	r := newRecorder()
	g := r.Group(r.step("all"))
	first, second := g.Add(), g.Add()
	second()
	r.want(t)
	if !g.Waiting() {
		t.Error("one answer is outstanding, but the group does not wait")
	}
	first()
	r.want(t, "all")
	if g.Waiting() || (*Group)(nil).Add() != nil {
		t.Error("a finished or nil group waits")
	}
}
