package clone

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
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

// fixture is a Manager, its host and its quotas, with the files src/f and outside.
type fixture struct {
	*pipelinetest.Host
	m             *Manager
	file, outside inode.Ino

	log       func(state.Op, func(state.Result, error))
	grace     bool
	quotaErr  error
	forgotten []inode.Ino
	open      map[inode.Ino][]uint64
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{Host: pipelinetest.New(t)}
	f.log = f.Host.Log
	f.Mkdir("src")
	f.file, f.outside = f.Create("src/f", 0, 10), f.Create("outside", 0, 0)
	f.lead()
	return f
}

func (f *fixture) lead() {
	f.m = New(f, f.State, barrier.NewSet(f, f.State), f, slog.New(slog.DiscardHandler))
}

func (f *fixture) Log(op state.Op, done func(state.Result, error)) { f.log(op, done) }

func (f *fixture) TurnTime() time.Duration       { return stepTime }
func (f *fixture) InGrace() bool                 { return f.grace }
func (f *fixture) StartImage()                   {}
func (f *fixture) OpenIn(ino inode.Ino) []uint64 { return f.open[ino] }
func (f *fixture) Forget(ino inode.Ino)          { f.forgotten = append(f.forgotten, ino) }
func (f *fixture) TrashChanged(*state.Result)    {}

func (f *fixture) Reserve(pipeline.Pending, state.QuotaOf, inode.Usage) error   { return f.quotaErr }
func (f *fixture) ReserveGrowth(pipeline.Pending, inode.Ino, inode.Usage) error { return f.quotaErr }

// outcome is the answer to a request. err is wait.ErrWaiting until that has come.
type outcome[Reply any] struct {
	f     *fixture
	reply *Reply
	err   error
}

func expect[Reply any](f *fixture) *outcome[Reply] {
	return &outcome[Reply]{f: f, err: wait.ErrWaiting}
}

func (o *outcome[Reply]) answer(reply *Reply, err error) { o.reply, o.err = reply, err }

func (o *outcome[Reply]) want(err error) *Reply {
	o.f.T.Helper()
	if o.f.Run(); !errors.Is(o.err, err) {
		o.f.T.Fatalf("got %v, want %v", o.err, err)
	}
	return o.reply
}

func (f *fixture) take(name string) *outcome[wire.CopyReply] {
	o := expect[wire.CopyReply](f)
	args := &wire.CopyArgs{Source: uint64(f.At("src")), Parent: uint64(inode.Root), Name: name, Time: 42}
	f.m.Take(args, pipeline.Request{}, allowed, o.answer)
	return o
}

func (f *fixture) stepUntil(what string, ok func() bool) {
	f.T.Helper()
	for !ok() {
		if !f.Step() {
			f.T.Fatalf("never happened: %s", what)
		}
	}
}

func (f *fixture) copying() bool {
	_, copying := f.State.Copying()
	return copying
}

// stallBehindBarrier gives the mount W on the file just before the barrier, and has it answer no revocation.
func (f *fixture) stallBehindBarrier() {
	f.T.Helper()
	f.stepUntil("the barrier is raised", func() bool { return f.m.barriers.Behind(f.file) })
	f.Caps[f.file], f.Stalled = inode.W, true
}

func TestBarrier(t *testing.T) {
	f := newFixture(t)
	f.Caps[f.file], f.Caps[f.outside], f.Stalled = inode.W, inode.W, true
	o := f.take("copy")
	if o.want(wait.ErrWaiting); f.m.barriers.Behind(f.file) {
		t.Fatal("the first round has a barrier")
	}
	f.Stalled = false
	f.stallBehindBarrier()
	o.want(wait.ErrWaiting)
	src := f.At("src")
	if f.m.barriers.Behind(f.outside) || !f.m.barriers.MadeBehind(&wire.Make{Parent: src}) ||
		f.m.barriers.MadeBehind(&wire.Make{Parent: src, Early: wire.Early{Time: 1}}) || len(f.Logged) > 0 {
		t.Fatalf("the barrier is up: %v, and %v was logged", f.m.barriers.Behind(f.file), f.Logged)
	}
	woken := false
	f.Waits().Until(wait.For(wait.SnapshotTaken), func() { woken = true })
	f.Stalled = false
	if r := o.want(nil); inode.Ino(r.Ino) != f.At("copy") || f.At("copy/f") == 0 {
		t.Fatalf("the answer is %+v", r)
	}
	if !woken || f.m.barriers.Behind(f.file) || f.Caps[f.file] != 0 || f.Caps[f.outside] != inode.W {
		t.Fatalf("woken: %v; the barrier is up: %v; the mount holds %v", woken, f.m.barriers.Behind(f.file), f.Caps)
	}
}

// Memory ends after each step of a copy in turn. The copy is then either complete, or gone.
func TestCopyEndsWithTheMemory(t *testing.T) {
	for steps, made := 0, false; !made; steps++ {
		f := newFixture(t)
		for i := range 6 * minStep {
			f.Create(fmt.Sprint("src/", i), 0, 0)
		}
		before, o := f.State.Totals().Inodes, f.take("copy")
		for range steps {
			f.Step()
		}
		f.NoMemory = status.NoSpace
		f.Run()
		if made = o.err == nil; made && steps < 3 || f.copying() {
			t.Fatalf("after %d steps: %v; still copying: %v", steps, o.err, f.copying())
		}
		if !made && (!errors.Is(o.err, status.NoSpace) || f.State.Totals().Inodes != before) {
			t.Fatalf("after %d steps: %v, with %d inodes in place of %d", steps, o.err, f.State.Totals().Inodes, before)
		}
		f.NoMemory = nil
		f.take("next").want(nil)
	}
}

func TestBarrierIsLiftedForSlowMount(t *testing.T) {
	f := newFixture(t)
	o := f.take("copy")
	f.stallBehindBarrier()
	if f.Advance(barrier.Stretch); f.m.barriers.Behind(f.file) {
		t.Fatal("writers still wait")
	}
	f.Advance(barrier.Limit)
	f.Stalled = false
	o.want(status.Busy)
	f.take("next").want(nil)
}

// A write between the entry's proposal and its commit would be missing in the copy.
func TestBarrierStaysForSlowChangelog(t *testing.T) {
	f := newFixture(t)
	var commit func()
	f.log = func(op state.Op, done func(state.Result, error)) { commit = func() { f.Host.Log(op, done) } }
	o := f.take("copy")
	o.want(wait.ErrWaiting)
	if f.Advance(barrier.Stretch); commit == nil || !f.m.barriers.Behind(f.file) {
		t.Fatalf("proposed: %v; the barrier is up: %v", commit != nil, f.m.barriers.Behind(f.file))
	}
	f.log = f.Host.Log
	commit()
	if o.want(nil); f.m.barriers.Behind(f.file) {
		t.Fatal("writers still wait")
	}
}

func TestLeaseDelaysSnapshot(t *testing.T) {
	f := newFixture(t)
	ino := f.Apply(&state.Make{Parent: f.At("src"), Name: "g", What: inode.File, Lease: true}).Ino
	o := f.take("copy")
	if o.want(wait.ErrWaiting); f.m.barriers.Behind(ino) {
		t.Fatal("the barrier is up")
	}
	f.Finish(ino, 1)
	f.Advance(barrier.Pause)
	o.want(nil)
}

func TestNewLeaderContinues(t *testing.T) {
	f := newFixture(t)
	for i := range 10 * minStep {
		f.Create(fmt.Sprint("src/", i), 0, 0)
	}
	lost := f.take("copy")
	f.stepUntil("the copy begins", f.copying)
	f.m.Close()
	f.Depose()
	lost.want(wait.ErrWaiting)

	f.grace = true
	f.lead()
	f.m.Resume()
	again := f.take("copy")
	if again.want(wait.ErrWaiting); f.At("copy") != 0 {
		t.Fatal("the copy was linked during the grace period")
	}
	f.grace = false
	f.m.Resume()
	ino, logged := again.want(nil).Ino, len(f.Logged)
	if f.take("copy").want(nil).Ino != ino || len(f.Logged) != logged || f.At("copy/1279") == 0 {
		t.Fatalf("a repeated request has logged %v", f.Logged[logged:])
	}
}

func TestCopyBeyondQuotaIsDiscarded(t *testing.T) {
	f := newFixture(t)
	f.Apply(&state.SetQuota{Of: state.QuotaOf{Kind: state.UserQuota}, Limits: state.HardLimit(inode.UsedInodes)})
	inodes := f.State.Totals().Inodes
	f.quotaErr = status.QuotaExceeded
	first, second := f.take("a"), f.take("b")
	first.want(status.QuotaExceeded)
	second.want(status.QuotaExceeded)
	if got := f.State.Totals().Inodes; got != inodes || f.copying() {
		t.Fatalf("%d inodes, want %d", got, inodes)
	}
}

func TestPacer(t *testing.T) {
	var p pacer
	for range 20 {
		p.observe(time.Duration(p.size())*time.Microsecond, p.size())
	}
	if p.size() != 3000 {
		t.Fatalf("%d items of 1 µs in a step", p.size())
	}
	if p.observe(time.Second, p.size()); p.size() < 2800 {
		t.Fatalf("%d items after one slow turn", p.size())
	}
}

func TestRemove(t *testing.T) {
	f := newFixture(t)
	remove := func(name string, part bool) *outcome[wire.DropReply] {
		o := expect[wire.DropReply](f)
		args := &wire.DropArgs{Parent: uint64(inode.Root), Name: name, Part: part}
		f.m.Remove(&access.Caller{Tree: f.State}, args, pipeline.Request{}, o.answer)
		return o
	}
	f.take("whole").want(nil)
	f.take("changed").want(nil)
	f.Create("changed/new", 0, 0)
	file := f.At("whole/f")
	if r := remove("whole", false).want(nil); r.Removed != 2 || f.At("whole") != 0 || !slices.Contains(f.forgotten, file) {
		t.Fatalf("%+v; forgotten are %v", r, f.forgotten)
	}
	if remove("changed", false).want(status.Perm); f.At("changed/f") == 0 {
		t.Fatal("a refused removal has removed a file")
	}
	if r := remove("changed", true).want(nil); r.Removed != 1 || r.Left != 2 || f.At("changed/new") == 0 {
		t.Fatalf("of a changed snapshot: %+v", r)
	}
	remove("none", false).want(status.NotFound)
}

func TestShare(t *testing.T) {
	f := newFixture(t)
	share := func(uid uint32, args wire.ShareArgs) *outcome[wire.ShareReply] {
		o := expect[wire.ShareReply](f)
		args.From, args.To = uint64(f.file), uint64(f.outside)
		who := &access.Caller{Tree: f.State, Actor: access.Actor{Cred: inode.Cred{Uid: uid, Gid: uid}}}
		f.m.Share(&ShareRequest{
			Check: allowed,
			Args:  &args, Answer: o.answer,
			Caller:        func() *access.Caller { return who },
			AwaitRecovery: func(pipeline.Pending, inode.Ino) error { return nil },
		})
		return o
	}
	for _, want := range []uint64{10, chunk.Size + 10} {
		if r := share(0, wire.ShareArgs{}).want(nil); r.Size != want {
			t.Fatalf("%d bytes after an append, want %d", r.Size, want)
		}
	}
	share(7, wire.ShareArgs{}).want(status.Access)
	share(0, wire.ShareArgs{At: new(int64(0))}).want(status.Invalid)
	f.quotaErr = status.QuotaExceeded
	share(0, wire.ShareArgs{}).want(status.QuotaExceeded)
}

func allowed() error { return nil }

func TestLargeMerge(t *testing.T) {
	const files = 17_000
	f, stamp := newFixture(t), int64(100)
	for i := range files {
		f.Create(fmt.Sprint("src/", i), 0, 0)
	}
	last := fmt.Sprint("dst/", files-1)
	f.Apply(&state.SetQuota{Of: state.QuotaOf{Kind: state.DirQuota, ID: uint64(f.Mkdir("dst"))}, Limits: state.HardLimit(inode.UsedInodes)})
	inTheWay := f.Create(last, 0, 1)
	merge := func(replace bool) *outcome[wire.CopyReply] {
		o := expect[wire.CopyReply](f)
		f.m.Take(&wire.CopyArgs{Source: uint64(f.At("src")), Parent: uint64(f.At("dst")), Name: ".", Time: stamp, Replace: replace}, pipeline.Request{}, allowed, o.answer)
		return o
	}
	merge(false).want(status.Exists)
	f.Lacks = wire.Release5
	merge(true).want(status.Invalid)
	f.Lacks, f.quotaErr = 0, status.QuotaExceeded
	if merge(true).want(status.QuotaExceeded); f.At("dst/0") != 0 {
		t.Fatal("a refused merge has changed its destination")
	}

	f.quotaErr, f.Caps[inTheWay] = nil, inode.R
	merge(true)
	f.stepUntil("the first names have landed", func() bool { return f.At("dst/0") != 0 })
	f.m.Close()
	f.Depose()
	f.lead()
	f.m.Resume()
	if merge(true).want(nil); f.At(last) == inTheWay || f.Caps[inTheWay] != 0 || f.State.UseOf(f.At("dst")) != f.State.UseOf(f.At("src")) {
		t.Fatalf("after a failover the destination has %v", f.State.UseOf(f.At("dst")))
	}

	changed, same := f.At("dst/0"), f.At(last)
	f.Apply(&state.SetAttr{Ino: changed, Valid: inode.SetSize, Size: 1})
	f.Caps[same] = inode.W
	o := merge(true)
	if f.stepUntil("it is replaced", func() bool { return f.At("dst/0") != changed }); f.copying() {
		t.Error("a small difference has landed in steps")
	}
	if o.want(nil); f.At(last) != same || f.Caps[same] != 0 {
		t.Errorf("an unchanged file was replaced, or compared under %v", f.Caps[same])
	}
}

func TestDroppedMergeAsksWhoHasItsFilesOpen(t *testing.T) {
	f := newFixture(t)
	for i := range 17_000 {
		f.Create(fmt.Sprint("src/", i), 0, 0)
	}
	f.Apply(&state.Link{Ino: f.file, Parent: f.At("src"), Name: "link"})
	dst, o := f.Mkdir("dst"), expect[wire.CopyReply](f)
	f.m.Take(&wire.CopyArgs{Source: uint64(f.At("src")), Parent: uint64(dst), Name: ".", Time: 42, Links: true}, pipeline.Request{}, allowed, o.answer)
	f.stepUntil("the first link has landed", func() bool { return f.At("dst/f") != 0 })
	file := f.At("dst/f")
	f.Apply(&state.Remove{Parent: dst, Name: "f"})
	f.Mkdir("dst/link")
	f.Caps[file], f.Stalled = inode.R, true
	o.want(status.Perm)
	f.open, f.Stalled = map[inode.Ino][]uint64{file: {pipelinetest.Session}}, false // the mount says so in its answer
	if f.Run(); f.copying() || len(f.State.Holds(file)) != 1 || slices.Contains(f.forgotten, file) {
		t.Errorf("still copying: %v; the file is held by %v", f.copying(), f.State.Holds(file))
	}
}

// A leader that links a copy before its tool has asked again leaves the answer for the next one.
func TestUnheardCopyIsDecided(t *testing.T) {
	f := newFixture(t)
	f.Apply(&state.SetAttr{Ino: f.file, Valid: inode.SetMode, Mode: 0o600})
	once := pipeline.Request{Session: pipelinetest.Session, Seq: 1, Resumable: true}
	args := &wire.CopyArgs{Asker: wire.Asker{Uid: 7}, Source: uint64(f.At("src")), Parent: uint64(f.Mkdir("to")), Name: ".", Time: 42}
	f.m.Take(args, once, allowed, nil)
	f.stepUntil("it copies", f.copying)
	for range 2 {
		f.Depose()
		f.lead()
		f.m.Resume()
		f.Run()
	}
	o, logged := expect[wire.CopyReply](f), len(f.Logged)
	if f.m.Take(args, once, allowed, o.answer); o.want(nil).LeftOut != 1 || len(f.Logged) != logged {
		t.Errorf("%+v, after %v", o.reply, f.Logged[logged:])
	}
}
