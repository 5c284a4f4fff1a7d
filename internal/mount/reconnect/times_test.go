package reconnect

import (
	"testing"
	"time"
)

// Attempts to reach a master are close together at first, and far apart after long
// in which none was heard of; a connection that lived, or news, begins anew.
func TestPace(t *testing.T) {
	var p Pace
	sum, n := time.Duration(0), 0
	for sum < Weary {
		sum += p.Next(0, sum)
		if n++; n == 3 && sum > 200*time.Millisecond {
			t.Errorf("the first three pauses are %v", sum)
		}
	}
	if p.Slow() {
		t.Errorf("pauses of %v in the first minute", p.wait)
	}
	for range 3 {
		p.Next(0, Weary+time.Second)
	}
	if p.wait != Slowest || !p.Slow() {
		t.Errorf("pauses of %v after a minute", p.wait)
	}
	if p.Next(0, 0); p.wait != Longest {
		t.Errorf("a pause of %v after news", p.wait)
	}
	if p.Next(time.Hour, 0); p.wait != Shortest {
		t.Errorf("a pause of %v after a connection", p.wait)
	}
	if p.Next(time.Millisecond, 0); p.wait != 2*Shortest {
		t.Errorf("a pause of %v after a connection that ended at once", p.wait)
	}
}
