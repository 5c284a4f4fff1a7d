package walltime

import "testing"

// Upcoming has a step for the time of notice before Trusted, however late the witnesses agree.
func TestNoticeOfAConfirmation(t *testing.T) {
	const by = 1000 * minute
	for _, agreeAt := range []int64{0, 10 * minute} {
		g, noticed := Lead(Reading{Wall: by}, 0, 0), int64(0)
		for now := int64(0); g.Unconfirmed() != 0; now += second {
			w := Witnesses{Members: 3, Voters: []int64{-by}}
			if now >= agreeAt {
				w.Voters[0] = 0
			}
			g.Observe(Reading{Wall: by + now, Monotonic: now})
			if g.Confirm(w); g.Upcoming(by+now) != g.Trusted(by+now) {
				noticed += second
			}
		}
		if noticed < notice-second || noticed > notice {
			t.Errorf("agreement after %d s: %d s of notice", agreeAt/second, noticed/second)
		}
	}
}
