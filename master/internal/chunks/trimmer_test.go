package chunks

import (
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func (s *fakeServer) trim(m *wire.TrimMany, reply *wire.ReplicateManyReply) error {
	if s.refusesTrims {
		return status.Busy
	}
	reply.Codes = make([]status.Code, len(m.Copies))
	for i, cut := range m.Copies {
		if k := s.copies[cut.Chunk]; k != nil && k.doubted {
			reply.Codes[i] = status.Again
		} else if k != nil && k.version == cut.Version {
			k.size = min(k.size, cut.Off)
		}
	}
	return nil
}

// trimCase is a file of fileSize bytes with two copies.
type trimCase struct {
	*cluster
	ino inode.Ino
	loc wire.ChunkLoc
}

func newTrimCase(t *testing.T) *trimCase {
	c := codingCluster(t, 3, "", "2")
	for _, s := range c.servers {
		s.more |= wire.Trims
	}
	ino := c.written(fileSize)
	c.pass(tick) // the scan for the chunkservers that have come
	return &trimCase{c, ino, c.first(ino)}
}

func (c *trimCase) holder(i int) *fakeServer { return c.server(c.loc.Replicas[i].Server) }

// wantSizes lets two rounds pass, and checks the bytes of both copies.
func (c *trimCase) wantSizes(first, second uint32) {
	c.t.Helper()
	c.pass(2 * trimEvery)
	if a, b := c.holder(0).copies[c.loc.Chunk].size, c.holder(1).copies[c.loc.Chunk].size; a != first || b != second {
		c.t.Fatalf("the copies have %d and %d bytes, want %d and %d", a, b, first, second)
	}
}

func TestTruncatedChunkIsTrimmed(t *testing.T) {
	c := newTrimCase(t)
	if c.wantSizes(fileSize, fileSize); c.ordered(wire.KindTrimMany) > 0 {
		t.Fatal("a chunk that is not cut has got an order")
	}
	c.truncate(c.ino, 100)
	c.truncate(c.ino, fileSize)
	c.wantSizes(100, 100)
	if c.pass(time.Minute); c.ordered(wire.KindTrimMany) != 2 {
		t.Errorf("%d orders for two copies", c.ordered(wire.KindTrimMany))
	}
}

func TestTrimWaitsForTheEndOfALease(t *testing.T) {
	c := newTrimCase(t)
	loc := c.lease(newMount, c.ino)
	c.truncate(c.ino, 100)
	c.wantSizes(fileSize, fileSize)
	c.commit(c.ino, loc, 100, false)
	c.wantSizes(100, 100)
}

func TestTrimKeepsWhatAnyFileCounts(t *testing.T) {
	c := newTrimCase(t)
	second, third := c.share(c.ino), c.share(c.ino)
	c.truncate(c.ino, 100)
	c.truncate(second, 5000)
	c.wantSizes(fileSize, fileSize)
	c.truncate(third, 0)
	c.wantSizes(5000, 5000)
	c.overwrite(second, 5000) // it gets a clone
	c.pass(2 * trimEvery)
	c.loc = c.first(c.ino) // with a new number
	c.wantSizes(100, 100)
}

// The longer file has left the chunk by a write. With the trimmed copies it would read zeros after a restore.
func TestRestoredCloneGetsNoTrimmedCopy(t *testing.T) {
	c := originCluster(t, 3, "2", "2")
	for _, s := range c.servers {
		s.more |= wire.Trims
	}
	long := c.written(fileSize)
	short := c.share(long)
	c.truncate(short, 100)
	backup := c.backup()
	c.pass(time.Second)
	c.overwrite(long, fileSize)
	c.pass(5 * trimEvery)
	c.restore(backup)
	for ino, want := range map[inode.Ino]uint32{long: fileSize, short: 100} {
		loc := c.first(ino)
		if len(loc.Replicas) == 0 || c.server(loc.Replicas[0].Server).copies[loc.Chunk].size != want {
			t.Errorf("inode %d has no copy of %d bytes: %+v", ino, want, loc)
		}
	}
}

func TestTrimKeepsWhatASnapshotIsStillToCopy(t *testing.T) {
	for _, keep := range []bool{true, false} {
		c := newTrimCase(t)
		dir := c.host.Apply(&state.Make{Parent: inode.Root, Name: "d", What: inode.Dir}).Ino
		c.follow(&state.Rename{Parent: inode.Root, Name: "1", NewParent: dir, NewName: "f"})
		c.follow(&state.Snapshot{Source: dir, Parent: inode.Root, Name: "copy"})
		c.truncate(c.ino, 100)
		if c.wantSizes(fileSize, fileSize); keep {
			c.follow(&state.SnapshotStep{Most: 100})
			c.follow(&state.SnapshotEnd{})
			c.wantSizes(fileSize, fileSize)
		} else {
			c.follow(&state.SnapshotEnd{Drop: true})
			c.wantSizes(100, 100)
		}
	}
}

// No leader has heard of these truncations.
func TestScanFindsWhatIsNotTrimmed(t *testing.T) {
	t.Run("after a failover", func(t *testing.T) {
		c := newTrimCase(t)
		c.host.Apply(&state.SetAttr{Ino: c.ino, Valid: inode.SetSize, Size: 100})
		c.changeLeader()
		c.wantSizes(100, 100)
	})
	t.Run("a chunkserver was away", func(t *testing.T) {
		c := newTrimCase(t)
		c.servers[c.other(c.loc)-1].die() // so that the copy is not replaced
		c.holder(0).die()
		c.truncate(c.ino, 100)
		c.wantSizes(fileSize, 100)
		c.holder(0).join()
		c.wantSizes(100, 100)
	})
	t.Run("it was of an older version", func(t *testing.T) {
		c := newTrimCase(t)
		c.holder(0).more &^= wire.Trims
		c.truncate(c.ino, 100)
		c.wantSizes(fileSize, 100)
		c.holder(0).die()
		c.holder(0).more |= wire.Trims
		c.holder(0).join()
		c.wantSizes(100, 100)
	})
	t.Run("its order has failed", func(t *testing.T) {
		c := newTrimCase(t)
		c.holder(0).refusesTrims = true
		c.truncate(c.ino, 100)
		c.wantSizes(fileSize, 100)
		c.holder(0).refusesTrims = false
		c.pass(copyRetry)
		c.wantSizes(100, 100)
	})
}

func TestDoubtedCopyIsTrimmedLaterWithoutAScan(t *testing.T) {
	c := newTrimCase(t)
	k := c.holder(0).copies[c.loc.Chunk]
	k.doubted = true
	c.truncate(c.ino, 100)
	c.wantSizes(fileSize, 100)
	unheard := c.written(fileSize) // only a scan would find it
	c.host.Apply(&state.SetAttr{Ino: unheard, Valid: inode.SetSize, Size: 100})
	k.doubted = false
	c.pass(copyRetry)
	c.wantSizes(100, 100)
	loc := c.first(unheard)
	for _, r := range loc.Replicas {
		if c.server(r.Server).copies[loc.Chunk].size != fileSize {
			t.Error("there was a scan")
		}
	}
}

func TestRepairLeavesDeadBytesOut(t *testing.T) {
	c := newTrimCase(t)
	whole := c.written(fileSize)
	c.truncate(c.ino, 100)
	orders := []placement.Order{{Kind: placement.Replicate, Chunk: c.loc.Chunk}, {Chunk: c.first(whole).Chunk}}
	one := c.Replicator.message(&orders[0]).(*wire.Replicate)
	many := c.Replicator.batchMessage(orders).(*wire.ReplicateMany)
	if one.Loc.Valid != 100 || many.Valid[0] != 100 || many.Valid[1] != chunk.Size {
		t.Errorf("the orders ask for %d and %v bytes", one.Loc.Valid, many.Valid)
	}
}

func TestCopyThatWasMadeDuringATruncationIsTrimmed(t *testing.T) {
	c := newTrimCase(t)
	c.hold(wire.KindReplicate)
	c.holder(0).die()
	c.pass(repairDelay)
	c.truncate(c.ino, 100)
	c.wantSizes(fileSize, 100)
	c.release()
	c.host.Run()
	c.loc = c.first(c.ino)
	c.wantSizes(100, 100)
}

func TestTrimWaitsForStaleReaders(t *testing.T) {
	c := newTrimCase(t)
	c.Leases.cfg.StaleReaders = func() bool { return true }
	c.truncate(c.ino, 100)
	c.wantSizes(fileSize, fileSize)
	c.Leases.cfg.StaleReaders = nil
	c.wantSizes(100, 100)
}
