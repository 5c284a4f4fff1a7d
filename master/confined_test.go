package master

import (
	"bytes"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func (mt *mount) unlink(dir inode.Ino, name string, ino inode.Ino) {
	mt.t.Helper()
	mt.must(&wire.Remove{Parent: dir, Name: name, Ino: ino}, nil)
}

func (mt *mount) trash(root inode.Ino) inode.Ino {
	mt.t.Helper()
	return mt.lookup(root, inode.TrashName).Attr.Ino
}

// cutOff checks that a mount gets neither attributes nor tokens of some inodes.
func (mt *mount) cutOff(inos ...inode.Ino) {
	mt.t.Helper()
	for _, ino := range inos {
		mt.fails(&wire.GetAttr{Ino: ino}, status.Stale)
		mt.fails(&wire.Layout{Ino: ino, Count: 1}, status.Stale)
	}
}

func TestFilesWithoutANameInside(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{})
	var theirs, mine wire.EntryReply
	x.keyed.must(&wire.Make{Parent: x.secret.dir, What: inode.File, Open: true}, &theirs)
	guest.cutOff(theirs.Attr.Ino)
	guest.must(&wire.Make{Parent: x.own.dir, What: inode.File, Open: true}, &mine)
	guest.must(&wire.Release{Rights: []wire.Held{{Ino: mine.Attr.Ino, Rights: inode.R | inode.W}}}, nil)
	guest.must(&wire.Link{Ino: mine.Attr.Ino, Parent: x.own.dir, Name: "named"}, nil)
}

func TestTrashOfOthers(t *testing.T) {
	x := newTwoSides(t, nil)
	guest, keyed := x.guest(t, wire.CredentialArgs{}), x.keyed
	keyed.unlink(x.secret.dir, "secret-file", x.secret.file)
	keyed.unlink(x.own.dir, "own-file", x.own.file)
	top, trash := keyed.trash(inode.Root), guest.trash(x.own.dir)
	guest.cutOff(x.secret.file, top, keyed.lookup(top, "secret").Attr.Ino)
	var listing wire.ReadDirReply
	if guest.must(&wire.ReadDir{Ino: trash}, &listing); listing.Parent != x.own.dir || len(listing.Entries) != 1 {
		t.Errorf("its trash: %+v", listing)
	}
	both := []uint64{uint64(x.secret.file), uint64(x.own.file)}
	for _, q := range []*wire.Admin{
		asking(wire.AskTrashFiles, wire.TrashFilesArgs{}),
		asking(wire.AskTrashFiles, wire.TrashFilesArgs{Inos: both}),
		asking(wire.AskTrashList, wire.TrashListArgs{Ino: uint64(x.own.dir)}),
	} {
		if got := answerTo(guest, q); bytes.Contains(got, []byte("secret")) || !bytes.Contains(got, []byte("own-file")) {
			t.Errorf("%s: %s", q.What, got)
		}
	}
	for _, what := range []string{wire.AskTrashPurge, wire.AskTrashRestore} {
		for _, user := range []*wire.Asker{nil, {Root: uint64(top)}} {
			var r wire.TrashWorkReply
			guest.ask(what, wire.TrashWorkArgs{Ino: uint64(x.own.dir), Inos: both[:1], User: user}, &r)
			if r.Inodes != 0 {
				t.Errorf("%s: %+v", what, r)
			}
		}
	}

	// What another mount restores elsewhere is gone from its trash.
	guest.getattr(x.own.file)
	guest.set(func() { guest.open[x.own.file] = true })
	order(t, x.m, wire.AskTrashRestore, wire.TrashWorkArgs{Ino: uint64(x.secret.dir), Inos: both[1:], Into: true})
	guest.cutOff(x.own.file)
}

// TestRemovedNameLeadsNotOutside: restoring a removed hard link would give its file a name inside again.
func TestRemovedNameLeadsNotOutside(t *testing.T) {
	x := newTwoSides(t, nil)
	guest, keyed, root := x.guest(t, wire.CredentialArgs{}), x.keyed, x.own.dir
	sub := keyed.mkdir(root, "sub").Ino
	for _, dir := range []inode.Ino{root, sub} {
		keyed.must(&wire.Link{Ino: x.secret.file, Parent: dir, Name: "foreign"}, nil)
		keyed.unlink(dir, "foreign", x.secret.file)
	}
	keyed.must(&wire.Remove{Parent: root, Name: "sub", Dir: true, Ino: sub}, nil)
	keyed.must(&wire.Link{Ino: x.own.file, Parent: root, Name: "mine"}, nil)
	keyed.unlink(root, "mine", x.own.file)
	trash := guest.trash(root)
	for _, name := range []string{"foreign", "sub"} {
		guest.fails(&wire.Rename{Parent: trash, Name: name, NewParent: root, NewName: name}, status.Perm)
	}
	var r wire.TrashWorkReply
	guest.ask(wire.AskTrashRestore, wire.TrashWorkArgs{Ino: uint64(root), Paths: []string{"foreign", "sub", "mine"}}, &r)
	if r.Inodes != 1 || !guest.lookup(root, "mine").Found {
		t.Errorf("restored: %+v", r)
	}
	keyed.unlink(x.secret.dir, "secret-file", x.secret.file)
	if got := guest.lookup(trash, "foreign").Attr.Ino; got == x.secret.file {
		t.Error("the name leads into the trash of others")
	}
	guest.cutOff(x.secret.file)
}

// TestTrashAdoptsNothingFromOutside: a file that loses its last name for good takes the place of a removed hard link,
// but not with what was written to it outside the root.
func TestTrashAdoptsNothingFromOutside(t *testing.T) {
	x := newTwoSides(t, nil)
	guest, keyed, root := x.guest(t, wire.CredentialArgs{}), x.keyed, x.own.dir
	sub := keyed.mkdir(root, "sub").Ino
	// An empty trash would expire between the guest's two lookups.
	other := keyed.mkfile(root, "other").Ino
	keyed.must(&wire.SetAttr{Ino: other, Valid: inode.SetSize, Size: 1}, nil)
	keyed.unlink(root, "other", other)
	for _, c := range []struct {
		name          string
		dir           inode.Ino
		changed, kept bool
	}{
		{"changed outside", x.secret.dir, true, false},
		{"unchanged", x.secret.dir, false, true},
		{"changed inside", sub, true, true},
	} {
		for _, purged := range []bool{false, true} { // else it has no trash time
			name := fmt.Sprint(c.name, purged)
			file := keyed.mkfile(c.dir, "f").Ino
			keyed.must(&wire.Link{Ino: file, Parent: root, Name: name}, nil)
			keyed.unlink(root, name, file)
			if c.changed {
				keyed.must(&wire.SetAttr{Ino: file, Valid: inode.SetSize, Size: 7}, nil)
			}
			if !purged {
				keyed.must(&wire.SetAttr{Ino: file, Valid: inode.SetTrash}, nil)
			}
			if keyed.unlink(c.dir, "f", file); purged {
				order(t, x.m, wire.AskTrashPurge, wire.TrashWorkArgs{Ino: uint64(c.dir), All: true})
			}
			if e := guest.lookup(guest.trash(root), name); e.Found != c.kept || e.Found && e.Attr.Ino != file {
				t.Errorf("%s: %+v", name, e)
			}
		}
	}
	onLoop(x.m, func(l *loop) {
		if err := l.st.Check(); err != nil {
			t.Error(err)
		}
	})
}

// TestMoveOutDrainsWriters: all that a mount has answered under W is logged before a directory leaves its root, also
// in directories that the master has not heard of yet. Afterwards the mount has nothing there.
func TestMoveOutDrainsWriters(t *testing.T) {
	for name, move := range map[string]func(x *twoSides) *wire.Rename{
		"rename": func(x *twoSides) *wire.Rename {
			return &wire.Rename{Parent: x.own.dir, Name: "d", NewParent: x.secret.dir, NewName: "d"}
		},
		"exchange": func(x *twoSides) *wire.Rename {
			return &wire.Rename{
				Parent: x.secret.dir, Name: "secret-file", NewParent: x.own.dir, NewName: "d",
				Flags: wire.RenameExchange,
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTwoSides(t, nil)
			guest := x.guest(t, wire.CredentialArgs{})
			d := guest.mkdir(x.own.dir, "d").Ino
			deep := guest.mkdir(d, "deep").Ino
			read, removed := guest.mkfile(d, "read").Ino, guest.mkfile(d, "removed").Ino
			guest.unlink(d, "removed", removed)
			guest.getattr(removed)
			guest.acquire(deep, inode.R|inode.D|inode.W)
			var numbers wire.ReserveReply
			guest.must(&wire.Reserve{Count: 2}, &numbers)
			made, file, early := numbers.Inos[0], numbers.Inos[1], wire.Early{Time: 1, Want: true}
			queue := map[inode.Ino]wire.Message{ // what it sends before it gives W back
				deep: &wire.Make{Parent: deep, Name: "made", What: inode.Dir, Ino: made, Early: early},
				made: &wire.Make{Parent: made, Name: "file", What: inode.File, Open: true, Ino: file, Early: early},
				file: &wire.Commit{Files: []wire.CommitFile{{Ino: file, Size: 5}}},
			}
			guest.set(func() {
				guest.open[file], guest.open[read] = true, true
				guest.before = func(item wire.RecallItem) {
					if req := queue[item.Ino]; req != nil && item.Keep&inode.R != 0 {
						if err := guest.call(req, nil); err != nil {
							t.Errorf("%T: %v", req, err)
						}
						var got wire.AttrReply
						err := guest.call(&wire.Acquire{Ino: d, Rights: inode.R | inode.D | inode.W}, &got)
						if err != nil || got.Rights&inode.W != 0 {
							t.Errorf("meanwhile it gets %v: %v", got.Rights, err)
						}
					}
				}
			})
			x.keyed.must(move(x), nil)
			if a := x.keyed.lookup(made, "file").Attr; a.Ino != file || a.Size != 5 {
				t.Errorf("the file: %+v", a)
			}
			guest.cutOff(d, deep, read, removed, made, file)
			eventually(t, "it is told", func() bool { return guest.recalled(read) > 0 })
			guest.fails(&wire.Make{Once: wire.Once{Seq: 1}, Parent: x.own.dir, Name: "d", What: inode.Dir}, status.Stale)
		})
	}
}

// TestWaitingRequestsAreCheckedAgain: their directory leaves the root while they wait for another mount.
func TestWaitingRequestsAreCheckedAgain(t *testing.T) {
	x := newTwoSides(t, nil)
	guest, slow := x.guest(t, wire.CredentialArgs{}), newMount(t, x.m)
	d := x.keyed.mkdir(x.own.dir, "d").Ino
	sub := x.keyed.mkdir(d, "sub").Ino
	file := x.keyed.mkfile(sub, "f").Ino
	slow.acquire(file, inode.R|inode.W)
	slow.set(func() { slow.hold = true })
	waiting := map[string]<-chan error{}
	for _, req := range []wire.Message{
		&wire.Lookup{Parent: sub, Name: "f"},
		&wire.ReadDir{Ino: sub},
		&wire.SetAttr{Ino: file, Valid: inode.SetMode},
		&wire.Acquire{Ino: file, Rights: inode.R | inode.W},
		&wire.Link{Ino: file, Parent: x.own.dir, Name: "kept"},
		asking(wire.AskCopyTree, wire.CopyArgs{Source: uint64(sub), Parent: uint64(x.own.dir), Name: "copy"}),
		asking(wire.AskShare, wire.ShareArgs{From: uint64(file), To: uint64(x.own.file)}),
		asking(wire.AskSetGoal, wire.GoalArgs{Ino: uint64(file), Goal: 5}),
	} {
		waiting[nameOf(req)] = guest.start(req, nil)
	}
	guest.must(&wire.Ping{}, nil)
	x.keyed.must(&wire.Rename{Parent: x.own.dir, Name: "d", NewParent: x.secret.dir, NewName: "d"}, nil)
	slow.letGo()
	for what, done := range waiting {
		if err := result(t, what, done); status.CodeOf(err) != status.Stale {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// TestRootMovedOrNarrowed: a mount follows its root, and keeps nothing outside of a new one.
func TestRootMovedOrNarrowed(t *testing.T) {
	x := newTwoSides(t, nil)
	h := newHolder(t, x.m, "/own", wire.CredentialArgs{})
	sub := x.keyed.mkdir(x.own.dir, "sub").Ino
	guest := h.dial(x.m)
	guest.must(&wire.SessionOpen{Path: "/own/sub"}, &guest.session)
	x.keyed.must(&wire.Rename{Parent: inode.Root, Name: "own", NewParent: x.secret.dir, NewName: "own"}, nil)
	guest.getattr(x.own.file)
	guest.cutOff(x.secret.dir)

	order(t, x.m, wire.AskChangeCredential, wire.CredentialArgs{Name: h.name, Path: new("/secret/own/sub")})
	held := []wire.Held{{Ino: x.own.file, Rights: inode.R, Open: true}}
	guest = h.again(x.m, guest, wire.SessionOpen{Try: 1, Held: held})
	guest.cutOff(x.own.file)
	guest.getattr(sub)
}

func TestHardStopOfQuotas(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{})
	x.keyed.limit(x.own.dir, map[string]int64{"inodes": 3, "length": 10})
	create := func(name string) *wire.Make {
		return &wire.Make{
			Parent: x.own.dir, Name: name, What: inode.File, Open: true, Lease: true, Early: wire.Early{Time: 1},
		}
	}
	var file, next wire.EntryReply
	guest.must(create("a"), &file)
	guest.must(&wire.Commit{Files: []wire.CommitFile{{Ino: file.Attr.Ino, Size: 10}}}, nil)
	guest.must(&wire.Lease{Ino: file.Attr.Ino, First: 1, Count: 1}, nil)
	guest.must(&wire.Commit{Files: []wire.CommitFile{{Ino: file.Attr.Ino, Size: 11}}}, nil)
	guest.fails(&wire.Lease{Ino: file.Attr.Ino, First: 2, Count: 1}, status.QuotaExceeded)
	if guest.must(create("b"), &next); !file.Lease || next.Lease {
		t.Errorf("a first chunk below the limit: %v, above it: %v", file.Lease, next.Lease)
	}
	guest.fails(create("c"), status.QuotaExceeded)
	x.keyed.must(create("c"), nil)
}

// TestLoweredQuotaLosesNothing: what a mount has accepted under a limit is not stopped by a lower one.
func TestLoweredQuotaLosesNothing(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{})
	x.keyed.limit(x.own.dir, map[string]int64{"inodes": 10})
	x.keyed.limit(x.own.dir, map[string]int64{"inodes": 1})
	guest.must(&wire.Make{Parent: x.own.dir, Name: "a", What: inode.File, Early: wire.Early{Time: 1}}, nil)
}

func TestWordsOfACredentialCostOthersNothing(t *testing.T) {
	x := newTwoSides(t, nil)
	h := newHolder(t, x.m, "/own", wire.CredentialArgs{})
	ino, _ := written(x.keyed, x.servers, "f", "bytes")
	x.keyed.unlink(inode.Root, "f", ino)
	for range 2 {
		guest := h.mount(x.m)
		guest.fails(&wire.MakeRoom{Bytes: 1}, status.NoSpace)
		guest.must(&wire.Faults{List: []wire.Fault{{Server: x.servers[0].id, What: wire.FaultSilent}}}, nil)
	}
	onLoop(x.m, func(l *loop) {
		l.chunks.Tick()
		if v := l.chunks.Health.Verdict(); len(v.Avoid)+len(v.Single) > 0 || !l.st.InTrash(ino) {
			t.Errorf("verdict %+v; the file is in the trash: %v", v, l.st.InTrash(ino))
		}
	})
}

func TestLeaseFailsArePaced(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{})
	guest.acquire(x.own.file, inode.R|inode.W)
	const ahead = 10 // tokens
	began := time.Now()
	onLoop(x.m, func(l *loop) {
		s := l.sessions[guest.session.Session].access()
		for i := range confine.LeaseFailBurst + ahead {
			if pause := s.PaceLeaseFail(); (pause > 0) != (i >= confine.LeaseFailBurst) {
				t.Errorf("report %d waits %v", i, pause)
				return
			}
		}
	})
	guest.fails(&wire.LeaseFail{Ino: x.own.file, Chunk: chunk.ID(99)}, status.NoLease)
	if took := time.Since(began); took < ahead*confine.LeaseFailEvery {
		t.Errorf("it was served after %v", took)
	}
}

func TestEvictionByCommand(t *testing.T) {
	x := newTwoSides(t, nil)
	stuck := newMount(t, x.m)
	stuck.getattr(x.own.file)
	stuck.set(func() { stuck.hold = true })
	changed := x.keyed.start(&wire.SetAttr{Ino: x.own.file, Valid: inode.SetMode}, &wire.AttrReply{})
	args := wire.SessionArgs{Session: strconv.FormatUint(stuck.session.Session, 10)}
	_, err := x.m.Ask(t.Context(), wire.AskEndSession, asking("", args).Args)
	if status.CodeOf(err) != status.Busy {
		t.Errorf("without force: %v", err)
	}
	args.Force = true
	order(t, x.m, wire.AskEndSession, args)
	comes(t, "the change", changed)
	if _, err := stuck.again(x.m); status.CodeOf(err) != status.Stale {
		t.Errorf("it comes back: %v", err)
	}
}

// TestEvictionAfterTheLimit: a confined mount that answers no revocation is evicted, however often it connects.
func TestEvictionAfterTheLimit(t *testing.T) {
	x := newTwoSides(t, func(cfg *Config) { cfg.RecallLimit = 500 * time.Millisecond })
	h := newHolder(t, x.m, "/own", wire.CredentialArgs{})
	stuck, prompt := h.mount(x.m), h.mount(x.m)
	stuck.getattr(x.own.file)
	prompt.getattr(x.own.file)
	stuck.set(func() { stuck.hold = true })
	changed := x.keyed.start(&wire.SetAttr{Ino: x.own.file, Valid: inode.SetMode}, &wire.AttrReply{})
	claim := &wire.SessionOpen{Session: stuck.session.Session, Held: []wire.Held{{Ino: x.own.file, Rights: inode.R}}}
	eventually(t, "its session has ended", func() bool {
		if stuck.conn.Err() == nil && stuck.recalled(x.own.file) == 0 {
			return false
		}
		next := h.dial(x.m)
		next.set(func() { next.hold = true })
		stuck = next
		return status.CodeOf(next.call(claim, nil)) == status.Stale
	})
	comes(t, "the change", changed)
	prompt.must(&wire.Ping{}, nil)
	eventually(t, "it is an event", func() bool {
		text, err := x.m.Ask(t.Context(), wire.AskEvents, nil)
		return err == nil && bytes.Contains(text, []byte("evicted"))
	})
}

// TestNumberOfAnotherRequest: a request that comes under the number of an earlier one gets that one's result. It learns
// nothing of what has left the root since, and the master survives it.
func TestNumberOfAnotherRequest(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{})
	numbered := func(req, reply wire.Message) {
		t.Helper()
		if err := guest.conn.Call(t.Context(), req, nil, reply); err != nil {
			t.Fatalf("%T: %v", req, err)
		}
	}
	var made wire.EntryReply
	first, second := wire.Once{Seq: 1}, wire.Once{Seq: 2}
	numbered(&wire.Make{Once: first, Parent: x.own.dir, Name: "f", What: inode.File, Open: true}, &made)
	files := []wire.CommitFile{{Ino: made.Attr.Ino}, {Ino: x.own.file}, {Ino: x.own.file, DropW: true}}
	numbered(&wire.Commit{Once: second, Files: files[:2]}, &wire.CommitReply{})
	numbered(&wire.Commit{Once: second, Files: files}, &wire.CommitReply{})

	x.keyed.must(&wire.Rename{Parent: x.own.dir, Name: "f", NewParent: x.secret.dir, NewName: "f"}, nil)
	var removed wire.RemoveReply
	if numbered(&wire.Remove{Once: first, Parent: x.own.dir, Name: "f"}, &removed); removed.Attr != (inode.Attr{}) {
		t.Errorf("the answer has %+v", removed.Attr)
	}
}

// TestChangeBehindANarrowedRoot: a change that was checked under the old root is applied under the new one.
func TestChangeBehindANarrowedRoot(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{})
	onLoop(x.m, func(l *loop) {
		s := l.sessions[guest.session.Session]
		grant := func(state.Result) { l.caps.Grant(s.id, x.secret.dir, inode.R) }
		l.applied(&change{s: s, confined: &request{s: s, row: noRow}, done: grant}, state.Result{Ino: x.secret.dir})
	})
	guest.cutOff(x.secret.dir)
}

// TestAddressFallsOutside: a mount that a new rule will lock out accepts nothing more meanwhile.
func TestAddressFallsOutside(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{})
	onLoop(x.m, func(l *loop) {
		s := l.sessions[guest.session.Session]
		next := *s.rule()
		next.From = []auth.Network{{Bits: 128}} // the address ::
		l.confine.Drain(func(string) *auth.Rule { return &next }, func([]string) {})
	})
	var told *auth.Rule
	eventually(t, "the mount is told", func() bool {
		guest.set(func() { told = guest.announced })
		return told != nil
	})
	if !told.ReadOnly {
		t.Errorf("it is told %+v", told)
	}
}
