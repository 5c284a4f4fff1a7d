package chunks

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/wire"
)

// The writer reads only that copy, and cannot end its lease during a read. So the verdict must not wait for that end.
func TestDoubtedCopyIsAllTheSetOfItsLease(t *testing.T) {
	c := newCluster(t, 1).healing()
	_, loc := c.create()
	c.write(loc)
	s, other, plan := c.server(1), c.addServer(), c.Replicas.plan
	other.copies[loc.Chunk] = new(*s.copies[loc.Chunk])
	other.join()
	s.restart(loc.Chunk, 1)
	counts := func(k placement.CopyInfo) bool { return k.Server == 2 && k.Up && k.State != placement.Stale }
	if set, all := plan.LeaseSet(loc.Chunk), plan.Copies(loc.Chunk); !slices.Equal(set, []chunk.Server{1}) || !slices.ContainsFunc(all, counts) {
		t.Fatalf("want a copy outside the set %v: %+v", set, all)
	}
	if s.audit(0); s.copies[loc.Chunk].doubted {
		t.Error("the verdict waits")
	}
}

// In the changelog it would count as unreachable, and hold up the recovery of leases.
func TestChunkserverDiesWhileItsRegistrationWaits(t *testing.T) {
	c := newCluster(t, 1)
	rival, s := c.server(1), c.addServer()
	s.reg.Addr, s.conn, rival.late = rival.reg.Addr, &fakeConn{server: s}, wire.KindPing
	var refusal error
	c.Registry.Register(s.conn, &s.reg, func(_ *wire.RegisterReply, err error) { refusal = err })
	if c.host.Run(); len(rival.held) != 1 || refusal != nil {
		t.Fatalf("the registration does not wait for the other chunkserver at its address: %v", refusal)
	}
	s.die()
	rival.die()
	rival.answerLate()
	if known := c.host.State().Servers(); refusal == nil || len(known) != 1 {
		t.Errorf("the changelog has %+v; refusal: %v", known, refusal)
	}
}
