package isize

import "testing"

// A size that was reported around a barrier may be the one that the next holder of the lock has read.
func TestPassed(t *testing.T) {
	var s State
	s.Open(Attr{Size: 10}, false, false)
	before := s
	s.report(5)
	s.reached(5)
	if s.Pass(&before, false); s.Passed() != 0 {
		t.Errorf("an overtaken barrier gives the bound %d", s.Passed())
	}
	before = s
	if s.Pass(&before, false); s.Passed() != 5 {
		t.Errorf("a barrier gives the bound %d, want 5", s.Passed())
	}
	if s.report(2); s.Passed() != 2 {
		t.Errorf("the bound is %d after a size of 2", s.Passed())
	}
}
