package master

import (
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// shortLease is a configuration in which a dead mount is noticed quickly.
func shortLease(t *testing.T) Config {
	cfg := testConfig(t, t.TempDir())
	cfg.SessionLease, cfg.SessionKeep = 300*time.Millisecond, 600*time.Millisecond
	cfg.keepAttached = true
	return cfg
}

func TestDeadWritersChunkIsReconciled(t *testing.T) {
	t.Parallel()
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "both ")
	more := on(servers, loc.Replicas[1])
	more.wrote(loc, "one")
	a.conn.Close()

	// Somebody who wants to write is not kept waiting longer than the lease.
	if got := b.acquire(ino, inode.W); got&inode.W == 0 {
		t.Fatalf("acquired %v", got)
	}
	var l wire.LeaseReply
	b.must(&wire.Lease{Ino: ino, Count: 1}, &l)
	if len(l.Chunks) != 1 {
		// The chunk lay behind the end of the file: it is gone and was made anew.
		t.Fatalf("lease %+v", l)
	}
	if l.Chunks[0].Chunk == loc.Chunk {
		t.Fatalf("a chunk of which no byte was committed is still there: %+v", l.Chunks[0])
	}
}

// TestNothingComesBackWithAGrowingFile: bytes that a dead mount wrote behind the end of a file
// and did not commit are no part of it, also when somebody makes it longer at once.
func TestNothingComesBackWithAGrowingFile(t *testing.T) {
	t.Parallel()
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "both and more")
	a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 4, Mtime: 1}}}, &wire.CommitReply{})
	a.conn.Close()
	b.must(&wire.SetAttr{Ino: ino, Valid: wire.SetSize, Size: 100}, &wire.AttrReply{})
	var lay wire.LayoutReply
	eventually(t, "the lease has ended", func() bool {
		b.must(&wire.Layout{Ino: ino, Count: 1}, &lay)
		return len(lay.Chunks) == 1 && lay.Chunks[0].Version == lay.Chunks[0].Min
	})
	if lay.Chunks[0].Valid != 4 {
		t.Fatalf("%d bytes count, the file had 4 before it grew", lay.Chunks[0].Valid)
	}
}

func TestReconcileChoosesTheCopyThatHasMost(t *testing.T) {
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "both ")
	a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 5, Mtime: 1}}}, &wire.CommitReply{})
	more, less := on(servers, loc.Replicas[1]), on(servers, loc.Replicas[0])
	more.wrote(loc, "one")
	a.conn.Close()
	var lay wire.LayoutReply
	eventually(t, "the lease has ended at a new version", func() bool {
		b.must(&wire.Layout{Ino: ino, Count: 1}, &lay)
		return len(lay.Chunks) == 1 && lay.Chunks[0].Version == 2 && lay.Chunks[0].Min == 2
	})
	if lay.Chunks[0].Valid != 5 {
		t.Fatalf("%d bytes count, the file has 5", lay.Chunks[0].Valid)
	}
	if c, _ := more.copyOf(loc.Chunk); c.version != 2 || c.bytes != "both one" {
		t.Fatalf("the best copy is %+v", c)
	}
	eventually(t, "the other copy is replaced", func() bool {
		c, _ := less.copyOf(loc.Chunk)
		return c.version == 2 && c.bytes == ""
	})
	if more.ordered(wire.KindReplicate) != 0 {
		t.Fatal("the best copy was overwritten")
	}
}

func TestEqualCopiesAreBothKept(t *testing.T) {
	t.Parallel()
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "same")
	a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 4, Mtime: 1}}}, &wire.CommitReply{})
	a.conn.Close()
	var lay wire.LayoutReply
	eventually(t, "both copies are at the new version", func() bool {
		b.must(&wire.Layout{Ino: ino, Count: 1}, &lay)
		return lay.Chunks[0].Min == 2 && len(lay.Chunks[0].Replicas) == 2
	})
	for _, s := range servers {
		if s.ordered(wire.KindReplicate) != 0 {
			t.Fatal("a good copy was replaced")
		}
	}
}

// TestLookupNamesNoCopiesThatMayDiffer: the answer to a Lookup brings the place of the first chunk, but not while it is
// open which of a dead writer's copies count. Who read there could get bytes that are gone a moment later, or miss synced ones.
func TestLookupNamesNoCopiesThatMayDiffer(t *testing.T) {
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "data")
	a.finish(ino, loc, 4)
	loc = a.leased(ino)
	holder := on(servers, loc.Replicas[0])
	holder.wrote(loc, "more")
	other := on(servers, loc.Replicas[1])
	other.die() // after a restart its copy does not prove that nothing was synced
	other.register(m)
	a.conn.Close()
	holder.die()
	eventually(t, "the session is closed", func() bool { return len(m.Status().Mounts) == 1 })
	if got := b.lookup(inode.Root, "f").Chunks; len(got) > 0 {
		t.Fatalf("a reader was sent to a copy that has missed writes: %+v", got)
	}
	holder.register(m)
	b.must(&wire.Layout{Ino: ino, Count: 1}, &wire.LayoutReply{})
	if got := b.lookup(inode.Root, "f").Chunks; len(got) != 1 || got[0].Min != 3 {
		t.Fatalf("when the copies are equal: %+v", got)
	}
}

func TestReconcileWaitsForTheServersOfTheLease(t *testing.T) {
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "data")
	a.finish(ino, loc, 4)
	var l wire.LeaseReply
	a.must(&wire.Lease{Ino: ino, Count: 1}, &l)
	// Only the server that goes away has the write. The other has restarted, and may have lost it.
	holder := on(servers, l.Chunks[0].Replicas[0])
	holder.wrote(l.Chunks[0], "more")
	other := on(servers, l.Chunks[0].Replicas[1])
	other.die()
	other.register(m)
	a.conn.Close()
	holder.die()
	eventually(t, "the session is closed", func() bool { return len(m.Status().Mounts) == 1 })
	var lay wire.LayoutReply
	read := b.start(&wire.Layout{Ino: ino, Count: 1}, &lay)
	b.must(&wire.Ping{}, nil) // comes behind it: a reader that does not wait has its answer now
	if len(read) > 0 {
		t.Fatalf("%v: a reader was sent to a copy that has missed writes: %+v", <-read, lay)
	}
	holder.register(m)
	comes(t, "layout", read)
	if lay.Chunks[0].Version != 3 || lay.Chunks[0].Min != 3 {
		t.Fatalf("layout %+v", lay)
	}
	if c, _ := holder.copyOf(loc.Chunk); c.version != 3 {
		t.Fatalf("the copy that has the writes is at version %d", c.version)
	}
}

func TestWithdrawnWriterThatKeepsALease(t *testing.T) {
	m, servers := cluster(t, testConfig(t, t.TempDir()), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "data")
	a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 4, Mtime: 1, DropW: true}}}, &wire.CommitReply{})
	b.acquire(ino, inode.W)
	var l wire.LeaseReply
	b.must(&wire.Lease{Ino: ino, Count: 1}, &l)
	if l.Chunks[0].Version != 3 || l.Chunks[0].Min != 2 {
		t.Fatalf("lease behind a withdrawn writer: %+v", l.Chunks[0])
	}
	a.fails(&wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: 1}, status.NoLease)
}

// TestLostTailFirst: what a dead writer has put behind the end of a file is not part of it. Nobody gets W, and could make
// the file longer, before it is cut off.
func TestLostTailFirst(t *testing.T) {
	t.Parallel()
	slow(t)
	m, servers := cluster(t, shortLease(t), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "behind the end")
	a.must(&wire.Commit{Files: []wire.CommitFile{{Ino: ino, Size: 1, Mtime: 1}}}, &wire.CommitReply{})
	hold := make(chan struct{})
	for _, s := range servers {
		s.mu.Lock()
		s.fail = func(m wire.Message) error {
			if m.Kind() == wire.KindDigest {
				select {
				case <-hold:
				default:
					return status.Busy
				}
			}
			return nil
		}
		s.mu.Unlock()
	}
	a.conn.Close()
	eventually(t, "the copies are asked", func() bool { return servers[0].ordered(wire.KindDigest) > 0 })
	got := b.start(&wire.Acquire{Ino: ino, Rights: inode.W}, &wire.AttrReply{})
	waits(t, "W beside a dead writer's lease", got)
	close(hold)
	comes(t, "W", got)
	if k, _ := on(servers, loc.Replicas[0]).copyOf(loc.Chunk); k.version == loc.Version {
		t.Error("W is given while the lease is open")
	}
}
