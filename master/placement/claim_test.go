package placement

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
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

func TestOnlyGainsThatMayMatterAreReliefs(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct {
		was, is uint64 // free of 95 GiB, of which repair leaves 5 and spare copies 19
		want    bool
	}{
		{0, 4096, true}, {2 * gib, 3 * gib, false}, {4 * gib, 6 * gib, true}, {5*gib + 4096, 5*gib + 8192, true},
		{10 * gib, 11 * gib, false}, {18 * gib, 20 * gib, true}, {20 * gib, 18 * gib, false}, {30 * gib, 40 * gib, false},
	} {
		m := hostsFarm(t, 1)
		m.shrink(95*gib, c.was)
		before := m.p.Stripes().Reliefs()
		if m.shrink(95*gib, c.is); m.p.Stripes().Reliefs() > before != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestGainOnOneKindOfDisksIsARelief(t *testing.T) {
	m := hostsFarm(t, 1)
	report := func(free uint64) uint64 {
		m.p.Disks().Set(1, []DiskInfo{
			{ID: 1, Total: 100 << 30, Free: free, Labels: class.SSD}, {ID: 2, Total: 1 << 40, Free: 1 << 39, Labels: class.HDD},
		})
		return m.p.Stripes().Reliefs()
	}
	if before := report(4 << 30); report(6<<30) == before {
		t.Error("it is not counted")
	}
}
