package chunks

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestLostServerIsRepaired(t *testing.T) {
	c := newCluster(t, 3)
	_, loc := c.store()
	set, target := serversOf(loc), c.other(loc)
	c.server(set[0]).die()
	c.pass(time.Second / 2)
	if n, counts := c.ordered(wire.KindReplicate), c.Census.Counts(); n != 0 || counts.Endangered != 1 {
		t.Fatalf("right after the loss: %d orders, %+v", n, counts)
	}
	c.pass(time.Second)
	if n := c.server(target).orders[wire.KindReplicate]; n != 1 || c.Census.Counts() != (Counts{}) {
		t.Errorf("%d orders for the target, %+v", n, c.Census.Counts())
	}
	c.wantValid(loc.Chunk, set[1], target)
	if c.Replicator.Measure(1); c.Replicator.Speed(placement.ForRepair).Copies == 0 {
		t.Error("the copy was not measured")
	}

	c.server(set[0]).join()
	c.pass(time.Second)
	if n := c.ordered(wire.KindDelete); n != 1 || len(c.Replicas.Valid(loc.Chunk)) != 2 {
		t.Errorf("after its return: %d deletes, copies %v", n, c.Replicas.Valid(loc.Chunk))
	}
}

// A chunk that has lost a copy under its lease is copied between that lease and the next.
func TestWriterIsPreempted(t *testing.T) {
	c := newCluster(t, 3)
	ino, loc := c.create()
	c.write(loc)
	if c.pass(preemptEvery + tick); len(c.host.preempted) > 0 {
		t.Fatal("the writer of a whole chunk was preempted")
	}
	locs, err := c.fail(ino, loc, serversOf(loc)[0])
	c.must(err)
	if c.pass(preemptEvery + tick); !slices.Equal(c.host.preempted, []inode.Ino{ino}) {
		t.Fatalf("preempted: %v", c.host.preempted)
	}
	c.finish(ino, locs[0])
	r := c.prepare(ino)
	if !r.waiting() {
		t.Fatalf("the next lease does not wait: %v", r.err)
	}
	c.pass(tick)
	if c.must(r.err); len(c.Replicas.Valid(loc.Chunk)) != 2 {
		t.Errorf("the next lease has the copies %v", c.Replicas.Valid(loc.Chunk))
	}
}

func TestMaintenance(t *testing.T) {
	c := newCluster(t, 3)
	_, loc := c.store()
	set := serversOf(loc)
	maintain := func(name string, seconds float64) error {
		_, err := await(c, func(done func(*wire.ForgetReply, error)) {
			c.Maintenance.Set(&wire.MaintainArgs{Server: name, On: true, Seconds: seconds}, done)
		})
		return err
	}
	addr := loc.Replicas[0].Addr
	wantCode(t, "unknown chunkserver", maintain("other", 0), status.NotKnown)
	wantCode(t, "negative time", maintain(addr, -1), status.Invalid)
	c.host.Lacks = wire.Maintenance
	wantCode(t, "with an old master", maintain(addr, 0), status.Unsupported)
	c.host.Lacks = 0

	c.must(maintain(addr, 60))
	c.server(set[0]).die()
	c.pass(59 * time.Second)
	if n, s := c.ordered(wire.KindReplicate), c.Census.Servers()[set[0]-1]; n != 0 || !s.Maintenance || s.State != "down" {
		t.Fatalf("during the maintenance: %d orders, %+v", n, s)
	}
	c.pass(repairDelay)
	if left := c.host.State().Maintained(); len(left) > 0 {
		t.Errorf("the maintenance does not end: %+v", left)
	}
	c.wantValid(loc.Chunk, set[1], c.other(loc))
}

// A chunk whose only copy is on a lost chunkserver is listed as missing, and given up only on the operator's word.
func TestForgetAndSalvage(t *testing.T) {
	c := newCluster(t, 1)
	ino, loc := c.store()
	c.addServer().join()
	forget := func(force bool) (*wire.ForgetReply, error) {
		return await(c, func(done func(*wire.ForgetReply, error)) {
			c.Decommission.ForgetServer(&wire.ForgetArgs{Server: chunk.Server(1).String(), Force: force}, done)
		})
	}
	salvage := func() (*wire.RepairReply, error) {
		once := pipeline.Request{Session: pipelinetest.Session, Seq: 1}
		return await(c, func(done func(*wire.RepairReply, error)) { c.Salvage.File(ino, once, done) })
	}
	_, err := forget(true)
	wantCode(t, "forget a connected chunkserver", err, status.Busy)

	c.server(1).die()
	var missing []wire.MissingChunk
	c.Census.MissingFrom(0, func(_ chunk.ID, k wire.MissingChunk) bool {
		missing = append(missing, k)
		return true
	})
	if len(missing) != 1 || missing[0].ID != loc.Chunk.String() || missing[0].Server != chunk.Server(1).String() {
		t.Errorf("missing: %+v", missing)
	}
	_, err = salvage()
	wantCode(t, "salvage while the copy may come back", err, status.Busy)
	_, err = forget(false)
	wantCode(t, "forget the only copy", err, status.Busy)

	if reply, err := forget(true); err != nil || reply.Lost != 1 || c.Servers.Missing() {
		t.Fatalf("forget by force: %+v, %v", reply, err)
	}
	if reply, err := salvage(); err != nil || reply.Erased != 1 || len(c.Replicas.Locate(Mount{}, ino, 0, 1)) != 0 {
		t.Errorf("salvage: %+v, %v", reply, err)
	}
	_, err = salvage()
	wantCode(t, "the same request again, which must not say that nothing was erased", err, status.IO)
}

// A chunk that a chunkserver has yet to report to a new leader is not called lost for good.
func TestMissingWhileReporting(t *testing.T) {
	c := newCluster(t, 1)
	c.store()
	c.stepDown()
	c.lead()
	_, err := c.server(1).register()
	c.must(err)
	var mayBeOn string
	c.Census.MissingFrom(0, func(_ chunk.ID, k wire.MissingChunk) bool {
		mayBeOn = k.Server
		return true
	})
	if mayBeOn != chunk.Server(1).String() {
		t.Errorf("it may be on %q", mayBeOn)
	}
}

func TestForgetDisk(t *testing.T) {
	c := newCluster(t, 1)
	s := c.server(1)
	forget := func() error {
		_, err := await(c, func(done func(*wire.ForgetDiskReply, error)) {
			c.Decommission.ForgetDisk(&wire.ForgetDiskArgs{Server: s.reg.Addr, Disk: DiskID(1)}, done)
		})
		return err
	}
	wantCode(t, "forget a disk in use", forget(), status.Busy)
	c.must(c.Registry.Beat(s.conn, &wire.Beat{}))
	if disks := c.Census.Servers()[0].Disks; c.Disks.Away() != 1 || len(disks) != 1 || disks[0].State != wire.DiskMissing {
		t.Fatalf("%d disks are away: %+v", c.Disks.Away(), disks)
	}
	if c.must(forget()); c.Disks.Away() != 0 || len(c.Census.Servers()[0].Disks) != 0 {
		t.Errorf("the forgotten disk stays: %+v", c.Census.Servers())
	}
}

// A copy that was away at the grant looks valid when it is back, but gets none of the writes.
func TestWriterIsPreemptedForACopyOutsideItsSet(t *testing.T) {
	c := newCluster(t, 2)
	ino, loc := c.store()
	c.server(1).die()
	c.host.LogFor(session, &state.Lease{Ino: ino, Count: 1}, func(_ state.Result, err error) {
		c.must(err)
		c.Leases.Granted(session, Mount{}, ino, 0, 1, new(Placed))
	})
	c.pass(tick)
	c.server(1).join()
	c.pass(preemptEvery + tick)
	if n := c.Census.Counts().UnderGoal; n != 1 || !slices.Contains(c.host.preempted, ino) {
		t.Errorf("%d under goal; preempted: %v; copies: %+v", n, c.host.preempted, c.Replicas.plan.Copies(loc.Chunk))
	}
}
