package elect

// longWorkFor is how long a voter remembers that a stall of its loop was only long work.
const longWorkFor Nanos = 600e9

// standstill decides when a leader whose loop stands still hands over. If the cause is long work that each leader must
// do, the masters would pass it to each other for ever. So a stall that has cost the leadership, and has then ended by
// itself, gives the next ones twice its time.
type standstill struct {
	since Nanos // 0: the loop runs
	left  bool  // this voter has handed over because of the present stall

	grace, graceUntil Nanos
}

func (s *standstill) observe(now Nanos, stalled bool) {
	switch {
	case stalled && s.since == 0:
		s.since = now
	case !stalled && s.left:
		*s = standstill{grace: 2 * (now - s.since), graceUntil: now + longWorkFor}
	case !stalled:
		s.since = 0
	}
}

// exceeds reports whether the present stall has lasted for longer than least and the grace.
func (s *standstill) exceeds(now, least Nanos) bool {
	if s.since < s.graceUntil {
		least += s.grace
	}
	return s.since != 0 && now-s.since > least
}
