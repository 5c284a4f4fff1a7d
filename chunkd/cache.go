package chunkd

import (
	"math"
	"time"

	"github.com/varvefs/varve/wire"
)

// The stores share the memory of Config.IndexCache: half of it in equal parts, for what each is busy with, and half by
// what they hold.

// shareEvery is with which probes the shares are brought up to date.
const shareEvery = 5

// cacheShares divides bytes among disks that hold so many bytes each, and so many others that are being opened.
func cacheShares(bytes int64, used []uint64, opening int) []int64 {
	var sum float64
	for _, n := range used {
		sum += float64(n) + 1
	}
	equal := float64(bytes) / float64(len(used)+opening)
	shares := make([]int64, len(used))
	for i, n := range used {
		shares[i] = max(1, int64(equal/2+equal/2*float64(len(used))*(float64(n)+1)/sum))
	}
	return shares
}

// shareCache gives each disk that serves its share.
func (s *Server) shareCache() {
	if s.cfg.IndexCache == nil {
		return
	}
	var disks []*disk
	var used []uint64
	opening := 0
	for _, d := range s.shelf.all() {
		if d.ok() {
			disks, used = append(disks, d), append(used, d.store.Space().Used)
		} else if d.opening() {
			opening++
		}
	}
	for i, bytes := range cacheShares(s.cfg.IndexCache(), used, opening) {
		disks[i].store.SetIndexCache(bytes)
	}
}

// firstShare is that of one of so many disks while it is opened; 0: the store's default.
func (c *Config) firstShare(disks int) int64 {
	if c.IndexCache == nil {
		return 0
	}
	return max(1, c.IndexCache()/int64(max(disks, 1)))
}

// readCacheUse is the state of the read cache, with the reads since the server's start.
func (s *Server) readCacheUse() wire.CacheUse {
	use := wire.CacheUse{
		Hits:   s.met.set.GetOrCreateCounter("varve_segment_cache_hits_total").Get(),
		Misses: s.met.set.GetOrCreateCounter("varve_segment_cache_misses_total").Get(),
	}
	if c := s.cfg.ReadCache; c != nil {
		use.Bytes, use.Limit = uint64(c.Memory()), uint64(c.Limit())
	}
	return use
}

func (s *Server) publishReadCache() {
	s.met.set.GetOrCreateGauge("varve_chunkd_read_cache_bytes", func() float64 { return float64(s.readCacheUse().Bytes) })
	s.met.set.GetOrCreateGauge("varve_chunkd_read_cache_limit_bytes", func() float64 { return float64(s.readCacheUse().Limit) })
}

// recentReads counts hits and misses so that their weight halves every minute.
type recentReads struct {
	last         wire.CacheUse
	hits, misses float64
}

// update takes the counts since the server's start, some time after the last ones, and returns the recent counts.
func (r *recentReads) update(use wire.CacheUse, after time.Duration) wire.CacheUse {
	weight := math.Exp2(-after.Minutes())
	r.hits = r.hits*weight + float64(use.Hits-r.last.Hits)
	r.misses = r.misses*weight + float64(use.Misses-r.last.Misses)
	r.last = use
	use.Hits, use.Misses = uint64(math.Round(r.hits)), uint64(math.Round(r.misses))
	return use
}
