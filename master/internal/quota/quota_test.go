package quota

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// fixture is a Manager and its host, with the directories d and other.
type fixture struct {
	*pipelinetest.Host
	m        *Manager
	d, other inode.Ino
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{Host: pipelinetest.New(t)}
	f.m, f.d, f.other = New(f, f.State), f.Mkdir("d"), f.Mkdir("other")
	return f
}

func (f *fixture) Writable() []inode.Ino {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.Caps)), func(i inode.Ino) bool { return f.Caps[i]&inode.W == 0 })
}

func (f *fixture) MountRoots() []inode.Ino { return []inode.Ino{inode.Root} }

func (f *fixture) OwnerName(of state.QuotaOf) string {
	return map[state.QuotaOf]string{{Kind: state.UserQuota, ID: 7}: "anna"}[of]
}

func (f *fixture) user(uid uint32) *access.Caller {
	return &access.Caller{Tree: f.State, Actor: access.Actor{Cred: inode.Cred{Uid: uid, Gid: uid}}}
}

// outcome is how something asynchronous has ended. It is wait.ErrWaiting until then.
type outcome struct{ err error }

func (f *fixture) want(o *outcome, err error) {
	f.T.Helper()
	if f.Run(); !errors.Is(o.err, err) {
		f.T.Fatalf("got %v, want %v", o.err, err)
	}
}

func (f *fixture) set(who *access.Caller, args *wire.QuotaArgs) *outcome {
	o := &outcome{wait.ErrWaiting}
	f.m.Set(who, "me", args, func(_ *wire.QuotaInfo, err error) { o.err = err })
	return o
}

func hard(dir inode.Ino, what string, limit uint64) *wire.QuotaArgs {
	return &wire.QuotaArgs{Of: wire.QuotaOfDir, Ino: uint64(dir), Hard: map[string]*uint64{what: &limit}}
}

// limit gives d a hard limit.
func (f *fixture) limit(what string, limit uint64) {
	f.T.Helper()
	f.want(f.set(f.user(0), hard(f.d, what, limit)), nil)
}

// submit starts a change that logs op if reserve lets it.
func (f *fixture) submit(op state.Op, reserve func(pipeline.Pending) error) *outcome {
	o := &outcome{wait.ErrWaiting}
	f.Submit(&pipeline.Change{
		Op:   func(c pipeline.Pending) (state.Op, error) { return op, reserve(c) },
		Done: func(res state.Result) { o.err = pipeline.Err(&res, nil) },
		Fail: func(err error) { o.err = err },
	})
	return o
}

func (f *fixture) create(name string) *outcome {
	return f.submit(&state.Make{Parent: f.d, Name: name, What: inode.File}, func(c pipeline.Pending) error {
		return f.m.ReserveMake(c, &wire.Make{Parent: f.d, Name: name})
	})
}

func (f *fixture) grant(session, inodes uint64) (*wire.BorrowReply, error) {
	return f.m.Grant(session, &wire.Borrow{Ino: f.d, Need: inode.Usage{inode.UsedInodes: inodes}})
}

func TestReservationsOfChangesInFlight(t *testing.T) {
	f := newFixture(t)
	f.limit("inodes", 2)
	a, b, c := f.create("a"), f.create("b"), f.create("c")
	f.want(a, nil)
	f.want(b, nil)
	f.want(c, wait.ErrWaiting)
	f.m.Tick()
	f.want(c, status.QuotaExceeded)
	if !strings.HasPrefix(c.err.Error(), "inodes of /d") || len(f.m.promised) != 0 {
		t.Fatalf("refused with %q, and %v is still reserved", c.err, f.m.promised)
	}
	if err := f.m.ReserveMake(nil, &wire.Make{Parent: f.d, Name: "async", Early: wire.Early{Time: 1}}); err != nil {
		t.Fatalf("an operation that its mount has acknowledged: %v", err)
	}
}

func TestFailedChangeReleasesItsReservation(t *testing.T) {
	f := newFixture(t)
	f.limit("inodes", 1)
	f.LogErr = status.NotLeader
	f.want(f.create("a"), status.NotLeader)
	f.LogErr = nil
	f.want(f.create("a"), nil)
}

func TestGrants(t *testing.T) {
	f := newFixture(t)
	f.limit("inodes", 81)
	r, err := f.grant(1, 1)
	if err != nil || r.Dir != f.d || r.Room[inode.UsedInodes] != 80/grantPart || r.Room[inode.UsedSize] != wire.NoLimit {
		t.Fatalf("granted %+v, %v", r, err)
	}
	for need, want := range map[uint64]error{71: status.Busy, 82: status.QuotaExceeded} {
		if _, err := f.grant(2, need); !errors.Is(err, want) {
			t.Errorf("%d beside a grant of 11: %v, want %v", need, err, want)
		}
	}
	if _, err := f.grant(1, 81); err != nil {
		t.Fatalf("a grant does not replace the last one of its session: %v", err)
	}
	if _, err := f.grant(1, 0); err != nil || len(f.m.promised) != 0 {
		t.Fatalf("after the grant was returned: %v, %v", f.m.promised, err)
	}
}

func TestChangeWaitsForGrant(t *testing.T) {
	f := newFixture(t)
	f.limit("inodes", 1)
	if _, err := f.grant(1, 1); err != nil {
		t.Fatal(err)
	}
	first := f.create("a")
	f.Advance(grantWait)
	second := f.create("b")
	f.m.Tick()
	f.want(first, wait.ErrWaiting)
	f.Advance(time.Millisecond)
	f.m.Tick()
	f.want(first, status.QuotaExceeded)
	f.m.EndSession(1)
	f.m.Tick()
	f.want(second, nil)
}

func TestOrphanStaysInQuota(t *testing.T) {
	f := newFixture(t)
	f.limit("length", 100)
	file := []inode.Ino{f.Create("d/f", 0, 100)}
	apply := func(op state.Op, touched []inode.Ino) {
		f.m.BeforeApply(touched)
		res := f.Apply(op)
		f.m.AfterApply(touched, wire.ExactQuotas, op, &res)
	}
	used := func() (inodes, length uint64) {
		info, err := f.m.Get(f.user(0), hard(f.d, "length", 0))
		if err != nil {
			t.Fatal(err)
		}
		return info.Used["inodes"], info.Used["length"]
	}
	apply(&state.Remove{Parent: f.d, Name: "f", Hold: []uint64{pipelinetest.Session}}, file)
	if inodes, length := used(); inodes != 0 || length != 100 || f.m.attr(file[0]).Flags&inode.HasQuota == 0 {
		t.Fatalf("%d inodes and %d bytes in use; the orphan is %+v", inodes, length, f.m.attr(file[0]))
	}
	if err := f.m.CheckNewChunk(0, file[0]); !errors.Is(err, status.QuotaExceeded) {
		t.Fatalf("a mount without grants writes to the orphan: %v", err)
	}
	apply(&state.ReleaseHold{Inos: file}, nil)
	if _, length := used(); length != 0 {
		t.Fatalf("%d bytes in use after the last close", length)
	}
}

func TestRenameNeedsRoomOnlyInNewQuotas(t *testing.T) {
	f := newFixture(t)
	sub := f.Mkdir("d/sub")
	f.Create("d/f", 0, 10)
	f.Create("other/g", 0, 1)
	f.limit("length", 10)
	rename := func(from inode.Ino, name string) *outcome {
		op := &state.Rename{Parent: from, Name: name, NewParent: sub, NewName: name}
		return f.submit(op, func(c pipeline.Pending) error {
			return f.m.ReserveRename(c, &wire.Rename{Parent: from, Name: name, NewParent: sub, NewName: name})
		})
	}
	f.want(rename(f.d, "f"), nil)
	f.want(rename(f.other, "g"), status.QuotaExceeded)
}

func TestNewQuotaIsAnsweredAfterRevocations(t *testing.T) {
	f := newFixture(t)
	f.Caps = map[inode.Ino]inode.Rights{inode.Root: inode.R, f.d: inode.R | inode.W, f.other: inode.W}
	f.Stalled = true
	o := f.set(f.user(0), hard(f.d, "inodes", 1))
	f.want(o, wait.ErrWaiting)
	f.Stalled = false
	f.want(o, nil)
	if want := map[inode.Ino]inode.Rights{inode.Root: 0, f.d: inode.R, f.other: inode.W}; !maps.Equal(f.Caps, want) {
		t.Fatalf("the mount holds %v, want %v", f.Caps, want)
	}
	if f.m.Ungrantable(0, f.d) != inode.W || f.m.Ungrantable(wire.Quotas, f.d) != 0 || f.m.Ungrantable(0, f.other) != 0 {
		t.Fatal("W must be withheld from mounts without grants below a quota, and only there")
	}
}

func TestSetRefuses(t *testing.T) {
	f := newFixture(t)
	f.want(f.set(f.user(7), hard(f.d, "inodes", 1)), status.Perm)
	f.want(f.set(f.user(0), hard(f.d, "colour", 1)), status.Invalid)
	f.want(f.set(f.user(0), hard(f.Create("f", 0, 0), "inodes", 1)), status.NotDir)
	if len(f.Logged) != 0 {
		t.Fatalf("logged %v", f.Logged)
	}
}

func TestSoftLimitBecomesHard(t *testing.T) {
	f := newFixture(t)
	args := hard(f.d, "inodes", 1)
	args.Soft, args.Hard, args.Grace = args.Hard, nil, new(uint32(60))
	f.want(f.set(f.user(0), args), nil)
	f.want(f.create("a"), nil)
	f.want(f.create("b"), nil)
	f.m.Tick()
	f.want(f.create("c"), nil)
	f.Advance(61 * time.Second)
	f.want(f.create("d"), status.QuotaExceeded)
}

func TestReports(t *testing.T) {
	f := newFixture(t)
	f.Create("d/f", 7, 95)
	f.limit("length", 1000)
	args := hard(0, "length", 100)
	args.Of, args.ID = wire.QuotaOfUser, 7
	f.want(f.set(f.user(0), args), nil)

	if _, err := f.m.Get(f.user(8), args); !errors.Is(err, status.Perm) {
		t.Errorf("the quota of another user: %v", err)
	}
	fullest, problems := f.m.Status()
	if fullest.Total != 2 || fullest.Worst[0].Name != "anna" || fullest.Worst[1].Path != "/d" {
		t.Errorf("the fullest are %+v", fullest)
	}
	if len(problems) != 1 || f.m.Troubled() != 1 || !strings.Contains(problems[0], "user anna is nearly used up") {
		t.Errorf("the problems are %q", problems)
	}
	if list := f.m.List(f.user(0), &wire.QuotaListArgs{User: new(uint32(7))}).Quotas; len(list) != 1 || list[0].ID != 7 {
		t.Errorf("user 7 gets %+v", list)
	}
	r := f.m.StatDir(f.d, &wire.StatFSReply{Total: 5000, Free: 500})
	if r.Total != 1000 || r.Free != 905 || r.Avail != 500 {
		t.Errorf("the directory has %+v", r)
	}
}

func TestChangesAreEvents(t *testing.T) {
	f := newFixture(t)
	f.limit("inodes", 5)
	f.limit("inodes", 5)
	lift := hard(f.d, "inodes", 0)
	lift.Hard["inodes"] = nil
	f.want(f.set(f.user(0), lift), nil)
	want := []wire.Event{
		{Kind: wire.EventQuotaChanged, Subject: "/d", Text: "inodes 5; before: no limits", By: "me"},
		{Kind: wire.EventQuotaChanged, Subject: "/d", Text: "no limits; before: inodes 5", By: "me"},
	}
	if !slices.Equal(f.Events, want) {
		t.Errorf("%+v", f.Events)
	}
}

// A tenant does not get around its quota by an old version of the mount.
func TestOldConfinedMountMeetsTheHardStop(t *testing.T) {
	f := newFixture(t)
	f.Apply(&state.SetQuota{
		Of: state.QuotaOf{Kind: state.DirQuota, ID: uint64(f.d)}, Limits: state.HardLimit(inode.UsedInodes),
		Hard: inode.Usage{inode.UsedInodes: 3},
	})
	ino := f.Apply(&state.Make{Parent: f.d, Name: "f", What: inode.File}).Ino
	for i, want := range []error{nil, nil, nil, status.QuotaExceeded} {
		req := &wire.SetXattr{Ino: ino, Name: fmt.Sprint("user.", i), Value: make([]byte, oldAsyncXattr)}
		if err := f.m.ReserveXattr(nil, Mount{Confined: true}, req); !errors.Is(err, want) {
			t.Fatalf("attribute %d: %v, want %v", i, err, want)
		}
		f.Apply(&state.SetXattr{Ino: ino, Name: req.Name, Value: req.Value})
	}
}
