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

// healing gives all chunkservers the feature Healing.
func (c *cluster) healing() *cluster {
	for _, s := range c.servers {
		s.more |= wire.Healing | wire.DiskPlacement
	}
	return c
}

func (c *cluster) askVerify(ino inode.Ino) error {
	defer c.host.Run()
	return c.Verifier.Asked(session, &wire.VerifyStripe{Ino: ino})
}

func TestReportedPartIsRebuilt(t *testing.T) {
	c := codingCluster(t, 7, "", "ec(4,2)").healing()
	ino := c.coded()
	part := c.first(ino).Stripe.Parts[4].Chunk
	c.recode = func(m *wire.Recode, reply *wire.RecodeReply) {
		if m.What == wire.RecodeNothing {
			reply.Wrong = []chunk.ID{part}
		}
	}
	c.must(c.askVerify(ino))
	c.wantValid(part)
	c.pass(time.Second)
	if n := c.Converter.Stats().Rebuilt; n != 1 {
		t.Errorf("%d parts were rebuilt", n)
	}
}

// TestFalseReportsCostLittle: a mount that lies destroys no part, and cannot keep the disks busy with one stripe.
func TestFalseReportsCostLittle(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)").healing()
	first, second := c.coded(), c.coded()
	before := len(c.recodes)
	c.hold(wire.KindRecode)
	c.must(c.askVerify(first))
	wantCode(t, "a second stripe meanwhile", c.askVerify(second), status.Busy)
	c.release()
	c.pass(time.Second)
	c.must(c.askVerify(first))
	c.must(c.askVerify(c.emptyFile()))
	if n := len(c.recodes) - before; n != 1 {
		t.Errorf("%d orders", n)
	}
	for _, p := range c.wantStripe(first, ec42).Parts {
		c.wantValid(p.Chunk, p.Replicas[0].Server)
	}
}

// TestSyncedChunkIsNotPlacedAnew: its writer gets an error, and the chunk is missing rather than a hole.
func TestSyncedChunkIsNotPlacedAnew(t *testing.T) {
	c := newCluster(t, 4)
	ino, loc := c.create()
	c.follow(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: 5}}})
	_, err := await(c, func(done func([]wire.ChunkLoc, error)) {
		m := &wire.LeaseFail{Ino: ino, Chunk: loc.Chunk, Version: loc.Version, Failed: serversOf(loc), Durable: true}
		c.Leases.Fail(session, Mount{}, m, done)
	})
	wantCode(t, "no chunkserver has a copy", err, status.IO)
	c.pass(time.Second)
	if k := c.chunk(loc.Chunk); k.ID != loc.Chunk || k.Lease != 0 || !c.first(ino).Gone {
		t.Errorf("the chunk is %+v, at %+v", k, c.Replicas.Locate(newMount, ino, 0, 1))
	}
}

// TestDeadWritersSetIsForgotten: its new chunk is missing, too, unless it lies behind the end of the file.
func TestDeadWritersSetIsForgotten(t *testing.T) {
	for size, missing := range []uint64{0, 1} {
		c := newCluster(t, 3)
		c.host.applied = func(e *state.Effects) { c.Applied(e) }
		ino, loc := c.create()
		c.write(loc)
		c.follow(&state.Commit{Files: []state.CommitFile{{Ino: ino, Size: uint64(size)}}})
		for _, id := range serversOf(loc) {
			c.server(id).die()
			_, err := await(c, func(done func(*wire.ForgetReply, error)) {
				c.Decommission.ForgetServer(&wire.ForgetArgs{Server: id.String(), Force: true}, done)
			})
			c.must(err)
		}
		c.host.closed = true
		c.Recovery.Start(loc.Chunk)
		if c.pass(2 * time.Second); c.Recovery.Len() > 0 || c.Census.Counts().Missing != missing {
			t.Errorf("size %d: the chunk is %+v", size, c.chunk(loc.Chunk))
		}
	}
}
