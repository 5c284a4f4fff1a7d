package master

import (
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// lookers show a file "f" in the root in each way that revokes nothing.
var lookers = map[string]func(*mount, inode.Ino) (inode.Attr, inode.Rights){
	"getattr": func(b *mount, ino inode.Ino) (inode.Attr, inode.Rights) {
		r := b.getattr(ino)
		return r.Attr, r.Rights
	},
	"lookup": func(b *mount, _ inode.Ino) (inode.Attr, inode.Rights) {
		r := b.lookup(inode.Root, "f")
		if len(r.Chunks) > 0 && r.Rights == 0 {
			b.t.Error("a token for reading beside a writer")
		}
		return r.Attr, r.Rights
	},
	"readdir": func(b *mount, _ inode.Ino) (inode.Attr, inode.Rights) {
		var d wire.ReadDirReply
		b.must(&wire.ReadDir{Ino: inode.Root}, &d)
		return d.Entries[0].Attr, d.Entries[0].Rights
	},
}

func TestLookingAsksTheWriter(t *testing.T) {
	m, _ := cluster(t, testConfig(t, t.TempDir()), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, _ := a.create("f")
	a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 10}}}, &wire.CommitReply{})
	for shown, want := range map[uint64]uint64{100: 100, 5: 10, 1<<64 - 1: inode.SizeMax} {
		a.set(func() { a.shows = []wire.Glimpsed{{Ino: ino, Size: shown, Mtime: then}} })
		for how, look := range lookers {
			if got, rights := look(b, ino); got.Size != want || got.Mtime != then || rights != 0 || a.recalled(ino) != 0 {
				t.Errorf("%s: size %d for %d, capabilities %v, %d revocations", how, got.Size, shown, rights, a.recalled(ino))
			}
		}
	}
	a.set(func() { a.shows = nil })
	if got := b.getattr(ino); got.Attr.Size != 10 || got.Rights != inode.R || a.recalled(ino) != 1 {
		t.Errorf("when the writer declines: %+v after %d revocations", got, a.recalled(ino))
	}
}

func TestLookingRevokesFromAnOldWriter(t *testing.T) {
	m, _ := cluster(t, testConfig(t, t.TempDir()), 2)
	a, b := dialMountWithout(t, m, wire.Release5), newMount(t, m).keepAlive()
	a.must(&wire.SessionOpen{Host: "old", Mount: "/mnt"}, &a.session)
	ino, _ := a.keepAlive().create("f")
	a.set(func() { a.shows = []wire.Glimpsed{{Ino: ino, Size: 100}} })
	if got := b.getattr(ino); got.Attr.Size != 0 || got.Rights != inode.R || a.recalled(ino) != 1 {
		t.Errorf("%+v after %d revocations", got, a.recalled(ino))
	}
}

// Others see what a writer without network has synced, and it comes back to its capability and its lease.
func TestLookingLeavesASilentWriterItsLeases(t *testing.T) {
	slow(t)
	cfg := shortLease(t)
	cfg.SessionKeep = time.Hour
	m, servers := cluster(t, cfg, 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: then})
	a.conn.Close()
	for how, look := range lookers {
		if got, rights := look(b, ino); got.Size != 6 || got.Mtime != then || rights != 0 {
			t.Errorf("%s: size %d of %d, capabilities %v", how, got.Size, got.Mtime, rights)
		}
	}
	a, err := a.again(m, wire.Held{Ino: ino, Rights: inode.R | inode.W})
	if err != nil || len(a.session.Kept) != 1 || a.session.Kept[0].Rights&inode.W == 0 {
		t.Fatalf("the writer keeps %+v: %v", a.session.Kept, err)
	}
	if again := a.leased(ino); again.Version != loc.Version || servers[0].ordered(wire.KindReadNote) != 0 {
		t.Errorf("the lease has version %d, not %d, or the copies were closed", again.Version, loc.Version)
	}
}

func TestFetchingAheadLeavesOthersTheirDirectories(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	var dir wire.EntryReply
	a.must(&wire.Make{Parent: inode.Root, Name: "d", What: inode.Dir, Early: wire.Early{Want: true}}, &dir)
	var page wire.ReadDirReply
	b.must(&wire.ReadDir{Ino: inode.Root, Ahead: true}, &page)
	if dir.Rights&inode.W == 0 || page.Entries[0].Rights != 0 || a.recalled(dir.Attr.Ino) != 0 {
		t.Errorf("%v and %v are held after %d revocations", dir.Rights, page.Entries[0].Rights, a.recalled(dir.Attr.Ino))
	}
}

// A prefetcher gets what is free, and the other mount hears of none of its requests.
func TestFetchingAheadRevokesNothing(t *testing.T) {
	m, _ := cluster(t, testConfig(t, t.TempDir()), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	var dir wire.EntryReply
	a.must(&wire.Make{Parent: inode.Root, Name: "d", What: inode.Dir, Early: wire.Early{Want: true}}, &dir)
	written, _ := a.create("written")
	a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: written, Size: 10}}}, &wire.CommitReply{})
	cached, loc := a.create("cached")
	a.finish(cached, loc, 10)
	free := a.mkfile(inode.Root, "free").Ino
	a.must(&wire.Release{Rights: []wire.Held{{Ino: cached, Rights: inode.W}, {Ino: free, Rights: inode.R | inode.W}}}, nil)

	b.lookup(inode.Root, "missed")
	b.must(&wire.ReadDir{Ino: inode.Root, Ahead: true, IfFree: true}, &wire.ReadDirReply{})
	b.fails(&wire.ReadDir{Ino: dir.Attr.Ino, Ahead: true, IfFree: true}, status.Busy)
	var first wire.LayoutReply
	b.must(&wire.FirstChunks{Files: []inode.Ino{written, cached, dir.Attr.Ino}}, &first)
	if k := first.Chunks; len(k) != 3 || k[0].Chunk != 0 || k[1].Chunk == 0 || k[2].Chunk != 0 {
		t.Errorf("only the second file may be located: %+v", k)
	}
	b.fails(&wire.Acquire{Ino: written, Rights: inode.W, IfFree: true}, status.Busy)
	b.fails(&wire.Acquire{Ino: cached, Rights: inode.W, IfFree: true}, status.Busy)
	var got wire.AttrReply
	if b.must(&wire.Acquire{Ino: free, Rights: inode.W, IfFree: true}, &got); got.Rights&inode.W == 0 {
		t.Errorf("the free file comes with %v", got.Rights)
	}
	for _, ino := range []inode.Ino{dir.Attr.Ino, written, cached} {
		if a.recalled(ino) != 0 {
			t.Errorf("inode %d was revoked", ino)
		}
	}
}

// expire ends a mount's connection, and has its session expire.
func (mt *mount) expire(m *Master) {
	mt.conn.Close()
	eventually(mt.t, "the session expires", func() bool {
		return ofLoop(m, func(l *loop) bool {
			s := l.sessions[mt.session.Session]
			if s.state == sessionLost {
				l.logExpiry(s)
			}
			return s.gone()
		})
	})
}

func TestListingTakesADirectoryFromASilentMount(t *testing.T) {
	x := newTwoSides(t, nil)
	silent := newMount(t, x.m)
	var dir wire.EntryReply
	silent.must(&wire.Make{Parent: x.own.dir, Name: "alone", What: inode.Dir, Early: wire.Early{Want: true}}, &dir)
	if dir.Rights&inode.W == 0 {
		t.Fatalf("it holds %v", dir.Rights)
	}
	silent.expire(x.m)
	x.keyed.must(&wire.ReadDir{Ino: x.own.dir}, &wire.ReadDirReply{})
	if got := x.keyed.getattr(dir.Attr.Ino); got.Rights&inode.R == 0 {
		t.Errorf("the other mount gets %v", got.Rights)
	}
}

// What is left over from a turn of the loop waits for the next tick.
func TestLookAtASilentWritersFileEndsInItsTurn(t *testing.T) {
	x := newTwoSides(t, nil)
	silent := newMount(t, x.m)
	f := silent.mkfile(x.own.dir, "closed").Ino
	silent.acquire(f, inode.W)
	silent.expire(x.m)
	for range 20 {
		done := x.keyed.start(&wire.GetAttr{Ino: f}, &wire.AttrReply{})
		eventually(t, "the stat is answered", func() bool {
			if left := ofLoop(x.m, func(l *loop) int { return len(l.soon) }); left > 0 {
				t.Fatalf("%d steps are left over", left)
			}
			return len(done) > 0
		})
	}
}

// A confined mount that pings, and answers nothing, holds up no reader for ever.
func TestMuteWriterIsEvicted(t *testing.T) {
	x := newTwoSides(t, func(cfg *Config) { cfg.RecallLimit = 500 * time.Millisecond })
	mute := x.guest(t, wire.CredentialArgs{})
	mute.acquire(x.own.file, inode.W)
	mute.set(func() { mute.mute = true })
	var tail wire.TailReply
	if comes(t, "the read", x.keyed.start(&wire.ReadTail{Ino: x.own.file, Len: 1}, &tail)); tail.Served {
		t.Error("the read was served")
	}
	comes(t, "the stat", x.keyed.start(&wire.GetAttr{Ino: x.own.file}, &wire.AttrReply{}))
}

// A tool opens its file beside the writer, and is to see what that has written.
func TestToolsRevokeFromTheWriter(t *testing.T) {
	x := newTwoSides(t, nil)
	writer := newMount(t, x.m)
	for _, what := range []string{wire.AskFileInfo, wire.AskCheckFile, wire.AskDirInfo, wire.AskRepair} {
		f := writer.mkfile(x.own.dir, what).Ino
		writer.acquire(f, inode.W)
		x.keyed.must(&wire.Admin{What: what, Args: []byte(`{"ino":` + f.String() + `}`)}, &wire.AdminReply{})
		if writer.recalled(f) != 1 {
			t.Errorf("%s: %d revocations", what, writer.recalled(f))
		}
	}
}
