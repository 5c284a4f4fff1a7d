package client

import "testing"

// TestLotsFollowUse: lots of inode numbers grow while they are used up quickly, and are small again after a pause.
func TestLotsFollowUse(t *testing.T) {
	var v numbers
	now := int64(0)
	for i, step := range []struct {
		after int64
		want  int
	}{{0, lotLeast}, {1, 2 * lotLeast}, {lotLasts, 4 * lotLeast}, {1, lotMost}, {1, lotMost}, {lotLasts + 1, lotLeast}} {
		now += step.after
		if got := v.nextLot(now); got != step.want {
			t.Errorf("lot %d has %d numbers, want %d", i, got, step.want)
		}
	}
}
