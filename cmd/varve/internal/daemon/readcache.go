package daemon

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/internal/chunkd/blockcache"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/memory"
)

const (
	leastReadCache = 16 << 20 // bytes, however short memory is
	leastPerDisk   = 8 << 20  // bytes for the read-ahead of a store with the least segment.Config.Buffers
)

// KeepReadCache is KeepMemory for a chunkserver. It also makes the read cache, of size bytes or the default if that
// is 0, and shrinks it while memory is short. So several chunkservers on a host do not take more than it has.
func KeepReadCache(
	ctx context.Context, size int64, disks int, log *slog.Logger,
) (cache *blockcache.Cache, may func() int64, err error) {
	var charged atomic.Int64
	may = keepMemory(ctx, charged.Load, nil)
	want := min(cmp.Or(size, max(defaultReadCache(may()), int64(disks)*leastPerDisk)), memory.Available())
	if cache, err = newReadCache(want, cmp.Or(size, leastReadCache), blockcache.New); err != nil {
		return nil, nil, fmt.Errorf("%w; set a smaller chunkd.read-cache", err)
	}
	if cache.Limit() < want {
		log.Warn("read cache is smaller than its default: the kernel refuses more memory", "bytes", cache.Limit(), "default", want)
	}
	go checks.Poll(ctx.Done(), func() {
		taken := cache.Memory()
		charged.Store(max(taken-memory.Available()/4, 0)) // the heap's half leaves room for a quarter beside it
		cache.SetLimit(max(readCacheLimit(taken, checks.SpareMemory()), cache.Needed()))
	})
	go followDropCaches(ctx, cache)
	return cache, may, nil
}

// newReadCache makes a cache of size bytes. If the kernel refuses that, as it may with vm.overcommit_memory=2, it tries
// smaller ones down to least.
func newReadCache(size, least int64, create func(int64) (*blockcache.Cache, error)) (*blockcache.Cache, error) {
	for ; ; size = max(size/8, least) {
		if cache, err := create(size); err == nil || size <= least {
			return cache, err
		}
	}
}

// followDropCaches empties the cache within a tenth of a second after a write to /proc/sys/vm/drop_caches. It takes
// the place of the page cache, and operators and benchmarks expect cold reads after that.
func followDropCaches(ctx context.Context, cache *blockcache.Cache) {
	last := "" // not known: the cache has been empty
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
		if cache.Memory() == 0 {
			last = ""
			continue
		}
		text, _ := os.ReadFile("/proc/vmstat") // without it the cache stays
		_, drops, _ := strings.Cut(string(text), "\ndrop_pagecache ")
		if drops, _, _ = strings.Cut(drops, "\n"); drops != last && drops != "" && last != "" {
			cache.Clear()
		}
		last = drops
	}
}

// defaultReadCache is the size for a process that may use so many bytes. A small one needs most of them for buffers.
func defaultReadCache(may int64) int64 {
	if may < 1<<30 {
		return max(may/4, leastReadCache)
	}
	return may / 2
}

// readCacheLimit gives back all that is lacking, but claims only half of what is spare, which other processes see, too.
func readCacheLimit(taken, spare int64) int64 {
	return max(taken+min(spare, spare/2), leastReadCache)
}
