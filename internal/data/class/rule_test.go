package class

import (
	"math/rand/v2"
	"testing"
)

func TestLabels(t *testing.T) {
	l, err := ParseLabels("\uFEFFZone-1; b,SSD  XY,\r\nssd")
	if err != nil || l.String() != "B,X,Y,ssd,zone-1" || l != LabelsOf("zone-1,ssd,y,x,B") {
		t.Errorf("%s (%v)", l, err)
	}
	if !l.Has("ssd") || !l.Has("B") || l.Has("ss") || l.Has("zone") || l.Has("A") || l.Has("") {
		t.Errorf("%s has other labels than it names", l)
	}
	if got := l.Union(LabelsOf("A,hdd,ssd")).Without(LabelsOf("XY zone-1")); got.String() != "A,B,hdd,ssd" {
		t.Errorf("union and difference: %s", got)
	}
	for _, wrong := range []string{"10g", "a&b", "müll", "x-", "a-c", "{ssd}"} {
		if l, err := ParseLabels("hdd," + wrong); err == nil || l.String() != HDD {
			t.Errorf("%q: %s (%v)", wrong, l, err)
		}
	}
}

func TestRule(t *testing.T) {
	r := MustParse("2ssd,hdd&~old apart=east,west")
	if r.Copies() != 3 || r.Term(2) != "hdd&~old" || r.IsPlain() || r.Mentions().String() != "east,hdd,old,ssd,west" {
		t.Errorf("%s: %d copies, last %s, labels %s", r, r.Copies(), r.Term(2), r.Mentions())
	}
	east, west := LabelsOf("ssd,east"), LabelsOf("hdd,west")
	if r.Zones(east) != 1 || r.Zones(west) != 2 || r.Zones(LabelsOf("ssd")) != 0 {
		t.Errorf("zones %b and %b", r.Zones(east), r.Zones(west))
	}
	if strict := r.OrMode(Strict); strict.Mode() != Strict || r.Mode() != Standard || strict.OrMode(Loose) != strict {
		t.Errorf("modes of %s and %s", r, strict)
	}
	if MustParse("2:d").OrMode(Strict).Mode() != Standard {
		t.Error("the mode of a class overrides that of its rule")
	}
	if none := Plain(0); !none.IsPlain() || !none.Allows(3, east) || !Plain(3).IsPlain() || Plain(3).Fits(east) != 7 {
		t.Error("a goal asks for labels")
	}
	allocations := testing.AllocsPerRun(10, func() {
		m := r.Matching()
		if !m.Add(r.Fits(east)) || !m.Add(r.Fits(west)) || m.Wanted() != 3 {
			t.Errorf("wanted: %b", m.Wanted())
		}
	})
	if allocations > 0 {
		t.Errorf("matching allocates %v times", allocations)
	}
}

// largestMatching tries all assignments of the copies to the free terms.
func largestMatching(copies []Terms, free Terms) int {
	if len(copies) == 0 {
		return 0
	}
	best := largestMatching(copies[1:], free)
	for rest := copies[0] & free; rest != 0; rest &= rest - 1 {
		best = max(best, 1+largestMatching(copies[1:], free&^(1<<rest.first())))
	}
	return best
}

func TestMatchingIsLargest(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for range 3000 {
		n := 1 + rng.IntN(MaxCopies)
		m := NewMatching(n)
		var copies []Terms
		accepted := map[int]bool{}
		for i := range rng.IntN(8) {
			fits := Terms(rng.Uint32() & rng.Uint32())
			copies = append(copies, fits)
			wanted := fits&m.Wanted() != 0
			if accepted[i] = m.Add(fits); accepted[i] != wanted {
				t.Fatalf("%d terms, copies %b: the last was wanted: %v, accepted: %v", n, copies, wanted, accepted[i])
			}
		}
		if want := largestMatching(copies, firstTerms(n)); m.Size() != want || m.Full() != (want == n) {
			t.Fatalf("%d terms, copies %b: size %d, want %d", n, copies, m.Size(), want)
		}
		for term := range n {
			i := m.Holder(term)
			if (i < 0) != m.Open().Has(term) || i >= 0 && (!accepted[i] || !copies[i].Has(term)) {
				t.Fatalf("%d terms, copies %b: copy %d holds term %d", n, copies, i, term)
			}
			accepted[i] = false // it holds no second one
		}
	}
}
