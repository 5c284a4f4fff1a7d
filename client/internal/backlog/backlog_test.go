package backlog

import "testing"

const block = 1 << 20

// line carries blocks in their order, on a simulated clock, for a writer that keeps as many dirty as the gauge allows.
type line struct {
	Gauge
	now, free int64 // free: when all that is in flight has left
	delay     int64
	queue     []struct{ sent, answer int64 }
}

// run writes for some seconds, and returns the longest backlog in seconds and the part of the rate that was used.
func (l *line) run(rate, seconds int64) (longest, used float64) {
	const memory = 512 * block
	carried := 0
	for end := l.now + seconds*1e9; l.now < end; carried += block {
		for int64(len(l.queue))*block < min(l.Bound(), memory) {
			l.Sent(l.now)
			l.free = max(l.free, l.now) + block*1e9/rate
			l.queue = append(l.queue, struct{ sent, answer int64 }{l.now, l.free + l.delay})
		}
		longest = max(longest, float64(l.free-l.now)/1e9)
		l.answer()
	}
	return longest, float64(carried) / float64(rate*seconds)
}

func (l *line) answer() {
	l.now = l.queue[0].answer
	l.Accepted(l.now, l.queue[0].sent, block)
	l.queue = l.queue[1:]
}

// TestBacklogFollowsTheLine: from the first write on, the backlog is a few seconds and the line is full.
func TestBacklogFollowsTheLine(t *testing.T) {
	for _, c := range []struct{ rate, delay int64 }{{1.25e6, 1e6}, {12.5e6, 1e6}, {125e6, 100e6}, {1.25e9, 1e5}} {
		l := line{delay: c.delay}
		if longest, used := l.run(c.rate, 10); longest > 4 || used < 0.96 {
			t.Errorf("%+v: a backlog of %.1f s, %.2f of the line used", c, longest, used)
		}
	}
}

// TestLineChanges: the bound follows within seconds, and a pause changes nothing.
func TestLineChanges(t *testing.T) {
	var l line
	l.run(1e9, 2)
	for len(l.queue) > 0 {
		l.answer()
	}
	fast := l.Bound()
	l.now += 3600e9
	l.Sent(l.now)
	if l.Accepted(l.now+1e6, l.now, 100); l.Bound() < fast || !l.Prompt() || !l.Idle() {
		t.Errorf("after a pause and a small write the bound is %d, was %d", l.Bound(), fast)
	}
	if l.run(2e6, 3); l.Bound() > 8e6 || !l.Slow() {
		t.Errorf("the bound is %d at 2 MB/s", l.Bound())
	}
	l.run(2e6, 300)
	l.run(100e6, 4) // what was queued leaves at the old rate
	if _, used := l.run(100e6, 3); used < 0.96 || l.Bound() < 200e6 {
		t.Errorf("the bound is %d at 100 MB/s, %.2f of the line used", l.Bound(), used)
	}
}
