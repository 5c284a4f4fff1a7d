package placement

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
)

// The stripe survives two hosts or a rack. Only the servers 7 to 9, on two hosts, have a fifth free: two in one
// rack, and the last in none.
func TestCopiesAreAsSafeAsTheirStripe(t *testing.T) {
	for _, c := range []struct {
		rule    string
		copies  int
		drained chunk.Server // and those before it
		want    Verdict
	}{
		{"3", 3, 0, NoPlace},
		{"2", 2, 0, Ordered},
		{"2 apart=rack", 2, 0, NoPlace},
		{"2 apart=rack", 2, 2, NoPlace},
		{"2 apart=rack", 2, 4, Ordered},
	} {
		m := newFarm(t, 1, "1", "2", "3", "4", "5", "6", "7", "7", "8")
		for i, rack := range "aabbcccc" {
			m.p.Layout().SetRack(chunk.Server(i+1), string(rack))
		}
		st := m.storeStripe("ec(4,2)", 1, 2, 3, 4, 5, 6)
		m.wantNone(second)
		m.shrink(100<<30, 15<<30)
		for id := range chunk.Server(3) {
			m.p.Beat(m.now, ServerInfo{ID: 7 + id, Total: 100 << 30, Free: 50 << 30, Stripes: true})
		}
		for id := range c.drained {
			m.p.Layout().SetDraining(id+1, true)
		}
		ask := Conversion{Size: 1 << 20, Rule: class.MustParse(c.rule), Copies: c.copies, Claim: SpareRoom, Replaces: st.IDs[0]}
		if o, got := m.p.Stripes().Convert(m.now, ask); got != c.want {
			t.Errorf("%+v: the verdict is %d, with the targets %+v", c, got, o.Targets)
		}
	}
}
