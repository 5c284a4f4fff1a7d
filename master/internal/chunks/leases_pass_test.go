package chunks

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
)

// No lease is passed on for which a wire.Lease might have to wait.
func TestMayPass(t *testing.T) {
	for name, before := range map[string]func(*cluster, inode.Ino, chunk.ID){
		"sound":   func(*cluster, inode.Ino, chunk.ID) {},
		"damaged": func(c *cluster, _ inode.Ino, id chunk.ID) { c.Replicas.plan.Damaged(1, []chunk.ID{id}) },
		"wanted":  func(c *cluster, _ inode.Ino, id chunk.ID) { c.Replicator.preempted[id] = &preemption{} },
		"cut": func(c *cluster, ino inode.Ino, _ chunk.ID) {
			c.host.Apply(&state.SetAttr{Ino: ino, Valid: inode.SetSize, Size: 2})
		},
	} {
		c := newCluster(t, 2)
		ino, stored := c.store()
		before(c, ino, stored.Chunk)
		c.host.Apply(&state.Lease{Ino: ino, Count: 1})
		loc := c.Leases.Granted(session, Mount{}, ino, 0, 1, new(Placed))[0]
		end := state.LeaseEnd{Chunk: loc.Chunk, Version: loc.Version, Written: true}
		if may := c.Leases.MayPass(ino, end); may != (name == "sound") {
			t.Errorf("%s: MayPass is %v", name, may)
		}
	}
}

func TestPassedLeaseNeedsCopies(t *testing.T) {
	c := newCluster(t, 2)
	ino, loc := c.store()
	c.host.Apply(&state.Lease{Ino: ino, Count: 1})
	if !c.Leases.Passed(session, loc.Chunk) {
		t.Error("the lease is not granted")
	}
	c.server(1).die()
	c.server(2).die()
	if c.Leases.Passed(session, loc.Chunk) {
		t.Error("it is granted without copies")
	}
}
