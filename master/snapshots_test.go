package master

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// admin asks what a tool asks through a mount.
func (mt *mount) admin(what string, args any) <-chan error {
	mt.t.Helper()
	text, err := json.Marshal(args)
	if err != nil {
		mt.t.Fatal(err)
	}
	return mt.start(&wire.Admin{What: what, Args: text}, &wire.AdminReply{})
}

// copyTree asks for a snapshot in the root.
func (mt *mount) copyTree(source inode.Ino, name string) <-chan error {
	mt.t.Helper()
	return mt.admin(wire.AskCopyTree, wire.CopyArgs{Source: uint64(source), Parent: uint64(inode.Root), Name: name, Time: int64(len(name))})
}

// written makes a file of some bytes that nobody writes any more.
func written(mt *mount, servers []*fakeChunkd, name, bytes string) (inode.Ino, wire.ChunkLoc) {
	ino, loc := mt.create(name)
	write(servers, loc, bytes)
	mt.finish(ino, loc, uint64(len(bytes)))
	return ino, loc
}

// TestCloneBeforeWrite: the first to write a shared chunk gets one of his own, with the bytes of the old one, on all servers
// that can clone it.
func TestCloneBeforeWrite(t *testing.T) {
	m, servers := cluster(t, testConfig(t, t.TempDir()), 2)
	a := newMount(t, m).keepAlive()
	ino, old := written(a, servers, "f", "hello")
	comes(t, "the snapshot", a.copyTree(ino, "copy"))
	copied := a.lookup(inode.Root, "copy").Attr.Ino

	lease := func(ino inode.Ino) wire.ChunkLoc {
		t.Helper()
		a.acquire(ino, inode.W)
		var r wire.LeaseReply
		a.must(&wire.Lease{Ino: ino, Count: 1}, &r)
		if len(r.Chunks) != 1 || r.Chunks[0].Fresh {
			t.Fatalf("lease: %+v", r)
		}
		return r.Chunks[0]
	}
	failed := false
	servers[0].mu.Lock()
	servers[0].fail = func(m wire.Message) error {
		if m.Kind() == wire.KindClone && !failed {
			failed = true
			return status.IO
		}
		return nil
	}
	servers[0].mu.Unlock()
	a.keepWriting()
	loc := lease(ino)
	if loc.Chunk == old.Chunk || len(loc.Replicas) != 1 || loc.Replicas[0].Server != servers[1].id {
		t.Fatalf("the chunk was %v, and the lease is on %+v", old.Chunk, loc)
	}
	if c, ok := servers[1].copyOf(loc.Chunk); !ok || c.bytes != "hello" {
		t.Fatalf("the clone is %+v", c)
	}
	write(servers, loc, "other")
	a.finish(ino, loc, 5)
	a.letGo()
	eventually(t, "the clone is copied to the other server", func() bool { _, ok := servers[0].copyOf(loc.Chunk); return ok })

	// A backup may give the old number to both files.
	if rest := lease(copied); rest.Chunk == old.Chunk || rest.Chunk == loc.Chunk || len(rest.Replicas) != 2 {
		t.Fatalf("the last file that has the chunk %v writes to %+v", old.Chunk, rest)
	}
	if n := servers[0].ordered(wire.KindClone) + servers[1].ordered(wire.KindClone); n != 4 {
		t.Errorf("%d orders to clone", n)
	}
}

// TestSnapshotHasWhatWasWritten: mounts tell what they have written below the source, and do not write there before the
// snapshot has begun. Elsewhere nobody waits.
func TestSnapshotHasWhatWasWritten(t *testing.T) {
	t.Parallel()
	m, servers := cluster(t, testConfig(t, t.TempDir()), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	dir := b.mkdir(inode.Root, "d").Ino
	var e wire.EntryReply
	a.must(&wire.Make{Parent: dir, Name: "f", What: inode.File, Mode: 0o644, Open: true, Lease: true}, &e)
	f, loc := e.Attr.Ino, e.Chunks[0]
	a.set(func() {
		a.before = func(item wire.RecallItem) {
			if item.Ino == f && item.Keep&inode.W == 0 && a.recalled(f) == 1 {
				write(servers, loc, "late")
				a.finish(f, loc, 4)
			}
		}
	})
	comes(t, "the snapshot", b.copyTree(dir, "copy"))
	copied := b.lookup(inode.Root, "copy").Attr.Ino
	if got := b.lookup(copied, "f").Attr; got.Size != 4 || got.Extra != inode.Snapshot {
		t.Errorf("the copy of a file that was written is %+v", got)
	}

	if a.acquire(f, inode.W)&inode.W == 0 {
		t.Fatal("the file cannot be written any more")
	}
	a.set(func() { a.before, a.hold = nil, true })
	second := b.copyTree(dir, "second")
	eventually(t, "the writer is asked", func() bool { return a.recalled(f) > 1 })
	b.mkfile(inode.Root, "elsewhere")
	waits(t, "the snapshot", second)
	a.letGo()
	comes(t, "the second snapshot", second)
}

// TestSnapshotNeedsAllToKnow: a chunkserver of an older version could not clone.
func TestSnapshotNeedsAllToKnow(t *testing.T) {
	t.Parallel()
	m, servers := cluster(t, testConfig(t, t.TempDir()), 1)
	older := newFake(t, chunk.Server(2))
	older.old = true
	older.register(m)
	a := newMount(t, m).keepAlive()
	ino, _ := written(a, append(servers, older), "f", "hello")
	if err := result(t, "the snapshot", a.copyTree(ino, "copy")); status.CodeOf(err) != status.Unsupported {
		t.Fatalf("a snapshot with an older chunkserver: %v", err)
	}
}

// TestSnapshotGoesOnAfterCrash: what a master has begun the next one ends, so that the copy is there as a whole.
func TestSnapshotGoesOnAfterCrash(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m, _ := cluster(t, testConfig(t, dir), 1)
	a := newMount(t, m).keepAlive()
	source := a.mkdir(inode.Root, "s").Ino
	var made []<-chan error
	const files = 2000
	for i := range files {
		made = append(made, a.start(&wire.Make{Parent: source, Name: fmt.Sprint(i), What: inode.File}, &wire.EntryReply{}))
	}
	for _, done := range made {
		comes(t, "a file", done)
	}
	done := a.copyTree(source, "copy")
	var crashed []string
	for len(done) == 0 && len(crashed) < 5 {
		crashed = append(crashed, crashCopy(t, dir))
	}
	comes(t, "the snapshot", done)
	for _, dir := range slices.Backward(crashed) {
		again := startMaster(t, testConfig(t, dir))
		var there, whole bool
		ask := func(l *loop) {
			_, making := l.st.Copying()
			ino, found := l.st.Lookup(inode.Root, "copy")
			c, _ := l.st.Counters(ino)
			there, whole = found, !making && (!found || c.Files == files)
		}
		eventually(t, "the copy is whole, or was not begun", func() bool {
			seen := make(chan struct{})
			again.loop.in.post(func(l *loop) { ask(l); close(seen) })
			<-seen
			return whole
		})
		t.Logf("there: %v", there)
		if err := again.Close(); err != nil {
			t.Error(err)
		}
	}
}

// A snapshot that falls due takes nothing from a writer that is cut off: it is taken when that is back.
func TestRoutineSnapshotWaitsForSilentWriter(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	cfg.SessionLease, cfg.SessionKeep = 1<<40, 1<<50
	m, servers := cluster(t, cfg, 2)
	writer, other := newMount(t, m), newMount(t, m)
	ino, loc := writer.create("f")
	write(servers, loc, "hello")
	writer.keepWriting()
	taken := other.admin(wire.AskSnapCreate, wire.SnapCreateArgs{SnapArgs: wire.SnapArgs{Ino: uint64(inode.Root)}, Routine: true})
	eventually(t, "W is revoked", func() bool { return writer.recalled(ino) > 0 })
	onLoop(m, func(l *loop) {
		s := l.sessions[writer.session.Session]
		l.disconnect(s)
		l.logExpiry(s)
	})
	eventually(t, "the writer expires", func() (gone bool) {
		onLoop(m, func(l *loop) { gone = l.sessions[writer.session.Session].gone() })
		return gone
	})
	waits(t, "the snapshot", taken)
	writer.before = func(wire.RecallItem) { <-t.Context().Done() }
	back, err := writer.again(m, wire.Held{Ino: ino, Rights: inode.R | inode.W})
	if err != nil || back.session.Kept[0].Rights&inode.W == 0 {
		t.Fatalf("it has kept %+v: %v", back.session.Kept, err)
	}
	back.finish(ino, loc, 5)
	back.must(&wire.SessionClose{}, &wire.Empty{})
	comes(t, "the snapshot", taken)
}
