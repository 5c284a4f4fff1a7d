package chunks

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestChunkIsCodedWhenItHasRested(t *testing.T) {
	c := codingCluster(t, 7, "", "ec(4,2)")
	ino, small := c.written(fileSize), c.written(stripe.MinLength-1)
	c.pass(stripeDelay - time.Second)
	c.overwrite(ino, 10)
	c.pass(stripeDelay - time.Second)
	c.wantCopies(ino, 3)
	if s := c.Converter.Stats(); s != (CodingStats{Waiting: 1}) {
		t.Fatalf("%+v", s)
	}
	c.pass(2 * time.Second)
	if s := c.wantStripe(ino, ec42); s.Valid != fileSize {
		t.Fatalf("%d bytes are coded", s.Valid)
	}
	c.wantCopies(small, 3)
	c.pass(4 * stripeDelay)
	c.wantStored(6 + 3)
	if s := c.Converter.Stats(); s != (CodingStats{Coded: 1, Bytes: fileSize}) {
		t.Fatalf("%+v", s)
	}
}

func TestNothingIsCodedWhileMemoryIsFull(t *testing.T) {
	c := codingCluster(t, 7, "", "ec(4,2)")
	ino := c.written(fileSize)
	c.host.NoMemory = status.NoSpace
	c.pass(2 * stripeDelay)
	c.wantCopies(ino, 3)
	c.host.NoMemory = nil
	c.pass(recallEvery + time.Second)
	c.wantStripe(ino, ec42)
}

// Each step of the scan has placement look again at a chunk that cannot be coded and lacks a copy. That is no repair
// for which others would have to wait.
func TestConversionBesideAChunkThatCannotBeCoded(t *testing.T) {
	c := codingCluster(t, 4, "", "ec(2,1)", "ec(8,4)")
	c.follow(&state.Archive{Inos: []inode.Ino{c.written(fileSize)}, Action: state.ArchiveSet})
	c.pass(time.Second)
	c.term.cfg.StripeDelay = tick
	c.Converter.finder.reclassify()
	ino := c.written(fileSize)
	c.pass(time.Second)
	c.wantStripe(ino, stripe.Geometry{K: 2, M: 1})
}

func TestStripesFollowTheirClassWithoutRest(t *testing.T) {
	c := codingCluster(t, 7, "", "2", "ec(2,1)")
	ino := c.written(fileSize)
	c.follow(&state.Archive{Inos: []inode.Ino{ino}, Action: state.ArchiveSet})
	c.pass(3 * tick)
	c.wantStripe(ino, stripe.Geometry{K: 2, M: 1})
	c.defineRoot("", "2", "ec(4,2)")
	c.pass(3 * tick)
	c.wantStripe(ino, ec42)
	c.follow(&state.SetAttr{Ino: ino, Valid: inode.SetGoal, Goal: 4})
	c.pass(3 * tick)
	c.wantCopies(ino, 4)
	c.wantStored(4)
	if s := c.Converter.Stats(); s != (CodingStats{Coded: 1, Folded: 1, Uncoded: 1, Bytes: 3 * fileSize}) {
		t.Fatalf("%+v", s)
	}
}

func TestOverlayRestsByItsSize(t *testing.T) {
	for _, test := range []struct {
		bytes uint32
		rest  time.Duration
	}{{fileSize / 4, stripeDelay}, {fileSize / 16, 4 * stripeDelay}, {1, longestRest * stripeDelay}} {
		c := codingCluster(t, 6, "", "ec(4,2)")
		ino := c.coded()
		if loc := c.overwrite(ino, test.bytes); !loc.Fresh || loc.Bare || loc.Stripe == nil || len(loc.Replicas) != 3 {
			t.Fatalf("the lease on a bare chunk: %+v", loc)
		}
		if c.pass(test.rest - time.Second); c.first(ino).Bare {
			t.Fatalf("an overlay of %d bytes has not rested for %v", test.bytes, test.rest)
		}
		c.pass(2 * time.Second)
		c.wantStripe(ino, ec42)
		c.wantStored(6)
	}
}

func TestCutAndPunchedBytesLeaveTheStripe(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino := c.coded()
	c.truncate(ino, fileSize-1)
	c.pass(stripeDelay + time.Second)
	if from := c.recodes[len(c.recodes)-1].From; len(c.recodes) != 2 || from.Valid != fileSize-1 {
		t.Fatalf("%d orders, the last for %+v", len(c.recodes), from)
	}
	loc := c.lease(newMount, ino)
	c.follow(&state.Hide{Ino: ino, Chunk: loc.Chunk, From: 0, To: fileSize / 2 / stripe.Unit})
	c.commit(ino, loc, fileSize-1, false)
	c.pass(2 * stripeDelay)
	if s := c.wantStripe(ino, ec42); len(s.Hidden) > 0 || len(c.recodes) != 3 {
		t.Fatalf("%d orders, and %+v", len(c.recodes), s)
	}
	c.truncate(ino, stripe.MinLength-1)
	c.pass(2 * stripeDelay)
	c.wantCopies(ino, 3)
	c.wantStored(3)
}

func TestAllThatAnyFileCountsIsCoded(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino := c.written(fileSize)
	other := c.share(ino)
	c.truncate(ino, 100)
	c.pass(4 * stripeDelay)
	short, long := c.wantStripe(ino, ec42), c.wantStripe(other, ec42)
	if len(c.recodes) != 1 || short.Valid != 100 || long.Valid != fileSize {
		t.Fatalf("%d orders; %d and %d bytes count", len(c.recodes), short.Valid, long.Valid)
	}
}

func TestConversionKeepsWhatTheSizeMayYetReach(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino := c.emptyFile()
	loc := c.lease(newMount, ino)
	c.write(loc)
	c.commit(ino, loc, fileSize/2, true)
	c.pass(3 * stripeDelay)
	if s := c.wantStripe(ino, ec42); s.Valid != fileSize || len(c.recodes) != 1 {
		t.Fatalf("%d bytes are coded, by %d orders", s.Valid, len(c.recodes))
	}
}

// converting returns a file whose conversion is ordered, and not answered yet.
func converting(t *testing.T) (*cluster, inode.Ino) {
	c := codingCluster(t, 7, "", "ec(4,2)")
	ino := c.written(fileSize)
	c.hold(wire.KindRecode)
	if c.pass(stripeDelay + tick); c.Converter.Stats().Running != 1 {
		t.Fatalf("%+v", c.Converter.Stats())
	}
	return c, ino
}

func TestConversionThatFailsChangesNothing(t *testing.T) {
	target := func(c *cluster) *wire.Part {
		copies := serversOf(c.recodes[0].From)
		return &c.recodes[0].To[slices.IndexFunc(c.recodes[0].To, func(p wire.Part) bool {
			return !slices.Contains(copies, p.Replicas[0].Server)
		})]
	}
	for name, meanwhile := range map[string]func(*cluster, inode.Ino){
		"a target leaves": func(c *cluster, _ inode.Ino) {
			s := c.server(target(c).Replicas[0].Server)
			s.die()
			clear(s.copies)
		},
		"a target restarts": func(c *cluster, _ inode.Ino) {
			s := c.server(target(c).Replicas[0].Server)
			s.die()
			s.join()
		},
		"a target loses its part": func(c *cluster, _ inode.Ino) { c.lose(target(c).Loc()) },
		"no answer": func(c *cluster, _ inode.Ino) {
			c.host.Advance(c.term.cfg.OrderLimit)
		},
		"a write": func(c *cluster, ino inode.Ino) { c.overwrite(ino, 1) },
		"a lease without a write": func(c *cluster, ino inode.Ino) {
			c.commit(ino, c.lease(newMount, ino), fileSize, false)
		},
		"a lease in flight": func(c *cluster, ino inode.Ino) { c.must(c.prepare(ino).err) },
		"an old mount": func(c *cluster, _ inode.Ino) {
			c.host.oldMounts = []string{"host:/mnt"}
		},
		"an old master":  func(c *cluster, _ inode.Ino) { c.host.Lacks = wire.Stripes },
		"another leader": func(c *cluster, _ inode.Ino) { c.changeLeader() },
	} {
		t.Run(name, func(t *testing.T) {
			c, ino := converting(t)
			meanwhile(c, ino)
			c.release()
			c.host.Run()
			c.wantCopies(ino, 3)
			c.host.oldMounts, c.host.Lacks = nil, 0
			c.pass(2 * time.Minute)
			if s := c.wantStripe(ino, ec42); s.Parts[0].Chunk == c.recodes[0].To[0].Chunk {
				t.Fatal("the numbers of the first attempt count")
			}
			c.wantStored(6)
		})
	}
}

func TestConversionOfARemovedFileLeavesNothing(t *testing.T) {
	c, ino := converting(t)
	c.truncate(ino, 0)
	c.release()
	c.pass(time.Second)
	if c.wantStored(0); c.Converter.Stats() != (CodingStats{}) {
		t.Fatalf("%+v", c.Converter.Stats())
	}
}

// The parts would name the first file as their origin, and a restore would give it what the clone writes later.
func TestConversionOfAChunkThatPassesToAClone(t *testing.T) {
	c := codingCluster(t, 7, "", "ec(4,2)")
	ino := c.written(fileSize)
	c.hold(wire.KindRecode)
	c.pass(stripeDelay + time.Second)
	clone := c.share(ino)
	c.truncate(ino, 0)
	c.release()
	if c.host.Run(); len(c.recodes) != 1 || c.first(clone).Stripe != nil {
		t.Fatalf("after %d orders the clone has %+v", len(c.recodes), c.first(clone))
	}
	c.pass(4 * stripeDelay)
	c.wantStripe(clone, ec42)
}

func TestFailingConversionsBackOff(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	c.recode = func(_ *wire.Recode, r *wire.RecodeReply) { r.Code = uint16(status.IO) }
	ino := c.written(fileSize)
	c.pass(stripeDelay + 40*time.Second)
	if s := c.Converter.Stats(); s.Failed != 6 || s.Waiting != 1 { // after 0, 1, 3, 7, 15 and 31 s
		t.Fatalf("%+v", s)
	}
	c.wantStored(3)
	c.recode, c.host.LogErr = nil, errors.New("the changelog is not written")
	c.pass(40 * time.Second)
	c.wantCopies(ino, 3)
	c.host.LogErr = nil
	c.pass(time.Minute)
	c.wantStripe(ino, ec42)
}

func TestConversionGoesOnWhenAChunkserverIsWellAgain(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino, s := c.written(fileSize), c.server(1)
	s.reg.Disks[0].Slow = true
	s.sendBeat()
	c.pass(stripeDelay + 70*time.Second) // the next attempt would be after 127 s
	c.wantCopies(ino, 3)
	s.reg.Disks[0].Slow = false
	s.sendBeat()
	c.pass(time.Second)
	c.wantStripe(ino, ec42)
}

func TestLeaseWaitsForTheEntryOfAConversion(t *testing.T) {
	c, ino := converting(t)
	c.release()
	for id := c.first(ino).Chunk; !c.Converter.running[id].switching; {
		c.host.Step()
	}
	r := &leaseRequest{c: c, ino: ino, patience: c.host.Now().Add(serverWait)}
	if r.Retry(); !r.waiting() {
		t.Fatalf("a lease behind the entry: %v", r.err)
	}
	if c.host.Run(); r.err != nil || r.have != (Existing{All: 1, Bare: 1}) {
		t.Fatalf("%+v, %v", r.have, r.err)
	}
}

// The lease was logged before the conversion began, and is applied before that has its numbers.
func TestConversionBehindALeaseOrdersNothing(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino := c.written(fileSize)
	c.host.Advance(stripeDelay)
	c.Tick()
	c.follow(&state.Lease{Ino: ino, Count: 1})
	if c.host.Run(); len(c.host.Logged) == 0 || len(c.recodes) > 0 {
		t.Fatalf("entries %v, orders %v", c.host.Logged, c.recodes)
	}
	c.wantStored(3)
}

func TestConversionGivesWayToAClone(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino := c.written(fileSize)
	other := c.share(ino)
	c.pass(stripeDelay - time.Second)
	c.hold(wire.KindClone)
	r := c.prepare(other)
	c.pass(2 * time.Second)
	c.wantCopies(ino, 3)
	c.release()
	c.host.Run()
	c.must(r.err)
	c.wantCopies(other, 3)
}

func TestBusyOverlayIsFoldedWhenItIsLarge(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino := c.coded()
	loc := c.lease(newMount, ino)
	c.writeCopies(loc, fileSize/4-1)
	if c.pass(5 * stripeDelay); len(c.host.preempted) > 0 {
		t.Fatal("the writer of a small overlay is preempted")
	}
	c.writeCopies(loc, fileSize/4)
	if c.pass(stripeDelay + time.Second); !slices.Equal(c.host.preempted, []inode.Ino{ino}) {
		t.Fatalf("preempted: %v", c.host.preempted)
	}
	c.hold(wire.KindRecode)
	c.commit(ino, loc, fileSize, true)
	r := c.prepare(ino)
	if c.pass(copyWait - time.Second); !r.waiting() {
		t.Fatalf("the writer does not wait: %v", r.err)
	}
	c.release()
	if c.host.Run(); r.err != nil || r.have.Bare != 1 {
		t.Fatalf("%+v, %v", r.have, r.err)
	}
}

func TestPreemptedWriterDoesNotWaitForASlowFold(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino := c.coded()
	loc := c.lease(newMount, ino)
	c.writeCopies(loc, fileSize)
	for range 10 * stripeDelay / tick {
		if c.pass(tick); len(c.host.preempted) > 0 {
			break
		}
	}
	c.hold(wire.KindRecode)
	c.commit(ino, loc, fileSize, true)
	r := c.prepare(ino)
	if !r.waiting() {
		t.Fatalf("the writer does not wait: %v", r.err)
	}
	c.pass(copyWait)
	c.must(r.err)
	c.release()
	if c.host.Run(); c.first(ino).Bare {
		t.Fatal("the fold counts, though a lease may be in flight")
	}
}

func TestNothingIsCodedWithAnEarlierVersion(t *testing.T) {
	for name, old := range map[string]func(*cluster){
		"a master":              func(c *cluster) { c.host.Lacks = wire.Stripes },
		"mount host:/mnt":       func(c *cluster) { c.host.oldMounts = []string{"host:/mnt"} },
		"chunkserver 192.0.2.7": func(c *cluster) { c.addServer().join() },
	} {
		c := codingCluster(t, 6, "", "ec(4,2)")
		old(c)
		if err := c.Coding.Lacking(); status.CodeOf(err) != status.Unsupported || !strings.Contains(err.Error(), name) {
			t.Fatalf("%s: %v", name, err)
		}
		ino := c.emptyFile()
		loc := c.lease(newMount, ino)
		c.write(loc)
		c.commit(ino, loc, fileSize, true)
		c.pass(3 * stripeDelay)
		reserves := func(op state.Op) bool { return op.Code() == state.OpReserveParts }
		s := c.Converter.Stats()
		if loc.Codable || s != (CodingStats{Blocked: 1}) || slices.ContainsFunc(c.host.Logged, reserves) {
			t.Fatalf("%s: codable %v, %+v, entries %v", name, loc.Codable, s, c.host.Logged)
		}
	}
}

func TestChunkWaitsForEnoughChunkservers(t *testing.T) {
	c := codingCluster(t, 5, "", "ec(4,2)")
	ino := c.written(fileSize)
	c.pass(3 * stripeDelay)
	if c.wantCopies(ino, 3); c.Converter.Stats() != (CodingStats{Blocked: 1}) {
		t.Fatalf("%+v", c.Converter.Stats())
	}
	s := c.addServer()
	s.more = wire.Stripes
	s.join()
	c.pass(stripeDelay)
	c.wantStripe(ino, ec42)
}

func TestTwoCopiesGetAThirdOnlyIfTheyAreNotCoded(t *testing.T) {
	const files = 20
	for name, test := range map[string]struct {
		meanwhile     func(*cluster)
		copies, coded int
	}{
		"all is well":  {func(*cluster) {}, 0, files},
		"an old mount": {func(c *cluster) { c.host.oldMounts = []string{"host:/mnt"} }, files, 0},
		"orders fail": {func(c *cluster) {
			c.recode = func(_ *wire.Recode, r *wire.RecodeReply) { r.Code = uint16(status.IO) }
		}, files, 0},
	} {
		c := codingCluster(t, 7, "", "2")
		for range files {
			c.written(fileSize)
		}
		c.pass(2 * stripeDelay)
		c.defineRoot("", "ec(4,2)")
		c.Replicator.dispatch(stepsPerTick)
		test.meanwhile(c)
		c.pass(2 * stripeDelay)
		copies, coded := c.ordered(wire.KindReplicate), int(c.Converter.Stats().Coded)
		if copies != test.copies || coded != test.coded {
			t.Errorf("%s: %d copies were made, and %d stripes", name, copies, coded)
		}
	}
}

// A conversion of all files takes weeks.
func TestLostCopyIsReplacedWhileItsChunkWaitsToBeCoded(t *testing.T) {
	c := codingCluster(t, 7, "", "3")
	ino := c.written(fileSize)
	c.pass(2 * stripeDelay)
	c.defineRoot("", "ec(4,2)")
	loc := c.first(ino)
	loc.Replicas = loc.Replicas[:1]
	c.lose(loc)
	for range 10 {
		c.host.Advance(time.Minute)
		c.Replicator.dispatch(stepsPerTick)
		c.host.Run()
	}
	c.wantCopies(ino, 3)
}

// Too few hosts are left for a stripe, so it would stay one copy short for as long as its chunkserver may be restarting.
func TestAbsentCopyIsReplacedWhileItsChunkWaitsToBeCoded(t *testing.T) {
	for _, code := range []string{"ec(4,2)", "ec(3,3)"} {
		c := codingCluster(t, 6, "", "3")
		ino := c.written(fileSize)
		c.pass(2 * stripeDelay)
		c.defineRoot("", code)
		c.server(c.first(ino).Replicas[0].Server).die()
		c.pass(repairDelay + 2*time.Second)
		if n := len(c.first(ino).Replicas); n != 3 {
			t.Errorf("%s: %d copies, and it had 3", code, n)
		}
	}
}

func TestBacklogIsBounded(t *testing.T) {
	const files, size = 100, 4
	c := codingCluster(t, 6, "", "3")
	c.Converter.backlog.size, c.term.cfg.StripeDelay = size, time.Hour
	for range files {
		c.written(fileSize)
	}
	c.defineRoot("", "ec(4,2)")
	for range files {
		if c.pass(tick); len(c.Converter.backlog.byID) > 2*size {
			t.Fatalf("%d chunks in the backlog", len(c.Converter.backlog.byID))
		}
	}
	if s := c.Converter.Stats(); s != (CodingStats{Coded: files, Bytes: files * fileSize}) {
		t.Fatalf("%+v", s)
	}
}

func TestPartsAreRebuilt(t *testing.T) {
	c := codingCluster(t, 8, "", "ec(4,2)")
	ino := c.coded()
	loc := c.lease(newMount, ino)
	c.write(loc)
	was := loc.Stripe.Parts
	c.lose(was[1].Loc())
	c.lose(was[5].Loc())
	c.recode = func(m *wire.Recode, r *wire.RecodeReply) {
		c.recode, r.Code, r.Failed = nil, uint16(status.IO), m.To[1].Replicas[0].Server
	}
	c.pass(repairDelay + 5*time.Second)
	for i, p := range c.first(ino).Stripe.Parts {
		if len(p.Replicas) != 1 || (p.Chunk != was[i].Chunk) != (i == 1 || i == 5) {
			t.Errorf("part %d was %v, and is %+v", i, was[i].Chunk, p)
		}
	}
	if s := c.Converter.Stats(); s.Rebuilt != 2 || s.Failed != 1 || c.chunk(loc.Chunk).Lease != session {
		t.Fatalf("%+v, %+v", s, c.chunk(loc.Chunk))
	}
	c.wantStored(6 + 3)
}

func TestWrongPartIsRebuilt(t *testing.T) {
	c := codingCluster(t, 7, "", "ec(4,2)")
	ino := c.coded()
	was := c.first(ino).Stripe.Parts
	c.lose(was[0].Loc())
	c.recode = func(_ *wire.Recode, r *wire.RecodeReply) { c.recode, r.Wrong = nil, []chunk.ID{was[2].Chunk} }
	c.pass(2*repairDelay + 5*time.Second)
	if is := c.wantStripe(ino, ec42).Parts; is[0].Chunk == was[0].Chunk || is[2].Chunk == was[2].Chunk {
		t.Fatalf("the parts were %+v, and are %+v", was, is)
	}
	c.wantStored(6)
}
