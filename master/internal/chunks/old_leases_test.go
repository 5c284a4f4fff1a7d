package chunks

import (
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// leasedFile makes a file whose first chunk lies within its size, and is leased and not written.
func (c *cluster) leasedFile() (inode.Ino, wire.ChunkLoc) {
	ino := c.emptyFile()
	loc := c.lease(newMount, ino)
	c.follow(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: fileSize}}})
	return ino, loc
}

// A chunk that was leased in the backup and has no copy is missing, not a hole: the master cannot tell an unwritten one
// from one that was synced, and whose copies were deleted since.
func TestRestoreOfAnUnwrittenChunk(t *testing.T) {
	for _, x := range []struct{ unknown, unanswered bool }{{false, false}, {true, false}, {true, true}} {
		c := originCluster(t, 3, "2", "2")
		ino, loc := c.leasedFile()
		backup := c.backup()
		if x.unknown {
			c.written(fileSize)
		}
		if x.unanswered {
			c.hold(wire.KindAskOrigins)
		}
		c.restore(backup)
		c.host.closed = true
		c.Recovery.StartFile(session, ino, false)
		c.pass(10 * time.Minute)
		if _, stays := backup.Chunk(loc.Chunk); !stays || c.readable(ino) || c.Recovery.Len() > 0 {
			t.Errorf("%+v: the chunk stays: %t, is readable: %t; %d in recovery", x, stays, c.readable(ino), c.Recovery.Len())
		}
		if x.unanswered {
			continue
		}
		r, err := await(c, func(done func(*wire.RepairReply, error)) { c.Salvage.File(ino, pipeline.Request{}, done) })
		if err != nil || r.Erased != 1 || len(c.Replicas.Locate(Mount{}, ino, 0, 1)) != 0 {
			t.Errorf("%+v: varve filerepair leaves no hole: %+v, %v", x, r, err)
		}
	}
}

// While chunks are missing, only a dead writer whose chunk has a successor starts another search.
func TestDeadWritersShareOneSearch(t *testing.T) {
	c := originCluster(t, 6, "2", "ec(4,2)")
	removed := c.written(fileSize)
	unwritten, _ := c.leasedFile()
	written, loc := c.leasedFile()
	c.writeCopies(loc, fileSize)
	coded, loc := c.leasedFile()
	c.writeCopies(loc, fileSize)
	backup := c.backup()
	c.truncate(removed, 0)
	c.commit(coded, loc, fileSize, true)
	c.pass(stripeDelay + 2*time.Second)
	c.restore(backup)
	c.host.closed = true
	first := c.Adopter.searched
	for _, ino := range []inode.Ino{unwritten, written, coded} {
		c.Recovery.StartFile(session, ino, false)
		if c.pass(2 * time.Second); (c.Adopter.searched != first) != (ino == coded) || c.Recovery.Len() > 0 {
			t.Fatalf("inode %d: searched on %+v, then on %+v; %d in recovery", ino, first, c.Adopter.searched, c.Recovery.Len())
		}
	}
	c.wantStripe(coded, ec42)
}
