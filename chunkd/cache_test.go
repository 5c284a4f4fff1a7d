package chunkd

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

func TestCacheShares(t *testing.T) {
	for _, c := range []struct {
		used    []uint64
		opening int
		want    []int64
	}{
		{[]uint64{0, 0}, 0, []int64{600, 600}},
		{[]uint64{0, 0}, 2, []int64{300, 300}},
		{[]uint64{0, 2}, 0, []int64{450, 750}},
		{nil, 0, nil},
	} {
		if got := cacheShares(1200, c.used, c.opening); !slices.Equal(got, c.want) {
			t.Errorf("%v beside %d: %v, want %v", c.used, c.opening, got, c.want)
		}
	}
}

func TestHitRateForgets(t *testing.T) {
	var r recentReads
	r.update(wire.CacheUse{Misses: 800}, time.Second)
	if got := r.update(wire.CacheUse{Hits: 900, Misses: 800}, 3*time.Minute); got != (wire.CacheUse{Hits: 900, Misses: 100}) {
		t.Errorf("%+v", got)
	}
}
