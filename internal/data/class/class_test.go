package class

import "testing"

func TestSpace(t *testing.T) {
	for _, x := range []struct {
		class     Class
		cost, fit uint64 // of 100 bytes
	}{
		{Class{}, 0, 100},
		{Class{}.OrSingle(), 100, 100},
		{Of(1), 100, 100},
		{Of(3), 300, 33},
		{Of(3).OrSingle(), 300, 33},
	} {
		if cost, fit := x.class.Cost(100), x.class.Fit(100); cost != x.cost || fit != x.fit {
			t.Errorf("goal %d: 100 bytes cost %d and hold %d, want %d and %d", x.class.Goal(), cost, fit, x.cost, x.fit)
		}
	}
}

func TestCopies(t *testing.T) {
	two, three := Of(2), Of(3)
	if Stricter(two, three) != three || Stricter(three, two) != three {
		t.Error("two copies are stricter than three")
	}
	if one, five := three.Quorum(1), three.Quorum(5); three.Copies() != 3 || one != 1 || five != 3 {
		t.Errorf("goal 3: %d copies, quorums %d and %d", three.Copies(), one, five)
	}
}

func TestNeed(t *testing.T) {
	for _, x := range []struct {
		goal       uint8
		valid      int
		need       Need
		shortfall  int
		repairable bool
	}{
		{1, 0, Missing, 1, false},
		{1, 1, Met, 0, false},
		{1, 2, Excess, 0, false},
		{2, 1, Endangered, 1, true},
		{3, 0, Missing, 3, false},
		{3, 1, Endangered, 2, true},
		{3, 2, Degraded, 1, true},
		{3, 3, Met, 0, false},
		{3, 4, Excess, 0, false},
	} {
		c := Of(x.goal)
		need, shortfall := c.Need(x.valid), c.Shortfall(x.valid)
		if need != x.need || shortfall != x.shortfall || need.Repairable() != x.repairable {
			t.Errorf("%+v: need %d, shortfall %d, repairable %v", x, need, shortfall, need.Repairable())
		}
	}
}
