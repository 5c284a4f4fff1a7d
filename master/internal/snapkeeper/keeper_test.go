package snapkeeper

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/barrier"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// fixture is a Keeper and its host, with the file d/f. Its requests are about dir, by user and with proof.
type fixture struct {
	*pipelinetest.Host
	k     *Keeper
	dir   inode.Ino
	user  access.Caller
	proof Proof

	grace, behind bool
	lacking       error
	rounds        int
	paused        int64
	pending       int // changes
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{Host: pipelinetest.New(t), proof: Key}
	f.Apply(&state.UpgradeTrash{})
	f.dir, f.user.Tree = f.Mkdir("d"), f.State
	f.Create("d/f", 0, 4096)
	f.k = New(f, f.State, barrier.NewSet(f, f.State))
	return f
}

func (f *fixture) failover() {
	f.k.Close()
	f.k.barriers.Close()
	f.Depose()
	f.k = New(f, f.State, barrier.NewSet(f, f.State))
}

func (f *fixture) TurnTime() time.Duration { return 0 }
func (f *fixture) InGrace() bool           { return f.grace }
func (f *fixture) CanSnap() error          { return f.lacking }
func (f *fixture) Current() bool           { return !f.behind }
func (f *fixture) ExpiresFrom() int64      { return f.paused }
func (f *fixture) RevokeWrites(w *wait.Group, cursor uint64, spare bool, match func(inode.Ino) bool) (uint64, bool) {
	f.rounds += int(cursor)
	return f.Host.RevokeWrites(w, cursor, spare, match)
}

func (f *fixture) Submit(c *pipeline.Change) {
	done := c.Done
	f.pending++
	c.Done = func(res state.Result) {
		f.pending--
		done(res)
	}
	f.Host.Submit(c)
}

// pass lets time pass, and then two reviews.
func (f *fixture) pass(d time.Duration) {
	for _, d := range []time.Duration{d - time.Second, time.Second} {
		f.Advance(d)
		f.k.Tick()
		f.Run()
	}
}

// outcome is the answer to a request. err is wait.ErrWaiting until that has come.
type outcome[Reply any] struct {
	f     *fixture
	reply *Reply
	err   error
}

func ask[Args, Reply any](f *fixture, method func(*Request, *Args, func(*Reply, error)), args Args) *outcome[Reply] {
	o := &outcome[Reply]{f: f, err: wait.ErrWaiting}
	q := &Request{Dir: f.dir, Proof: f.proof, Caller: func() (*access.Caller, error) { return &f.user, nil }}
	method(q, &args, func(r *Reply, err error) { o.reply, o.err = r, err })
	return o
}

func (o *outcome[Reply]) want(err error) *Reply {
	o.f.T.Helper()
	if o.f.Run(); !errors.Is(o.err, err) {
		o.f.T.Fatalf("got %v, want %v", o.err, err)
	}
	return o.reply
}

func (f *fixture) create(name string) *outcome[wire.SnapInfo] {
	return ask(f, f.k.Create, wire.SnapCreateArgs{Name: name})
}

func (f *fixture) remove(ids ...inode.SnapID) *outcome[wire.SnapRoot] {
	return ask(f, f.k.Remove, wire.SnapRemoveArgs{IDs: ids})
}

func (f *fixture) schedule(every uint32, keep string) *outcome[wire.SnapRoot] {
	return ask(f, f.k.SetPolicy, wire.SnapPolicyArgs{Schedule: &wire.SnapSchedule{Every: every, Keep: keep}})
}

func (f *fixture) hold(id inode.SnapID, d time.Duration) *outcome[wire.SnapRoot] {
	return ask(f, f.k.Hold, wire.SnapHoldArgs{ID: id, Hold: wire.SnapHold{Name: "h", Until: f.Now().Add(d).UnixNano()}})
}

func (f *fixture) list() *wire.SnapList {
	return ask(f, f.k.List, wire.SnapListArgs{Count: true}).want(nil)
}

func (f *fixture) unlink(p string) {
	f.Apply(&state.Remove{Parent: f.At(path.Dir(p)), Name: path.Base(p)})
}

func (f *fixture) rename(from, to string) {
	f.Apply(&state.Rename{Parent: f.At(path.Dir(from)), Name: path.Base(from), NewParent: f.At(path.Dir(to)), NewName: path.Base(to)})
}

func (f *fixture) wantSnaps(want ...inode.SnapID) {
	f.T.Helper()
	if got := f.k.snaps.IDs(); !slices.Equal(got, want) {
		f.T.Fatalf("the snapshots are %v, want %v", got, want)
	}
}

func TestCreate(t *testing.T) {
	f := newFixture(t)
	f.Caps[f.dir], f.Caps[f.At("d/f")] = inode.R, inode.W
	args := wire.SnapCreateArgs{Request: 7}
	first, twin := ask(f, f.k.Create, args), ask(f, f.k.Create, args)
	if s := first.want(nil); s.Name != "1970-01-12-134640" || twin.want(nil).ID != s.ID || f.Caps[f.dir]|f.Caps[f.At("d/f")] != 0 {
		t.Fatalf("%+v and %+v; the mount holds %v", s, twin.reply, f.Caps)
	}
	f.failover()
	ask(f, f.k.Create, args).want(nil)
	sameSecond := f.create("")
	sameSecond.want(wait.ErrWaiting)
	f.Advance(time.Second)
	sameSecond.want(nil)
	f.create("a").want(nil)

	f.dir = f.Mkdir("d/younger")
	f.create("a").want(nil)
	f.dir = inode.Root
	f.create("top").want(nil)
	f.dir = f.At("d")
	for name, code := range map[string]error{
		"a": status.Exists, "top": status.Exists, "a/b": status.Invalid, "..": status.Invalid, "2100-01-01-000000": status.Invalid,
	} {
		f.create(name).want(code)
	}
	f.lacking = status.Busy
	f.create("b").want(status.Busy)
	f.user.Uid = 1
	f.create("b").want(status.Perm)
	f.dir = f.At("d/f")
	f.create("b").want(status.NotDir)
	f.wantSnaps(1, 2, 3, 4, 5)
}

func TestScheduleAndClocks(t *testing.T) {
	const year = 365 * 24 * time.Hour
	f := newFixture(t)
	f.create("by-hand").want(nil)
	f.schedule(3600, "3h").want(nil)
	for range 4 {
		f.pass(time.Hour)
	}
	f.wantSnaps(1, 3, 4, 5)
	f.hold(3, 2*year).want(nil)

	f.failover()
	f.grace = true
	f.pass(year)
	f.wantSnaps(1, 3, 4, 5)
	f.grace = false
	f.pass(time.Minute)
	f.pass(time.Minute)
	f.wantSnaps(1, 3, 4, 5, 6)

	f.Unconfirmed = 10 * year
	f.pass(10 * year)
	f.Unconfirmed, f.behind = 0, true
	f.pass(time.Minute)
	f.wantSnaps(1, 3, 4, 5, 6, 7)
	f.behind = false
	f.pass(time.Minute)
	f.pass(time.Minute)
	f.wantSnaps(1, 5, 6, 7)

	f.pass(-5 * year)
	f.pass(time.Minute)
	f.wantSnaps(1, 6, 7, 8)
	f.schedule(0, "").want(nil)
	f.pass(year)
	f.wantSnaps(1, 6, 7, 8)
}

func TestOlderSnapsOutlastARecovery(t *testing.T) {
	f := newFixture(t)
	f.schedule(3600, "2").want(nil)
	f.pass(time.Hour)
	f.pass(time.Hour)
	f.hold(1, time.Hour).want(nil)
	f.Apply(&state.BeginTerm{Recovered: true})
	f.paused = f.Now().Add(4*time.Hour + time.Minute).UnixNano()
	for range 4 {
		f.pass(time.Hour)
	}
	f.wantSnaps(1, 2, 5, 6)
	f.remove(1).want(status.Busy)
	f.pass(2 * time.Minute)
	f.pass(time.Minute)
	f.wantSnaps(5, 6)
}

// One loses its schedule while it waits, so a half of the barrier begins with a directory that is no root.
func TestSplitLeavesNoChangePending(t *testing.T) {
	f := newFixture(t)
	dirs := []inode.Ino{f.dir, f.Mkdir("e"), f.Mkdir("g"), f.Mkdir("h")}
	for _, f.dir = range dirs {
		f.schedule(3600, "9").want(nil)
	}
	f.Caps[f.At("d/f")], f.Stalled = inode.W, true
	f.pass(time.Hour)
	f.Apply(&state.SetSnapPolicy{Root: dirs[0]})
	f.pass(splitAfter)
	f.pass(splitAfter)
	f.Stalled = false
	f.pass(time.Minute)
	if f.wantSnaps(1, 2, 3); f.pending != 0 {
		t.Fatalf("%d changes never end", f.pending)
	}
}

func TestStalledMountHoldsUpOnlyItsRoot(t *testing.T) {
	f := newFixture(t)
	for _, f.dir = range []inode.Ino{f.Mkdir("e"), f.Mkdir("g"), f.dir} {
		f.schedule(3600, "9").want(nil)
	}
	if f.pass(time.Hour); f.rounds != 2 {
		t.Fatalf("%d rounds for roots that are due together", f.rounds)
	}
	f.Caps[f.At("d/f")], f.Stalled = inode.W, true
	for _, d := range []time.Duration{time.Hour, splitAfter, barrier.Limit} {
		f.pass(d)
	}
	f.pass(time.Minute)
	s := f.k.Status()
	if r := s.Notable[0]; s.Count != 5 || s.HeldUp != 1 || s.Overdue != 1 || r.HeldUp != "mount 1" ||
		!strings.HasPrefix(r.Failure, "mount 1") || f.Events[len(f.Events)-1].Kind != wire.EventSnapFailed {
		t.Fatalf("%+v, %+v", s, f.Events)
	}
	f.Stalled = false
	f.pass(time.Minute)
	if s := f.k.Status(); s.Count != 6 || s.HeldUp+s.Overdue != 0 {
		t.Fatalf("%+v", s)
	}
}

func TestMountsCannotOverruleTheAdministrator(t *testing.T) {
	for proof, refusal := range map[Proof]error{Credential: status.Perm, KeyedMount: status.Access} {
		f := newFixture(t)
		f.proof = KeyedMount
		f.create("held").want(nil)
		f.hold(1, 1000*time.Hour).want(nil)
		first := f.schedule(3600, "2")
		f.proof = proof
		f.schedule(3600, "1").want(refusal) // though the first is not applied yet
		first.want(nil)
		f.pass(time.Hour)

		release := wire.SnapHoldArgs{ID: 1, Hold: wire.SnapHold{Name: "h", Admin: true}, Release: true}
		ask(f, f.k.Hold, release).want(refusal)
		ask(f, f.k.SetPolicy, wire.SnapPolicyArgs{Limit: new(uint64(1))}).want(refusal)
		f.schedule(0, "").want(refusal)
		f.remove(2).want(refusal)
		f.hold(1, time.Minute)
		f.pass(time.Hour)
		f.remove(1).want(status.Busy)

		f.proof = Key
		f.schedule(0, "").want(nil)
		f.proof = KeyedMount
		f.schedule(3600, "1").want(status.Access)
		f.proof = Credential
		f.schedule(3600, "1").want(nil)
		f.pass(time.Hour)
		f.pass(time.Hour)
		f.wantSnaps(1, 2, 3, 5)

		f.proof = Key
		for range 2 { // as after a lost answer
			ask(f, f.k.Hold, release).want(nil)
			f.remove(1, 2).want(nil)
		}
		f.wantSnaps(3, 5)
	}
}

func TestMountsCannotStarveTheSchedule(t *testing.T) {
	f := newFixture(t)
	f.schedule(3600, "1").want(nil)
	for i := range maxExtra {
		f.Apply(&state.CreateSnap{Root: f.dir, Name: fmt.Sprint(i)})
	}
	f.proof = Credential
	f.create("more").want(status.NoSpace)
	f.pass(time.Hour)
	f.hold(maxExtra+1, time.Hour).want(status.NoSpace)
	if l := f.list(); len(l.Snaps) != listPage || l.Next != listPage+1 || maxExtra+maxKept+2 > state.MaxSnaps {
		t.Fatalf("%d snapshots in a page, and then %d", len(l.Snaps), l.Next)
	}
}

func TestSpaceAndLimit(t *testing.T) {
	f := newFixture(t)
	f.create("a").want(nil)
	f.Create("d/g", 0, 4096)
	f.create("b").want(nil)
	f.unlink("d/f")
	f.unlink("d/g")
	both := ask(f, f.k.Space, wire.SnapRemoveArgs{IDs: []inode.SnapID{2, 1}}).want(nil)
	if l := f.list(); l.Snaps[0].Frees.Chunks != 0 || l.Snaps[1].Frees.Chunks != 1 || l.Snaps[1].Changed != 1 ||
		both.Size != 8192 || *l.Root.Frees != *both {
		t.Fatalf("%+v, %+v", l, both)
	}
	ask(f, f.k.SetPolicy, wire.SnapPolicyArgs{Limit: &both.Versions}).want(nil)
	f.create("c").want(status.NoSpace)
	f.pass(time.Minute)
	if s := f.k.Status(); s.Frees != *both || s.NearLimit != 1 || s.Notable[0].Largest != "b" {
		t.Fatalf("%+v", s)
	}
	ask(f, f.k.SetPolicy, wire.SnapPolicyArgs{Limit: new(uint64)}).want(nil)
	f.Caps[f.dir] = inode.R
	f.remove(1, 2).want(nil)
	f.failover()
	if f.pass(time.Minute); f.k.Status() != nil || f.State.Totals().Chunks != 0 || f.Caps[f.dir] != 0 {
		t.Fatalf("%+v, %+v; the mount holds %v", f.k.Status(), f.State.Totals(), f.Caps)
	}
}

// diff compares the first snapshot with the living tree.
func (f *fixture) diff() (lines []string, pages int) {
	for args := (wire.SnapDiffArgs{From: 1}); pages == 0 || args.Cursor != nil; pages++ {
		page := ask(f, f.k.Diff, args).want(nil)
		for _, c := range page.Changes {
			if !c.Dir || c.What != wire.SnapChanged {
				lines = append(lines, c.What+" "+c.Path)
			}
		}
		args.Cursor = page.Cursor
	}
	slices.Sort(lines)
	return lines, pages
}

func TestCallersSeeOnlyTheirOwn(t *testing.T) {
	f := newFixture(t)
	f.Apply(&state.SetAttr{Ino: f.Mkdir("d/closed"), Valid: inode.SetMode, Mode: 0o711})
	f.Mkdir("d/closed/open")
	f.Mkdir("other")
	for _, name := range []string{"d/closed/open/secret", "d/closed/old-name", "other/secret"} {
		f.Create(name, 0, 0)
	}
	f.dir = inode.Root
	f.create("a").want(nil)
	f.hold(1, time.Hour).want(nil)
	f.Apply(&state.SetAttr{Ino: f.At("d/closed"), Valid: inode.SetMode, Mode: 0o755})
	f.unlink("d/closed/open/secret")
	f.unlink("other/secret")
	f.rename("d/closed/old-name", "d/shown")
	f.rename("other", "d/given")
	f.rename("d/f", "taken")

	f.dir, f.user.Fence, f.proof = f.At("d"), f.At("d"), Credential
	for uid, want := range []string{
		"[added given removed closed/open/secret removed f renamed shown]", "[added given added shown removed f]",
	} {
		f.user.Uid, f.Caps[f.At("d/shown")] = uint32(uid), inode.W
		if got, _ := f.diff(); fmt.Sprint(got) != want || f.Caps[f.At("d/shown")] != 0 {
			t.Errorf("user %d sees %v, want %s; the mount holds %v", uid, got, want, f.Caps)
		}
	}
	if l := f.list(); l.Root != nil || l.Snaps[0].Of != "" || l.Snaps[0].Holds != nil || l.Snaps[0].Frees != nil {
		t.Errorf("%+v", l)
	}
	if f.dir = f.At("d/given"); len(f.list().Snaps) != 0 {
		t.Errorf("%+v", f.list())
	}
	ask(f, f.k.Diff, wire.SnapDiffArgs{From: 1}).want(status.NotFound)
}

func TestDiffOfDeepTree(t *testing.T) {
	f := newFixture(t)
	f.create("a").want(nil)
	dir := f.dir
	deepen := func(n int) {
		for range n {
			dir = f.Apply(&state.Make{Parent: dir, Name: "x", What: inode.Dir}).Ino
		}
	}
	deepen(maxDepth)
	if lines, pages := f.diff(); len(lines) != maxDepth || len(slices.Compact(lines)) != maxDepth || pages < 3 {
		t.Fatalf("%d changes in %d pages", len(lines), pages)
	}
	deepen(2)
	o := &outcome[wire.SnapDiff]{reply: &wire.SnapDiff{}}
	for i := 0; i < 10 && o.err == nil; i++ {
		o = ask(f, f.k.Diff, wire.SnapDiffArgs{From: 1, Cursor: o.reply.Cursor})
		f.Run()
	}
	o.want(status.Invalid)
}

func FuzzCursor(f *testing.F) {
	for dir := range byte(16) {
		f.Add([]byte{0, dir, dir % 3 * 50})
	}
	f.Add([]byte{0, 0xff, 0xff, 0xff, 0x7f, 1})
	f.Add([]byte{0x80})
	f.Fuzz(func(t *testing.T, cursor []byte) {
		f := newFixture(t)
		f.create("a").want(nil)
		f.Create("secret", 0, 0)
		f.unlink("d/f")
		o := ask(f, f.k.Diff, wire.SnapDiffArgs{From: 1, Cursor: cursor})
		if f.Run(); o.err == wait.ErrWaiting || strings.Contains(fmt.Sprint(o.reply), "secret") {
			t.Fatal(o.reply, o.err)
		}
	})
}
