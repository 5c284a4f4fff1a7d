package timeslice

import "testing"

const ms = 1e6

func TestLengthFollowsTheHandOver(t *testing.T) {
	for handOver, want := range map[int64]int64{0: 5, 1: 8, 5: 40, 10: 60, 60: 160, 10_000: 250} {
		if got := Length(handOver * ms); got != want*ms {
			t.Errorf("a hand-over of %d ms: %d ns, want %d ms", handOver, got, want)
		}
	}
}

func TestSliceEnds(t *testing.T) {
	s := Begin(100*ms, 4*ms, 10*ms)
	for _, step := range []struct{ used, end, extended int64 }{{100, 112, 112}, {111, 123, 123}, {130, 132, 137}} {
		s.Use(step.used * ms)
		if end, extended := s.End(), s.Extended(5*ms).End(); end != step.end*ms || extended != step.extended*ms {
			t.Errorf("it ends at %d ns, and extended at %d; want %+v ms", end, extended, step)
		}
	}
	var none Slice
	if none.Use(ms); none.End() != 0 {
		t.Error("a use has begun a slice")
	}
}
