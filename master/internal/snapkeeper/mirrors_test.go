package snapkeeper

import (
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

func TestWhenADailyMirrorIsLate(t *testing.T) {
	newest, failing := &wire.SnapInfo{}, &wire.MirrorProgress{Failure: "no link"}
	for name, c := range map[string]struct {
		wire.Mirror
		hours time.Duration
	}{
		"it transfers":         {wire.Mirror{Newest: newest, Worker: "w"}, 72},
		"it fails":             {wire.Mirror{Newest: newest, Worker: "w", Progress: failing}, 25},
		"it has no worker":     {wire.Mirror{Newest: newest}, 25},
		"its first copy fails": {wire.Mirror{Worker: "w", Progress: failing}, 1},
	} {
		if c.Every = 24 * 3600; isLate(&c.Mirror, c.hours*time.Hour) || !isLate(&c.Mirror, c.hours*time.Hour+time.Second) {
			t.Errorf("%s: it is not late after just %d hours", name, c.hours)
		}
	}
}
