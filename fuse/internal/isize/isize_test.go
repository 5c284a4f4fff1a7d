package isize

import "testing"

// A size that was reported around a barrier may be the one that the next holder of the lock has read.
func TestPassed(t *testing.T) {
	s := State{Direct: 1}
	s.Open(Attr{Size: 10}, false, false)
	before := s
	s.report(5)
	want := func(when string, low, high int64) {
		t.Helper()
		if l, h := s.Passed(); l != low || h != high {
			t.Errorf("%s the bounds are %d and %d, want %d and %d", when, l, h, low, high)
		}
	}
	s.Measured(Attr{Size: 5})
	s.Pass(&before, false)
	want("after an overtaken barrier", 5, 10)
	s.report(8)
	s.Measured(Attr{Size: 8})
	before = s
	s.Pass(&before, false)
	want("after a barrier", 8, 8)
	s.report(2)
	s.Measured(Attr{Size: 2})
	want("after a lower size", 2, 8)
}
