package chunks

import (
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// strand writes a chunk, and makes the disks of the first n of its two copies read-only while it has its lease.
func (c *cluster) strand(n int) (inode.Ino, wire.ChunkLoc) {
	ino, loc := c.create()
	c.write(loc)
	c.host.Apply(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: 5}}})
	for _, id := range serversOf(loc)[:n] {
		s := c.server(id)
		s.copies[loc.Chunk].readOnly, s.reg.Disks[0].Marked = true, true
		s.join()
	}
	return ino, loc
}

func (c *cluster) failAt(ino inode.Ino, loc wire.ChunkLoc, failed ...chunk.Server) ([]wire.ChunkLoc, error) {
	return await(c, func(done func([]wire.ChunkLoc, error)) {
		m := &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version, Failed: failed}
		c.Leases.Fail(session, Mount{}, m, done)
	})
}

func TestWriterLeavesReadOnlyDisks(t *testing.T) {
	c := newCluster(t, 3)
	ino, loc := c.strand(2)
	locs, err := c.failAt(ino, loc, serversOf(loc)...)
	c.must(err)
	to := c.other(loc)
	k := c.server(to).copies[loc.Chunk]
	if set := serversOf(locs[0]); len(set) != 1 || set[0] != to || k.version != locs[0].Version || k.writes != 1 {
		t.Errorf("the writer goes on with %+v; the new copy is %+v", locs[0], k)
	}
	c.wantValid(loc.Chunk, to)
}

func TestNoRescueBesideAGoodCopy(t *testing.T) {
	c := newCluster(t, 3)
	ino, loc := c.strand(1)
	_, err := c.failAt(ino, loc)
	c.must(err)
	c.wantValid(loc.Chunk, serversOf(loc)[1])
	if n := c.ordered(wire.KindReplicate); n > 0 {
		t.Errorf("the writer has waited for %d copies", n)
	}
}

func TestDeadWritersChunkLeavesReadOnlyDisks(t *testing.T) {
	c := newCluster(t, 3)
	_, loc := c.strand(2)
	c.host.closed = true
	c.Recovery.Start(loc.Chunk)
	c.pass(time.Second)
	if k := c.chunk(loc.Chunk); k.Lease != 0 {
		t.Fatalf("the lease stays: %+v", k)
	}
	c.wantValid(loc.Chunk, c.other(loc))
}

// TestReadOnlyCopyIsNotLost: while it can go nowhere, the writer is to try again.
func TestReadOnlyCopyIsNotLost(t *testing.T) {
	c := newCluster(t, 2)
	ino, loc := c.strand(2)
	_, err := c.failAt(ino, loc, serversOf(loc)...)
	wantCode(t, "without a third chunkserver", err, status.NoServers)
	c.addServer().join()
	_, err = c.failAt(ino, loc, serversOf(loc)...)
	c.must(err)
	c.wantValid(loc.Chunk, 3)
}
