package master

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// narrow has the summary of a mount fitted twice, as after a lease in which it has asked for nothing.
func (mt *mount) narrow(m *Master) (logged state.Summary) {
	for range 2 {
		onLoop(m, func(l *loop) { l.narrowSummary(l.sessions[mt.session.Session], false) })
		mt.must(&wire.Ping{}, nil) // its answer waits for the entry
	}
	onLoop(m, func(l *loop) { logged = state.SummaryOf(l.st, mt.session.Session) })
	return logged
}

// TestMissingMountHoldsUpItsOwn: a new leader serves all but what a missing mount has cached, made, written or locked,
// before or after its summary was narrowed. The mount keeps all that when it comes.
func TestMissingMountHoldsUpItsOwn(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := startMaster(t, lastingConfig(t, dir))
	lost, b := newMount(t, m), newMount(t, m)
	own := b.mkdir(inode.Root, "own").Ino
	file := map[string]inode.Ino{}
	for _, name := range []string{"read", "read later", "written", "written later", "locked", "locked later", "other"} {
		file[name] = b.mkfile(inode.Root, name).Ino
	}
	lockOf := func(name string) *wire.Lock {
		return &wire.Lock{Ino: file[name], Owner: 1, Flock: true, Type: wire.LockWrite}
	}
	use := func(when string) {
		lost.getattr(file["read"+when])
		lost.acquire(file["written"+when], inode.W)
		lost.must(lockOf("locked"+when), &wire.LockReply{})
	}
	use("")
	lost.narrow(m)
	use(" later")
	var made wire.EntryReply
	lost.must(&wire.Make{Parent: own, Name: "made", What: inode.File, Open: true}, &made)
	kill(m)

	m = startMaster(t, lastingConfig(t, dir))
	b = b.againWithFilter(m)
	b.must(chmodOf(file["other"]), &wire.AttrReply{})
	b.must(lockOf("other"), &wire.LockReply{})
	b.mkfile(inode.Root, "new")
	b.getattr(file["read"])
	open := &wire.SessionOpen{Session: lost.session.Session, Cached: inode.NewFilter(100)}
	open.Held = []wire.Held{{Ino: made.Attr.Ino, Rights: inode.R | inode.W}}
	waiting := map[string]<-chan error{"made": b.start(&wire.GetAttr{Ino: made.Attr.Ino}, &wire.AttrReply{})}
	for _, when := range []string{"", " later"} {
		waiting["read"+when] = b.start(chmodOf(file["read"+when]), &wire.AttrReply{})
		waiting["written"+when] = b.start(&wire.Acquire{Ino: file["written"+when], Rights: inode.R}, &wire.AttrReply{})
		waiting["locked"+when] = b.start(lockOf("locked"+when), &wire.LockReply{})
		open.Cached.Add(file["read"+when])
		open.Held = append(open.Held, wire.Held{Ino: file["written"+when], Rights: inode.R | inode.W})
		open.Locks = append(open.Locks, wire.HeldLock{Ino: file["locked"+when], Owner: 1, Flock: true, Type: wire.LockWrite})
	}
	for name, done := range waiting {
		waits(t, name, done)
	}
	lost = dialMount(t, m)
	if lost.must(open, &lost.session); !slices.Equal(lost.session.Kept, open.Held) || !lost.session.KeptCached || lost.session.LocksLost {
		t.Errorf("the mount keeps %+v", lost.session)
	}
	for name, done := range waiting {
		want := status.OK
		if name[0] == 'l' {
			want = status.NotWaited
		}
		if err := result(t, name, done); status.CodeOf(err) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
	if lost.recalled(file["read"]) != 1 || lost.recalled(file["read later"]) != 1 {
		t.Errorf("revocations: %+v", lost.recalls)
	}
}

// TestGrantWaitsForSummary: when a mount hears of a grant, the changelog has a summary that allows it.
func TestGrantWaitsForSummary(t *testing.T) {
	t.Parallel()
	m := startMaster(t, lastingConfig(t, t.TempDir()))
	a, b := newMount(t, m), newMount(t, m)
	f := b.mkfile(inode.Root, "f").Ino
	a.narrow(m)
	onLoop(m, func(l *loop) { l.batches.inFlight += maxInFlight }) // the journal takes no entry
	done := a.start(&wire.GetAttr{Ino: f}, &wire.AttrReply{})
	waits(t, "the grant", done)
	onLoop(m, func(l *loop) { l.batches.inFlight -= maxInFlight })
	comes(t, "the grant", done)
}

// TestScanCostsFewEntries: after some misses a summary allows every inode, and a missing mount then holds up changes, but
// no reads.
func TestScanCostsFewEntries(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := startMaster(t, lastingConfig(t, dir))
	lost, b := newMount(t, m), newMount(t, m)
	var files []inode.Ino
	for i := range 60 {
		files = append(files, b.mkfile(inode.Root, fmt.Sprint(i)).Ino)
	}
	if u := lost.narrow(m); u.Any != 0 {
		t.Fatalf("the summary of an idle mount: %+v", u)
	}
	before := m.loop.published.applied.Load()
	for _, ino := range files[1:] {
		lost.getattr(ino)
	}
	if n := m.loop.published.applied.Load() - before; n > 25 {
		t.Errorf("%d entries", n)
	}
	kill(m)

	m = startMaster(t, lastingConfig(t, dir))
	b = b.againWithFilter(m)
	b.getattr(files[0])
	waits(t, "chmod", b.start(chmodOf(files[59]), &wire.AttrReply{}))
}

// TestStallsAreNamed: status names a mount for which others have waited three times.
func TestStallsAreNamed(t *testing.T) {
	m := startMaster(t, lastingConfig(t, t.TempDir()))
	slow, b := newMount(t, m), newMount(t, m)
	f := b.mkfile(inode.Root, "f").Ino
	count := func(ahead time.Duration) {
		onLoop(m, func(l *loop) {
			l.now = l.now.Add(ahead)
			l.sessions[slow.session.Session].countDelays(l, 0)
			l.now = l.now.Add(-ahead)
		})
	}
	named := func() bool {
		return slices.ContainsFunc(m.Status().Advice, func(p wire.Problem) bool { return p.Kind == "mount-stalls" })
	}
	for i := 1; i <= delaysNamed; i++ {
		slow.getattr(f)
		slow.keepWriting()
		done := b.start(chmodOf(f), &wire.AttrReply{})
		eventually(t, "R is revoked", func() bool { return slow.recalled(f) == i })
		count(2 * delayLeast)
		slow.letGo()
		comes(t, "chmod", done)
		count(0)
	}
	if !named() {
		t.Error("the mount is not named")
	}
	if count(2 * delayWindow); named() {
		t.Error("it is named for ever")
	}
}

// TestBriefSummary: without room for its filter, the summary of a new mount still ceases to allow writes everywhere.
func TestBriefSummary(t *testing.T) {
	m := startMaster(t, lastingConfig(t, t.TempDir()))
	a := newMount(t, m)
	var logged state.Summary
	onLoop(m, func(l *loop) {
		l.narrowAt, l.sessions[a.session.Session].summary = l.now.Add(time.Hour), summarizing{}
		l.narrowSummaries()
	})
	a.must(&wire.Ping{}, nil)
	if onLoop(m, func(l *loop) { logged = state.SummaryOf(l.st, a.session.Session) }); logged.Any != inode.R|inode.D {
		t.Errorf("the summary is %+v", logged)
	}
	if u := a.narrow(m); u.Any != 0 {
		t.Errorf("with room it is %+v", u)
	}
}

// TestFalsePositiveCostsNothing: what a filter has, but the summary does not allow, is not revoked.
func TestFalsePositiveCostsNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := startMaster(t, lastingConfig(t, dir))
	a, b := newMount(t, m), newMount(t, m)
	cached, other := b.mkfile(inode.Root, "cached").Ino, b.mkfile(inode.Root, "other").Ino
	a.getattr(cached)
	a.narrow(m)
	kill(m)

	m = startMaster(t, lastingConfig(t, dir))
	a, b = a.againWithFilter(m, cached, other), b.againWithFilter(m)
	b.must(chmodOf(cached), &wire.AttrReply{})
	b.must(chmodOf(other), &wire.AttrReply{})
	if a.recalled(cached) != 1 || a.recalled(other) != 0 {
		t.Errorf("revocations: %+v", a.recalls)
	}
}
