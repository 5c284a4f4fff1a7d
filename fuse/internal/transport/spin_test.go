package transport

import (
	"testing"
	"time"
)

func TestSpinEndsWhenItDoesNotPay(t *testing.T) {
	var s spin
	s.init(time.Hour, nil)
	for range 100 {
		if !s.begin() {
			t.Fatal("it sleeps though requests come")
		}
		s.end(true)
	}
	tries := 0
	for range 10 * restFor {
		if s.begin() {
			tries++
			s.end(false)
		}
	}
	if most := creditMost + 10; tries > most || tries < creditMost+2 {
		t.Errorf("%d waits awake in vain of %d, want about %d", tries, 10*restFor, most)
	}
	for i := 0; !s.begin(); i++ {
		if i > restFor {
			t.Fatal("it is not tried again")
		}
	}
	s.end(true)
	for range creditMost {
		if !s.begin() {
			t.Fatal("it sleeps though requests come again")
		}
		s.end(true)
	}
}

func TestSpinIsBounded(t *testing.T) {
	var s spin
	s.init(time.Millisecond, nil)
	if !s.begin() {
		t.Fatal("it does not begin")
	}
	for s.more() {
	}
	if d := time.Since(s.since); d < time.Millisecond {
		t.Errorf("it gave up after %v", d)
	}
	s.end(false)
}
