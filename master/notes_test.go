package master

import (
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

// then is a time behind that at which a file is made.
const then = 1 << 62

// noted plays an fsync that is over when all replicas have it.
func noted(servers []*fakeChunkd, loc wire.ChunkLoc, bytes string, n wire.Note) {
	for _, r := range loc.Replicas {
		on(servers, r).noted(loc, bytes, n)
	}
}

// leased gets the lease on a file's first chunk.
func (mt *mount) leased(ino inode.Ino) wire.ChunkLoc {
	mt.t.Helper()
	var l wire.LeaseReply
	mt.must(&wire.Lease{Ino: ino, Count: 1}, &l)
	return l.Chunks[0]
}

func (mt *mount) wantSize(what string, ino inode.Ino, size uint64, mtime int64) {
	mt.t.Helper()
	if a := mt.getattr(ino).Attr; a.Size != size || a.Mtime != mtime {
		mt.t.Fatalf("%s: size %d of %d, want size %d of %d", what, a.Size, a.Mtime, size, mtime)
	}
}

// TestSyncedSizeOfADeadWriter: what a mount has told the chunkservers alone comes into the
// changelog when it is gone, and nobody sees the file without. The bytes behind the end that the changelog knew count.
func TestSyncedSizeOfADeadWriter(t *testing.T) {
	t.Parallel()
	slow(t)
	for name, ask := range map[string]func(b *mount, ino inode.Ino) inode.Attr{
		"getattr": func(b *mount, ino inode.Ino) inode.Attr { return b.getattr(ino).Attr },
		"lookup":  func(b *mount, _ inode.Ino) inode.Attr { return b.lookup(inode.Root, "f").Attr },
		"readdir": func(b *mount, _ inode.Ino) inode.Attr {
			var d wire.ReadDirReply
			b.must(&wire.ReadDir{Ino: inode.Root}, &d)
			return d.Entries[0].Attr
		},
		"writer": func(b *mount, ino inode.Ino) inode.Attr {
			b.acquire(ino, inode.W)
			return b.getattr(ino).Attr
		},
		"chmod": func(b *mount, ino inode.Ino) inode.Attr {
			b.must(&wire.SetAttr{Ino: ino, Valid: wire.SetMode, Mode: 0o600}, &wire.AttrReply{})
			return b.getattr(ino).Attr
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, servers := cluster(t, shortLease(t), 2)
			a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
			ino, loc := a.create("f")
			noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: then + 70})
			a.conn.Close()
			if got := ask(b, ino); got.Size != 6 || got.Mtime != then+70 {
				t.Fatalf("size %d of %d", got.Size, got.Mtime)
			}
			var lay wire.LayoutReply
			eventually(t, "the lease has ended", func() bool {
				b.must(&wire.Layout{Ino: ino, Count: 1}, &lay)
				return len(lay.Chunks) == 1 && lay.Chunks[0].Version == lay.Chunks[0].Min
			})
			if lay.Chunks[0].Chunk != loc.Chunk || lay.Chunks[0].Valid < 6 {
				t.Fatalf("of what was synced is left %+v", lay.Chunks[0])
			}
		})
	}
}

// TestSyncedSizeKeepsAllChunks: the note is beside the last chunk, and the one before must not go for lying
// behind the end that the changelog knew.
func TestSyncedSizeKeepsAllChunks(t *testing.T) {
	t.Parallel()
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, first := a.create("f")
	var l wire.LeaseReply
	a.must(&wire.Lease{Ino: ino, Count: 3}, &l)
	write(servers, first, "first")
	write(servers, l.Chunks[1], "second")
	noted(servers, l.Chunks[2], "synced", wire.Note{Size: 2*chunk.Size + 6, Mtime: then})
	a.conn.Close()
	b.wantSize("three chunks", ino, 2*chunk.Size+6, then)
	var lay wire.LayoutReply
	eventually(t, "the leases have ended", func() bool {
		b.must(&wire.Layout{Ino: ino, Count: 3}, &lay)
		return len(lay.Chunks) < 3 || lay.Chunks[0].Version == 2 && lay.Chunks[1].Version == 2 && lay.Chunks[2].Version == 2
	})
	if len(lay.Chunks) < 3 {
		t.Fatalf("left is %+v", lay.Chunks)
	}
}

// TestSyncedSizeOfADeadCluster: mount and master are gone at once, and one of two copies does not come back.
func TestSyncedSizeOfADeadCluster(t *testing.T) {
	slow(t)
	cfg := shortLease(t)
	cfg.SessionKeep = time.Minute // b may be late
	m, servers := cluster(t, cfg, 2)
	a, b := newMount(t, m), newMount(t, m)
	ino, loc := a.create("f")
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: then + 70})
	cfg.Dir = crashCopy(t, cfg.Dir)
	kill(m)
	m = startMaster(t, cfg)
	b, err := b.again(m)
	if err != nil {
		t.Fatal(err)
	}
	b.keepAlive()
	got := b.start(&wire.GetAttr{Ino: ino}, &wire.AttrReply{})
	waits(t, "getattr without chunkservers", got)
	servers[1].register(m)
	comes(t, "getattr", got)
	b.wantSize("with one of two copies", ino, 6, then+70)
}

// TestNotesOnTheOnlyCopyLeft: the other copy was dropped before mount and master died, and only its chunkserver
// comes back at first.
func TestNotesOnTheOnlyCopyLeft(t *testing.T) {
	slow(t)
	cfg := shortLease(t)
	cfg.SessionKeep, cfg.ServerWait = time.Minute, time.Minute // the machine may be slow
	m, servers := cluster(t, cfg, 2)
	a, b := newMount(t, m), newMount(t, m)
	ino, loc := a.create("f")
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: then + 70})
	dropped, left := on(servers, loc.Replicas[0]), on(servers, loc.Replicas[1])
	a.keepWriting()
	a.must(&wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: 1, Failed: []chunk.Server{dropped.id}}, &wire.LeaseReply{})
	cfg.Dir = crashCopy(t, cfg.Dir)
	kill(m)
	m = startMaster(t, cfg)
	b, err := b.again(m)
	if err != nil {
		t.Fatal(err)
	}
	b.keepAlive()
	dropped.register(m)
	got := b.start(&wire.GetAttr{Ino: ino}, &wire.AttrReply{})
	eventually(t, "the dropped copy is asked", func() bool { return dropped.ordered(wire.KindReadNote) > 0 })
	waits(t, "getattr without the copy that counts", got)
	left.register(m)
	comes(t, "getattr", got)
	b.wantSize("with the copy that counts", ino, 6, then+70)
}

// TestCutIsNotUndone: another mount makes a file shorter, and its time older, than a dead writer has synced it. If the
// master died before the writer's lease has ended, the next one would take the notes for true again.
func TestCutIsNotUndone(t *testing.T) {
	slow(t)
	cfg := shortLease(t)
	cfg.ServerWait = 500 * time.Millisecond
	m, servers := cluster(t, cfg, 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: then + 70})
	mute := func(err error) {
		for _, s := range servers {
			s.mu.Lock()
			s.fail = func(m wire.Message) error {
				if m.Kind() == wire.KindDigest {
					return err
				}
				return nil
			}
			s.mu.Unlock()
		}
	}
	mute(status.Busy)
	a.conn.Close()
	b.wantSize("before it is cut", ino, 6, then+70)
	b.fails(&wire.SetAttr{Ino: ino, Valid: wire.SetSize, Size: 3}, status.NoServers)
	b.fails(&wire.SetAttr{Ino: ino, Valid: wire.SetMtime, Mtime: 5}, status.NoServers)
	mute(nil)
	eventually(t, "the lease has ended", func() bool {
		return b.call(&wire.SetAttr{Ino: ino, Valid: wire.SetSize | wire.SetMtime, Size: 3, Mtime: 5}, &wire.AttrReply{}) == nil
	})
	if k, _ := on(servers, loc.Replicas[0]).copyOf(loc.Chunk); k.version == loc.Version {
		t.Error("the file is cut while the lease is open")
	}
	b.wantSize("cut", ino, 3, 5)
}

// TestNotesOfFewerCopies: a file has one copy, which is away after mount and master have died. That more copies are
// wanted now does not mean that what was synced is on another one, too.
func TestNotesOfFewerCopies(t *testing.T) {
	slow(t)
	cfg := shortLease(t)
	cfg.SessionKeep = time.Minute // b may be late
	cfg.ServerWait = 500 * time.Millisecond
	m, servers := cluster(t, cfg, 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	a.must(&wire.SetAttr{Ino: inode.Root, Valid: wire.SetGoal, Goal: 1}, &wire.AttrReply{})
	var e wire.EntryReply
	a.must(&wire.Make{Parent: inode.Root, Name: "f", What: inode.File, Mode: 0o644, Open: true, Lease: true}, &e)
	ino, loc := e.Attr.Ino, e.Chunks[0]
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: then + 70})
	cfg.Dir = crashCopy(t, cfg.Dir)
	kill(m)
	m = startMaster(t, cfg)
	b, err := b.again(m)
	if err != nil {
		t.Fatal(err)
	}
	b.keepAlive()
	left := on(servers, loc.Replicas[0])
	servers[2-left.id].register(m)
	o := newTool(t, m)
	o.must(wire.AskSetGoal, wire.GoalArgs{Ino: uint64(ino), Goal: 2}, &wire.GoalReply{})
	if got := b.getattr(ino).Attr; got.Size != 0 { // it has waited for long enough
		t.Fatalf("size %d without a copy", got.Size)
	}
	left.register(m)
	eventually(t, "what was synced is there", func() bool { return b.getattr(ino).Attr.Size == 6 })
	o.must(wire.AskSetGoal, wire.GoalArgs{Ino: uint64(ino), Goal: 2}, &wire.GoalReply{})
	if got := b.getattr(ino).Attr.Goal; got != 2 {
		t.Errorf("goal %d", got)
	}
}

// TestNotesOfEarlierLeasesCountForNothing: the file was cut since, or its time set back.
func TestNotesOfEarlierLeasesCountForNothing(t *testing.T) {
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: 70})
	a.finish(ino, loc, 6)
	a.must(&wire.SetAttr{Ino: ino, Valid: wire.SetSize | wire.SetMtime, Size: 3, Mtime: 30}, &wire.AttrReply{})
	next := a.leased(ino)
	if next.Version <= loc.Version {
		t.Fatalf("lease %+v behind %+v", next, loc)
	}
	on(servers, next.Replicas[0]).wrote(next, "more")
	a.conn.Close()
	b.wantSize("cut", ino, 3, 30)
}

// TestNotesOfALivingWriter: a mount that gives a file back has told its size, also where it leaves a lease behind.
func TestNotesOfALivingWriter(t *testing.T) {
	m, servers := cluster(t, testConfig(t, t.TempDir()), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: then + 70})
	a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 3, Mtime: 30, DropW: true}}}, &wire.CommitReply{})
	b.acquire(ino, inode.W)
	if next := b.leased(ino); next.Version == loc.Version {
		t.Fatalf("the lease that was left behind goes on: %+v", next)
	}
	b.wantSize("given back", ino, 3, 30)
}

// TestNewestNoteCounts: the copies differ, since the writer died in the middle of an fsync.
func TestNewestNoteCounts(t *testing.T) {
	t.Parallel()
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: then + 70})
	on(servers, loc.Replicas[1]).noted(loc, " more", wire.Note{Size: 11, Mtime: then + 80})
	a.conn.Close()
	b.wantSize("the newest", ino, 11, then+80)
	eventually(t, "the other copy is replaced", func() bool {
		c, _ := on(servers, loc.Replicas[0]).copyOf(loc.Chunk)
		return c.version == 2 && c.bytes == ""
	})
}

// TestCommitBehindANote: what the changelog has got later is not undone, also where it was
// on its way when the writer died.
func TestCommitBehindANote(t *testing.T) {
	t.Parallel()
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: 70})
	a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 9, Mtime: 90}}}, &wire.CommitReply{})
	a.conn.Close()
	b.wantSize("committed", ino, 9, 90)
}

// TestNoteOutlivesAFailedCopy: the version is raised under the lease.
func TestNoteOutlivesAFailedCopy(t *testing.T) {
	t.Parallel()
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: then + 70})
	a.keepWriting()
	a.must(&wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: 1, Failed: []chunk.Server{loc.Replicas[0].Server}}, &wire.LeaseReply{})
	a.conn.Close()
	b.wantSize("after a failed copy", ino, 6, then+70)
}

// TestNotesWhenVersionsAreLeftOut: the first order to raise the copies fails, so that they get a version that is not the
// next one. A note of the lease goes along, one of an earlier lease does not.
func TestNotesWhenVersionsAreLeftOut(t *testing.T) {
	t.Parallel()
	slow(t)
	for name, size := range map[string]uint64{"of this lease": 6, "of an earlier one": 2} {
		t.Run(name, func(t *testing.T) {
			m, servers := cluster(t, shortLease(t), 2)
			a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
			ino, loc := a.create("f")
			noted(servers, loc, "earlier", wire.Note{Size: 7, Mtime: then + 60})
			end := wire.LeaseEnd{Chunk: loc.Chunk, Version: loc.Version, Written: true}
			a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 2, Mtime: then + 70, Ended: []wire.LeaseEnd{end}}}}, &wire.CommitReply{})
			if loc = a.leased(ino); size > 2 {
				noted(servers, loc, "synced", wire.Note{Size: size, Mtime: then + 70})
			}
			answer := func(err error) {
				for _, s := range servers {
					s.mu.Lock()
					s.fail = func(wire.Message) error { return err }
					s.mu.Unlock()
				}
			}
			a.keepWriting()
			answer(status.Timeout)
			a.fails(&wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version}, status.NoServers)
			answer(nil)
			a.must(&wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version}, &wire.LeaseReply{})
			a.conn.Close()
			b.wantSize("after the writer's death", ino, size, then+70)
		})
	}
}

// TestNotesAmongOlderServers: one that knows no notes has a copy; nobody can have written any.
func TestNotesAmongOlderServers(t *testing.T) {
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	servers[0].old = true
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "accepted")
	a.conn.Close()
	begun := time.Now()
	b.wantSize("nothing was synced", ino, 0, b.getattr(ino).Attr.Mtime)
	if d := time.Since(begun); d > latency.Bound(2*time.Second) {
		t.Fatalf("it took %v", d)
	}
}

// TestNotesThatCannotBeHad: a file whose last copies are away is shown as it was known after a while, is not
// changed, and is corrected when they are back; who has cached it is told.
func TestNotesThatCannotBeHad(t *testing.T) {
	slow(t)
	cfg := shortLease(t)
	cfg.ServerWait = 500 * time.Millisecond
	m, servers := cluster(t, cfg, 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 2, Mtime: 20}}}, &wire.CommitReply{})
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: 70})
	a.keepWriting()
	for _, s := range servers {
		s.die()
	}
	a.conn.Close()
	b.wantSize("without a copy", ino, 2, 20)
	var d wire.ReadDirReply
	b.must(&wire.ReadDir{Ino: inode.Root}, &d)
	b.fails(&wire.SetAttr{Ino: ino, Valid: wire.SetMtime, Mtime: 1}, status.NoServers)
	b.fails(&wire.SetAttr{Ino: ino, Valid: wire.SetSize, Size: 1}, status.NoServers)
	b.fails(&wire.Acquire{Ino: ino, Rights: inode.W}, status.NoServers)
	if got := b.getattr(ino).Rights; got&inode.R == 0 || got&inode.W != 0 {
		t.Fatalf("rights %v", got)
	}
	b.set(func() { b.hold = true }) // a mount gives nothing back in the middle of a read
	servers[0].register(m)
	eventually(t, "who has cached it is told", func() bool { return b.recalled(ino) > 0 })
	comes(t, "the place of what it reads", b.start(&wire.Layout{Ino: ino, Count: 1}, &wire.LayoutReply{}))
	b.letGo()
	eventually(t, "the file is right", func() bool { return b.getattr(ino).Attr.Size == 6 })
	b.wantSize("with a copy", ino, 6, 70)
	b.must(&wire.SetAttr{Ino: ino, Valid: wire.SetSize, Size: 1}, &wire.AttrReply{})
}

// TestEmptyingWhatCannotBeHad: what a dead writer has synced does not matter for a file that is emptied.
func TestEmptyingWhatCannotBeHad(t *testing.T) {
	slow(t)
	cfg := shortLease(t)
	cfg.ServerWait = 500 * time.Millisecond
	m, servers := cluster(t, cfg, 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: 70})
	a.keepWriting()
	for _, s := range servers {
		s.die()
	}
	a.conn.Close()
	b.must(&wire.SetAttr{Ino: ino, Valid: wire.SetSize | wire.SetMtime, Mtime: 5}, &wire.AttrReply{})
	for _, s := range servers {
		s.register(m)
	}
	b.acquire(ino, inode.W)
	if next := b.leased(ino); next.Chunk == loc.Chunk {
		t.Fatalf("the chunk that was cut off is there again: %+v", next)
	}
	b.wantSize("emptied", ino, 0, 5)
}

// TestEmptyingThatDoesNotHappen: a mount dies while what it wants to empty waits for the copies that a dead writer
// has left. What that one has synced still counts.
func TestEmptyingThatDoesNotHappen(t *testing.T) {
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b, c := newMount(t, m), newMount(t, m), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	noted(servers, loc, "synced", wire.Note{Size: 6, Mtime: then + 70})
	a.keepWriting()
	for _, s := range servers {
		s.die()
	}
	a.conn.Close()
	waits(t, "emptying without the copies", b.start(&wire.SetAttr{Ino: ino, Valid: wire.SetSize}, &wire.AttrReply{}))
	b.conn.Close()
	eventually(t, "the session of the one who wanted to empty it has ended", func() bool {
		known := make(chan bool, 1)
		m.loop.in.post(func(l *loop) { known <- l.sessions[b.session.Session] != nil })
		return !<-known
	})
	for _, s := range servers {
		s.register(m)
	}
	c.wantSize("not emptied", ino, 6, then+70)
}

// TestOldNotes: a chunkserver learns which notes it can remove.
func TestOldNotes(t *testing.T) {
	m, servers := cluster(t, testConfig(t, t.TempDir()), 2)
	a := newMount(t, m).keepAlive()
	done, loc := a.create("done")
	write(servers, loc, "x")
	a.finish(done, loc, 1)
	_, open := a.create("open")
	asked := []wire.Copy{{Chunk: loc.Chunk, Version: 1}, {Chunk: open.Chunk, Version: 1}, {Chunk: 999, Version: 1}}
	var reply wire.OldNotesReply
	if err := servers[0].conn.Call(t.Context(), &wire.OldNotes{Notes: asked}, nil, &reply); err != nil {
		t.Fatal(err)
	}
	if len(reply.Notes) != 2 || reply.Notes[0] != asked[0] || reply.Notes[1] != asked[2] {
		t.Fatalf("old are %+v", reply.Notes)
	}
	a.must(&wire.KnowsNotes{}, nil)
}
