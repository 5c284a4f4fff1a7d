package placement

import (
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
)

// rackFarm has a host for each letter, in the rack of that name; "-" has none.
func rackFarm(t *testing.T, racks string) *farm {
	m := hostsFarm(t, len(racks))
	for i, rack := range strings.Split(racks, "") {
		m.p.Layout().SetRack(chunk.Server(i+1), strings.Trim(rack, "-"))
	}
	return m
}

// racksOf returns the racks of some servers of a rackFarm, sorted.
func racksOf(racks string, on []chunk.Server) string {
	var list []byte
	for _, id := range on {
		list = append(list, racks[id-1])
	}
	slices.Sort(list)
	return string(list)
}

func TestNewStripesAreSpreadOverRacks(t *testing.T) {
	for _, c := range []struct{ racks, rule, want string }{
		{"aaabbbcc", "ec(4,2)", "aabbcc"},
		{"aaabbbcc", "ec(4,2) apart=rack", "aabbcc"},
		{"aaabbbcc", "ec(4,2) apart=rack mode=strict", "aabbcc"},
		{"aaaaabcd", "ec(2,2) apart=rack", "abcd"},
		{"aaaaabbc", "ec(4,2)", "aaabbc"},
		{"aaaaabbc", "ec(4,2) apart=rack", ""},
	} {
		m, rule := rackFarm(t, c.racks), class.MustParse(c.rule)
		for range 20 {
			drawn := m.p.Stripes().Draw(0, rule, nil)
			o, _ := m.p.Stripes().Convert(0, Conversion{Size: 1 << 20, Rule: rule})
			m.p.Stripes().Done(0, o.ID, 0, 0)
			for _, targets := range [][]Target{drawn, o.Targets} {
				if got := racksOf(c.racks, serversOf(targets)); got != c.want {
					t.Fatalf("%+v: the parts go to %q", c, got)
				}
			}
		}
	}
}

func TestStripesEndEvenlySpread(t *testing.T) {
	const racks = "aaabbbccc"
	for name, event := range map[string]func(*farm){
		"as they are": func(*farm) {},
		"a rebuild":   func(m *farm) { m.p.ServerDown(m.now, 4) },
		"a drain":     func(m *farm) { m.p.Layout().SetDraining(4, true) },
		"a rack comes back": func(m *farm) {
			for id := range chunk.Server(3) {
				m.p.ServerDown(m.now, 7+id)
			}
			m.pass(1)
			for id := range chunk.Server(3) {
				m.up(7 + id)
			}
		},
	} {
		m := rackFarm(t, racks)
		st := m.storeStripe("ec(4,2)", 1, 2, 3, 4, 5, 6)
		event(m)
		m.pass(15)
		m.wantStripes(StripeStats{Stripes: 1})
		if got := racksOf(racks, m.where(st)); got != "aabbcc" || len(m.made) > 2 {
			t.Errorf("%s: the parts are in %q, after the moves %v", name, got, m.made)
		}
	}
}

func TestOnlyPartsBeyondMAreMisplaced(t *testing.T) {
	m := rackFarm(t, "aaabbc")
	m.storeStripe("ec(4,2)", 1, 2, 3, 4, 5, 6)
	m.storeStripe("ec(4,2) apart=rack", 1, 2, 3, 4, 5, 6)
	m.storeUnder("ec(4,2) apart=rack", 1, 2, 4)
	m.wantNone(100 * second)
	if m.wantStripes(StripeStats{Stripes: 2, Misplaced: 3}); m.p.Layout().Misplaced().Chunks > 0 {
		t.Error("copies in two racks count as misplaced under a code")
	}
}

func TestCheckAndFitOverRacks(t *testing.T) {
	for _, c := range []struct {
		racks, rule, says string
		fit               uint64
	}{
		{"aaabbbcc", "ec(4,2)", "", 8 * ample / 6 * 4},
		{"aaabbbcc", "ec(4,2) apart=rack", "", 4 * ample},
		{"aaab", "ec(2,2) apart=rack", "ec(2,2) needs 4 hosts, at most 2 in a rack, and only 3 are", 0},
		{"aabb", "ec(2,2) apart=rack", "", 2 * ample},
		{"aaabbb", "ec(4,2) apart=rack", "ec(4,2) needs 3 racks, and only 2 are", 0},
	} {
		m, rule := rackFarm(t, c.racks), class.MustParse(c.rule)
		err, fit := m.p.Stripes().Check(rule), m.p.Stripes().Fit(rule)
		if (err == nil) != (c.says == "") || err != nil && !strings.HasPrefix(err.Error(), c.says) || fit != c.fit {
			t.Errorf("%+v: %d bytes fit; %v", c, fit, err)
		}
		if l := m.p.Layout(); l.Check(rule, 3) != nil || l.Fit(rule, 3) == 0 {
			t.Errorf("%+v: its copies have no place: %v", c, l.Check(rule, 3))
		}
	}
}

func TestTolerance(t *testing.T) {
	m := newFarm(t, 1, "1", "1", "2", "3", "4", "5", "6", "7")
	for i, rack := range strings.Split("aaabbcca", "") {
		m.p.Layout().SetRack(chunk.Server(i+1), rack)
	}
	for i, c := range []struct {
		id   chunk.ID
		want Tolerance
	}{
		{m.store(2, 1, 2), Tolerance{}},
		{m.store(3, 1, 2, 3), Tolerance{1, false}},
		{m.store(3, 1, 3, 4), Tolerance{2, true}},
		{m.storeStripe("ec(4,2)", 1, 3, 4, 5, 6, 7).IDs[0], Tolerance{2, true}},
		{m.storeStripe("ec(4,2)", 1, 3, 4, 5, 6, 8).IDs[1], Tolerance{2, false}},
		{m.storeStripe("ec(4,2)", 1, 2, 4, 5, 6, 7).IDs[2], Tolerance{1, true}},
		{m.storeStripe("ec(4,2)", 0, 3, 4, 5, 6, 7).IDs[0], Tolerance{1, false}},
		{m.storeStripe("ec(4,2)", 0, 0, 0, 5, 6, 7).IDs[0], Tolerance{}},
	} {
		if got, _ := m.p.Layout().Tolerance(c.id); got != c.want {
			t.Errorf("case %d survives %+v, want %+v", i, got, c.want)
		}
	}
}

func TestNoPartIsSpreadToAServerWithoutARack(t *testing.T) {
	for racks, want := range map[string]string{"aabbcc-": "aabbcc", "aaabbb-": "aaabbb", "aaabbc------c": "aabbcc"} {
		m := rackFarm(t, racks)
		st := m.storeStripe("ec(4,2)", 1, 2, 3, 4, 5, 6)
		if m.pass(15); racksOf(racks, m.where(st)) != want {
			t.Errorf("%s: the parts are on %v", racks, m.where(st))
		}
		if _, ok := m.p.Stripes().keeps(st.IDs[5], m.p.layout.server(7)); ok && want == "aabbcc" {
			t.Errorf("%s: rebalancing may move a part there", racks)
		}
	}
}

func TestServersWithoutARackMayStandInTheFullest(t *testing.T) {
	for racks, want := range map[string]bool{"aabbc-": false, "abcde-": true, "abcd--": false, "-abbcd": false, "------": false} {
		m := rackFarm(t, racks)
		if got, _ := m.p.Layout().Tolerance(m.storeStripe("ec(4,2)", 1, 2, 3, 4, 5, 6).IDs[0]); got.Rack != want {
			t.Errorf("a stripe in %s survives %+v", racks, got)
		}
	}
	m := rackFarm(t, "a-b")
	two, _ := m.p.Layout().Tolerance(m.store(2, 1, 2))
	if three, _ := m.p.Layout().Tolerance(m.store(3, 1, 2, 3)); two.Rack || !three.Rack {
		t.Errorf("two copies survive %+v, and three %+v", two, three)
	}
}

func TestOnlyPartsBeyondMAreMovedForAnEvenSpread(t *testing.T) {
	for racks, moves := range map[string]int{"aabbccdef": 0, "aaabbcdef": 1, "aaaaaabcd": 3, "aaaabbbb": 1, "aaabbbb": 0} {
		m := rackFarm(t, racks)
		st := m.storeStripe("ec(4,2)", 1, 2, 3, 4, 5, 6)
		m.wantStripes(StripeStats{Stripes: 1, Uneven: uint64(min(moves, 1))})
		m.pass(15)
		if m.wantStripes(StripeStats{Stripes: 1}); len(m.made) != moves {
			t.Errorf("%s: the parts are on %v, after the moves %v", racks, m.where(st), m.made)
		}
	}
}

// A part that waits for labels is looked at again and again.
func TestMisplacedPartIsNotMovedForAnEvenSpread(t *testing.T) {
	m := labelled(t, "", "", "", "", "A", "")
	for i, rack := range "aabbac" {
		m.p.Layout().SetRack(chunk.Server(i+1), string(rack))
	}
	st := m.storeStripe("ec(2,2):A", 1, 3, 4, 5)
	if m.pass(15); len(m.made) > 0 {
		t.Errorf("the parts are on %v, after the moves %v", m.where(st), m.made)
	}
}
