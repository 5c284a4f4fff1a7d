package master

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// logged has the master log an op, without a barrier.
func (x *twoSides) logged(t *testing.T, op state.Op) inode.Ino {
	t.Helper()
	done := make(chan state.Result, 1)
	onLoop(x.m, func(l *loop) { l.log1(op, func(res state.Result, _ error) { done <- res }) })
	res := <-done
	if res.Code != status.OK {
		t.Fatalf("%v: %v", op, res.Code)
	}
	return res.Ino
}

func (x *twoSides) snapOf(t *testing.T, root inode.Ino, name string) inode.SnapID {
	t.Helper()
	onLoop(x.m, func(l *loop) { l.trash.Enabled() }) // it logs the upgrade that snapshots need
	x.logged(t, &state.UpgradeSnaps{})
	return x.logged(t, &state.CreateSnap{Root: root, Name: name}).Snap()
}

func (s side) in(id inode.SnapID) side {
	return side{s.name, s.dir.In(id), s.file.In(id), s.link.In(id)}
}

// wantSnapDir lists the .snapshot of a directory name by name, and looks each one up.
func (mt *mount) wantSnapDir(dir inode.Ino, want ...inode.SnapID) {
	mt.t.Helper()
	var got []inode.SnapID
	req := &wire.ReadDir{Ino: mt.lookup(dir, inode.SnapDirName).Attr.Ino, Max: 1}
	for page := (wire.ReadDirReply{}); !page.End; {
		mt.must(req, &page)
		for _, e := range page.Entries {
			if found := mt.lookup(req.Ino, e.Name); found.Attr.Ino != e.Attr.Ino || found.DirRights&inode.D != 0 {
				mt.t.Errorf("%s is listed as %d, and found as %+v", e.Name, e.Attr.Ino, found)
			}
			got, req.Cookie = append(got, e.Attr.Ino.Snap()), e.Cookie
		}
	}
	if !slices.Equal(got, want) {
		mt.t.Errorf("directory %d shows the snapshots %v, want %v", dir, got, want)
	}
}

func TestSnapDirHidesWhatWasOutside(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{Admin: new(true)})
	before, ofOwn := x.snapOf(t, inode.Root, "same"), x.snapOf(t, x.own.dir, "own")
	x.keyed.must(&wire.Rename{Parent: inode.Root, Name: "secret", NewParent: x.own.dir, NewName: "given"}, nil)
	after := x.snapOf(t, x.own.dir, "same")
	guest.wantSnapDir(x.own.dir, before, ofOwn)
	guest.wantSnapDir(x.secret.dir, after)
	x.keyed.wantSnapDir(x.secret.dir, before)

	top := side{"", inode.Root, inode.Root, inode.Root}
	above := side{"", top.dir.SnapDir(), top.dir.SnapDir(), top.dir.SnapDir()}
	for _, at := range []side{x.secret.in(before), x.secret.in(ofOwn), top.in(before), above} {
		for _, req := range aimedAt(at, x.own) {
			if err := guest.call(req, nil); status.CodeOf(err) != status.Stale && !changesSnap(req) {
				t.Errorf("%s %+v: %v", nameOf(req), req, err)
			}
		}
	}
	var list wire.ReadDirReply
	if guest.must(&wire.ReadDir{Ino: x.own.dir.In(before)}, &list); list.Parent != x.own.dir.SnapDir() {
		t.Errorf("above its root it sees %d", list.Parent)
	}
}

func TestSnapDirHoldsMappedUsersToBothTimes(t *testing.T) {
	x := newTwoSides(t, nil)
	chmod := func(ino inode.Ino, mode uint32) {
		x.keyed.must(&wire.SetAttr{Ino: ino, Valid: inode.SetMode, Mode: mode}, nil)
	}
	rule := wire.CredentialArgs{Mapping: &wire.Mapping{Who: wire.MapAll, Uid: 77, Gid: 77}}
	guest := newHolder(t, x.m, "/", rule).mount(x.m)
	inner := x.keyed.mkdir(x.own.dir, "inner").Ino
	file := x.keyed.mkfile(inner, "file").Ino
	chmod(x.secret.dir, 0o700)
	open := x.snapOf(t, x.own.dir, "open")
	chmod(x.own.dir, 0o700)
	closed := x.snapOf(t, x.own.dir, "closed")

	guest.fails(&wire.Layout{Ino: x.secret.file.In(open), Count: 1}, status.Stale)
	guest.fails(&wire.Layout{Ino: file.In(open), Count: 1}, status.Access)
	chmod(x.own.dir, 0o755)
	guest.must(&wire.Layout{Ino: x.own.file.In(open), Count: 1}, nil)
	guest.fails(&wire.Layout{Ino: x.own.file.In(closed), Count: 1}, status.Access)
	guest.must(&wire.Layout{Ino: file.In(closed), Count: 1}, nil) // by inner/.snapshot
	guest.must(&wire.ReadDir{Ino: inner.In(closed)}, nil)
	chmod(inner, 0o700)
	guest.fails(&wire.Layout{Ino: file.In(closed), Count: 1}, status.Access)
	guest.must(&wire.Layout{Ino: file.In(open), Count: 1}, nil) // by own/.snapshot
}

func TestSnapDirRefusesEveryChange(t *testing.T) {
	x := newTwoSides(t, nil)
	id, snapDir := x.snapOf(t, x.own.dir, "s"), x.own.dir.SnapDir()
	for _, at := range []side{x.own.in(id), x.secret.in(id), x.own.in(id + 1), {"", snapDir, snapDir, snapDir}} {
		plan := asking(wire.AskPlanClass, wire.ClassTreeArgs{GoalArgs: wire.GoalArgs{Ino: uint64(at.dir)}, Class: "3"})
		for _, req := range append(aimedAt(at, at), plan) {
			code := status.CodeOf(x.keyed.call(req, nil))
			m, acquires := req.(*wire.Acquire)
			switch {
			case rowOf(req).allow&readOnly != 0, acquires && m.Rights == inode.R, nameOf(req) == wire.AskRepair:
			case code == status.OK, req.Kind() != wire.KindAdmin && code != status.ReadOnly && code != status.NoLease:
				t.Errorf("%s %+v: %v", nameOf(req), req, code)
			}
		}
	}
}

func TestSnapDirIsNotForEarlierMounts(t *testing.T) {
	x := newTwoSides(t, nil)
	old := dialMountWithout(t, x.m, wire.ReadOnlySnapshots)
	old.must(&wire.SessionOpen{Host: "old"}, &old.session)
	for mt, name := range map[*mount]string{old: "old", x.keyed: "new"} {
		root := mt.mkdir(inode.Root, name).Ino
		x.snapOf(t, root, "s")
		found, rights := mt.lookup(root, inode.SnapDirName).Found, mt.acquire(root, inode.R|inode.W|inode.D)
		if found != (mt != old) || found != (rights&inode.W != 0) {
			t.Errorf("the %s mount finds .snapshot: %t, and holds %v on the root", name, found, rights)
		}
	}
}

func TestSnapDirRemovalRevokesBeforeTrims(t *testing.T) {
	x := newTwoSides(t, nil)
	gone, stays := x.snapOf(t, x.own.dir, "gone"), x.snapOf(t, x.own.dir, "stays")
	onLoop(x.m, func(l *loop) {
		for i := range inode.Ino(2 * grants.MaxRevoked) { // so that it takes several steps
			l.caps.Grant(x.keyed.session.Session, 1000+i, inode.R)
		}
	})
	x.keyed.getattr(x.own.file.In(gone))
	x.keyed.getattr(x.own.file.In(stays))
	x.keyed.set(func() { x.keyed.hold = true })
	x.logged(t, &state.RemoveSnaps{IDs: []inode.SnapID{gone}})
	eventually(t, "it is revoked", func() bool { return x.keyed.recalled(x.own.file.In(gone)) == 1 })
	idle := func() bool { return ofLoop(x.m, func(l *loop) bool { return !l.snapSweeper.busy() }) }
	if idle() {
		t.Error("trims do not wait for the answer")
	}
	x.keyed.letGo()
	if eventually(t, "trims go on", idle); x.keyed.recalled(x.own.file.In(stays)) > 0 {
		t.Error("the other snapshot is revoked, too")
	}
	x.keyed.must(&wire.Lock{Ino: x.own.file.In(gone), Type: wire.LockFree, End: 1}, nil)
}

func TestSnapDirVersionsHaveNoNumberForCredentials(t *testing.T) {
	x := newTwoSides(t, nil)
	x.snapOf(t, x.own.dir, "s")
	x.keyed.must(&wire.SetAttr{Ino: x.own.file, Valid: inode.SetMode, Mode: 0o600}, nil)
	version := x.own.file
	for !ofLoop(x.m, func(l *loop) bool { return state.SnapsOf(l.st).IsVersion(version) }) {
		if version++; version > 100 {
			t.Fatal("there is no version")
		}
	}
	guest := newHolder(t, x.m, "/", wire.CredentialArgs{}).mount(x.m)
	guest.fails(&wire.Layout{Ino: version, Count: 1}, status.Stale)
	guest.fails(&wire.Acquire{Ino: version, Rights: inode.R | inode.W}, status.Stale)
}

func TestSnapsOfTheFormerTenant(t *testing.T) {
	x := newTwoSides(t, nil)
	backup, former := x.guest(t, wire.CredentialArgs{ReadOnly: new(true)}), newHolder(t, x.m, "/own", wire.CredentialArgs{})
	order(t, x.m, wire.AskRevokeCredential, wire.CredentialArgs{Name: former.name})
	above, own := x.snapOf(t, inode.Root, "former-above"), x.snapOf(t, x.own.dir, "former-own")
	h := newHolder(t, x.m, "/own", wire.CredentialArgs{Admin: new(true)})
	guest, since := h.mount(x.m), x.snapOf(t, x.own.dir, "since")
	guest.wantSnapDir(x.own.dir, since)
	for _, at := range []side{x.own.in(above), x.own.in(own)} {
		h.dial(x.m).fails(&wire.SessionOpen{Root: at.dir}, status.Access)
		for _, req := range aimedAt(at, x.own) {
			if err := guest.call(req, nil); status.CodeOf(err) != status.Stale && !changesSnap(req) {
				t.Errorf("%s %+v: %v", nameOf(req), req, err)
			}
		}
	}
	var list wire.SnapList
	dir := wire.SnapArgs{Ino: uint64(x.own.dir)}
	if guest.ask(wire.AskSnapList, wire.SnapListArgs{SnapArgs: dir}, &list); len(list.Snaps) != 1 {
		t.Errorf("it lists %+v", list.Snaps)
	}
	guest.fails(asking(wire.AskSnapDiff, wire.SnapDiffArgs{SnapArgs: dir, From: own}), status.NotFound)
	guest.ask(wire.AskSnapRemove, wire.SnapRemoveArgs{SnapArgs: dir, IDs: []inode.SnapID{own}}, &wire.SnapRoot{})
	backup.wantSnapDir(x.own.dir, above, own, since)
	x.guest(t, wire.CredentialArgs{OldSnaps: true}).wantSnapDir(x.own.dir, above, own, since)
}
