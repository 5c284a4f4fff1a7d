package chunks

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// awaitLog starts a chunkserver again whose disk waits for its log.
func (s *fakeServer) awaitLog() {
	if s.conn.err == nil {
		s.die()
	}
	d := &s.reg.Disks[0]
	d.Failed, d.Opening, d.Awaits = true, true, wire.AwaitedLog{ID: 77, Writer: s.reg.Server}
	_, err := s.register()
	s.c.must(err)
}

// findWhole answers for such a disk.
func (s *fakeServer) findWhole(m *wire.FindWhole, reply *wire.WholeReply) {
	for _, k := range m.Copies {
		if have := s.copies[k.Chunk]; have != nil && have.version >= k.Version && !have.doubted {
			reply.Chunks = append(reply.Chunks, k.Chunk)
		}
	}
}

// wantRisks checks which chunks are at risk, and that logs are discarded only if none is.
func (c *cluster) wantRisks(want ...chunk.ID) {
	c.t.Helper()
	c.pass(3 * time.Second)
	var got []chunk.ID
	for at, more := uint64(0), true; more; more = at != 0 {
		c.Logs.Risks(at, func(risks []chunk.ID, next uint64, err error) {
			c.must(err)
			got, at = append(got, risks...), next
		})
		c.host.Run()
	}
	if discarded := c.ordered(wire.KindDiscardLogs) > 0; !slices.Equal(got, want) || discarded != (len(want) == 0) {
		c.t.Fatalf("at risk are %v, want %v; logs are discarded: %t", got, want, discarded)
	}
}

func (c *cluster) members(loc wire.ChunkLoc) (a, b *fakeServer) {
	return c.server(loc.Replicas[0].Server), c.server(loc.Replicas[1].Server)
}

func TestOneLostLogNeedsNoOperator(t *testing.T) {
	for _, failover := range []bool{false, true} {
		c := newCluster(t, 2)
		c.store()
		ino, _ := c.store()
		c.write(c.lease(Mount{}, ino))
		_, fresh := c.create()
		c.write(fresh)
		if c.server(1).die(); failover {
			c.leadAnew()
		}
		c.server(1).awaitLog()
		c.wantRisks()
		e := c.host.Events[len(c.host.Events)-1]
		if len(c.host.preempted) > 0 || e.Kind != wire.EventServerSSDLost || e.Text != wire.OtherCopiesHaveIt {
			t.Errorf("writers of %v are disturbed, or the event is %+v", c.host.preempted, e)
		}
	}
}

func TestLogsWaitForTheOtherCopy(t *testing.T) {
	for name, lose := range map[string]func(*fakeServer, chunk.ID){
		"open":   func(s *fakeServer, id chunk.ID) { s.copies[id].doubted = true },
		"absent": func(s *fakeServer, id chunk.ID) { delete(s.copies, id) },
		"older":  func(s *fakeServer, id chunk.ID) { s.copies[id].version = 0 },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 2)
			c.store() // whole on the hard disks
			_, loc := c.store()
			a, b := c.members(loc)
			lose(a, loc.Chunk)
			b.die()
			a.awaitLog()
			c.wantRisks(loc.Chunk)
			b.join()
			c.wantRisks()
		})
	}
}

func TestWholeCopyOnAnotherWaitingDisk(t *testing.T) {
	c := newCluster(t, 3)
	c.store()
	for _, s := range c.servers {
		s.awaitLog()
	}
	c.wantRisks()
}

func TestLeaseOnWaitingDisksIsEnded(t *testing.T) {
	c := newCluster(t, 3)
	ino, loc := c.create()
	c.write(loc)
	a, b := c.members(loc)
	a.awaitLog()
	b.awaitLog()
	if c.wantRisks(loc.Chunk); !slices.Contains(c.host.preempted, ino) {
		t.Error("the lease is not revoked")
	}
	_, err := await(c, func(done func(*wire.RepairReply, error)) { c.Salvage.File(ino, pipeline.Request{}, done) })
	wantCode(t, "filerepair while the disks wait", err, status.Busy)
	args := &wire.DiscardLogsArgs{Server: a.reg.Addr, Disks: []string{DiskID(a.reg.Disks[0].ID)}}
	_, err = await(c, func(done func(*wire.Empty, error)) { c.Logs.Discard(args, "anna", done) })
	e := c.host.Events[len(c.host.Events)-1]
	if c.must(err); a.orders[wire.KindDiscardLogs] != 1 || b.orders[wire.KindDiscardLogs] != 0 || e.By != "anna" {
		t.Errorf("the orders are %v and %v, the event is %+v", a.orders, b.orders, e)
	}
}

// TestCopyOutsideAnUnknownSet: a third copy proves nothing if the two that wait may have been the whole set.
func TestCopyOutsideAnUnknownSet(t *testing.T) {
	c := newCluster(t, 3)
	ino, stored := c.store()
	loc := c.lease(Mount{}, ino)
	c.write(loc)
	c.server(c.other(loc)).copies[loc.Chunk] = &fakeCopy{version: stored.Version}
	a, b := c.members(loc)
	a.die()
	b.die()
	c.leadAnew()
	a.awaitLog()
	b.awaitLog()
	c.wantRisks(loc.Chunk)
}

// TestSilentServerProvesNothing: it has lost its power, and the master has not noticed.
func TestSilentServerProvesNothing(t *testing.T) {
	c := newCluster(t, 2)
	c.store()
	c.server(2).silent = true
	c.server(1).awaitLog()
	if c.pass(time.Minute); c.ordered(wire.KindDiscardLogs) > 0 {
		t.Error("the log is discarded")
	}
}

// TestEmptiedLeaseIsNamed: no program has to ask for a file that was open when all its logs were lost.
func TestEmptiedLeaseIsNamed(t *testing.T) {
	c := newCluster(t, 2)
	c.create() // and never written
	ino, loc := c.create()
	for _, s := range c.servers {
		s.copies[loc.Chunk] = &fakeCopy{}
	}
	c.leadAnew()
	c.pass(2 * time.Second)
	var named []chunk.ID
	c.Census.MissingFrom(0, func(id chunk.ID, _ wire.MissingChunk) bool {
		named = append(named, id)
		return true
	})
	if n := c.Census.Counts().Missing; n != 1 || !slices.Equal(named, []chunk.ID{loc.Chunk}) {
		t.Errorf("%d chunks are missing, and %v named", n, named)
	}
	if got := slices.Compact(c.host.preempted); len(got) != 1 || got[0] != ino {
		t.Errorf("the leases of %v are revoked", got)
	}
	_, err := await(c, func(done func(*wire.RepairReply, error)) { c.Salvage.File(ino, pipeline.Request{}, done) })
	wantCode(t, "filerepair before the end of the lease", err, status.Again)
}

// TestLostLogOfAMovedDisk: the set has the chunkserver that has written the log, and not the one that has the disk now.
func TestLostLogOfAMovedDisk(t *testing.T) {
	c := newCluster(t, 3)
	_, loc := c.create()
	writer, _ := c.members(loc)
	reply, err := c.Audits.Audit(c.server(c.other(loc)).conn, &wire.Audit{LogLost: true, Writer: writer.reg.Server})
	if c.must(err); !slices.Equal(reply.Suspects, []wire.Suspect{{Chunk: loc.Chunk, Version: 1}}) {
		t.Errorf("the suspects are %+v", reply.Suspects)
	}
}

// TestCopiesAreVerifiedWhileADiskWaits: a new leader repairs nothing before all have reported. But the end of an inherited
// lease leaves copies unsure, and the disk waits for a valid one.
func TestCopiesAreVerifiedWhileADiskWaits(t *testing.T) {
	c := newCluster(t, 2)
	ino, loc := c.create()
	c.write(loc)
	c.server(1).copies[loc.Chunk].doubted = true
	c.server(1).die()
	c.leadAnew()
	c.server(1).awaitLog()
	c.finish(ino, loc)
	c.wantRisks()
}

// TestUnwrittenLeaseNeedsNoOperator: a file was created just before the power cut. Two copies would have had its note.
func TestUnwrittenLeaseNeedsNoOperator(t *testing.T) {
	for _, writerLives := range []bool{false, true} {
		c := newCluster(t, 3)
		_, loc := c.create()
		c.server(1).die()
		c.host.closed = !writerLives
		c.leadAnew()
		c.server(1).awaitLog()
		if writerLives { // until the disk waits
			c.host.closed = true
			c.Recovery.Start(loc.Chunk)
		}
		c.wantRisks()
	}
}

// TestSecondLostLogUnderAnUnwrittenLease: with two emptied copies, recovery would not take the third for a member. A copy that
// is merely stale does no such harm.
func TestSecondLostLogUnderAnUnwrittenLease(t *testing.T) {
	for version := range chunk.Version(2) {
		c := newCluster(t, 3)
		ino, _ := c.store()
		loc := c.lease(Mount{}, ino)
		c.write(loc)
		c.finish(ino, loc)
		loc = c.lease(Mount{}, ino)
		stale, _ := c.members(loc)
		stale.copies[loc.Chunk].version = version
		c.server(c.other(loc)).die()
		c.leadAnew()
		c.server(c.other(loc)).awaitLog()
		c.wantRisks([]chunk.ID{loc.Chunk}[version:]...)
	}
}

// TestLogsLeaveFewerEmptyCopiesThanTheGoal: the lease ends first, though a member has all its writes.
func TestLogsLeaveFewerEmptyCopiesThanTheGoal(t *testing.T) {
	c := newCluster(t, 3)
	_, loc := c.create()
	c.write(loc)
	member, _ := c.members(loc)
	c.leadAnew()
	member.awaitLog()
	c.server(c.other(loc)).awaitLog()
	c.wantRisks(loc.Chunk)
}

// TestRaisedCopyIsAMember: the writer would wait for the disk to learn its set, and the disk for the writer.
func TestRaisedCopyIsAMember(t *testing.T) {
	c := newCluster(t, 2)
	_, loc := c.create()
	c.write(loc)
	c.server(2).copies[loc.Chunk].version++
	c.server(1).die()
	c.leadAnew()
	c.server(1).awaitLog()
	c.wantRisks()
}

// TestIncompleteCopyIsNoProof: the waiting disk and its log have the block that the other copy has lost.
func TestIncompleteCopyIsNoProof(t *testing.T) {
	c := newCluster(t, 3).healing()
	_, loc := c.store()
	a, _ := c.members(loc)
	a.copies[loc.Chunk].doubted = true
	c.rot(loc, 0, 0b10)
	a.awaitLog()
	if c.pass(3 * repairDelay); !c.Replicas.plan.Healing().Incomplete(loc.Chunk) {
		t.Fatal("no copy was made of the good blocks")
	}
	c.wantRisks(loc.Chunk)
}

// TestDiskThatHasDroppedOutOfASet: it comes back without its SSD, while the other member is down.
func TestDiskThatHasDroppedOutOfASet(t *testing.T) {
	c := newCluster(t, 3)
	_, loc := c.create()
	c.write(loc)
	a, b := c.members(loc)
	b.die()
	c.must(c.Registry.Trouble(a.conn, &wire.Trouble{Lost: []chunk.ID{loc.Chunk}}))
	a.awaitLog()
	c.wantRisks(loc.Chunk)
}

// TestLeaseOnAMovedDiskIsEnded: a copy that appears on a chunkserver that has reported is unsure, and is not verified under
// a lease. Its chunk would count as missing until the dead writer's session ends.
func TestLeaseOnAMovedDiskIsEnded(t *testing.T) {
	c := newCluster(t, 3)
	ino, loc := c.create()
	c.write(loc)
	a, b := c.members(loc)
	a.die()
	b.die()
	c.leadAnew()
	to := c.server(c.other(loc))
	to.copies[loc.Chunk] = a.copies[loc.Chunk]
	c.must(to.report())
	if c.pass(2 * time.Second); !slices.Contains(c.host.preempted, ino) {
		t.Error("the lease is not revoked")
	}
}
