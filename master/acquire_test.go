package master

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// mountsOf starts a master with n mounts, none of which expires.
func mountsOf(t *testing.T, n int) (list []*mount) {
	t.Helper()
	cfg := testConfig(t, t.TempDir())
	cfg.SessionLease = 1 << 40
	m := startMaster(t, cfg)
	for range n {
		list = append(list, newMount(t, m))
	}
	return list
}

// arrive sends a request, and returns when the loop has begun to serve it.
func (mt *mount) arrive(req, reply wire.Message) <-chan error {
	done := make(chan error, 1)
	mt.number(req)
	mt.conn.Start(req, nil, func(r *link.Reply) {
		done <- r.Decode(reply)
		r.Free()
	})
	mt.must(&wire.Release{}, &wire.Empty{})
	return done
}

// awaitRights sends an Acquire, and returns the function that checks its answer.
func (mt *mount) awaitRights(ino inode.Ino, want inode.Rights) (granted func(who string)) {
	var reply wire.AttrReply
	done := mt.arrive(&wire.Acquire{Ino: ino, Rights: want}, &reply)
	return func(who string) {
		mt.t.Helper()
		if comes(mt.t, who, done); reply.Rights&want == 0 {
			mt.t.Fatalf("%s has waited for %v, and got %v", who, want, reply.Rights)
		}
	}
}

func TestReadersQueueWithWriters(t *testing.T) {
	all := mountsOf(t, 5)
	holder, first, second, early, late := all[0], all[1], all[2], all[3], all[4]
	f := holder.mkfile(inode.Root, "f").Ino
	holder.acquire(f, inode.W)
	for _, mt := range all {
		mt.keepWriting()
	}
	firstW, earlyR := first.awaitRights(f, inode.W), early.awaitRights(f, inode.R)
	secondW, lateR := second.awaitRights(f, inode.W), late.awaitRights(f, inode.R)
	holder.letGo()
	firstW("the first writer")
	first.letGo()
	earlyR("the reader behind it")
	lateR("the reader behind the second writer")
	early.letGo()
	late.letGo()
	secondW("the second writer")
}

func TestReaderWaitsOnlyForEarlierChanges(t *testing.T) {
	all := mountsOf(t, 4)
	slow, before, reader, behind := all[0], all[1], all[2], all[3]
	f := slow.mkfile(inode.Root, "f").Ino
	slow.keepWriting()
	reader.keepWriting()
	chmod := func(mt *mount) <-chan error {
		return mt.arrive(&wire.SetAttr{Ino: f, Valid: wire.SetMode, Mode: 0o600}, &wire.AttrReply{})
	}
	earlier := chmod(before)
	granted := reader.awaitRights(f, inode.R)
	later := chmod(behind)
	slow.letGo()
	comes(t, "the earlier change", earlier)
	granted("the reader")
	eventually(t, "the later change revokes R", func() bool { return reader.recalled(f) == 1 })
	reader.letGo()
	comes(t, "the later change", later)
}

func TestListingRevokesOnce(t *testing.T) {
	all := mountsOf(t, 3)
	fast, slow, lister := all[0], all[1], all[2]
	f, g := fast.mkfile(inode.Root, "f").Ino, slow.mkfile(inode.Root, "g").Ino
	fast.acquire(f, inode.W)
	slow.acquire(g, inode.W)
	slow.keepWriting()
	var listing wire.ReadDirReply
	done := lister.arrive(&wire.ReadDir{Ino: inode.Root}, &listing)
	eventually(t, "W is revoked", func() bool { return fast.recalled(f) == 1 })
	eventually(t, "the fast writer is back", func() bool { return fast.acquire(f, inode.W)&inode.W != 0 })
	fast.keepWriting()
	slow.letGo()
	comes(t, "the listing", done)
	for _, e := range listing.Entries {
		if cached := e.Rights&inode.R != 0; cached != (e.Attr.Ino == g) {
			t.Errorf("%s comes with %v", e.Name, e.Rights)
		}
	}
}

// A lookup must see what was written to a file whose create was still on its way. It does not wait for the directory a
// second time, and the answer may not be cached then.
func TestLookupRevokesOnce(t *testing.T) {
	all := mountsOf(t, 2)
	writer, looker := all[0], all[1]
	var dir, file, found wire.EntryReply
	writer.must(&wire.Make{Parent: inode.Root, Name: "d", What: inode.Dir, Mode: 0o755, Early: wire.Early{Want: true}}, &dir)
	d, commit := dir.Attr.Ino, make(chan struct{})
	writer.set(func() { writer.before = func(wire.RecallItem) { <-commit } })
	done := looker.arrive(&wire.Lookup{Parent: d, Name: "f"}, &found)
	writer.must(&wire.Make{Parent: d, Name: "f", What: inode.File, Mode: 0o644, Open: true, Early: wire.Early{Time: 1}}, &file)
	commit <- struct{}{}
	eventually(t, "W on the file is revoked", func() bool { return writer.recalled(file.Attr.Ino) == 1 })
	if got := writer.acquire(d, inode.R|inode.D|inode.W); got&inode.W == 0 {
		t.Fatalf("the writer holds %v on the directory", got)
	}
	commit <- struct{}{}
	if comes(t, "the lookup", done); !found.Found || found.DirRights != 0 {
		t.Errorf("found: %v, with %v on the directory", found.Found, found.DirRights)
	}
}

// A new connection ends the revocations of the old one, but the writer still has W and what it wrote.
func TestLookOutlastsReconnection(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.SessionLease = 1 << 40
	m := startMaster(t, cfg)
	writer, looker := newMount(t, m), newMount(t, m)
	f := writer.mkfile(inode.Root, "f").Ino
	writer.acquire(f, inode.W)
	writer.keepWriting()
	var seen wire.AttrReply
	done := looker.arrive(&wire.GetAttr{Ino: f}, &seen)
	eventually(t, "W is revoked", func() bool { return writer.recalled(f) == 1 })
	committed := make(chan struct{})
	writer.set(func() { writer.before = func(wire.RecallItem) { <-committed } })
	back, err := writer.again(m, wire.Held{Ino: f, Rights: inode.R | inode.W})
	if err != nil {
		t.Fatal(err)
	}
	back.must(&wire.Commit{Files: []wire.CommitFile{{Ino: f, Size: 5, Mtime: 1}}}, &wire.CommitReply{})
	close(committed)
	if comes(t, "the stat", done); seen.Attr.Size != 5 {
		t.Errorf("the size is %d", seen.Attr.Size)
	}
}

// The reader's new connection does not claim the file, as if it had lost it. A grant to a request of the old one would
// confirm the same claim later, if the reader has missed the answer.
func TestNoGrantBeforeTheMountKnowsItsLosses(t *testing.T) {
	for _, want := range []inode.Rights{inode.R, inode.W} {
		for _, broken := range []bool{false, true} {
			cfg := testConfig(t, t.TempDir())
			cfg.SessionLease = 1 << 40
			m := startMaster(t, cfg)
			writer, reader := newMount(t, m), newMount(t, m)
			f := writer.mkfile(inode.Root, "f").Ino
			writer.acquire(f, inode.W)
			writer.keepWriting()
			reader.arrive(&wire.Acquire{Ino: f, Rights: want}, &wire.AttrReply{})
			eventually(t, "W is revoked", func() bool { return writer.recalled(f) == 1 })
			back, err := reader.again(m)
			if err != nil {
				t.Fatal(err)
			}
			if broken {
				back.conn.Close()
				eventually(t, "the master has noticed", func() bool {
					return ofLoop(m, func(l *loop) bool { return l.sessions[back.session.Session].conn == nil })
				})
			}
			writer.letGo()
			eventually(t, "the request is served", func() bool {
				return ofLoop(m, func(l *loop) bool { return !l.caps.Queued(f) && l.caps.Held(f, writer.session.Session)&inode.W == 0 })
			})
			if back, err = back.again(m, wire.Held{Ino: f, Rights: inode.R}); err != nil {
				t.Fatal(err)
			}
			if kept := back.session.Kept; len(kept) > 0 && kept[0].Rights != 0 {
				t.Errorf("after a request for %v, with the connection broken: %v, the master confirms %+v", want, broken, kept)
			}
		}
	}
}
