package chunks

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// audit shows the master a stamp and the doubted copies, and obeys its answer.
func (s *fakeServer) audit(stamp uint32) {
	s.c.t.Helper()
	m := &wire.Audit{Disk: s.reg.Disks[0].ID, Stamp: stamp}
	for id, k := range s.copies {
		if k.doubted {
			m.Doubted = append(m.Doubted, id)
		}
	}
	reply, err := s.c.Audits.Audit(s.conn, m)
	s.c.must(err)
	for _, id := range slices.Concat(reply.Current, reply.Outdated) {
		s.copies[id].doubted = false
	}
	for _, id := range reply.Outdated {
		s.copies[id].version = 0
		s.c.Registry.Report(s.conn, &wire.Report{Copies: []wire.Copy{{Chunk: id}}}, s.c.must)
	}
	s.c.host.Run()
}

// restart has a chunkserver come back with a doubted copy that has taken so many writes.
func (s *fakeServer) restart(id chunk.ID, writes uint64) {
	s.die()
	s.copies[id].doubted, s.copies[id].writes = true, writes
	s.join()
}

func (c *cluster) wantSetBack(want int) {
	c.t.Helper()
	n := 0
	for _, e := range c.host.Events {
		if e.Kind == wire.EventDiskSetBack {
			n++
		}
	}
	if n != want {
		c.t.Errorf("%d disks were named as set back, want %d", n, want)
	}
}

// A disk that was set back has an early state of a chunk that has been coded or freed since.
func TestDoubtedCopyOfAFreedChunkIsNotRead(t *testing.T) {
	c := newCluster(t, 1).healing()
	s := c.server(1)
	ino, loc := c.store()
	early := *s.copies[loc.Chunk]
	c.truncate(ino, 0)
	c.pass(time.Second)
	s.die()
	early.doubted, s.copies[loc.Chunk] = true, &early
	_, err := s.register()
	c.must(err)
	if s.audit(1); !early.doubted {
		t.Error("the copy is trusted")
	}
	c.must(s.report())
	if c.pass(time.Hour); s.copies[loc.Chunk] != nil {
		t.Error("the copy stays")
	}
}

// TestDiskBehindItsStamp: a later leader knows it, too, and the only copy is not taken for current.
func TestDiskBehindItsStamp(t *testing.T) {
	c := newCluster(t, 1).healing()
	s := c.server(1)
	ino, open := c.store()
	_, old := c.store()
	s.audit(5)
	c.pass(tick)
	c.failOver()
	s.restart(open.Chunk, 1)
	s.audit(4)
	c.pass(time.Second)
	c.wantValid(open.Chunk)
	c.wantValid(old.Chunk, 1)
	c.wantSetBack(1)
	reply, err := c.salvage(ino)
	if c.must(err); reply.Repaired != 1 {
		t.Errorf("filerepair: %+v", reply)
	}
}

// TestDiskSetBackWithinTheLag: the other copy tells, whether that is doubted or not. Equal copies all count.
func TestDiskSetBackWithinTheLag(t *testing.T) {
	for _, both := range []bool{false, true} {
		for writes, named := range []int{1, 0} {
			c := newCluster(t, 2).healing()
			_, loc := c.store()
			if c.server(1).restart(loc.Chunk, uint64(writes)); both {
				c.server(2).restart(loc.Chunk, 1)
			}
			for range 3 {
				c.server(2).audit(0)
				c.server(1).audit(0)
			}
			if c.wantSetBack(named); named > 0 {
				c.wantValid(loc.Chunk, 2)
			}
			c.pass(2 * time.Second)
			c.wantValid(loc.Chunk, 1, 2)
			k := c.server(1).copies[loc.Chunk]
			if k.doubted || k.writes != 1 || c.ordered(wire.KindReplicate)+c.ordered(wire.KindReplicateMany) != named {
				t.Errorf("both %t, %d writes: the copy is %+v; orders %v", both, writes, k, c.server(1).orders)
			}
		}
	}
}

// TestDoubtedCopyOfALiveWriter: it is compared between this lease and the next.
func TestDoubtedCopyOfALiveWriter(t *testing.T) {
	c := newCluster(t, 2).healing()
	ino, loc := c.create()
	c.write(loc)
	s := c.server(1)
	s.restart(loc.Chunk, 0)
	s.audit(0)
	c.pass(preemptEvery)
	if s.audit(0); !s.copies[loc.Chunk].doubted || c.ordered(wire.KindDigest) > 0 || len(c.host.preempted) != 1 {
		t.Fatalf("the copy is %+v; preempted: %v", s.copies[loc.Chunk], c.host.preempted)
	}
	c.hold(wire.KindDigest)
	c.finish(ino, loc)
	next := c.prepare(ino)
	if !next.waiting() {
		t.Fatalf("the next lease does not wait: %v", next.err)
	}
	c.release()
	c.host.Run()
	c.must(next.err)
	c.wantValid(loc.Chunk, 2)
}

// TestPowerCutOfAllCopies: readers and the writer go on at once.
func TestPowerCutOfAllCopies(t *testing.T) {
	c := newCluster(t, 2).healing()
	_, loc := c.create()
	c.write(loc)
	for _, s := range c.servers {
		s.audit(3)
		s.restart(loc.Chunk, 1)
	}
	for _, s := range slices.Concat(c.servers, c.servers) {
		s.audit(3)
	}
	for _, s := range c.servers {
		if k := s.copies[loc.Chunk]; k.doubted || k.version != loc.Version {
			t.Errorf("%+v", k)
		}
	}
	c.wantSetBack(0)
}

// TestSetBackBeforeTheFirstWrite: a member of the set that has come back without the lease's version does not count.
func TestSetBackBeforeTheFirstWrite(t *testing.T) {
	for name, setBack := range map[string]func(*fakeServer, chunk.ID){
		"to the version before": func(s *fakeServer, id chunk.ID) { s.copies[id].version-- },
		"to no copy":            func(s *fakeServer, id chunk.ID) { delete(s.copies, id) },
	} {
		c := newCluster(t, 2).healing()
		ino, _ := c.store()
		loc, s := c.lease(Mount{}, ino), c.server(1)
		c.write(loc)
		s.die()
		setBack(s, loc.Chunk)
		s.join()
		c.pass(tick)
		c.finish(ino, loc)
		if c.pass(3 * time.Second); s.copies[loc.Chunk] == nil || s.copies[loc.Chunk].version != loc.Version {
			t.Errorf("%s: the copy is %+v", name, s.copies[loc.Chunk])
		}
	}
}

// TestOnlyCopyOfADeadWriterSetBack: the chunk is missing, and no hole.
func TestOnlyCopyOfADeadWriterSetBack(t *testing.T) {
	c := newCluster(t, 1).healing()
	ino, loc := c.create()
	c.write(loc)
	c.host.Apply(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: 5}}})
	c.server(1).audit(2)
	c.server(1).restart(loc.Chunk, 1)
	c.server(1).audit(1)
	c.host.closed = true
	c.Recovery.Start(loc.Chunk)
	c.pass(time.Second)
	if k := c.chunk(loc.Chunk); k.ID != loc.Chunk || k.Lease != 0 || c.Census.Counts().Missing != 1 {
		t.Errorf("%+v", k)
	}
}

// TestDoubtedParts: one on a disk that was set back is rebuilt. After a mere restart its stripe is verified.
func TestDoubtedParts(t *testing.T) {
	for stamp, want := range []uint8{wire.RecodeParts, wire.RecodeNothing} {
		c := codingCluster(t, 7, "", "ec(4,2)").healing()
		part := c.first(c.coded()).Stripe.Parts[0]
		s, before := c.server(part.Replicas[0].Server), len(c.recodes)
		s.audit(2)
		s.restart(part.Chunk, 1)
		s.audit(uint32(stamp + 1))
		if c.pass(2 * time.Second); len(c.recodes) != before+1 || c.recodes[before].What != want {
			t.Errorf("stamp %d: %d orders", stamp, len(c.recodes)-before)
		}
	}
}

func TestAuditOfAStranger(t *testing.T) {
	c := newCluster(t, 1)
	c.server(1).die()
	if _, err := c.Audits.Audit(c.server(1).conn, &wire.Audit{Disk: 1, Stamp: 9}); status.CodeOf(err) == status.OK {
		t.Error("a connection that is not registered has raised a stamp")
	}
}

// TestTrustedCopyLacksWrites: it was trusted while the other was away. That one is not outdated by it.
func TestTrustedCopyLacksWrites(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		c := newCluster(t, 2).healing()
		_, loc := c.store()
		if damaged { // it may lack writes, whatever it counts
			c.server(1).copies[loc.Chunk].writes = 9
			c.must(c.Registry.Trouble(c.server(1).conn, &wire.Trouble{Damaged: []chunk.ID{loc.Chunk}}))
		}
		c.server(2).restart(loc.Chunk, 5)
		c.server(2).audit(0)
		c.server(2).audit(0)
		c.wantValid(loc.Chunk, 2)
		c.pass(2 * time.Second)
		if c.wantValid(loc.Chunk, 1, 2); c.server(1).copies[loc.Chunk].writes != 5 {
			t.Errorf("damaged %t: %+v", damaged, c.server(1).copies[loc.Chunk])
		}
	}
}

// TestStampOfAnEarlierVersion: it has cleared the stamp, which sets nothing back.
func TestStampOfAnEarlierVersion(t *testing.T) {
	c := newCluster(t, 1).healing()
	_, loc := c.store()
	c.server(1).audit(5)
	c.server(1).restart(loc.Chunk, 1)
	c.server(1).audit(0)
	c.pass(peerWait)
	c.server(1).audit(0)
	c.wantValid(loc.Chunk, 1)
	c.wantSetBack(0)
}

// TestManyDoubts: the comparisons follow each other without further requests.
func TestManyDoubts(t *testing.T) {
	c := newCluster(t, 2).healing()
	for range 3 * maxComparing {
		_, loc := c.store()
		c.server(1).copies[loc.Chunk].doubted = true
	}
	c.server(1).audit(1)
	c.server(1).audit(1)
	for id, k := range c.server(1).copies {
		if k.doubted {
			t.Fatalf("chunk %v is still doubted", id)
		}
	}
}

// TestSuspectsOfALostLog: open copies and open leases, but no part. Only a member of a set makes an empty copy.
func TestSuspectsOfALostLog(t *testing.T) {
	c := codingCluster(t, 7, "", "ec(4,2)").healing()
	part := c.first(c.coded()).Stripe.Parts[0]
	_, stored := c.store()
	_, leased := c.create()
	for _, s := range c.servers {
		ask := func(m wire.Audit, want wire.Suspect) {
			t.Helper()
			m.LogLost = true
			reply, err := c.Audits.Audit(s.conn, &m)
			if c.must(err); !slices.Equal(reply.Suspects, []wire.Suspect{want}) || reply.Next != 0 {
				t.Errorf("%+v is answered with %+v, want %+v", m, reply, want)
			}
		}
		ask(wire.Audit{Doubted: []chunk.ID{stored.Chunk, part.Chunk}}, wire.Suspect{Chunk: stored.Chunk, Min: 1, Version: 1})
		want := wire.Suspect{Chunk: leased.Chunk, Min: 1, Version: 1}
		if slices.Contains(serversOf(leased), s.reg.Server) {
			want.Min = 0
		}
		ask(wire.Audit{}, want)
	}
	events := slices.DeleteFunc(c.host.Events, func(e wire.Event) bool { return e.Kind != wire.EventServerSSDLost })
	if len(events) != len(c.servers) {
		t.Errorf("events: %+v", events)
	}
}

// TestRepairOfOutdatedCopies: filerepair takes one that had the present version, and else one that still has its own.
func TestRepairOfOutdatedCopies(t *testing.T) {
	for writes, want := range []chunk.Server{2, 1} {
		c := newCluster(t, 2).healing()
		ino, _ := c.store()
		loc := c.lease(Mount{}, ino)
		c.write(loc)
		c.finish(ino, loc)
		for i, s := range c.servers {
			s.die()
			s.copies[loc.Chunk].version, s.copies[loc.Chunk].writes = chunk.Version(i), uint64(max(writes, i))
			s.join()
		}
		c.pass(time.Second)
		_, err := c.salvage(ino)
		c.must(err)
		c.wantValid(loc.Chunk, want)
	}
}

// TestLeaseAwaitsTheOtherCopy: a new leader does not let a writer go on with a doubted copy alone.
func TestLeaseAwaitsTheOtherCopy(t *testing.T) {
	c := newCluster(t, 2).healing()
	ino, loc := c.store()
	c.server(2).die()
	c.stepDown()
	c.lead()
	c.server(1).restart(loc.Chunk, 0)
	c.server(1).audit(0)
	next := c.prepare(ino)
	if !next.waiting() {
		t.Fatalf("the lease does not wait: %v", next.err)
	}
	c.server(2).join()
	c.pass(tick)
	c.must(next.err)
}

// TestManyOutdatedCopies: they do not displace the valid one.
func TestManyOutdatedCopies(t *testing.T) {
	c := newCluster(t, 20).healing()
	_, loc := c.store()
	holders := serversOf(loc)
	for _, id := range holders {
		c.server(id).die()
	}
	for _, s := range c.servers {
		if !slices.Contains(holders, s.reg.Server) {
			c.Registry.Report(s.conn, &wire.Report{Copies: []wire.Copy{{Chunk: loc.Chunk}}}, c.must)
		}
	}
	c.server(holders[0]).join()
	c.wantValid(loc.Chunk, holders[0])
}

// TestOutdatedBeforeItsReport: the list of a chunkserver that has not obeyed yet does not make the copy valid again.
func TestOutdatedBeforeItsReport(t *testing.T) {
	c := newCluster(t, 2).healing()
	_, loc := c.store()
	s := c.server(1)
	s.die()
	s.copies[loc.Chunk].doubted, s.copies[loc.Chunk].writes = true, 0
	_, err := s.register()
	c.must(err)
	s.audit(0)
	c.must(s.report())
	c.wantValid(loc.Chunk, 2)
	s.audit(0)
	c.pass(2 * time.Second)
	c.wantValid(loc.Chunk, 1, 2)
}

// TestDoubtedCopyIsNoSurplus: nothing is deleted until it is judged, and then only if it is current.
func TestDoubtedCopyIsNoSurplus(t *testing.T) {
	for writes := range uint64(2) {
		c := newCluster(t, 3).healing()
		_, loc := c.store()
		s, copies := c.server(loc.Replicas[0].Server), func() (n int) {
			for _, s := range c.servers {
				if k := s.copies[loc.Chunk]; k != nil && k.version == loc.Version && k.writes == 1 {
					n++
				}
			}
			return n
		}
		s.die()
		c.pass(2 * repairDelay)
		s.copies[loc.Chunk].doubted, s.copies[loc.Chunk].writes = true, writes
		s.join()
		c.hold(wire.KindDigest)
		s.audit(0)
		if c.pass(time.Second); len(c.Replicas.Valid(loc.Chunk)) != 3 || c.ordered(wire.KindDelete) > 0 {
			t.Fatalf("valid: %v; %d orders to delete", c.Replicas.Valid(loc.Chunk), c.ordered(wire.KindDelete))
		}
		c.release()
		c.host.Run()
		s.audit(0)
		if c.pass(5 * time.Second); copies() != 2 || c.ordered(wire.KindDelete) != 1 {
			t.Errorf("%d writes: %d good copies after %d orders to delete", writes, copies(), c.ordered(wire.KindDelete))
		}
	}
}

// TestLostLogOfAnAbsentServer: of an earlier leader's leases it can have lost only those that its record lists.
func TestLostLogOfAnAbsentServer(t *testing.T) {
	c := newCluster(t, 3).healing()
	_, before := c.create()
	s := c.server(before.Replicas[0].Server)
	s.die()
	c.pass(absenceTime)
	_, after := c.create()
	c.leadAnew()
	want := []wire.Suspect{{Chunk: before.Chunk, Version: 1}, {Chunk: after.Chunk, Min: 1, Version: 1}}
	for range 2 {
		_, err := s.register()
		c.must(err)
		reply, err := c.Audits.Audit(s.conn, &wire.Audit{LogLost: true})
		if c.must(err); !slices.Equal(reply.Suspects, want) {
			t.Errorf("the suspects are %+v, want %+v", reply.Suspects, want)
		}
		c.must(s.report()) // from now on it joins sets
		s.die()
		want[1].Min = 0
	}
}

// TestStaleCopyIsNoPeer: a new leader waits for the current copy, though an old one is there to compare with.
func TestStaleCopyIsNoPeer(t *testing.T) {
	c := newCluster(t, 3).healing()
	ino, _ := c.store()
	loc := c.lease(Mount{}, ino)
	c.write(loc)
	c.finish(ino, loc)
	behind, good := c.server(loc.Replicas[0].Server), c.server(loc.Replicas[1].Server)
	c.server(c.other(loc)).copies[loc.Chunk] = &fakeCopy{version: 1}
	behind.copies[loc.Chunk].doubted, good.copies[loc.Chunk].writes = true, 2
	good.die()
	c.leadAnew()
	behind.audit(0)
	behind.audit(0)
	good.join()
	behind.audit(0)
	behind.audit(0)
	c.wantValid(loc.Chunk, good.reg.Server)
}

// TestDoubtedCopyBesideAnOutdatedOne: the writer cannot end its lease while it waits to read the only copy.
func TestDoubtedCopyBesideAnOutdatedOne(t *testing.T) {
	c := newCluster(t, 2).healing()
	ino, _ := c.store()
	loc, s, other := c.lease(Mount{}, ino), c.server(1), c.server(2)
	c.write(loc)
	other.die()
	other.copies[loc.Chunk].version = 0
	other.join()
	s.restart(loc.Chunk, 1)
	s.audit(0)
	c.pass(preemptEvery)
	s.audit(0)
	if s.audit(0); s.copies[loc.Chunk].doubted || s.copies[loc.Chunk].version != loc.Version {
		t.Errorf("the copy is %+v", s.copies[loc.Chunk])
	}
}

// TestDoubtsOfASlowDisk: it asks once, and takes long to list its copies. The only good copy stays.
func TestDoubtsOfASlowDisk(t *testing.T) {
	for _, leased := range []bool{false, true} {
		c := newCluster(t, 2).healing()
		ino, loc := c.store()
		slow, good := c.server(1), c.server(2)
		if leased { // the verdict has to wait
			loc = c.lease(Mount{}, ino)
			c.write(loc)
		}
		slow.die()
		slow.copies[loc.Chunk].doubted, slow.copies[loc.Chunk].writes = true, 0
		_, err := slow.register()
		c.must(err)
		slow.audit(0)
		c.pass(3 * doubtLife)
		c.must(slow.report())
		if leased {
			c.finish(ino, loc)
		}
		c.host.Run()
		c.wantValid(loc.Chunk, good.reg.Server)
		if c.pass(2 * doubtLife); len(c.Audits.doubts) > 0 {
			t.Errorf("leased: %v; the doubt is never forgotten", leased)
		}
	}
}

// TestRecoveryAwaitsThePeersOfADoubtedCopy: the writer is dead, and the copy that lacks writes is first at the new leader.
// That does not wait for ever.
func TestRecoveryAwaitsThePeersOfADoubtedCopy(t *testing.T) {
	for _, returns := range []bool{true, false} {
		c := newCluster(t, 2).healing()
		ino, _ := c.store()
		loc, behind, good := c.lease(Mount{}, ino), c.server(1), c.server(2)
		c.write(loc)
		behind.copies[loc.Chunk].doubted, good.copies[loc.Chunk].writes = true, 5
		good.die()
		c.leadAnew()
		behind.audit(0)
		c.host.closed = true
		c.Recovery.Start(loc.Chunk)
		if c.pass(time.Second); c.Recovery.Len() == 0 {
			t.Fatal("the recovery has not waited")
		}
		best := behind
		if returns {
			best = good
			good.join()
		} else {
			c.pass(2 * peerWait)
		}
		c.host.Run()
		if k, _ := c.host.State().Chunk(loc.Chunk); k.Lease != 0 || best.copies[loc.Chunk].version != k.Version {
			t.Errorf("returns: %v; the chunk is %+v, and the best copy %+v", returns, k, best.copies[loc.Chunk])
		}
	}
}
