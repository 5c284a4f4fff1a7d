package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Each row that is open to credentials is in one of these lists, by what a mirror gets of it.
var (
	mirrorsSession = strings.Fields("Who Clock Faults Addresses Enrol SessionOpen SessionClose Ping KnowsNotes Activity Release")
	mirrorsRead    = strings.Fields(`Acquire Lookup ReadDir Readlink GetAttr GetXattr ListXattr Layout NextChunk
		VerifyStripe LocateChunks FirstChunks`)
	mirrorsKeep = []string{"ListDelta", wire.AskSnapList, wire.AskSnapCreate, wire.AskSnapHold, wire.AskSnapRemove}
	mirrorsLack = append(strings.Fields(`Hold Lock LockCancel Reserve Make Link SetAttr WasRead SetXattr RemoveXattr Remove
		Rename ReadTail SmallFiles Lease LeaseFail NewParts SealStripe Hide Commit StatFS StatDir Borrow HasRoom MakeRoom
		AcquireChunk Revalidate`),
		wire.AskFileInfo, wire.AskDirInfo, wire.AskCheckFile, wire.AskGetGoal, wire.AskCount, wire.AskPaths,
		wire.AskSustained, wire.AskSetGoal, wire.AskSet, wire.AskSetFlags, wire.AskRepair, wire.AskCopyTree, wire.AskCompare,
		wire.AskShare, wire.AskDropCopy, wire.AskSnapSpace, wire.AskSnapDiff, wire.AskSnapPolicy, wire.AskClasses,
		wire.AskEditClass, wire.AskGetClass, wire.AskPlanClass, wire.AskSetClass, wire.AskCheckArchive, wire.AskSetArchive,
		wire.AskGetQuota, wire.AskListQuotas, wire.AskSetQuota, wire.AskTrashList, wire.AskTrashFiles, wire.AskTrashRestore,
		wire.AskTrashRestoreSome, wire.AskTrashPurge, wire.AskTrashPurgeSome, wire.AskUsage, wire.AskLostWrites,
		wire.AskFind, wire.AskDelete)
)

func listed(names []string, req wire.Message) bool {
	return slices.Contains(names, strings.TrimPrefix(nameOf(req), "*wire."))
}

func (x *twoSides) puller(t *testing.T, name, path string) *mount {
	t.Helper()
	mt := newConfined(t, x.m, addCredential(t, x.m, wire.CredentialArgs{Name: name, Path: &path, Mirror: true}))
	x.logged(t, &state.Nop{}) // behind what the session has caused
	return mt
}

func TestEveryRowWithTheCredentialOfAMirror(t *testing.T) {
	for _, path := range []string{"/own", "/"} {
		t.Run(path, func(t *testing.T) { checkEveryRowForAMirror(t, path) })
	}
}

func checkEveryRowForAMirror(t *testing.T, path string) {
	x := newTwoSides(t, nil)
	removed := x.keyed.mkfile(x.own.dir, "removed").Ino
	x.keyed.must(&wire.Remove{Parent: x.own.dir, Name: "removed", Ino: removed}, nil)
	id, puller := x.snapOf(t, inode.Root, "s"), x.puller(t, "b", path)
	root, before := puller.session.Root, x.index()
	if r := puller.session.Rule; !r.Mirror || !r.EncryptData || !r.ReadOnly || r.Admin {
		t.Errorf("its rule is %+v", r)
	}
	for _, req := range everyRequest(func(*row) bool { return true }) {
		switch {
		case !rowOf(req).confined.Open():
			puller.fails(req, status.Unsupported)
		case listed(mirrorsLack, req):
			if code := status.CodeOf(puller.call(req, nil)); code != status.Perm && code != status.ReadOnly {
				t.Errorf("%s: %v", nameOf(req), code)
			}
		case !listed(slices.Concat(mirrorsSession, mirrorsRead, mirrorsKeep), req):
			t.Errorf("%s is open to credentials: list what a mirror gets of it", nameOf(req))
		case req.Kind() == wire.KindEnrol:
			if before++; puller.call(req, nil) == nil {
				t.Error("it is enrolled without exports")
			}
			eventually(t, "the next tick logs the refusal as an event", func() bool { return x.index() >= before })
		case req.Kind() != wire.KindSessionClose:
			_ = puller.call(req, nil) // it must log nothing
		}
	}
	trash := side{"", ofLoop(x.m, func(l *loop) inode.Ino { return l.st.TrashOf(x.own.dir) }), removed, removed}
	for at, reads := range map[side]bool{
		x.own: false, x.secret: false, trash: false, x.own.in(id): true, x.secret.in(id): path == "/",
	} {
		for _, req := range aimedAt(at, x.own.in(id)) {
			if at.dir == root && listed(mirrorsKeep, req) {
				continue // see TestMirrorKeepsOnlyItsOwnSnapshots
			}
			if err := puller.call(req, nil); (err == nil) != (reads && listed(mirrorsRead, req) && !changesSnap(req)) {
				t.Errorf("%s %+v: %v", nameOf(req), req, err)
			}
		}
	}
	puller.fails(&wire.Lookup{Parent: root, Name: inode.TrashName}, status.Perm)
	puller.fails(&wire.ReadDir{Ino: root}, status.Perm)
	puller.fails(&wire.Addresses{}, status.NotKnown) // it may ask
	if puller.wantSnapDir(root, id); puller.getattr(root).Rights != 0 || x.index() != before {
		t.Errorf("it holds its living root, or the changelog went from entry %d to %d", before, x.index())
	}
}

func TestMirrorKeepsOnlyItsOwnSnapshots(t *testing.T) {
	x := newTwoSides(t, nil)
	foreign, dir := x.snapOf(t, x.own.dir, "foreign"), wire.SnapArgs{Ino: uint64(x.own.dir)}
	b, c, tenant := x.puller(t, "b", "/own"), x.puller(t, "c", "/own"), x.guest(t, wire.CredentialArgs{Admin: new(true)})
	remove := func(id inode.SnapID) *wire.Admin {
		return asking(wire.AskSnapRemove, wire.SnapRemoveArgs{SnapArgs: dir, IDs: []inode.SnapID{id}})
	}
	hold := func(id inode.SnapID, name string, release bool) *wire.Admin {
		h := wire.SnapHold{Name: name, Admin: true, Mirror: true}
		return asking(wire.AskSnapHold, wire.SnapHoldArgs{SnapArgs: dir, ID: id, Hold: h, Release: release})
	}
	snaps := func() []state.Snap {
		return ofLoop(x.m, func(l *loop) []state.Snap { return state.SnapsOf(l.st).OfRoot(x.own.dir) })
	}
	b.fails(remove(foreign), status.Perm)
	b.must(hold(foreign, "any", false), nil)
	for i := range 15 {
		b.must(asking(wire.AskSnapCreate, wire.SnapCreateArgs{SnapArgs: dir, Name: fmt.Sprint(i)}), nil)
	}
	b.fails(asking(wire.AskSnapCreate, dir), status.NoSpace)
	own := snaps()[1].ID
	b.must(&wire.ListDelta{Root: x.own.dir, From: foreign, To: own}, nil)
	for mt, want := range map[*mount]status.Code{tenant: status.Perm, x.keyed: status.Access} {
		mt.fails(remove(own), want)
		mt.fails(hold(foreign, "mirror b", true), want)
		mt.fails(hold(foreign, "mirror b", false), status.Invalid)
	}
	c.fails(remove(own), status.Perm)
	c.must(hold(foreign, "mirror b", true), nil) // that stands for its own
	b.must(remove(own+1), nil)
	if kept := ofLoop(x.m, (*loop).status).Snaps.Mirrors; len(kept) != 1 || kept[0].Count != 15 || kept[0].Oldest != "foreign" {
		t.Errorf("the status has %+v", kept)
	}
	for _, args := range []wire.CredentialArgs{{Path: new("/")}, {ReadOnly: new(false)}, {Admin: new(true)}, {EncryptData: new(false)}} {
		args.Name = "b"
		text, _ := json.Marshal(args)
		if _, err := x.m.Ask(t.Context(), wire.AskChangeCredential, text); status.CodeOf(err) != status.Invalid {
			t.Errorf("%s: %v", text, err)
		}
	}

	c.must(hold(own, "", false), nil)
	order(t, x.m, wire.AskRevokeCredential, wire.CredentialArgs{Name: "b"})
	eventually(t, "only what others keep is left", func() bool { return len(snaps()) == 2 })
	x.puller(t, "b", "/own").fails(remove(own), status.Perm)
	tenant.must(remove(foreign), nil)
	c.must(hold(own, "", true), nil)
	eventually(t, "the last one goes", func() bool { return len(snaps()) == 0 })
}
