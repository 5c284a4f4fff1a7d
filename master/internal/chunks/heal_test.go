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

// heal makes a copy that lacks the blocks which all sources lack.
func (s *fakeServer) heal(m *wire.Replicate, reply *wire.DiskOfReply) {
	made := &fakeCopy{version: m.Version, bad: 0xff}
	for _, r := range m.Loc.Replicas {
		if k := s.c.server(r.Server).copies[m.Loc.Chunk]; k.version == m.Version {
			made.bad, made.writes = made.bad&k.bad, k.writes
		}
	}
	s.copies[m.Loc.Chunk], reply.Incomplete = made, made.bad != 0
}

// rot damages some blocks in each copy of a location. 0 leaves one as it is.
func (c *cluster) rot(loc wire.ChunkLoc, blocks ...uint8) {
	for i, bad := range blocks {
		if s := c.server(loc.Replicas[i].Server); bad != 0 {
			s.copies[loc.Chunk].bad |= bad
			c.must(c.Registry.Trouble(s.conn, &wire.Trouble{Damaged: []chunk.ID{loc.Chunk}}))
		}
	}
}

// wantBlocks checks that a chunk has so many valid copies, which lack just some blocks, and is missing if they do.
func (c *cluster) wantBlocks(id chunk.ID, copies int, bad uint8) {
	c.t.Helper()
	valid := c.Replicas.Valid(id)
	for _, s := range valid {
		if k := c.server(s).copies[id]; k.bad != bad {
			c.t.Fatalf("the copy on %v lacks the blocks %b, want %b", s, k.bad, bad)
		}
	}
	why := ""
	c.Census.MissingFrom(0, func(found chunk.ID, m wire.MissingChunk) bool {
		if found == id {
			why = m.Why
		}
		return true
	})
	if n := c.Census.Counts().Missing; len(valid) != copies || (why == "damaged") != (bad != 0) || (n > 0) != (bad != 0) {
		c.t.Fatalf("valid copies on %v, want %d; %d chunks are missing, this one for %q", valid, copies, n, why)
	}
}

// incomplete makes a file whose two copies have both lost block 2.
func incomplete(t *testing.T, servers int) (*cluster, inode.Ino, wire.ChunkLoc) {
	c := newCluster(t, servers).healing()
	c.host.applied = func(e *state.Effects) { c.Applied(e) }
	ino, loc := c.store()
	c.rot(loc, 0b101, 0b110)
	c.pass(time.Second)
	c.wantBlocks(loc.Chunk, 2, 0b100)
	return c, ino, loc
}

func TestCopiesHealEachOther(t *testing.T) {
	c := newCluster(t, 2).healing()
	_, loc := c.store()
	c.rot(loc, 0b01, 0b10)
	c.pass(time.Second)
	c.wantBlocks(loc.Chunk, 2, 0)
}

// TestWriteWaitsForReplacementOfDamagedCopy: the damage of the other copy is not known yet.
func TestWriteWaitsForReplacementOfDamagedCopy(t *testing.T) {
	c := newCluster(t, 3).healing()
	ino, loc := c.store()
	c.server(loc.Replicas[1].Server).copies[loc.Chunk].latent = true
	c.rot(loc, 0b01)
	r := c.prepare(ino)
	if c.pass(copyWait / 3); !r.waiting() {
		t.Fatalf("the lease does not wait for the repair: %v", r.err)
	}
	c.rot(loc, 0, 0b10)
	c.pass(copyWait)
	c.wantBlocks(loc.Chunk, 2, 0)
	c.must(r.err)
}

// TestStandbyKeepsDamage: chunkservers report it once.
func TestStandbyKeepsDamage(t *testing.T) {
	c := newCluster(t, 2).healing()
	_, loc := c.store()
	c.stepDown()
	c.server(1).join()
	c.server(2).join()
	c.rot(loc, 0b01, 0b10)
	c.lead()
	c.pass(2 * repairDelay)
	c.wantBlocks(loc.Chunk, 2, 0)
}

func TestIncompleteChunkIsKeptAndDrained(t *testing.T) {
	c, _, loc := incomplete(t, 3)
	before := c.ordered(wire.KindReplicate)
	if c.pass(time.Minute); c.ordered(wire.KindReplicate) != before {
		t.Error("it is healed again and again")
	}
	c.failOver()
	c.pass(2 * repairDelay)
	c.wantBlocks(loc.Chunk, 2, 0b100)
	c.drainServer(loc.Replicas[0].Server)
	c.pass(aWhile)
	c.wantDrain(wire.DrainRemovable, "")
	c.wantBlocks(loc.Chunk, 2, 0b100)
}

func TestOverwriteHealsLostBlock(t *testing.T) {
	c, ino, _ := incomplete(t, 2)
	for _, left := range []uint8{0b100, 0} {
		loc := c.overwrite(ino, 5)
		for _, s := range c.servers {
			s.copies[loc.Chunk].bad = left
		}
		c.pass(recheckAfter + time.Second)
		c.wantBlocks(loc.Chunk, 2, left)
	}
}

// TestCopyThatIsAwayHealsLostBlock: no write makes it stale meanwhile, and it is not deleted as one too many.
func TestCopyThatIsAwayHealsLostBlock(t *testing.T) {
	for _, its := range []uint8{0, 0b01} {
		c := newCluster(t, 3).healing()
		ino, loc := c.store()
		away := c.server(loc.Replicas[1].Server)
		away.die()
		away.copies[loc.Chunk].bad = its
		c.rot(loc, 0b10)
		c.pass(2 * repairDelay)
		c.wantBlocks(loc.Chunk, 2, 0b10)
		if r := c.prepare(ino); r.err == nil {
			t.Error("the chunk can be written")
		}
		_, err := c.salvage(ino)
		wantCode(t, "filerepair", err, status.Busy)
		away.join()
		c.pass(2 * time.Second)
		c.wantBlocks(loc.Chunk, 2, 0)
	}
}

func TestIncompleteChunkKeepsStaleCopies(t *testing.T) {
	c, _, loc := incomplete(t, 3)
	s := c.server(c.other(loc))
	s.copies[loc.Chunk] = &fakeCopy{}
	s.join()
	if c.pass(time.Minute); s.copies[loc.Chunk] == nil || s.copies[loc.Chunk].version != 0 {
		t.Errorf("the stale copy is now %+v", s.copies[loc.Chunk])
	}
}

func TestCloneOfIncompleteChunk(t *testing.T) {
	c, ino, loc := incomplete(t, 2)
	other := c.share(ino)
	c.must(c.prepare(other).err)
	clone := c.first(other).Chunk
	if clone == loc.Chunk {
		clone = c.first(ino).Chunk
	}
	c.wantBlocks(clone, 2, 0b100)
}

// TestSalvageOfLostBlocks: the file that was given gets zeros for them, and no other.
func TestSalvageOfLostBlocks(t *testing.T) {
	c, ino, loc := incomplete(t, 2)
	other := c.share(ino)
	c.recode = func(m *wire.Recode, reply *wire.RecodeReply) {
		if reply.Zeroed = chunk.Block; !m.Salvage || len(m.From.Replicas) != 2 {
			t.Errorf("%+v", m)
		}
	}
	reply, err := c.salvage(ino)
	if c.must(err); *reply != (wire.RepairReply{Erased: 1, ZeroedBytes: chunk.Block}) {
		t.Errorf("%+v", reply)
	}
	if now := c.first(ino); now.Chunk == loc.Chunk || len(now.Replicas) != 2 || c.first(other).Chunk != loc.Chunk {
		t.Errorf("the file has %+v, the other %+v", now, c.first(other))
	}
}

// TestDamagedCopiesOfADeadWriter: the lease ends, and no copy is left behind with the only good version of a block.
func TestDamagedCopiesOfADeadWriter(t *testing.T) {
	c := newCluster(t, 2).healing()
	ino, loc := c.create()
	c.write(loc)
	c.host.Apply(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: 5}}})
	first, second := c.server(1).copies[loc.Chunk], c.server(2).copies[loc.Chunk]
	first.bad, second.bad, second.writes = 0b01, 0b10, 2
	c.host.closed = true
	c.Recovery.Start(loc.Chunk)
	c.pass(2 * time.Second)
	c.wantBlocks(loc.Chunk, 2, 0)
}

// TestDamagedCopiesOfALiveWriter: a new leader lets it go on with them, and has it pause for the healing.
func TestDamagedCopiesOfALiveWriter(t *testing.T) {
	c := newCluster(t, 4).healing()
	ino, loc := c.create()
	c.write(loc)
	c.rot(loc, 0b01, 0b10)
	c.failOver()
	locs, err := c.failAt(ino, loc)
	c.must(err)
	for _, s := range serversOf(locs[0]) {
		if c.server(s).copies[loc.Chunk] == nil {
			t.Errorf("the writer goes on with %v, which has nothing", s)
		}
	}
	if c.pass(2 * preemptEvery); len(c.host.preempted) == 0 {
		t.Error("the writer is not preempted")
	}
}

func TestOldChunkserverDoesNotHeal(t *testing.T) {
	c := newCluster(t, 2).healing()
	_, loc := c.store()
	c.server(2).more = 0
	c.rot(loc, 0b01, 0b10)
	if c.pass(time.Second); c.ordered(wire.KindReplicate) > 0 {
		t.Error("it was ordered")
	}
	c.healing().pass(5 * time.Second)
	c.wantBlocks(loc.Chunk, 2, 0)
}

// TestOriginalsAreKept: where there is room, no incomplete copy takes the place of a damaged one.
func TestOriginalsAreKept(t *testing.T) {
	c, _, loc := incomplete(t, 4)
	c.pass(time.Minute)
	for i, bad := range []uint8{0b101, 0b110} {
		if k := c.server(loc.Replicas[i].Server).copies[loc.Chunk]; k == nil || k.bad != bad {
			t.Errorf("original %d is %+v", i, k)
		}
	}
}

// TestUnknownCopyMayHaveLostBlock: a write waits for a chunkserver of which a new leader knows nothing.
func TestUnknownCopyMayHaveLostBlock(t *testing.T) {
	c := newCluster(t, 3).healing()
	ino, loc := c.store()
	c.server(loc.Replicas[1].Server).die()
	c.rot(loc, 0b10)
	c.failOver()
	c.pass(2 * repairDelay)
	c.wantBlocks(loc.Chunk, 2, 0b10)
	if r := c.prepare(ino); r.err == nil {
		t.Error("the chunk can be written")
	}
}

// The last copy has a bad block that nobody has read. Healing goes first, unless the disks are too full for it.
func TestSalvageOfTheLastCopy(t *testing.T) {
	for _, percent := range []uint64{10, 96} {
		c := newCluster(t, 1).healing()
		c.host.applied = func(e *state.Effects) { c.Applied(e) }
		c.recode = func(_ *wire.Recode, reply *wire.RecodeReply) { reply.Zeroed = chunk.Block }
		ino, loc := c.store()
		c.fillAll(percent)
		c.server(1).copies[loc.Chunk].bad = 1
		c.Salvage.Scrub(ino, 0, func(*wire.RepairReply, error) {})
		c.host.Run()
		_, err := c.salvage(ino)
		wantCode(t, "before the master has tried to heal it", err, status.Again)
		c.pass(time.Second)
		if reply, err := c.salvage(ino); err != nil || *reply != (wire.RepairReply{Erased: 1, ZeroedBytes: chunk.Block}) {
			t.Fatalf("%d %% full: %+v, %v", percent, reply, err)
		}
		c.wantBlocks(c.first(ino).Chunk, 1, 0)
	}
}

func TestSalvageNoticesACopyThatItHasNotRead(t *testing.T) {
	c := newCluster(t, 2).healing()
	_, loc := c.store()
	told := &wire.ChunkLoc{Replicas: loc.Replicas}
	if c.Salvage.hasMore(loc.Chunk, told) {
		t.Error("all copies were read")
	}
	if told.Replicas = told.Replicas[1:]; !c.Salvage.hasMore(loc.Chunk, told) {
		t.Error("blocks would be zeroed that the other copy may have")
	}
}
