package quota

import (
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

// TestQuotaState: a limit that is reached is full, a soft one when its time is over.
func TestQuotaState(t *testing.T) {
	now := time.Unix(1e9, 0)
	q := wire.QuotaInfo{
		Used: map[string]uint64{"inodes": 5, "length": 5, "size": 5, "realsize": 5}, Grace: 7200,
		Soft: map[string]uint64{"length": 4, "size": 4}, Hard: map[string]uint64{"inodes": 5, "length": 6},
		Passed: map[string]int64{"length": now.Add(-time.Hour).UnixNano(), "size": now.Add(-3 * time.Hour).UnixNano()},
	}
	for what, want := range map[string]string{"inodes": "full", "length": "full in 1h0m0s", "size": "full", "realsize": "-"} {
		if got := quotaState(&q, what, now); got != want {
			t.Errorf("%s is %q, not %q", what, got, want)
		}
	}
}
