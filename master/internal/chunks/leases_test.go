package chunks

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestPlace(t *testing.T) {
	c := newCluster(t, 0)
	place := func(goal uint8) ([]chunk.Server, error) {
		var placed Placed
		err := c.Placer.First(&placed, session, class.Of(goal), &SmallFiles{})
		return slices.Sorted(slices.Values(slices.Concat(placed...))), err
	}
	want := func(goal uint8, servers ...chunk.Server) {
		t.Helper()
		if set, err := place(goal); err != nil || !slices.Equal(set, servers) {
			t.Fatalf("goal %d: placed on %v (%v), want %v", goal, set, err, servers)
		}
	}
	_, err := place(2)
	wantCode(t, "without chunkservers", err, status.NoServers)
	c.addServer().join()
	want(2, 1)
	c.addServer().join()
	want(2, 1, 2)

	for range probeFailures {
		c.Health.probed(c.Servers.byID[1], wire.FaultRefused, status.Closed)
	}
	for range 20 {
		want(1, 2)
	}
	want(2, 1, 2) // an unreachable chunkserver is better than none

	for _, s := range c.servers {
		s.reg.Disks[0].Free = 0
		c.must(c.Registry.Beat(s.conn, &wire.Beat{Disks: s.reg.Disks}))
	}
	_, err = place(2)
	wantCode(t, "with full disks", err, status.NoSpace)
}

func TestSmallFilesStayTogether(t *testing.T) {
	c := newCluster(t, 5)
	var small SmallFiles
	small.Expect(c.host.Now(), true)
	var placed Placed
	for range 10 {
		c.must(c.Placer.First(&placed, session, class.Of(2), &small))
	}
	if sets := slices.CompactFunc(placed, slices.Equal); len(sets) != 1 {
		t.Errorf("placed on %v", sets)
	}
}

func (c *cluster) fail(ino inode.Ino, loc wire.ChunkLoc, failed ...chunk.Server) ([]wire.ChunkLoc, error) {
	c.t.Helper()
	m := &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version, Failed: failed}
	return await(c, func(done func([]wire.ChunkLoc, error)) { c.Leases.Fail(session, Mount{}, m, done) })
}

// The writer goes on with a new version, which the failed copy does not get.
func TestLeaseFailRaisesVersion(t *testing.T) {
	c := newCluster(t, 2)
	ino, loc := c.create()
	c.write(loc)
	locs, err := c.fail(ino, loc, 1)
	c.must(err)
	raised := locs[0]
	if raised.Version <= loc.Version || !slices.Equal(serversOf(raised), []chunk.Server{2}) || len(raised.Token) == 0 {
		t.Fatalf("the lease goes on as %+v", raised)
	}
	failed, good := c.server(1).copies[loc.Chunk].version, c.server(2).copies[loc.Chunk].version
	if logged := c.chunk(loc.Chunk).Version; failed != loc.Version || good != raised.Version || logged != good {
		t.Errorf("versions: failed copy %d, good one %d, changelog %d, writer %d", failed, good, logged, raised.Version)
	}
	c.wantValid(loc.Chunk, 2)

	_, err = c.fail(ino, loc, 1)
	wantCode(t, "the same report again", err, status.StaleVersion)
	c.finish(ino, raised)
	_, err = c.fail(ino, raised, 2)
	wantCode(t, "a report after the lease", err, status.NoLease)
	if c.leaseFailures != 1 {
		t.Errorf("%d failures were counted", c.leaseFailures)
	}
}

// A writer that has all bytes of a fresh chunk goes on, though the only server left to it has a copy of an earlier set.
func TestRefillOverStaleCopy(t *testing.T) {
	c := newCluster(t, 2)
	ino, loc := c.create()
	c.write(loc)
	locs, err := c.fail(ino, loc)
	c.must(err)
	c.server(1).copies[loc.Chunk].version = loc.Version
	m := &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: locs[0].Version, Failed: []chunk.Server{2}, Refill: true}
	locs, err = await(c, func(done func([]wire.ChunkLoc, error)) { c.Leases.Fail(session, Mount{}, m, done) })
	c.must(err)
	if stale := c.server(1).copies[loc.Chunk]; stale != nil || !slices.Equal(serversOf(locs[0]), []chunk.Server{1}) {
		t.Errorf("the lease goes on as %+v, and the stale copy is %+v", locs[0], stale)
	}
}

// Nor does it wait for a set of which nobody answers. Their copies may have been raised, and must not count.
func TestRefillWithoutAnyOfTheSet(t *testing.T) {
	c := newCluster(t, 4)
	ino, loc := c.create()
	c.write(loc)
	old := serversOf(loc)
	for _, id := range old {
		c.server(id).die()
	}
	m := &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version, Failed: old[:1]}
	fail := func(done func([]wire.ChunkLoc, error)) { c.Leases.Fail(session, Mount{}, m, done) }
	_, err := await(c, fail)
	wantCode(t, "without all bytes", err, status.NoServers)
	m.Refill = true
	tried := c.Leases.versions.tried[loc.Chunk].version
	locs, err := await(c, fail)
	c.must(err)
	set := serversOf(locs[0])
	if len(set) != 2 || slices.Contains(set, old[0]) || slices.Contains(set, old[1]) || locs[0].Min <= tried+1 {
		t.Errorf("after %v, at versions up to %d, the lease goes on as %+v", old, tried+1, locs[0])
	}
}

// Copies may be ahead after a raise that has failed. A writer that asks for its lease anew must be able to end it.
func TestRenewalAfterAFailedRaise(t *testing.T) {
	c := newCluster(t, 2)
	ino, loc := c.create()
	c.write(loc)
	c.server(1).die()
	c.server(2).die()
	_, err := c.fail(ino, loc)
	wantCode(t, "without chunkservers", err, status.NoServers)
	tried := c.Leases.versions.tried[loc.Chunk]
	if c.must(c.prepare(ino).err); c.Leases.versions.tried[loc.Chunk] != tried {
		t.Error("a lease without chunkservers has used up a version")
	}

	c.server(1).join()
	c.server(2).join()
	c.must(c.prepare(ino).err)
	locs := c.Leases.Granted(session, Mount{}, ino, 0, 1, nil)
	if len(locs) != 1 || len(locs[0].Replicas) != 2 || !c.Leases.MayEnd(session, []wire.LeaseEnd{{Chunk: loc.Chunk}}) {
		t.Errorf("renewed as %+v; in recovery: %t", locs, c.Recovery.Has(loc.Chunk))
	}
}

// The chunkservers come back without the bytes that the writer has synced. The chunk must not become a hole.
func TestRenewalFindsSyncedBytesLost(t *testing.T) {
	c := newCluster(t, 1)
	ino, loc := c.create()
	c.write(loc)
	c.host.Apply(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: 5}}})
	s := c.server(1)
	s.die()
	m := &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version, Durable: true}
	_, err := await(c, func(done func([]wire.ChunkLoc, error)) { c.Leases.Fail(session, Mount{}, m, done) })
	wantCode(t, "without chunkservers", err, status.NoServers)
	clear(s.copies)
	s.join()
	wantCode(t, "without copies", c.prepare(ino).err, status.IO)
	c.pass(time.Second)
	if k, ok := c.host.State().Chunk(loc.Chunk); !ok || k.Lease != 0 {
		t.Errorf("the chunk is %+v; it exists: %t", k, ok)
	}
}

// The only chunkserver with a copy, as of a clone, has gone before the lease is applied. Its set is empty then.
func TestLeaseWhoseOnlyCopyHasJustGone(t *testing.T) {
	for _, staleCopy := range []bool{false, true} {
		c := newCluster(t, 2)
		ino, _ := c.store()
		c.server(2).die()
		c.pass(absenceTime)
		loc := c.lease(Mount{}, ino)
		c.write(loc)
		c.finish(ino, loc)
		c.server(1).die()
		if !staleCopy {
			clear(c.server(2).copies)
		}
		c.server(2).join()
		c.pass(absenceTime)
		c.host.Apply(&state.Lease{Ino: ino, Count: 1})
		if r := c.prepare(ino); !r.waiting() {
			wantCode(t, "while it is away", r.err, status.NoServers)
		}
		c.server(1).join()
		c.must(c.prepare(ino).err)
		if locs := c.Leases.Granted(session, Mount{}, ino, 0, 1, nil); len(locs) != 1 {
			t.Errorf("beside a stale copy: %v; granted as %+v", staleCopy, locs)
		}
	}
}

// A writer that has all bytes of a fresh chunk needs no chunkserver that has not come to the new leader.
func TestRefillAfterTakeover(t *testing.T) {
	c := newCluster(t, 3)
	ino, loc := c.create()
	c.server(loc.Replicas[0].Server).die()
	c.failOver()
	fail := func(refill bool) error {
		m := &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version, Refill: refill}
		_, err := await(c, func(done func([]wire.ChunkLoc, error)) { c.Leases.Fail(session, Mount{}, m, done) })
		return err
	}
	early := fail(true)
	if c.pass(serverWait); early == nil || fail(false) == nil {
		t.Fatalf("the chunkserver is not waited for; at first: %v", early)
	}
	c.must(fail(true))
}

// The answer that granted a lease was lost with its master. The next one does not wait for a chunkserver that is away,
// unless the mount may have got the lease by a later request.
func TestRenewalOfAnUnusedLease(t *testing.T) {
	for _, k := range []struct{ fresh, later bool }{{true, false}, {false, false}, {true, true}, {false, true}} {
		c := newCluster(t, 3)
		ino, loc := c.store()
		grant := &state.Lease{Ino: ino, Count: 1}
		if k.fresh {
			grant.First = 1
		}
		if c.host.State().Apply(&state.Entry{Session: session, Seq: 1, Op: grant}); k.later {
			c.host.State().Apply(&state.Entry{Session: session, Seq: 2, Op: grant})
		}
		c.server(loc.Replicas[0].Server).die()
		c.failOver()
		c.Leases.Repeated(session, 1, ino, grant.First)
		r := &leaseRequest{c: c, ino: ino, index: grant.First, patience: c.host.Now().Add(serverWait)}
		r.Retry()
		c.host.Run()
		locs := c.Leases.Granted(session, Mount{}, ino, grant.First, 1, nil)
		if r.waiting() != k.later || !k.later && (r.err != nil || len(locs) != 1) {
			t.Errorf("%+v: renewed as %+v: %v", k, locs, r.err)
		}
	}
}

// A new leader does not know the set of an open lease, and raises the version before it renews the lease.
func TestRenewalAfterTakeover(t *testing.T) {
	c := newCluster(t, 2)
	ino, loc := c.create()
	c.write(loc)
	c.stepDown()
	c.lead()
	c.server(1).join()
	r := c.prepare(ino)
	if !r.waiting() {
		t.Fatalf("while a chunkserver is away: %v", r.err)
	}
	c.server(2).join()
	c.must(r.err)
	locs := c.Leases.Granted(session, Mount{}, ino, 0, 1, nil)
	if len(locs) != 1 || locs[0].Version <= loc.Version || len(locs[0].Replicas) != 2 {
		t.Errorf("renewed as %+v", locs)
	}
}

func TestLeaseWaitsForCopies(t *testing.T) {
	c := newCluster(t, 1)
	ino, _ := c.store()
	s := c.server(1)
	s.die()
	r := c.prepare(ino)
	if c.pass(serverWait - time.Second); !r.waiting() {
		t.Fatalf("before its time is over: %v", r.err)
	}
	c.pass(2 * time.Second)
	wantCode(t, "after its time", r.err, status.NoServers)

	r = c.prepare(ino)
	s.join()
	c.must(r.err)

	clear(s.copies)
	s.join()
	wantCode(t, "when no chunkserver has a copy", c.prepare(ino).err, status.IO)
}

// The copy with the most writes wins, and the file gets the size that the writer noted with them.
func TestRecovery(t *testing.T) {
	c := newCluster(t, 2)
	ino, loc := c.create()
	c.write(loc)
	*c.server(2).copies[loc.Chunk] = fakeCopy{version: loc.Version, writes: 2, note: wire.Note{Size: 5}}
	c.host.Caps[ino] = inode.R
	c.host.grace = true
	c.Recovery.StartFile(session, ino, false)
	r := c.prepare(ino)
	c.pass(time.Second)
	if _, undecided := c.Recovery.Undecided(ino, 0, 1); !undecided || !c.Recovery.Sizeless(ino) || !r.waiting() {
		t.Fatalf("in the grace time: undecided %v, sizeless %v, lease %v", undecided, c.Recovery.Sizeless(ino), r.err)
	}

	c.host.grace = false
	c.pass(tick)
	c.must(r.err)
	info := c.chunk(loc.Chunk)
	if info.Lease != 0 || info.Version <= loc.Version || c.server(2).copies[loc.Chunk].version != info.Version {
		t.Errorf("recovered as %+v", info)
	}
	if size := c.term.attr(ino).Size; size != 5 || c.host.Caps[ino] != 0 || c.Recovery.Len() != 0 || c.recoveries != 1 {
		t.Errorf("size %d, capabilities %v, %d in recovery, %d counted",
			size, c.host.Caps[ino], c.Recovery.Len(), c.recoveries)
	}
	c.wantValid(loc.Chunk, 2)
	c.pass(time.Second)
	c.wantValid(loc.Chunk, 1, 2)
	if k := c.server(1).copies[loc.Chunk]; k.writes != 2 {
		t.Errorf("the copy that was behind is %+v", k)
	}
}

// The writer dies while the copies are being raised for it. What they said before the new version was logged would look
// stale afterwards: the chunk would be freed as one that was never written, with all that was synced.
func TestRecoveryWaitsForRaise(t *testing.T) {
	c := newCluster(t, 1)
	ino, loc := c.create()
	s := c.server(1)
	s.copies[loc.Chunk] = &fakeCopy{version: loc.Version, writes: 1, note: wire.Note{Size: 5}}
	s.late = wire.KindSetVersion
	c.Leases.Fail(session, Mount{}, &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version},
		func([]wire.ChunkLoc, error) {})
	c.host.Run()
	c.Recovery.StartFile(session, ino, false)
	if c.pass(time.Second); c.ordered(wire.KindReadNote)+c.ordered(wire.KindDigest) > 0 {
		t.Error("the copies are asked what they have while their version is changing")
	}
	s.late = 0
	s.answerLate()
	c.pass(tick)
	info, size := c.chunk(loc.Chunk), c.term.attr(ino).Size
	if info.ID != loc.Chunk || info.Lease != 0 || info.Version != s.copies[loc.Chunk].version || size != 5 {
		t.Errorf("recovered as %+v, with size %d", info, size)
	}
}

// A copy was raised for a writer, but its answer never came. It may differ from the one with which recovery goes on.
func TestRecoverySkipsVersionOfFailedRaise(t *testing.T) {
	c := newCluster(t, 2)
	ino, loc := c.create()
	c.write(loc)
	c.host.Apply(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: 5}}})
	away := c.server(2)
	away.late, away.copies[loc.Chunk].writes = wire.KindSetVersion, 2
	m := &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version, Failed: []chunk.Server{1}}
	var err error
	c.Leases.Fail(session, Mount{}, m, func(_ []wire.ChunkLoc, e error) { err = e })
	c.pass(raiseLimit + tick)
	wantCode(t, "a raise without an answer", err, status.NoServers)
	away.die()
	c.Recovery.StartFile(session, ino, false)
	c.pass(time.Second)
	if info, other := c.chunk(loc.Chunk), away.copies[loc.Chunk].version; info.Lease != 0 || info.Version <= other {
		t.Errorf("recovered as %+v, while another copy has version %d", info, other)
	}
	if n := len(c.Leases.versions.tried); n > 0 {
		t.Errorf("versions of %d chunks are remembered after their leases", n)
	}
}

// The end of a lease names a version. No copy is raised while that entry is on its way.
func TestNoRaiseWhileLeaseEnds(t *testing.T) {
	c := newCluster(t, 2)
	ino, loc := c.create()
	c.write(loc)
	c.Leases.Ending(session, []state.LeaseEnd{{Chunk: loc.Chunk, Version: loc.Version, Written: true}})
	_, err := c.fail(ino, loc)
	wantCode(t, "a report behind the end of the lease", err, status.Again)
	c.finish(ino, loc)
	if raises, marks := c.ordered(wire.KindSetVersion), len(c.Leases.versions.ending); raises+marks > 0 {
		t.Errorf("%d copies were raised, %d leases are still ending", raises, marks)
	}
	c.wantValid(loc.Chunk, 1, 2)
}

// A writer cannot end a lease at a version that the copies may have left: recovery ends it at theirs.
func TestLeaseEndsBehindRaise(t *testing.T) {
	for name, silence := range map[string]time.Duration{"under way": 0, "failed": raiseLimit + tick} {
		c := newCluster(t, 1)
		ino, loc := c.create()
		c.write(loc)
		c.host.Apply(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: 5}}})
		end := []wire.LeaseEnd{{Chunk: loc.Chunk, Version: loc.Version, Written: true}}
		if !c.Leases.MayEnd(session, end) {
			t.Fatal("a lease that was never raised may not end")
		}
		s := c.server(1)
		s.late = wire.KindSetVersion
		c.Leases.Fail(session, Mount{}, &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version},
			func([]wire.ChunkLoc, error) {})
		c.host.Run()
		c.pass(silence)
		if c.Leases.MayEnd(session+1, end); c.Recovery.Has(loc.Chunk) {
			t.Errorf("raise %s: another session has the lease taken from its writer", name)
		}
		if c.Leases.MayEnd(session, end) {
			t.Errorf("the lease may end behind a raise that is %s", name)
		}
		if left := c.Leases.Endable(session, end); len(left) > 0 || c.Recovery.Unread(ino) || !c.Recovery.table.Get(loc.Chunk).Written {
			t.Errorf("raise %s: a sharer ends %v, or the recovery lacks its word", name, left)
		}
		s.late = 0
		s.answerLate()
		c.pass(time.Second)
		if info, has := c.chunk(loc.Chunk), s.copies[loc.Chunk].version; info.Lease != 0 || info.Version != has {
			t.Errorf("raise %s: the chunk is %+v, its copy has version %d", name, info, has)
		}
		c.wantValid(loc.Chunk, 1)
	}
}

// A lease whose session was closed under the last leader is recovered by the next, once a copy is back.
func TestRecoveryAfterTakeover(t *testing.T) {
	c := newCluster(t, 1)
	ino, loc := c.create()
	c.write(loc)
	c.host.Apply(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: 5}}})
	c.stepDown()
	c.host.closed = true
	c.lead()
	if c.pass(3 * time.Second); !c.Recovery.Has(loc.Chunk) {
		t.Fatal("the chunk is not in recovery while its only copy is away")
	}
	c.server(1).join()
	if info := c.chunk(loc.Chunk); c.Recovery.Has(loc.Chunk) || info.Lease != 0 {
		t.Errorf("after the copy is back: %+v", info)
	}
	c.wantValid(loc.Chunk, 1)
}

// The size of a dead writer's file was shown. The next leader finds a copy with a write more, which no fsync had awaited.
func TestNotesAreReadOnce(t *testing.T) {
	for lacks, want := range map[wire.Features]uint64{0: 5, wire.Reassignment: 9} {
		c := newCluster(t, 2)
		ino, loc := c.create()
		c.write(loc)
		c.server(1).copies[loc.Chunk].note.Size, c.server(2).copies[loc.Chunk].note.Size = 5, 9
		c.server(2).die()
		c.server(1).late, c.host.Lacks, c.host.closed = wire.KindDigest, lacks, true
		c.Recovery.StartFile(session, ino, false)
		if c.pass(tick); c.Recovery.Sizeless(ino) || c.term.attr(ino).Size != 5 || c.chunk(loc.Chunk).Lease == 0 {
			t.Fatalf("the file has %d bytes in %+v", c.term.attr(ino).Size, c.chunk(loc.Chunk))
		}
		c.stepDown()
		c.lead()
		c.server(1).late = 0
		c.server(2).join()
		c.server(1).join()
		if c.pass(3 * time.Second); c.term.attr(ino).Size != want || c.chunk(loc.Chunk).Lease != 0 {
			t.Errorf("masters lack %#x: the file has %d bytes in %+v", lacks, c.term.attr(ino).Size, c.chunk(loc.Chunk))
		}
	}
}

// A file that shares a chunk gets a clone of it before it gets a lease.
func TestClone(t *testing.T) {
	c := newCluster(t, 2)
	from, loc := c.store()
	to := c.host.Create("copy", 0, 0)
	c.host.Apply(&state.Share{From: from, Count: 1, To: to, Size: 5})
	c.must(c.prepare(to).err)
	own := c.Replicas.Locate(Mount{}, to, 0, 1)[0].Chunk
	if n := c.ordered(wire.KindClone); own == loc.Chunk || n != 2 || c.clones != 1 {
		t.Fatalf("the file has chunk %v in place of %v, after %d orders; %d counted", own, loc.Chunk, n, c.clones)
	}
	c.wantValid(own, 1, 2)
	c.wantValid(loc.Chunk, 1, 2)
}

// A file is cut while its clone is made, or after that has failed. The chunkservers have reported it meanwhile.
func TestCloneInVainIsDeleted(t *testing.T) {
	for _, failed := range []bool{false, true} {
		c := newCluster(t, 2)
		from, loc := c.store()
		to := c.host.Create("copy", 0, 0)
		c.follow(&state.Share{From: from, Count: 1, To: to, Size: 5})
		c.hold(wire.KindClone)
		c.prepare(to)
		for _, s := range c.servers {
			c.must(s.report())
		}
		if failed {
			c.pass(cloneLimit + time.Second)
		}
		c.truncate(to, 0)
		c.release()
		c.pass(time.Minute + 2*time.Second)
		for i, s := range c.servers {
			if len(s.copies) != 1 || s.copies[loc.Chunk] == nil {
				t.Errorf("failed %v: chunkserver %v has %v", failed, i+1, s.copies)
			}
		}
	}
}

// A file is cut while the copies of its chunk are being raised, beyond the version of the changelog.
func TestFreedWhileRaised(t *testing.T) {
	c := newCluster(t, 1)
	ino, loc := c.create()
	c.write(loc)
	s := c.server(1)
	s.late = wire.KindSetVersion
	c.Leases.Fail(session, Mount{}, &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version},
		func([]wire.ChunkLoc, error) {})
	c.host.Run()
	res := c.host.Apply(&state.SetAttr{Ino: ino, Valid: inode.SetSize})
	c.Applied(&res.Effects)
	s.late = 0
	s.answerLate()
	if c.pass(time.Second); len(res.Effects.Freed) != 1 || len(s.copies) > 0 {
		t.Errorf("%v is freed, and %d copies are left", res.Effects.Freed, len(s.copies))
	}
}

// Whenever a chunk goes during a raise, the writer hears nothing for which it would give its bytes up.
func TestFreedAtEveryStepOfARaise(t *testing.T) {
	cutAfter := func(c *cluster, ino inode.Ino, steps int, over func() bool) bool {
		for ; steps > 0 && c.host.Step(); steps-- {
		}
		if over() {
			return false
		}
		res := c.host.Apply(&state.SetAttr{Ino: ino, Valid: inode.SetSize})
		c.Applied(&res.Effects)
		c.host.Run()
		return true
	}
	for steps := range 100 {
		c := newCluster(t, 2)
		ino, loc := c.create()
		c.write(loc)
		answer := errNoAnswer
		c.Leases.Fail(session, Mount{}, &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version},
			func(_ []wire.ChunkLoc, err error) { answer = err })
		if cutAfter(c, ino, steps, func() bool { return !errors.Is(answer, errNoAnswer) }) {
			wantCode(t, fmt.Sprintf("a report, after %d steps", steps), answer, status.NoLease)
		}

		c = newCluster(t, 1)
		ino, loc = c.create()
		c.write(loc)
		c.stepDown()
		c.lead()
		c.server(1).join()
		r := &leaseRequest{c: c, ino: ino, patience: c.host.Now().Add(serverWait)}
		if r.Retry(); cutAfter(c, ino, steps, func() bool { return !r.waiting() }) && r.err != nil {
			t.Fatalf("a renewal, after %d steps: %v", steps, r.err)
		}
	}
}

// Readers share a poll, and get one only while the lease of an earlier leader may have left unknown copies.
func TestAwaitReports(t *testing.T) {
	c := newCluster(t, 2)
	c.store()
	ino, loc := c.create()
	expect := func(when string, polls int) {
		t.Helper()
		before, waiting := c.ordered(wire.KindLead), 0
		for range 10 {
			if c.Leases.MayHaveUnknownCopies(&wire.ChunkLoc{Chunk: loc.Chunk, Gone: true}) {
				c.Leases.AwaitReports(func(bool) { waiting-- })
				waiting++
			}
		}
		c.host.Run()
		if got := c.ordered(wire.KindLead) - before; got != polls*len(c.servers) || waiting != 0 {
			t.Errorf("%s: %d orders for %d polls, and %d readers still wait", when, got, polls, waiting)
		}
	}
	expect("own lease", 0)
	c.stepDown()
	c.lead()
	for _, s := range c.servers {
		s.join()
	}
	expect("inherited lease", 1)
	c.finish(ino, loc)
	expect("after its end", 1)
	expect("after that poll", 0)
}
