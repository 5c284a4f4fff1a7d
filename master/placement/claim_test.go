package placement

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/class"
	"github.com/varvefs/varve/status"
)

// shrink has all servers of a farm report a size, and so many bytes free.
func (m *farm) shrink(total, free uint64) {
	for id := 1; id < len(m.hosts); id++ {
		m.p.Beat(m.now, ServerInfo{ID: chunk.Server(id), Total: total, Free: free, Used: total - free, Stripes: true})
	}
}

func TestRebuildLeavesTheLastSpaceToWrites(t *testing.T) {
	m := hostsFarm(t, 3)
	m.shrink(100<<30, 5<<30)
	m.storeStripe("ec(2,1)", 1, 2, 0)
	m.wantNone(100 * second)
	m.shrink(100<<30, 6<<30)
	m.wantOne(100*second, Rebuild)
}

func TestReclaimsTakeTurnsInASmallRoom(t *testing.T) {
	m, all := hostsFarm(t, 3), []chunk.Server{1, 2, 3}
	m.shrink(1<<30, 0)
	fold := Conversion{Size: chunk.Size, Rule: class.MustParse("ec(2,1)"), Claim: Reclaim, Holders: all}
	o, first := m.p.Stripes().Convert(0, fold)
	m.p.Stripes().Done(0, o.ID, status.OK, 0)
	_, second := m.p.Stripes().Convert(0, fold)
	m.shrink(1<<30, 0)
	if _, third := m.p.Stripes().Convert(0, fold); first != Ordered || second != NoCapacity || third != Ordered {
		t.Fatalf("the verdicts are %d, %d before the next beat, and %d", first, second, third)
	}
}

func TestReclaimDoesNotWaitForRepairThatHasNoSpace(t *testing.T) {
	m := hostsFarm(t, 3)
	m.shrink(100<<30, 4<<30)
	m.store(3, 1, 2)
	m.p.Done(0, m.wantOne(0, Replicate).ID, status.NoSpace)
	c := Conversion{Size: chunk.Size, Rule: class.MustParse("ec(2,1)"), Claim: Reclaim}
	if _, verdict := m.p.Stripes().Convert(0, c); verdict != Ordered {
		t.Fatalf("the verdict is %d", verdict)
	}
}
