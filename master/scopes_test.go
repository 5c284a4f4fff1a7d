package master

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// holder has a credential.
type holder struct {
	t    *testing.T
	name string
	key  *auth.PrivateKey
}

func asking[Args any](what string, args Args) *wire.Admin {
	text, err := json.Marshal(args)
	if err != nil {
		panic(err)
	}
	return &wire.Admin{What: what, Args: text}
}

// newHolder adds a credential for a path.
func newHolder(t *testing.T, m *Master, path string, rule wire.CredentialArgs) *holder {
	t.Helper()
	rule.Name, rule.Path = fmt.Sprint("c", rand.Uint64()), &path
	return &holder{t: t, name: rule.Name, key: addCredential(t, m, rule)}
}

func (h *holder) dial(m *Master) *mount  { return dialConfined(h.t, m, h.key) }
func (h *holder) mount(m *Master) *mount { return newConfined(h.t, m, h.key) }

// again takes up the session of old on a new connection.
func (h *holder) again(m *Master, old *mount, claims wire.SessionOpen) *mount {
	h.t.Helper()
	mt := h.dial(m)
	mt.seq, claims.Session = old.seq, old.session.Session
	mt.must(&claims, &mt.session)
	return mt
}

// side is a directory with one inode of each kind. All its names begin with its own.
type side struct {
	name            string
	dir, file, link inode.Ino
}

func newSide(mt *mount, name string) side {
	mt.t.Helper()
	s := side{name: name, dir: mt.mkdir(inode.Root, name).Ino}
	s.file = mt.mkfile(s.dir, name+"-file").Ino
	mt.must(&wire.SetXattr{Ino: s.file, Name: "user.x", Value: []byte(name)}, nil)
	var e wire.EntryReply
	mt.must(&wire.Make{Parent: s.dir, Name: name + "-link", What: inode.Symlink, Target: name}, &e)
	s.link = e.Attr.Ino
	return s
}

// twoSides is a master with the directories /own and /secret, and a mount that has the cluster key.
type twoSides struct {
	m           *Master
	servers     []*fakeChunkd
	keyed       *mount
	own, secret side
}

func newTwoSides(t *testing.T, change func(*Config)) *twoSides {
	t.Helper()
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	cfg.SessionLease, cfg.SessionKeep, cfg.TrashTime = time.Hour, time.Hour, time.Hour
	if change != nil {
		change(&cfg)
	}
	x := &twoSides{}
	x.m, x.servers = cluster(t, cfg, 2)
	x.keyed = newMount(t, x.m)
	x.own, x.secret = newSide(x.keyed, "own"), newSide(x.keyed, "secret")
	return x
}

func (x *twoSides) guest(t *testing.T, rule wire.CredentialArgs) *mount {
	t.Helper()
	mt := newHolder(t, x.m, "/own", rule).mount(x.m)
	eventually(t, "the changelog has its root", func() bool {
		return ofLoop(x.m, func(l *loop) bool { return state.RootOf(l.st, mt.session.Session) != 0 })
	})
	return mt
}

func (x *twoSides) index() (n uint64) {
	onLoop(x.m, func(l *loop) { n = l.index })
	return n
}

// aimedAt makes a request for each place in which a row can name an inode. That one is of at; the others are of own.
func aimedAt(at, own side) []wire.Message {
	dir, file, mine := uint64(at.dir), uint64(at.file), uint64(own.dir)
	list := []wire.Message{
		&wire.Acquire{Ino: at.file, Rights: inode.R},
		&wire.Acquire{Ino: at.file, Rights: inode.R | inode.W},
		&wire.Acquire{Ino: at.dir, Rights: inode.R | inode.W | inode.D},
		&wire.Lock{Ino: at.file, Type: wire.LockRead, End: 1},
		&wire.Lock{Ino: at.file, Type: wire.LockFree, End: 1, Test: true},
		&wire.Lookup{Parent: at.dir, Name: at.name + "-file"},
		&wire.ReadDir{Ino: at.dir},
		&wire.Readlink{Ino: at.link},
		&wire.GetAttr{Ino: at.file},
		&wire.GetXattr{Ino: at.file, Name: "user.x"},
		&wire.ListXattr{Ino: at.file},
		&wire.Make{Parent: at.dir, Name: "made", What: inode.File},
		&wire.Make{Parent: at.dir, What: inode.File, Open: true},
		&wire.Link{Ino: at.file, Parent: own.dir, Name: "in"},
		&wire.Link{Ino: own.file, Parent: at.dir, Name: "out"},
		&wire.SetAttr{Ino: at.file, Valid: inode.SetMode, Mode: 0o666},
		&wire.SetXattr{Ino: at.file, Name: "user.y"},
		&wire.RemoveXattr{Ino: at.file, Name: "user.y"},
		&wire.Remove{Parent: at.dir, Name: "made"},
		&wire.Rename{Parent: at.dir, Name: "out", NewParent: own.dir, NewName: "taken"},
		&wire.Rename{Parent: own.dir, Name: "in", NewParent: at.dir, NewName: "given"},
		&wire.Layout{Ino: at.file, Count: 1},
		&wire.LocateChunks{Chunks: []wire.FileChunk{{Ino: own.file}, {Ino: at.file}}},
		&wire.FirstChunks{Files: []inode.Ino{own.file, at.file}},
		&wire.NextChunk{Ino: at.file},
		&wire.ReadTail{Ino: at.file},
		&wire.AcquireChunk{Ino: at.file},
		&wire.Hold{Ino: at.file},
		&wire.ListDelta{Root: at.dir},
		&wire.Lease{Ino: at.link, Count: 1},
		&wire.LeaseFail{Ino: at.file},
		&wire.NewParts{Ino: at.file},
		&wire.SealStripe{Ino: at.file},
		&wire.VerifyStripe{Ino: at.file},
		&wire.Hide{Ino: at.file},
		&wire.StatDir{Ino: at.dir},
		&wire.Borrow{Ino: at.dir, Look: true},

		asking(wire.AskPaths, wire.PathsArgs{Ino: file}),
		asking(wire.AskPaths, wire.PathsArgs{Ino: uint64(own.file), Below: dir}),
		asking(wire.AskRepair, wire.RepairArgs{Ino: file}),
		asking(wire.AskCopyTree, wire.CopyArgs{Source: file, Parent: mine, Name: "copy-in", Time: 1}),
		asking(wire.AskCopyTree, wire.CopyArgs{Source: uint64(own.file), Parent: dir, Name: "copy-out", Time: 2}),
		asking(wire.AskShare, wire.ShareArgs{From: file, To: uint64(own.file)}),
		asking(wire.AskShare, wire.ShareArgs{From: uint64(own.file), To: file}),
		asking(wire.AskCompare, wire.CompareArgs{Dir: dir, Names: []string{"."}}),
		asking(wire.AskDropCopy, wire.DropArgs{Parent: dir, Name: "copy-out"}),
		asking(wire.AskFind, wire.FindArgs{Ino: dir, Paths: true}),
		asking(wire.AskDelete, wire.FindArgs{Ino: dir, By: &wire.Remover{}, MinDepth: 9}),
		asking(wire.AskDelete, wire.FindArgs{Ino: uint64(own.file), Parent: dir, Name: "none", By: &wire.Remover{}}),
		asking(wire.AskGetQuota, wire.QuotaArgs{Of: wire.QuotaOfDir, Ino: dir}),
		asking(wire.AskSetQuota, wire.QuotaArgs{Of: wire.QuotaOfDir, Ino: dir}),
		asking(wire.AskTrashList, wire.TrashListArgs{Ino: dir}),
	}
	for _, what := range []string{wire.AskFileInfo, wire.AskDirInfo, wire.AskCheckFile} {
		list = append(list, asking(what, wire.InoArgs{Ino: file}))
	}
	snaps := wire.SnapArgs{Ino: dir}
	list = append(list,
		asking(wire.AskSnapCreate, snaps), asking(wire.AskSnapList, snaps), asking(wire.AskSnapSpace, snaps),
		asking(wire.AskSnapDiff, wire.SnapDiffArgs{SnapArgs: snaps, From: 1, To: 1}), asking(wire.AskSnapPolicy, snaps),
		asking(wire.AskSnapHold, wire.SnapHoldArgs{SnapArgs: snaps, Release: true}),
		asking(wire.AskSnapRemove, wire.SnapRemoveArgs{SnapArgs: snaps, IDs: []inode.SnapID{1}}))
	tree := wire.GoalArgs{Ino: dir, Goal: 2, Recursive: true}
	for _, what := range []string{wire.AskGetGoal, wire.AskCount, wire.AskSetGoal, wire.AskSet, wire.AskSetFlags} {
		list = append(list, asking(what, wire.TreeArgs{GoalArgs: tree, Of: wire.CountInfo, Flags: &wire.FlagChange{}}))
	}
	for _, what := range []string{
		wire.AskGetClass, wire.AskPlanClass, wire.AskSetClass, wire.AskCheckArchive, wire.AskSetArchive,
	} {
		list = append(list, asking(what, wire.ClassTreeArgs{GoalArgs: tree, Class: "2"}))
	}
	for _, what := range []string{
		wire.AskTrashRestore, wire.AskTrashRestoreSome, wire.AskTrashPurge, wire.AskTrashPurgeSome,
	} {
		list = append(list, asking(what, wire.TrashWorkArgs{Ino: dir, All: true}))
	}
	return list
}

// testedElsewhere are the rows that aimedAt leaves out though they have inodes, or could show some, with their tests.
var testedElsewhere = map[string]func(*testing.T){
	"*wire.Enrol":       TestEnrolNamesNoOtherInode,
	"*wire.SessionOpen": TestClaimsOutsideTheRoot,
	"*wire.Commit":      TestOutsideInodesArePassedOver,
	"*wire.WasRead":     TestOutsideInodesArePassedOver,
	"*wire.Revalidate":  TestOutsideInodesArePassedOver,
	"*wire.Release":     TestOutsideInodesArePassedOver,
	wire.AskSustained:   TestListsEndAtTheRoot,
	wire.AskLostWrites:  TestLostWritesOfOthers,
	wire.AskClasses:     TestListsEndAtTheRoot,
	wire.AskUsage:       TestListsEndAtTheRoot,
	wire.AskListQuotas:  TestListsEndAtTheRoot,
	wire.AskTrashFiles:  TestTrashOfOthers,
	wire.AskEditClass:   TestAdminRight,
}

func nameOf(m wire.Message) string {
	if a, ok := m.(*wire.Admin); ok {
		return a.What
	}
	return fmt.Sprintf("%T", m)
}

func rowOf(m wire.Message) *row {
	if a, ok := m.(*wire.Admin); ok {
		return questions[a.What]
	}
	return requests[m.Kind()]
}

// hasInode reports whether a value of this type can hold an inode.Ino.
func hasInode(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return hasInode(t.Elem())
	case reflect.Struct:
		fields := reflect.VisibleFields(t)
		return slices.ContainsFunc(fields, func(f reflect.StructField) bool { return hasInode(f.Type) })
	}
	return t == reflect.TypeFor[inode.Ino]()
}

func TestEveryRowOfMountsHasAScopeAndATest(t *testing.T) {
	for kind, r := range requests {
		if (r.allow&mounts != 0) != (r.confined != nil) {
			t.Errorf("kind %#x: just the rows of mounts say what confined sessions may do", uint16(kind))
		}
	}
	for what, r := range questions {
		if (r.allow&mounts != 0) != (r.confined != nil) {
			t.Errorf("%s: just the rows of mounts say what confined sessions may do", what)
		}
	}
	aimed := map[string]bool{}
	for _, m := range aimedAt(side{}, side{}) {
		aimed[nameOf(m)] = true
	}
	for _, m := range everyRequest(func(r *row) bool { return r.confined.Open() }) {
		name := nameOf(m)
		if (m.Kind() == wire.KindAdmin || hasInode(reflect.TypeOf(m))) && !aimed[name] && testedElsewhere[name] == nil {
			t.Errorf("%s is open to confined sessions: add it to aimedAt", name)
		}
	}
}

func TestEveryRowRefusesWhatIsOutside(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{Admin: new(true)})
	before := x.index()
	for _, at := range []side{x.secret, {dir: inode.Root, file: inode.Root, link: inode.Root}} {
		for _, req := range aimedAt(at, x.own) {
			if req.Kind() == wire.KindBorrow && at.dir == inode.Root {
				continue // its quota counts what the mount writes
			}
			if err := guest.call(req, nil); status.CodeOf(err) != status.Stale {
				t.Errorf("%s %+v: %v", nameOf(req), req, err)
			}
		}
	}
	onLoop(x.m, func(l *loop) {
		if n := l.caps.LenOf(guest.session.Session); n != 0 || l.index != before {
			t.Errorf("it holds %d inodes, and the changelog went from entry %d to %d", n, before, l.index)
		}
	})
	for _, req := range aimedAt(x.own, x.own) {
		if req.Kind() == wire.KindListDelta || req.Kind() == wire.KindLocateChunks {
			continue // they need a snapshot: see mirror_credential_test.go
		}
		if nameOf(req) == wire.AskSetQuota { // that of its own root is not its to set
			below := guest.mkdir(x.own.dir, "below").Ino
			req = asking(wire.AskSetQuota, wire.QuotaArgs{Of: wire.QuotaOfDir, Ino: uint64(below)})
		}
		switch err := guest.call(req, nil); status.CodeOf(err) {
		case status.OK, status.NoLease: // it has no lease
		default:
			t.Errorf("inside, %s %+v: %v", nameOf(req), req, err)
		}
	}
}

func TestEveryRowRefusesAReadOnlyCredential(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{ReadOnly: new(true), Admin: new(true)})
	x.keyed.must(&wire.SessionClose{}, nil)
	before := x.index()
	for _, req := range append(aimedAt(x.own, x.own), everyRequest(func(r *row) bool {
		return r.allow&(mounts|readOnly) == mounts && r.confined.Open() && r.also == nil
	})...) {
		changes := rowOf(req).allow&readOnly == 0
		if m, ok := req.(*wire.Acquire); ok {
			changes = m.Rights == inode.R|inode.W
		}
		if err := guest.call(req, nil); (status.CodeOf(err) == status.ReadOnly) != changes {
			t.Errorf("%s %+v: %v", nameOf(req), req, err)
		}
	}
	guest.fails(&wire.Lock{Ino: x.own.file, Type: wire.LockWrite, End: 1}, status.ReadOnly)
	guest.fails(&wire.Borrow{Ino: x.own.dir, Need: inode.Usage{1}}, status.ReadOnly)
	onLoop(x.m, func(l *loop) {
		if held := (quotaHost{host{l}}).Writable(); len(held) != 0 || l.index != before {
			t.Errorf("W is held on %v, and the changelog went from entry %d to %d", held, before, l.index)
		}
	})
}

// servesOnly sends a request of every row, and fails the test for each that succeeds but the ones named.
func servesOnly(mt *mount, own side, kinds ...wire.Kind) {
	mt.t.Helper()
	for _, req := range append(everyRequest(func(*row) bool { return true }), aimedAt(own, own)...) {
		if req.Kind() == wire.KindSessionOpen && slices.Contains(kinds, req.Kind()) {
			continue // the others would be served after it
		}
		if err := mt.call(req, nil); (err == nil) != slices.Contains(kinds, req.Kind()) {
			mt.t.Errorf("%s %+v: %v", nameOf(req), req, err)
		}
	}
}

func TestEveryRowNeedsASessionAndACredential(t *testing.T) {
	x := newTwoSides(t, nil)
	h := newHolder(t, x.m, "/own", wire.CredentialArgs{})
	servesOnly(h.dial(x.m), x.own, wire.KindWho, wire.KindSessionOpen)

	guest, idle := h.mount(x.m), h.dial(x.m)
	for _, req := range everyRequest(func(r *row) bool { return !r.confined.Open() }) {
		guest.fails(req, status.Unsupported)
	}
	guest.must(&wire.Probe{}, &wire.ProbeReply{})
	order(t, x.m, wire.AskRevokeCredential, wire.CredentialArgs{Name: h.name})
	for _, mt := range []*mount{guest, idle, h.dial(x.m)} {
		servesOnly(mt, x.own)
	}
	h.dial(x.m).fails(&wire.Probe{}, status.LockedOut)
}

func TestStandbyTellsACredentialOnlyWhoLeads(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	leader := c.leader()
	own := newSide(newMount(t, leader).keepAlive(), "own")
	eventually(t, "the leader knows what the standby can do", func() (known bool) {
		onLoop(leader, func(l *loop) { known = l.mastersHave(wire.Credentials) })
		return known
	})
	h := newHolder(t, leader, "/own", wire.CredentialArgs{Admin: new(true)})
	c.same()
	servesOnly(h.dial(c.other(leader)), own, wire.KindWho)
}

// TestClaimsOutsideTheRoot: a new leader believes what mounts claim, but only inside their roots. It holds all rows to
// that, whether they are served in the grace time or wait for its end.
func TestClaimsOutsideTheRoot(t *testing.T) {
	x := newTwoSides(t, nil)
	rw := newHolder(t, x.m, "/own", wire.CredentialArgs{Admin: new(true)})
	ro := newHolder(t, x.m, "/own", wire.CredentialArgs{ReadOnly: new(true)})
	writer, reader := rw.mount(x.m), ro.mount(x.m)
	kill(x.m)
	m := startMaster(t, x.m.cfg)

	const all = inode.R | inode.W | inode.D
	claims := func(lock, held inode.Ino) wire.SessionOpen {
		return wire.SessionOpen{
			Held: []wire.Held{
				{Ino: x.secret.dir, Rights: all}, {Ino: x.secret.file, Rights: all, Open: true},
				{Ino: x.secret.link, Open: true}, {Ino: held, Rights: inode.R | inode.W},
			},
			Locks: []wire.HeldLock{{Ino: lock, Type: wire.LockWrite, End: 1}},
		}
	}
	writer = rw.again(m, writer, claims(x.secret.file, x.own.file))
	reader = ro.again(m, reader, claims(x.own.file, x.own.link))
	for mt, want := range map[*mount]wire.Held{
		writer: {Ino: x.own.file, Rights: inode.R | inode.W}, reader: {Ino: x.own.link, Rights: inode.R},
	} {
		if got := mt.session; !slices.Equal(got.Kept, []wire.Held{want}) || len(got.Unlocked) != 1 {
			t.Errorf("kept %+v, locks lost: %v; want %+v", got.Kept, got.Unlocked, want)
		}
	}
	fresh := rw.dial(m)
	fresh.must(new(claims(x.secret.file, x.secret.file)), &fresh.session)
	fresh.fails(&wire.Layout{Ino: x.secret.file, Count: 1}, status.Stale)

	later := map[wire.Message]<-chan error{}
	for _, req := range aimedAt(x.secret, x.own) {
		if rowOf(req).allow&inGrace != 0 {
			writer.fails(req, status.Stale)
		} else {
			later[req] = writer.start(req, nil)
		}
	}
	writer.must(&wire.Ping{}, nil)
	keyed, err := x.keyed.again(m)
	if err != nil {
		t.Fatal(err)
	}
	for req, done := range later {
		if err := result(t, nameOf(req), done); status.CodeOf(err) != status.Stale {
			t.Errorf("%s %+v: %v", nameOf(req), req, err)
		}
	}
	for _, ino := range []inode.Ino{x.secret.file, x.own.file} {
		keyed.must(&wire.Lock{Ino: ino, Type: wire.LockWrite, End: 1}, nil)
	}
}

func TestOutsideInodesArePassedOver(t *testing.T) {
	x := newTwoSides(t, nil)
	guest, secret := x.guest(t, wire.CredentialArgs{}), x.keyed.getattr(x.secret.file).Attr
	guest.acquire(x.own.file, inode.R|inode.W)
	var reply wire.CommitReply
	guest.must(&wire.Commit{Files: []wire.CommitFile{{Ino: secret.Ino, Size: 5}, {Ino: x.own.file, Size: 5}}}, &reply)
	if reply.Attrs[0] != (inode.Attr{Ino: secret.Ino}) || reply.Attrs[1].Size != 5 {
		t.Errorf("commit: %+v", reply)
	}
	guest.must(&wire.WasRead{Strict: true, Inodes: []wire.ReadAt{{Ino: secret.Ino, Time: time.Now().UnixNano()}}}, nil)
	guest.must(&wire.Release{Rights: []wire.Held{{Ino: secret.Ino, Rights: inode.R, Open: true}}}, nil)
	var count wire.GoalReply
	guest.ask(wire.AskCount, wire.TreeArgs{Of: wire.CountInfo, GoalArgs: wire.GoalArgs{
		Ino: uint64(x.own.dir), From: []wire.DirPlace{{Ino: uint64(x.secret.dir)}},
	}}, &count)
	var valid wire.RevalidateReply
	guest.must(&wire.Revalidate{Inos: []inode.Ino{secret.Ino, inode.Root, x.own.dir}}, &valid)
	if v := valid.Inodes; v[0] != (wire.Revalidated{}) || v[1] != v[0] || v[2].Parent != x.own.dir {
		t.Errorf("revalidated: %+v", v)
	}
	guest.mkfile(x.own.dir, "behind all that")
	if now := x.keyed.getattr(secret.Ino).Attr; now != secret || count.Info.Inodes != 0 {
		t.Errorf("%+v has become %+v; counted: %+v", secret, now, count.Info)
	}

	var listing wire.ReadDirReply
	if guest.must(&wire.ReadDir{Ino: x.own.dir}, &listing); listing.Parent != x.own.dir {
		t.Errorf("the parent of the root is %d", listing.Parent)
	}
	if guest.lookup(x.own.dir, "..").Found {
		t.Error("there is a way up")
	}

	// An answer to a revocation says which files are open.
	guest.acquire(x.own.file, inode.R)
	guest.set(func() { guest.hold, guest.open[secret.Ino] = true, true })
	changed := x.keyed.start(&wire.SetAttr{Ino: x.own.file, Valid: inode.SetMode}, &wire.AttrReply{})
	eventually(t, "it is asked", func() bool { return guest.recalled(x.own.file) > 0 })
	guest.set(func() { guest.recalls = append(guest.recalls, wire.RecallItem{Ino: secret.Ino}) })
	guest.letGo()
	comes(t, "the change", changed)
	guest.fails(&wire.GetAttr{Ino: secret.Ino}, status.Stale)
}

// TestNumbersOfOthers: a mount may speak of an inode before it exists, but only of one that it has reserved.
func TestNumbersOfOthers(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{})
	var mine, theirs wire.ReserveReply
	guest.must(&wire.Reserve{Count: 1}, &mine)
	x.keyed.must(&wire.Reserve{Count: 1}, &theirs)
	alone := guest.mkdir(x.own.dir, "alone").Ino // so that nothing waits for a revocation
	dir := guest.start(&wire.Make{Parent: alone, Name: "d", What: inode.Dir, Ino: mine.Inos[0]}, &wire.EntryReply{})
	file := guest.start(&wire.Make{Parent: mine.Inos[0], Name: "f", What: inode.File}, &wire.EntryReply{})
	comes(t, "the directory", dir)
	comes(t, "the file in it", file)

	before := x.index()
	guest.fails(&wire.Make{Parent: theirs.Inos[0], Name: "f", What: inode.File}, status.NotFound)
	if x.index() != before {
		t.Error("it was logged, and might have come behind the directory")
	}
	set := &wire.SetAttr{Ino: x.own.file, Valid: inode.SetMode}
	guest.must(set, nil)
	set.Ino = theirs.Inos[0]
	guest.must(set, nil) // it passes for the same request
	x.keyed.must(&wire.Make{Parent: x.secret.dir, Name: "d", What: inode.Dir, Ino: theirs.Inos[0]}, nil)
	guest.fails(&wire.ReadDir{Ino: theirs.Inos[0]}, status.Stale)
	guest.fails(&wire.Reserve{Count: 1<<15 + 1}, status.Invalid)
}

// answerTo is the JSON of an answer.
func answerTo(mt *mount, question *wire.Admin) []byte {
	mt.t.Helper()
	var reply wire.AdminReply
	mt.must(question, &reply)
	return reply.JSON
}

func TestListsEndAtTheRoot(t *testing.T) {
	for _, admin := range []bool{false, true} {
		t.Run(fmt.Sprint("admin=", admin), func(t *testing.T) { checkListsEndAtTheRoot(t, admin) })
	}
}

func checkListsEndAtTheRoot(t *testing.T, admin bool) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{Admin: &admin})
	x.keyed.limit(x.secret.dir, map[string]int64{"inodes": 100})
	x.keyed.limit(x.own.dir, map[string]int64{"inodes": 3, "size": 1 << 20})
	limit := map[string]*uint64{"inodes": new(uint64(100))}
	order(t, x.m, wire.AskSetQuota, wire.QuotaArgs{Of: wire.QuotaOfUser, ID: 7, Hard: limit})
	x.keyed.must(&wire.Make{Parent: x.secret.dir, What: inode.File, Open: true}, nil)

	var quotas wire.QuotaList
	guest.ask(wire.AskListQuotas, wire.QuotaListArgs{}, &quotas)
	if len(quotas.Quotas) != 1 || quotas.Quotas[0].Path != "/" {
		t.Errorf("quotas: %+v", quotas)
	}
	guest.fails(asking(wire.AskGetQuota, wire.QuotaArgs{Of: wire.QuotaOfUser, ID: 7}), status.Perm)
	x.keyed.must(&wire.Make{Parent: x.secret.dir, Name: "of7", What: inode.Dir, Uid: 7}, nil)
	var usage wire.UsageList
	if guest.ask(wire.AskUsage, wire.UsageArgs{Of: wire.QuotaOfUser, From: 1}, &usage); len(usage.Owners) != 0 {
		t.Errorf("usage: %+v", usage)
	}
	var removed wire.SustainedReply
	if guest.ask(wire.AskSustained, wire.SustainedArgs{Root: uint64(inode.Root)}, &removed); len(removed.Files) != 0 {
		t.Errorf("removed and open: %+v", removed)
	}
	var classes wire.ClassList
	guest.ask(wire.AskClasses, wire.ClassesArgs{}, &classes)
	if c := classes.Classes[1]; !c.UseHidden || c.States[0].Room != 1<<20 {
		t.Errorf("class: %+v", c)
	}
	var space wire.StatFSReply
	if guest.must(&wire.StatFS{}, &space); space != (wire.StatFSReply{Total: 1 << 20, Free: 1 << 20, Inodes: 2}) {
		t.Errorf("space: %+v", space)
	}

	guest.mkfile(x.own.dir, "the last")
	err := guest.call(&wire.Make{Parent: x.own.dir, Name: "more", What: inode.File}, nil)
	if status.CodeOf(err) != status.QuotaExceeded || bytes.Contains([]byte(err.Error()), []byte("/own")) {
		t.Errorf("beyond the quota: %v", err)
	}
	x.keyed.must(&wire.Link{Ino: x.secret.file, Parent: x.own.dir, Name: "both"}, nil)
	for ino, want := range map[inode.Ino]string{x.own.file: "/own-file", x.secret.file: "/both"} {
		var info wire.FileInfo
		if guest.ask(wire.AskFileInfo, wire.InoArgs{Ino: uint64(ino)}, &info); info.Path != want {
			t.Errorf("path %q, want %q", info.Path, want)
		}
	}
	paths := answerTo(guest, asking(wire.AskPaths, wire.PathsArgs{Ino: uint64(x.secret.file)}))
	if bytes.Contains(paths, []byte("secret")) || !bytes.Contains(paths, []byte("both")) {
		t.Errorf("paths: %s", paths)
	}
	var lent wire.BorrowReply
	if guest.must(&wire.Borrow{Ino: x.secret.file, Look: true}, &lent); lent.Dir != x.own.dir {
		t.Errorf("it is to borrow from directory %d, which it may not name", lent.Dir)
	}
}

func TestAdminRight(t *testing.T) {
	x := newTwoSides(t, func(cfg *Config) { cfg.TrashTimeMax = 2 * time.Hour })
	own := wire.GoalArgs{Ino: uint64(x.own.link)}
	below := x.keyed.mkdir(x.own.dir, "below").Ino
	limit := map[string]*uint64{"inodes": new(uint64(100))}
	for _, c := range []struct {
		path         string
		admin        bool
		ofDir, ofAll status.Code
	}{
		{"/", false, status.Perm, status.Perm},
		{"/own", false, status.Perm, status.Perm},
		{"/own", true, status.OK, status.Perm},
		{"/", true, status.OK, status.OK},
	} {
		mt := newHolder(t, x.m, c.path, wire.CredentialArgs{Admin: &c.admin}).mount(x.m)
		want := map[wire.Message]status.Code{
			asking(wire.AskSetQuota, wire.QuotaArgs{Of: wire.QuotaOfDir, Ino: uint64(x.own.dir), Hard: limit}): c.ofAll,
			asking(wire.AskSetQuota, wire.QuotaArgs{Of: wire.QuotaOfDir, Ino: uint64(below), Hard: limit}):     c.ofDir,
			asking(wire.AskSetQuota, wire.QuotaArgs{Of: wire.QuotaOfUser, ID: 7, Hard: limit}):                 c.ofAll,

			asking(wire.AskEditClass, wire.EditClassArgs{Action: wire.ClassCopy, Name: "2", To: "two"}): c.ofAll,
			asking(wire.AskSet, wire.TreeArgs{GoalArgs: own, Trash: new(uint32(1 << 20))}):              c.ofDir,
			&wire.SetAttr{Ino: x.own.dir, Valid: inode.SetTrash, Trash: 1 << 20}:                        c.ofDir,
		}
		file := mt.mkfile(x.own.dir, fmt.Sprint(len(c.path), c.admin)).Ino
		flags := wire.TreeArgs{GoalArgs: wire.GoalArgs{Ino: uint64(file)}}
		flags.Flags = &wire.FlagChange{Set: inode.Immutable}
		want[asking(wire.AskSetFlags, flags)] = c.ofDir
		for req := range want {
			if err := mt.call(req, nil); status.CodeOf(err) != want[req] {
				t.Errorf("%s, admin %v: %s: %v, want %v", c.path, c.admin, nameOf(req), err, want[req])
			}
		}
	}
}
