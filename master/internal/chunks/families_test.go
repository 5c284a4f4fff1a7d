package chunks

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/wire"
)

// findKin answers that all copies of the chunkserver share their bytes.
func (s *fakeServer) findKin(reply *wire.KinReply) {
	var family []wire.Relative
	for id := range s.copies {
		family = append(family, wire.Relative{Chunk: id, Bytes: fileSize / uint32(len(s.copies))})
	}
	reply.Families = [][]wire.Relative{family}
	if s.late == wire.KindFindKin && s.orders[wire.KindFindKin] == 1 { // it has come to the first chunk only
		first := slices.Min(slices.Collect(maps.Keys(s.copies)))
		*reply = wire.KinReply{Families: [][]wire.Relative{{{Chunk: first}, {Chunk: 999}}}, Left: uint32(len(s.copies) - 1)}
	}
}

// The master has never heard of the clones: the source tells it.
func TestVersionsAreRepairedTogether(t *testing.T) {
	const versions = 30
	for _, old := range []bool{false, true} {
		c := codingCluster(t, 8, "", "2")
		for _, s := range c.servers {
			s.more |= wire.Families | wire.BatchedRepair | wire.Trims
			s.sendBeat()
		}
		ino := c.written(fileSize)
		was := c.first(ino)
		for range versions - 1 {
			c.share(ino)
			c.overwrite(ino, 1)
		}
		if old {
			c.server(c.other(was)).more &^= wire.Families
		}
		c.server(was.Replicas[0].Server).die()
		c.pass(repairDelay + time.Second)
		with := map[chunk.Server]int{}
		for _, s := range c.servers {
			if s.conn.err == nil && len(s.copies) > 0 {
				with[s.reg.Server] = len(s.copies)
			}
		}
		c.wantStored(2 * versions)
		if asked, orders := c.ordered(wire.KindFindKin), c.ordered(wire.KindReplicate)+c.ordered(wire.KindReplicateMany); old && asked > 0 {
			t.Errorf("%d questions beside a chunkserver of an older version", asked)
		} else if !old && (len(with) != 2 || orders != 1) {
			t.Errorf("after %d orders the copies are on %v", orders, with)
		}
	}
}

func TestBasesThatHaveChangedAreLeftOut(t *testing.T) {
	c := codingCluster(t, 2, "", "2")
	o := new(placement.Order)
	cut, freed, written := c.written(fileSize), c.written(fileSize), c.written(fileSize)
	for _, k := range []wire.ChunkLoc{c.first(cut), c.first(freed), c.first(written)} {
		o.Bases = append(o.Bases, placement.Copy{Chunk: k.Chunk, Version: k.Version})
	}
	c.truncate(cut, 100)
	c.truncate(freed, 0)
	c.overwrite(written, 1)
	want := []wire.Copy{{Chunk: o.Bases[0].Chunk, Version: o.Bases[0].Version, Length: 100}}
	if got := c.Replicator.basesOf(o); !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// lostCopies makes small files, ends the server with the second copy of each, and returns the source for the repair.
func lostCopies(t *testing.T, files int) (*cluster, *fakeServer) {
	c := codingCluster(t, 2, "", "2")
	for range files {
		c.written(100)
	}
	c.addServer().join()
	for _, s := range c.servers {
		s.more |= wire.Families | wire.BatchedRepair | wire.Trims
		s.sendBeat()
	}
	c.server(1).late = wire.KindFindKin
	c.server(2).die()
	for i := 0; c.ordered(wire.KindFindKin) == 0; i++ {
		if c.pass(time.Second); time.Duration(i)*time.Second > 2*repairDelay {
			t.Fatal("the source is not asked")
		}
	}
	return c, c.server(1)
}

func TestRepairDoesNotWaitLongForKin(t *testing.T) {
	c, _ := lostCopies(t, 1)
	if c.pass(4 * time.Second); len(c.server(3).copies) != 1 {
		t.Error("the copy waits for the answer")
	}
}

func TestChunksThatTheSourceHasNotComeToAreAskedAgain(t *testing.T) {
	c, source := lostCopies(t, 3)
	source.answerLate()
	if c.pass(time.Second); c.ordered(wire.KindFindKin) < 2 || len(c.server(3).copies) > 1 {
		t.Errorf("%d copies after %d questions", len(c.server(3).copies), c.ordered(wire.KindFindKin))
	}
	c.pass(10 * time.Second)
	if len(c.server(3).copies) != 3 {
		t.Errorf("%d copies in the end", len(c.server(3).copies))
	}
}

// surplusVersion has two versions of a chunk on two chunkservers, and one of them also on the third, which it returns.
// The master knows of no family, and would delete the copy of the first chunkserver.
func surplusVersion(t *testing.T, late wire.Kind) (*cluster, *fakeServer) {
	c := codingCluster(t, 2, "", "2")
	ino := c.written(fileSize)
	c.share(ino)
	c.overwrite(ino, 1)
	third, id := c.addServer(), c.first(ino).Chunk
	surplus := *c.server(1).copies[id]
	third.copies[id] = &surplus
	for _, s := range c.servers {
		s.more, s.late = s.more|wire.Families, late
	}
	third.join()
	c.pass(time.Second)
	return c, third
}

func TestSurplusCopyGoesWhereItHasNoKin(t *testing.T) {
	c, third := surplusVersion(t, 0)
	c.pass(5 * time.Second)
	if c.wantStored(4); len(third.copies) > 0 {
		t.Error("the shared bytes stay on three chunkservers")
	}
}

func TestSurplusCopyGoesWithoutAnAnswer(t *testing.T) {
	c, _ := surplusVersion(t, wire.KindFindKin)
	c.pass(10 * time.Second)
	c.wantStored(4)
}

func TestSurplusCopyStaysIfAnotherIsLostBeforeTheAnswer(t *testing.T) {
	c, third := surplusVersion(t, wire.KindFindKin)
	third.die()
	if c.pass(10 * time.Second); c.ordered(wire.KindFindKin) == 0 || c.ordered(wire.KindDelete) > 0 {
		t.Errorf("%d deletes after %d questions", c.ordered(wire.KindDelete), c.ordered(wire.KindFindKin))
	}
}
