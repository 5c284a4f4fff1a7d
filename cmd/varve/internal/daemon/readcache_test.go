package daemon

import "testing"

// TestReadCachesShareAHost: the default caches of eight chunkservers would take twice the memory of their host.
func TestReadCachesShareAHost(t *testing.T) {
	const host, fillsBy = 16 << 30, 128 << 20
	var taken [8]int64
	var sum int64
	for _, room := range []int64{12 << 30, 2 << 30, 8 << 30} {
		for range 50 {
			for i, old := range taken {
				taken[i] = min(old+fillsBy, defaultReadCache(host/2), readCacheLimit(old, room-sum))
				sum += taken[i] - old
			}
		}
		if sum > room || sum < room/10*9 {
			t.Errorf("the caches have %d bytes where there is room for %d", sum, room)
		}
	}
}
