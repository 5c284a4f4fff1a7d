package daemon

import (
	"errors"
	"syscall"
	"testing"

	"github.com/varvefs/varve/internal/chunkd/blockcache"
)

func TestReadCacheWithoutOvercommit(t *testing.T) {
	strict := func(size int64) (*blockcache.Cache, error) {
		if size > 100<<20 {
			return nil, syscall.ENOMEM
		}
		return blockcache.New(size)
	}
	if c, err := newReadCache(4<<30, leastReadCache, strict); err != nil || c.Limit() != 64<<20 {
		t.Errorf("the default size does not fall to 64 MiB: %v", err)
	}
	if _, err := newReadCache(4<<30, 4<<30, strict); !errors.Is(err, syscall.ENOMEM) {
		t.Errorf("a size that the operator has set ends with %v", err)
	}
}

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
