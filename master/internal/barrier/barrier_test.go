package barrier

import (
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// fixture has a barrier for the directories a and b, and a file outside them on which the mount has W. The tests of
// package clone cover slow mounts, a slow changelog and leases.
type fixture struct {
	*pipelinetest.Host
	set     *Set
	b       *Barrier
	file    inode.Ino
	rested  bool
	scanned func() // runs once, after a round behind the barrier has seen all capabilities
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{Host: pipelinetest.New(t)}
	f.set, f.file = NewSet(f, f.State), f.Create("f", 0, 0)
	f.Caps[f.file] = inode.W
	f.b = f.set.New([]inode.Ino{f.Mkdir("a"), f.Mkdir("b")}, func() { f.rested = true }, func(err error) { t.Fatal(err) })
	return f
}

func (f *fixture) RevokeWrites(w *wait.Group, cursor uint64, spare bool, match func(inode.Ino) bool) (uint64, bool) {
	next, revoked := f.Host.RevokeWrites(w, cursor, spare, match)
	if next == 0 && f.scanned != nil && f.set.Behind(f.At("a")) {
		f.scanned()
		f.scanned = nil
	}
	return next, revoked
}

func (f *fixture) moveIn(async bool) {
	f.Submit(&pipeline.Change{Done: func(state.Result) {}, Op: func(c pipeline.Pending) (state.Op, error) {
		op := &state.Rename{Parent: inode.Root, Name: "f", NewParent: f.At("b"), NewName: "f"}
		return op, f.set.AdmitMove(c, op.Parent, op.NewParent, async)
	}})
}

func (f *fixture) wantRest(held inode.Rights) {
	f.T.Helper()
	f.b.Start()
	if f.Run(); !f.rested || f.Caps[f.file] != held {
		f.T.Fatalf("at rest: %v; the mount holds %v, want %v", f.rested, f.Caps[f.file], held)
	}
}

func TestWriterByAnotherName(t *testing.T) {
	f := newFixture(t)
	f.Apply(&state.Link{Ino: f.file, Parent: f.Mkdir("b/deep"), Name: "link"})
	f.wantRest(0)
}

func TestMoveWaits(t *testing.T) {
	f := newFixture(t)
	f.scanned = func() { f.moveIn(false) }
	if f.wantRest(inode.W); f.At("b/f") != 0 {
		t.Fatal("a file with dirty data came in")
	}
	f.b.End()
	if f.Run(); f.At("b/f") == 0 || len(f.set.moves) != 0 {
		t.Fatal("the rename has not ended")
	}
}

func TestMoveInFlight(t *testing.T) {
	f := newFixture(t)
	f.scanned = func() { f.moveIn(true) }
	f.wantRest(0)
}

func TestCreateBehindTheScan(t *testing.T) {
	f := newFixture(t)
	f.scanned = func() {
		f.set.MadeBehind(&wire.Make{Parent: f.At("a"), Early: wire.Early{Time: 1}})
		f.file = f.Create("a/new", 0, 0)
		f.Caps[f.file] = inode.W
	}
	f.wantRest(0)
}

// Two writers take W again whenever they may, and need 5 and 7 s to give it back.
func TestWritersThatRefill(t *testing.T) {
	f := newFixture(t)
	h := &refilling{Host: f.Host, flush: map[inode.Ino]time.Duration{
		f.Create("a/quick", 0, 0): 5 * time.Second, f.Create("a/slow", 0, 0): 7 * time.Second,
	}}
	for ino := range h.flush {
		f.Caps[ino] = inode.W
	}
	set := NewSet(h, f.State)
	set.New([]inode.Ino{f.At("a")}, func() { f.rested = true }, func(err error) { t.Fatal(err) }).Start()
	for start := f.Now(); !f.rested; f.Advance(Stretch) {
		if f.Now().Sub(start) > 20*time.Second {
			t.Fatal("it takes more than two rounds")
		}
		for ino := range h.flush {
			if !set.Behind(ino) {
				f.Caps[ino] = inode.W
			}
		}
	}
}

// refilling is a Host whose mount needs some time for each file.
type refilling struct {
	*pipelinetest.Host

	flush map[inode.Ino]time.Duration
}

func (h *refilling) RevokeWrites(w *wait.Group, _ uint64, _ bool, _ func(inode.Ino) bool) (next uint64, revoked bool) {
	for ino, d := range h.flush {
		if h.Caps[ino] != 0 {
			done := w.Add()
			h.After(d, func() { h.Caps[ino] = 0; done() })
			revoked = true
		}
	}
	return 0, revoked
}
