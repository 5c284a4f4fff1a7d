package confine

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestReach(t *testing.T) {
	f := newFixture(t)
	mt, neighbour := f.mount(auth.Rule{}), f.mount(auth.Rule{})
	linked := f.Create("/other/linked", 0, 0)
	f.Apply(&state.Link{Ino: linked, Parent: f.dir, Name: "link"})
	f.Apply(&state.Remove{Parent: f.own, Name: "g", Hold: []uint64{mt.id}})
	for _, ino := range inos(f.own, f.file, linked, f.kept) {
		mt.reads(OfGetAttr, &wire.GetAttr{Ino: ino}, status.OK)
	}
	for _, ino := range inos(inode.Root, f.other, f.secret) {
		mt.reads(OfGetAttr, &wire.GetAttr{Ino: ino}, status.Stale)
		mt.changes(OfLink, &wire.Link{Ino: ino, Parent: f.own}, status.Stale)
		mt.changes(OfRename, &wire.Rename{Parent: f.own, NewParent: ino}, status.Stale)
		mt.reads(OfInode, question(wire.AskFileInfo, wire.InoArgs{Ino: uint64(ino)}), status.Stale)
	}
	is(t, "the orphan of another session", neighbour.Reaches(f.kept), false)
	mt.reads(OfGetAttr, &wire.GetAttr{Ino: 9999}, status.OK) // the handler refuses it
	mt.changes(OfMake, &wire.Make{Parent: 9999}, status.NotFound)
	mt.reads(OfBorrow, &wire.Borrow{Ino: inode.Root}, status.OK)
	mt.reads(OfBorrow, &wire.Borrow{Ino: f.other}, status.Stale)
	mt.reads(OfLock, &wire.Lock{Ino: f.secret, Type: wire.LockFree}, status.OK)
	mt.reads(OfLock, &wire.Lock{Ino: f.secret, Type: wire.LockFree, Test: true}, status.Stale)
	mt.reads(OfInode, &wire.Admin{Args: []byte("{")}, status.BadMessage)
	is[error](t, "a quota's error", mt.Censor(status.Errorf(status.QuotaExceeded, "/other")), status.QuotaExceeded)
	mt.root = f.other
	mt.reads(OfMount, &wire.Admin{}, status.Stale)
}

func TestClusterKeyIsNotConfined(t *testing.T) {
	f := newFixture(t)
	var s *Session
	q, ino := Request{Message: &wire.SetAttr{Valid: wire.SetCtime}}, f.secret
	is(t, "checks", cmp.Or(s.Check(q), s.CheckChange(q, nil), s.MayFetch(ino), s.CheckClassLimits(1)), nil)
	is(t, "allowed", s.Reaches(ino) && s.MayWrite(ino) && s.MayBorrow(ino) && s.MayHoldLock(ino, wire.LockWrite), true)
	is(t, "hindered", s.Barred(ino) || s.Hidden(ino) || s.WritingOut(), false)
	is(t, "claimed", s.Claimable(ino, rw), rw)
	is(t, "dropped", f.m.Caller(s, View{}, nil).Dropped, 0)
}

func TestCheckDoesNotAllocate(t *testing.T) {
	f := newFixture(t)
	mt, c := f.mount(auth.Rule{Limits: &auth.NoLimits}), &change{}
	q := Request{Message: &wire.SetAttr{Ino: f.file}, Scope: OfSetAttr, Inodes: inos(f.file)}
	is(t, "allocations", testing.AllocsPerRun(100, func() {
		if err := mt.CheckChange(q, c); err != nil {
			t.Fatal(err)
		}
		mt.Applied(q, f.file)
	}), 0)
}

func TestReadOnlyRule(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{ReadOnly: true})
	mt.changes(OfMake, &wire.Make{Parent: f.own}, status.ReadOnly)
	mt.reads(OfLock, &wire.Lock{Ino: f.file, Type: wire.LockWrite}, status.ReadOnly)
	mt.reads(OfLock, &wire.Lock{Ino: f.file, Type: wire.LockRead}, status.OK)
	mt.reads(OfBorrow, &wire.Borrow{Ino: f.file, End: 1}, status.ReadOnly)
	is(t, "claimed", mt.Claimable(f.file, rw), inode.R)
}

func TestAdminRight(t *testing.T) {
	for admin, want := range map[bool]status.Code{true: status.OK, false: status.Perm} {
		f := newFixture(t)
		mt := f.mount(auth.Rule{Admin: admin})
		mt.changes(OfQuota.ForAdmins(), &wire.Admin{}, want)
		mt.changes(OfSetAttr, &wire.SetAttr{Ino: f.file, Valid: inode.SetTrash, Trash: 101}, want)
		mt.changes(OfSetAttr, &wire.SetAttr{Ino: f.file, Valid: wire.SetCtime}, status.Perm)
		dropped := f.m.Caller(mt.Session, View{}, nil).Dropped
		is(t, "root has CAP_SYS_ADMIN", dropped&access.CapSysAdmin == 0, admin)
		is(t, "root has CAP_LINUX_IMMUTABLE", dropped&access.CapImmutable == 0, admin)
	}
}

func TestMountRoot(t *testing.T) {
	f := newFixture(t)
	walk := func(p string) (inode.Ino, error) {
		is(t, p+" is inside", strings.HasPrefix(p, "/own/"), true)
		return f.At(p), nil
	}
	for open, want := range map[*wire.SessionOpen]inode.Ino{
		{}: f.own, {Path: "own/d"}: f.dir, {Root: f.dir}: f.dir,
		{Path: "/own/../other"}: 0, {Path: "/owner"}: 0, {Root: f.other}: 0, {Root: f.file}: 0,
	} {
		root, err := f.m.MountRoot(open, &auth.Rule{Root: f.own}, walk)
		if root != want || (err == status.Access) != (want == 0) {
			t.Errorf("%q, inode %d: %d, %v", open.Path, open.Root, root, err)
		}
	}
}

func TestRepeatTellsNothingOfTheOutside(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{})
	for m, want := range map[wire.Message]status.Code{&wire.Remove{}: status.OK, &wire.Make{}: status.Stale} {
		got := state.Result{Code: status.Again}
		mt.Repeat(Request{Message: m}, state.Result{Ino: f.secret, Gone: f.other},
			func(res state.Result) { got = res }, func(err error) { got.Code = status.CodeOf(err) })
		if got.Code != want || got.Ino != 0 || got.Gone != 0 {
			t.Errorf("%T: %+v", m, got)
		}
	}
}

func TestOwners(t *testing.T) {
	f := newFixture(t)
	mt, mine := f.mount(auth.Rule{MapAll: &auth.User{Uid: 500, Gid: 50}}), f.Create("/own/mine", 500, 0)
	f.Apply(&state.SetAttr{Ino: f.dir, Valid: inode.SetMode, Mode: 0o700})
	mt.changes(OfMake, &wire.Make{Parent: f.own, What: inode.File, Uid: 500, Gid: 50}, status.OK)
	mt.changes(OfMake, &wire.Make{Parent: f.own, What: inode.File, Gid: 50}, status.Perm)
	mt.changes(OfAcquire, &wire.Acquire{Ino: mine, Rights: rw}, status.OK)
	mt.changes(OfAcquire, &wire.Acquire{Ino: f.kept, Rights: rw}, status.Access)
	mt.reads(OfLayout, &wire.Layout{Ino: f.kept}, status.OK)
	mt.reads(OfLayout, &wire.Layout{Ino: f.file}, status.Access) // readable, but in a private directory
	mt.reads(OfGetAttr, &wire.GetAttr{Ino: f.file}, status.Access)
	for ino, want := range map[inode.Ino]inode.Rights{mine: rw, f.kept: inode.R, f.file: 0} {
		is(t, "claimed of "+f.State.PathOf(ino), mt.Claimable(ino, rw), want)
	}
	is(t, "a chmod", mt.commits(wire.CommitFile{Ino: mine, Sets: inode.SetMode}).Sets, inode.SetMode)
	if left := mt.commits(wire.CommitFile{Ino: mine, Size: 3, Sets: inode.SetUid}); left.Sets != 0 || left.Size != 3 {
		t.Errorf("a commit that gives the file to root: %+v", left)
	}
}

func TestCaller(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{MapRoot: &auth.User{Uid: 500, Gid: 50}})
	caller := func(user *wire.Asker) *access.Caller { return f.m.Caller(mt.Session, mt.Info().View, user) }
	is(t, "no user", caller(nil).Uid, 500)
	is(t, "the fence", caller(nil).Fence, f.own)
	is(t, "a user", caller(&wire.Asker{Uid: 7}).Uid, 7)
	is(t, "root's groups", len(mt.Asker(&wire.Asker{Groups: []uint32{4}}).Groups), 0)
	is(t, "a bind mount", caller(&wire.Asker{Root: uint64(f.dir)}).Root, f.dir)
	is(t, "a bind mount outside has a root", f.m.exists(caller(&wire.Asker{Root: uint64(f.other)}).Root), false)
}

func TestExportLimits(t *testing.T) {
	f := newFixture(t)
	const disabled = auth.Unlink | auth.Truncate | auth.Chmod | auth.Read
	mt := f.mount(auth.Rule{Limits: &auth.Limits{Disabled: disabled, Umask: 0o027, MinGoal: 2, MaxGoal: 3}})
	made := &wire.Make{Parent: f.own, What: inode.File}
	mt.changes(OfMake, made, status.OK)
	is(t, "umask", made.Umask, 0o027)
	mt.changes(OfRemove, &wire.Remove{Parent: f.own, Name: "g"}, status.Perm)
	mt.changes(OfRename, &wire.Rename{Parent: f.dir, Name: "f", NewParent: f.own, NewName: "new"}, status.OK)
	mt.changes(OfRename, &wire.Rename{Parent: f.dir, Name: "f", NewParent: f.own, NewName: "g"}, status.Perm)
	mt.changes(OfTrashWork, &wire.Admin{What: wire.AskTrashPurge}, status.Perm)
	mt.changes(OfCopy, question(wire.AskCopyTree, wire.CopyArgs{Replace: true}), status.Perm)
	for goal, want := range map[uint8]status.Code{1: status.Perm, 2: status.OK, 4: status.Perm} {
		mt.changes(OfTree, question(wire.AskSetGoal, wire.GoalArgs{Goal: goal}), want)
		is(t, fmt.Sprint("class ", goal), status.CodeOf(mt.CheckClassLimits(goal)), want)
	}
	mt.reads(OfLayout, &wire.Layout{Ino: f.file}, status.Perm)
	if left := mt.commits(wire.CommitFile{Ino: f.file, Sets: inode.SetMode}); left.Sets != 0 || left.Size != 10 {
		t.Errorf("a commit of a chmod and a truncation: %+v", left)
	}
	mt.reads(OfLayout, &wire.Layout{Ino: f.file}, status.OK) // under W
}

func TestExportOfRemovedFiles(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{Root: inode.Root, Limits: &auth.Limits{Meta: true}})
	mt.reads(NoInodes, &wire.Ping{}, status.OK)
	mt.reads(OfMount, &wire.Admin{What: wire.AskTrashFiles}, status.OK)
	mt.reads(OfMount, &wire.Admin{What: wire.AskClasses}, status.Perm)
	mt.reads(OfLayout, &wire.Layout{Ino: f.file}, status.Perm)
	mt.changes(Filtered, &wire.Commit{}, status.Perm)
	mt.changes(OfAcquire, &wire.Acquire{Ino: f.file, Rights: rw}, status.Perm)
	mt.changes(OfRename, &wire.Rename{Parent: f.dir, NewParent: f.own, Flags: wire.RenameNoReplace}, status.Perm)
}
