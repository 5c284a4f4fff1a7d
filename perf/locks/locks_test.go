package locks

import (
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// TestSite: a preempted holder counts only for HoldAll, and a site begins anew once it is taken.
func TestSite(t *testing.T) {
	var pc [1]uintptr
	runtime.Callers(1, pc[:])
	for _, ns := range slices.Concat(slices.Repeat([]int64{100, 100, 400}, 33), []int64{1e6}) {
		Count(pc[0])
		Held(pc[0], ns)
	}
	sites := take()
	if len(sites) != 1 || len(take()) != 0 {
		t.Fatal(sites)
	}
	s := sites[0]
	if !strings.HasSuffix(s.Function, "TestSite") || s.Count != 100 || s.Timed != 100 ||
		math.Round(s.Hold) != 200 || math.Round(s.HoldAll) != 10198 {
		t.Errorf("%+v", s)
	}
}

func TestCollision(t *testing.T) {
	if a, b := counterOf(1), counterOf(1+uintptr(len(table))); a == b || a != counterOf(1) {
		t.Error("two sites share a counter, or one has two")
	}
}

func TestWithoutClock(t *testing.T) {
	got := withoutClock([]Site{{Hold: 100, HoldAll: 200}, {Function: "perf/locks.holdEmpty", Hold: 30}, {Hold: 20}})
	if !slices.Equal(got, []Site{{Hold: 70, HoldAll: 170}, {}}) {
		t.Errorf("%+v", got)
	}
}
