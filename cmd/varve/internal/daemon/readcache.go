package daemon

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/internal/blockcache"
	"github.com/varvefs/varve/internal/checks"
	"github.com/varvefs/varve/memory"
)

// leastReadCache is the bytes that read-ahead keeps however short memory is.
const leastReadCache = 16 << 20

// KeepReadCache is KeepMemory for a chunkserver. It also makes the read cache, of size bytes or the default if that
// is 0, and shrinks it while memory is short. So several chunkservers on a host do not take more than it has.
func KeepReadCache(ctx context.Context, size int64) (cache *blockcache.Cache, may func() int64, err error) {
	var taken atomic.Int64
	may = keepMemory(ctx, taken.Load, nil)
	if cache, err = blockcache.New(min(cmp.Or(size, defaultReadCache(may())), memory.Available())); err != nil {
		return nil, nil, fmt.Errorf("%w; set a smaller chunkd.read-cache", err)
	}
	go checks.Poll(ctx.Done(), func() {
		taken.Store(cache.Memory())
		cache.SetLimit(readCacheLimit(taken.Load(), checks.SpareMemory()))
	})
	go followDropCaches(ctx, cache)
	return cache, may, nil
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
