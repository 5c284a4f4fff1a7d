package placement

import (
	"testing"

	"github.com/varvefs/varve/chunk"
)

// TestHealth: a lost copy is replaced on a server that is well and reaches the source, and on any if there is none.
func TestHealth(t *testing.T) {
	for name, c := range map[string]struct {
		health Health
		want   chunk.Server // gets the copy of chunk 1, whose good one is on server 2; 0: any
	}{
		"all are well": {Health{}, 1}, // in the place of the damaged one
		"a slow disk":  {Health{Ailing: []chunk.Server{1}, Avoid: []chunk.Server{3}}, 4},
		"no path":      {Health{Apart: [][2]chunk.Server{{1, 2}, {2, 4}}}, 3},
		"all are sick": {Health{Avoid: []chunk.Server{1, 2, 3, 4}}, 0},
	} {
		now := 100 * second
		p := keptCluster(now)
		copied(p, &now, 1)
		p.SetHealth(c.health)
		p.Damaged(1, []chunk.ID{1})
		orders, copying := p.Hasten(now, 1)
		if len(orders) != 1 || c.want != 0 && orders[0].Server != c.want || copying != (c.want != 0) {
			t.Errorf("%s: %+v, worth waiting for: %v", name, orders, copying)
		}
		if again := p.Next(now); len(again) > 0 {
			t.Errorf("%s: ordered once more: %+v", name, again)
		}
	}
}

// A chunkserver's list of copies may overtake its report of the damage.
func TestDamageIsCountedOnce(t *testing.T) {
	now := 100 * second
	p := keptCluster(now)
	copied(p, &now, 1)
	want, _ := p.view.Chunk(1)
	for range 2 {
		p.Report(now, 1, []Copy{{Chunk: 1, Version: want.Version, Damaged: true}}, false)
		p.Damaged(1, []chunk.ID{1})
	}
	if n := p.Stats().Damaged; n != 1 {
		t.Errorf("%d damaged copies are counted", n)
	}
}
