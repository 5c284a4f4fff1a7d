package confine

import (
	"fmt"
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/lockset"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestMoveOut(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{})
	mt.take(rw, f.file, f.kept)
	create := &wire.Make{Parent: f.dir}
	c := f.rename("/own/d", "/other/d", 0)
	is(t, "logged while the mount writes", c.logged, false)
	is(t, "barred from what leaves", mt.Barred(f.file) && mt.MadeBarred(create), true)
	is(t, "barred from what stays", mt.Barred(f.kept), false)
	mt.changes(OfMake, create, status.OK) // it may have answered that already

	mt.answer()
	f.Run()
	is[error](t, "a change behind the logged rename", mt.try(Request{Scope: OfMake, Message: create}), wait.ErrWaiting)

	c.apply()
	mt.changes(OfMake, create, status.Stale)
	f.Run()
	is(t, "on what has left", mt.holds(f.file), 0)
	is(t, "on what stays", mt.holds(f.kept), rw)
	is(t, "files whose writes are lost", len(mt.seized), 0)
	is(t, "barriers", len(mt.barriers), 0)
}

func TestWhichMovesDrain(t *testing.T) {
	for _, c := range []struct {
		from, to string
		flags    uint32
		drains   bool
	}{
		{"/own/d/f", "/own/f", 0, false},
		{"/own", "/other/own", 0, false},
		{"/other/secret", "/own/d/new", 0, false},
		{"/own/d/f", "/f", 0, true},
		{"/other/secret", "/own/d", wire.RenameExchange, true},
	} {
		f := newFixture(t)
		f.mount(auth.Rule{}).take(rw, f.file)
		is(t, c.from+" to "+c.to+" waits", !f.rename(c.from, c.to, c.flags).logged, c.drains)
	}
}

func TestMoveOutWaitsForTokens(t *testing.T) {
	f := newFixture(t)
	f.mount(auth.Rule{})
	f.tokens = true
	c := f.rename("/own/d", "/other/d", 0)
	is(t, "logged", c.logged, false)
	f.tokens = false
	f.Waits().Wake(wait.For(wait.Never))
	f.Run()
	c.apply()
}

func TestMoveOutBehindAMoveIntoIt(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{})
	mt.take(rw, f.kept)
	in, out := f.rename("/own/g", "/own/d/g", 0), f.rename("/own/d", "/other/d", 0)
	in.apply()
	f.Run()
	is(t, "logged while the mount writes", out.logged, false)
	mt.answer()
	f.Run()
	out.apply()
}

func TestSessionBeginsDuringAMoveOut(t *testing.T) {
	f := newFixture(t)
	c := f.rename("/own/d", "/other/d", 0)
	mt := f.mount(auth.Rule{})
	is(t, "barred", mt.Barred(f.file), true)
	mt.take(inode.R, f.file)
	c.apply()
	f.Run()
	is(t, "barred afterwards", mt.Barred(f.kept), false)
	is(t, "on what has left", mt.holds(f.file), 0)
}

func TestLastNameInside(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{})
	mt.take(rw, f.file)
	c := &change{}
	c.op = func() error { return mt.DrainUnlink(c, f.file, false) }
	is(t, "with no name outside", c.op(), nil)
	f.Apply(&state.Link{Ino: f.file, Parent: f.other, Name: "f"})
	is(t, "async", mt.DrainUnlink(c, f.file, true), nil)
	is[error](t, "with a name outside", c.op(), wait.ErrWaiting)
	mt.answer()
	f.Run()
	is(t, "logged", c.logged, true)
	f.Apply(&state.Remove{Parent: f.dir, Name: "f"})
	f.m.Unlinked(mt.Session, f.file)
	is(t, "reached", mt.Reaches(f.file), false)
}

// TestSweepInSteps: a second directory leaves when the scan has passed some of its files.
func TestSweepInSteps(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{})
	f.Mkdir("/own/e")
	var files []inode.Ino
	for i := range 3 * SweepStep {
		files = append(files, f.Create(fmt.Sprintf("/own/%c/%d", "de"[i%2], i), 0, 0))
	}
	mt.take(inode.R, files...)
	mt.take(inode.R, f.kept)
	f.rename("/own/d", "/other/d", 0).apply()
	f.Step()
	is(t, "revoked in one step", len(mt.asked), SweepStep/2)
	f.rename("/own/e", "/other/e", 0).apply()
	for more := true; more; more = f.Step() {
		is(t, "a file is reached", slices.ContainsFunc(files, mt.Reaches), false)
	}
	mt.answer()
	is(t, "capabilities left", f.caps.LenOf(mt.id), 1)
	is(t, "the sweep", mt.sweep, swept)
}

func TestSweepEndsLocks(t *testing.T) {
	f := newFixture(t)
	holder, waiter, bystander := f.mount(auth.Rule{}), f.mount(auth.Rule{}), f.mount(auth.Rule{})
	is(t, "a lock", holder.lock(f.file, locks.Write), status.OK)
	is(t, "a second lock", waiter.lock(f.file, locks.Write), status.Again)
	is(t, "a lock elsewhere", bystander.lock(f.kept, locks.Write), status.OK)
	f.rename("/own/d", "/other/d", 0).apply()
	f.Run()
	is(t, "the holder learns of its loss", holder.lostLock && holder.conn == nil, true)
	is(t, "others lose a lock", waiter.lostLock || bystander.lostLock, false)
	if len(f.woken) != 1 || f.woken[0].Code != status.Stale {
		t.Errorf("woken: %+v", f.woken)
	}
}

// TestKnownRootsFollowTheSessions: a rename inside all roots looks at no session, until one of them changes.
func TestKnownRootsFollowTheSessions(t *testing.T) {
	for name, change := range map[string]func(*fixture, *mount){
		"a new session":     func(f *fixture, _ *mount) { f.mount(auth.Rule{Root: f.dir}) },
		"a new root":        func(f *fixture, mt *mount) { mt.SetRule(&auth.Rule{Root: f.dir}) },
		"an announced root": func(f *fixture, mt *mount) { mt.announceRule(&auth.Rule{Root: f.dir}) },
		"a barrier":         func(f *fixture, _ *mount) { f.rename("/own/g", "/other/g", 0) },
	} {
		f := newFixture(t)
		mt, up := f.mount(auth.Rule{}), &departure{from: f.dir, to: f.own}
		is(t, "stays inside before "+name, f.m.staysInside(up), true)
		change(f, mt)
		is(t, "stays inside after "+name, f.m.staysInside(up), false)
	}
}

// TestSweepEntersClaimsInSteps: the sweeper comes to locks that were just reclaimed, without entering them all at once.
func TestSweepEntersClaimsInSteps(t *testing.T) {
	f := newFixture(t)
	holder := f.mount(auth.Rule{})
	claims := make([]lockset.Lock, 3*SweepStep)
	for i := range claims {
		claims[i] = lockset.Lock{Ino: f.file, Type: lockset.Read, Start: 2 * uint64(i), End: 2 * uint64(i)}
	}
	f.m.locks.Expect(holder.id)
	is(t, "the claims are postponed", f.m.locks.Postpone(holder.id, "tenant", claims), true)
	f.rename("/own/d", "/other/d", 0).apply()
	f.Step()
	is(t, "claims are left after one step", f.m.locks.Settle(0), true)
	f.Run()
	is(t, "the holder learns of its loss", holder.lostLock, true)
}
