package master

import (
	"cmp"
	"testing"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func loadExport(t *testing.T, m *Master, line exports.Line) {
	t.Helper()
	line.Number, line.From, line.Path = 1, exports.Everywhere, cmp.Or(line.Path, "/")
	order(t, m, wire.AskLoadExports, wire.LoadExportsArgs{Table: codec.Append(nil, &exports.Table{line})})
}

// The proof of a password is good on one connection, which asks only once.
func TestProofOfAPassword(t *testing.T) {
	x, secret := newTwoSides(t, nil), auth.NewKey()
	loadExport(t, x.m, exports.Line{Password: exports.Verifier(secret.Public()), Limits: auth.NoLimits})
	own, other := dialConfined(t, x.m, new(auth.NewKey())), dialConfined(t, x.m, new(auth.NewKey()))
	req := &wire.Enrol{Path: "/"}
	req.Password, req.Proof = exports.Prove(secret, own.conn.Binding())
	other.fails(req, status.Invalid)
	other.fails(&wire.SessionOpen{}, status.LockedOut)
	own.must(req, &wire.WhoReply{})
	own.fails(req, status.Invalid)
	own.must(&wire.SessionOpen{}, &own.session)
}

// What only a changed client would commit under an export that disables it is dropped.
func TestCommitUnderLimits(t *testing.T) {
	x, limits := newTwoSides(t, nil), auth.NoLimits
	limits.Disabled = auth.Chmod | auth.Truncate
	loadExport(t, x.m, exports.Line{Limits: limits})
	mt := dialConfined(t, x.m, new(auth.NewKey()))
	mt.must(&wire.Enrol{}, &wire.WhoReply{})
	mt.must(&wire.SessionOpen{}, &mt.session)
	var made wire.EntryReply
	mt.must(&wire.Make{Parent: inode.Root, Name: "f", What: inode.File, Mode: 0o600, Open: true}, &made)
	ino := made.Attr.Ino
	mt.must(&wire.Acquire{Ino: ino, Rights: inode.R | inode.W}, nil)
	mt.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 9}}}, nil)
	mt.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 1, Sets: inode.SetMode, Mode: 0o666}}}, nil)
	onLoop(x.m, func(l *loop) {
		if a := l.attr(ino); a.Size != 9 || a.Mode != 0o600 {
			t.Errorf("size %d, mode %o", a.Size, a.Mode)
		}
	})
}

// A mount that may not purge the trash cannot change a file there either.
func TestHoldUnderLimits(t *testing.T) {
	t.Run("chmod", func(t *testing.T) { testHoldUnderLimits(t, auth.Chmod, true) })
	t.Run("unlink", func(t *testing.T) { testHoldUnderLimits(t, auth.Unlink, false) })
}

func testHoldUnderLimits(t *testing.T, disabled auth.Operations, allowed bool) {
	x, limits := newTwoSides(t, nil), auth.NoLimits
	limits.Disabled = disabled
	loadExport(t, x.m, exports.Line{Limits: limits})
	owner := quotaMount(t, x.m)
	var made wire.EntryReply
	owner.must(&wire.Make{Parent: inode.Root, Name: "f", What: inode.File, Mode: 0o666}, &made)
	ino := made.Attr.Ino
	owner.must(&wire.SetAttr{Ino: ino, Valid: wire.SetTrash, Trash: 3600}, &wire.AttrReply{})
	owner.must(&wire.Remove{Parent: inode.Root, Name: "f", Ino: ino}, &wire.RemoveReply{})
	mt := dialConfined(t, x.m, new(auth.NewKey()))
	mt.must(&wire.Enrol{}, &wire.WhoReply{})
	mt.must(&wire.SessionOpen{}, &mt.session)
	grow := &wire.SetAttr{Ino: ino, Valid: wire.SetSize, Size: 1}
	if allowed {
		mt.must(&wire.Hold{Ino: ino}, &wire.AttrReply{})
		mt.must(grow, &wire.AttrReply{})
	} else {
		mt.fails(&wire.Hold{Ino: ino}, status.Unsupported)
		mt.fails(grow, status.ReadOnly)
	}
}

// The root in an Enrol only confirms what the path leads to, also for a key that is enrolled already.
func TestEnrolNamesNoOtherInode(t *testing.T) {
	x, key := newTwoSides(t, nil), new(auth.NewKey())
	loadExport(t, x.m, exports.Line{Path: "/own", AllDirs: true, Limits: auth.NoLimits})
	dialConfined(t, x.m, key).fails(&wire.Enrol{Path: "/own", Root: x.secret.dir}, status.Access)
	dialConfined(t, x.m, key).must(&wire.Enrol{Path: "/own", Root: x.own.dir}, &wire.WhoReply{})
	dialConfined(t, x.m, key).fails(&wire.Enrol{Path: "/secret"}, status.Access)
	mt := dialConfined(t, x.m, key)
	mt.must(&wire.SessionOpen{}, &mt.session)
	mt.fails(&wire.GetAttr{Ino: x.secret.dir}, status.Stale)
}

// A difference or a page of names goes only to a mount that may list the directory.
func TestNamesNeedTheRightToList(t *testing.T) {
	x, limits := newTwoSides(t, nil), auth.NoLimits
	limits.Disabled = auth.Readdir
	loadExport(t, x.m, exports.Line{Limits: limits})
	exported := dialConfined(t, x.m, new(auth.NewKey()))
	exported.must(&wire.Enrol{}, &wire.WhoReply{})
	exported.must(&wire.SessionOpen{}, &exported.session)
	mapped := newHolder(t, x.m, "/", wire.CredentialArgs{Mapping: &wire.Mapping{Who: wire.MapAll, Uid: 77, Gid: 77}}).mount(x.m)
	var box wire.EntryReply
	quotaMount(t, x.m).must(&wire.Make{Parent: inode.Root, Name: "box", What: inode.Dir, Mode: 0o733}, &box)
	onLoop(x.m, func(l *loop) {
		may := func(mt *mount, dir inode.Ino) bool { return l.sessions[mt.session.Session].mayList(dir) }
		if open, drop, off := may(mapped, inode.Root), may(mapped, box.Attr.Ino), may(exported, inode.Root); !open || drop || off {
			t.Errorf("a readable directory: %v, a drop box: %v, with readdir disabled: %v", open, drop, off)
		}
	})
}
