package master

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestRepair: a lost chunk is replaced by an older copy, or by zeros, but not while a chunkserver is away that may have it.
func TestRepair(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	cfg.ServerWait = time.Minute
	m, servers := cluster(t, cfg, 2)
	a := newMount(t, m).keepAlive()
	ino, loc := a.create("f")
	write(servers, loc, "x")
	a.finish(ino, loc, 1)
	o := newTool(t, m)
	repair := func() (r wire.RepairReply, err error) {
		err = o.ask(wire.AskRepair, wire.RepairArgs{Ino: uint64(ino)}, &r)
		return r, err
	}
	if r, err := repair(); err != nil || r != (wire.RepairReply{Unchanged: 1}) {
		t.Fatalf("a file that is whole: %+v, %v", r, err)
	}
	stranger := uint32(1000)
	if err := o.ask(wire.AskRepair, wire.RepairArgs{Ino: uint64(ino), Owner: &stranger}, nil); status.CodeOf(err) != status.Access {
		t.Fatalf("another user's file: %v", err)
	}

	// One server goes away and misses a write; then the other one is lost.
	down := func(i int) string {
		servers[i].die()
		name := servers[i].id.String()
		eventually(t, "it is down", func() bool {
			return slices.ContainsFunc(m.Status().Servers, func(s wire.ServerStatus) bool { return s.ID == name && s.State == "down" })
		})
		return name
	}
	down(0)
	a.acquire(ino, inode.W)
	var lease wire.LeaseReply
	a.must(&wire.Lease{Ino: ino, Count: 1}, &lease)
	write(servers, lease.Chunks[0], "y")
	a.finish(ino, lease.Chunks[0], 2)
	lost := down(1)
	servers[0].register(m)
	var err error
	eventually(t, "it is known what the server has", func() bool {
		_, err = repair()
		return status.CodeOf(err) != status.Again
	})
	if status.CodeOf(err) != status.Busy || !strings.Contains(err.Error(), servers[1].addr+" ("+lost+") had a copy") {
		t.Fatalf("while a server is away that has it: %v", err)
	}
	o.must(wire.AskForget, wire.ForgetArgs{Server: lost, Force: true}, &wire.ForgetReply{})
	if r, err := repair(); err != nil || r != (wire.RepairReply{Repaired: 1}) {
		t.Fatalf("with an older copy: %+v, %v", r, err)
	}
	var lay wire.LayoutReply
	a.must(&wire.Layout{Ino: ino, Count: 1}, &lay)
	if k, _ := servers[0].copyOf(loc.Chunk); len(lay.Chunks) != 1 || k.version != lay.Chunks[0].Version || k.version <= lease.Chunks[0].Version {
		t.Fatalf("the chunk %+v, the copy at version %d", lay.Chunks, k.version)
	}

	lost = down(0)
	o.must(wire.AskForget, wire.ForgetArgs{Server: lost, Force: true}, &wire.ForgetReply{})
	newChunkd(t, m, 3)
	if r, err := repair(); err != nil || r != (wire.RepairReply{Erased: 1}) {
		t.Fatalf("without any copy: %+v, %v", r, err)
	}
	a.must(&wire.Layout{Ino: ino, Count: 1}, &lay)
	if r, err := repair(); err != nil || r != (wire.RepairReply{}) || len(lay.Chunks) != 0 {
		t.Fatalf("once more: %+v, %v, with chunks %+v", r, err, lay.Chunks)
	}
}
