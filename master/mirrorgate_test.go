package master

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// mirrorOwn makes a mirror of /own, which a new session claims.
func (x *twoSides) mirrorOwn(t *testing.T) state.Attempt {
	t.Helper()
	onLoop(x.m, func(l *loop) { l.trash.Enabled() })
	x.logged(t, &state.UpgradeSnaps{})
	x.logged(t, &state.SetMirror{Own: state.CreateSnap{Root: x.own.dir, Name: "own"}})
	a := state.Attempt{Root: x.own.dir, Number: 1}
	x.logged(t, &state.ClaimMirror{Attempt: a, Session: newMount(t, x.m).session.Session})
	return a
}

func (x *twoSides) wantUnchangedMirror(t *testing.T, after wire.Message) {
	t.Helper()
	if x.logged(t, &state.Nop{}); !ofLoop(x.m, func(l *loop) bool {
		return state.MirrorsOf(l.st).Equals(x.own.dir, 1) && len((quotaHost{host{l}}).Writable()) == 0
	}) {
		t.Fatalf("%s %+v has changed the mirror, or got W", nameOf(after), after)
	}
}

func TestNoRowChangesAMirror(t *testing.T) {
	x := newTwoSides(t, nil)
	x.keyed.must(&wire.Remove{Parent: x.own.dir, Name: "removed", Ino: x.keyed.mkfile(x.own.dir, "removed").Ino}, nil)
	x.keyed.must(&wire.Link{Ino: x.own.file, Parent: inode.Root, Name: "outside"}, nil)
	x.mirrorOwn(t)
	tenant := newHolder(t, x.m, "/", wire.CredentialArgs{}).mount(x.m)
	all := wire.GoalArgs{Ino: uint64(inode.Root), Recursive: true}
	setTrash := asking(wire.AskSet, wire.TreeArgs{GoalArgs: all, Trash: new(uint32(5))})
	for _, req := range append(aimedAt(x.own, x.secret),
		&wire.WasRead{Strict: true, Inodes: []wire.ReadAt{{Ino: x.own.file, Time: time.Now().UnixNano()}}},
		&wire.Commit{Files: []wire.CommitFile{{Ino: x.own.file, Size: 5}}},
		asking(wire.AskSetFlags, wire.TreeArgs{GoalArgs: all, Flags: &wire.FlagChange{Set: inode.NoAttrCache}}),
		asking(wire.AskCopyTree, wire.CopyArgs{Source: uint64(x.secret.dir), Parent: all.Ino, Name: "own", Replace: true, Time: 3}),
	) {
		_ = x.keyed.call(req, nil)
		x.wantUnchangedMirror(t, req)
	}
	tenant.must(setTrash, nil)
	x.wantUnchangedMirror(t, setTrash)
	if x.keyed.must(setTrash, nil); x.keyed.getattr(x.own.dir).Attr.Trash != 5 {
		t.Error("the administrator cannot set the trash time")
	}
	x.keyed.must(&wire.Remove{Parent: inode.Root, Name: "outside", Ino: x.own.file}, nil)
	x.keyed.must(asking(wire.AskSnapCreate, wire.SnapCreateArgs{SnapArgs: wire.SnapArgs{Ino: all.Ino}, Name: "above"}), nil)
}

func TestNoChangeFollowsTheClosingOfAMirror(t *testing.T) {
	x := newTwoSides(t, nil)
	onLoop(x.m, func(l *loop) {
		l.log1(&state.SetMirror{Own: state.CreateSnap{Root: x.own.dir, Name: "own"}}, nil)
		if req := (&wire.SetAttr{Ino: x.own.file}); l.mirrorGate.check(&request{m: req, row: rowOf(req)}) != state.ErrInMirror {
			t.Error("a change can be logged behind it")
		}
	})
}

func TestNothingPartialIsShown(t *testing.T) {
	x := newTwoSides(t, nil)
	mt, root := x.keyed, x.own.dir
	below, was := mt.mkdir(root, "below").Ino, mt.getattr(root).Attr
	a := x.mirrorOwn(t)
	x.logged(t, &state.BeginReceipt{Attempt: a, Receipt: state.Receipt{From: 1, Holding: "h"}})
	x.logged(t, &state.Receive{Attempt: a, Records: []delta.Record{
		{Op: delta.Make, ID: 1, Name: "new", Kind: inode.File}, {Op: delta.Set}, {Op: delta.Xattr, Name: "user.new"},
	}})
	if now := mt.getattr(root).Attr; mt.lookup(root, "new").Found || now.Mode != was.Mode || now.Size != was.Size {
		t.Errorf("the root shows the receipt: %+v", now)
	}
	mt.fails(&wire.GetXattr{Ino: root, Name: "user.new"}, status.NoAttr)
	old := dialMountWithout(t, x.m, wire.ReadOnlySnapshots|wire.Mirrors)
	old.must(&wire.SessionOpen{}, &old.session)
	old.fails(&wire.ReadDir{Ino: root}, status.Access)
	dialMount(t, x.m).fails(&wire.SessionOpen{Path: "/own/below"}, status.Invalid)
	newHolder(t, x.m, "/own/below", wire.CredentialArgs{}).dial(x.m).fails(&wire.SessionOpen{}, status.Invalid)

	x.logged(t, &state.SweepMirror{Attempt: a, Most: 100}) // the receipt is given up, and its part stays
	clone := wire.CopyArgs{Source: uint64(root), Parent: uint64(x.secret.dir), Name: "clone", Time: 1}
	mt.fails(asking(wire.AskSnapDiff, wire.SnapDiffArgs{SnapArgs: wire.SnapArgs{Ino: uint64(root)}, From: 1}), status.Busy)
	if mt.must(asking(wire.AskCopyTree, clone), nil); mt.lookup(x.secret.dir, "clone").Attr.Size != was.Size {
		t.Error("a clone of the mirror is not one of its newest snapshot")
	}
	x.logged(t, &state.BeginReceipt{Attempt: a, Receipt: state.Receipt{To: 1, Holding: "h"}})
	mt.wantSnapDir(root, 1)
	for _, req := range slices.Concat(aimedAt(side{"", below, x.own.file, x.own.link}, x.secret), aimedAt(x.own.in(2), x.secret)) {
		if mt.call(req, nil) == nil && req.Kind() != wire.KindStatDir && req.Kind() != wire.KindBorrow {
			t.Errorf("%s %+v is answered", nameOf(req), req)
		}
	}

	kill(x.m)
	back, err := mt.again(startMaster(t, x.m.cfg), wire.Held{Ino: root, Rights: inode.R | inode.D}, wire.Held{Ino: below, Rights: inode.D})
	if err != nil || slices.ContainsFunc(back.session.Kept, func(h wire.Held) bool { return h.Rights != 0 }) {
		t.Errorf("a new leader believes in what the old one may not have revoked: %v", err)
	}
}

func TestMirrorGaugesComeAndGo(t *testing.T) {
	g := gaugeSet{set: metrics.NewSet()}
	g.showMirrors([]wire.Mirror{{Path: "/\xff", Age: 7}}, nil, time.Now())
	var text strings.Builder
	if g.set.WritePrometheus(&text); !strings.Contains(text.String(), `mirror_age_seconds{path="\"/\\xff\""} 7`) {
		t.Error(text.String())
	}
	if g.showMirrors(nil, nil, time.Now()); len(g.set.ListMetricNames()) > 0 {
		t.Errorf("left: %v", g.set.ListMetricNames())
	}
}

func TestNoReceiptWithoutSpace(t *testing.T) {
	x := newTwoSides(t, nil)
	onLoop(x.m, func(l *loop) {
		var h mirrorHost
		h.l = l
		for range 3 { // the next poll finds space again
			l.published.checks.Trouble(checks.Space, "little is left")
			if status.CodeOf(h.checkResources()) == status.Busy {
				return
			}
		}
		t.Error("records are taken")
	})
}

// By this flag a mount leaves the creation of a file without a name to the master, which refuses it.
func TestRootOfAMirrorIsMarked(t *testing.T) {
	x := newTwoSides(t, nil)
	x.mirrorOwn(t)
	if own, other := x.keyed.getattr(x.own.dir).Attr, x.keyed.getattr(x.secret.dir).Attr; own.Flags&^other.Flags&inode.MirrorRoot == 0 {
		t.Errorf("the mirror has the flags %#x, and another directory %#x", own.Flags, other.Flags)
	}
	x.keyed.fails(&wire.Make{Parent: x.own.dir, What: inode.File, Open: true}, status.ReadOnly)
}
