package ssd

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/segment"
)

const (
	// MinSize is the fewest bytes of an SSD that are of use.
	MinSize = 64 << 20

	cacheName = "read-cache"
	mostLogs  = 1 << 30 // bytes of all logs
	spareLogs = 4       // logs for disks that are added while the server runs, or have failed
	mib       = 1 << 20 // a file on a whole device takes a multiple of it
)

var errHoldsStore = errors.New("it holds a store of chunks")

// room is the space of an SSD, in bytes.
type room struct {
	total, free int64
	ranges      []int64 // the sizes of the free ranges
	own         int64   // what the cache and the logs take, which may be less or more than their sizes
	cache       int64   // the size of the cache's file; 0: there is none
}

func measure(disk engine.Disk) (r room, err error) {
	names, err := disk.List()
	if err != nil {
		return r, err
	}
	if slices.Contains(names, segment.SuperblockName) {
		return r, errHoldsStore
	}
	for _, name := range names {
		if name != cacheName && !strings.HasPrefix(name, wal.FilePrefix) {
			continue
		}
		size, taken, err := sizes(disk, name)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // an operator has moved it
			continue
		} else if err != nil {
			return r, err
		}
		if r.own += taken; name == cacheName {
			r.cache = size
		}
	}
	total, free, err := disk.Space()
	if r.total, r.free = int64(total), int64(free); err == nil {
		r.ranges, err = freeRanges(disk)
	}
	return r, err
}

// sizes returns the size of a file and the space that it takes.
func sizes(disk engine.Disk, name string) (size, taken int64, err error) {
	f, err := disk.Open(name)
	if err != nil {
		return 0, 0, err
	}
	size, taken = f.Size(), f.Size()
	if a, ok := f.(engine.Allocated); ok {
		taken, err = a.Allocated()
	}
	return size, taken, errors.Join(err, f.Close())
}

// freeRanges returns the sizes of the free ranges in which a file can lie. A file system counts as one range.
func freeRanges(disk engine.Disk) ([]int64, error) {
	if whole, ok := disk.(engine.Contiguous); ok {
		return whole.FreeRanges(), nil
	}
	_, free, err := disk.Space()
	return []int64{int64(free)}, err
}

// layout is how an SSD is divided, in bytes.
type layout struct {
	disks int64
	log   int64 // for each disk
	cache int64
	most  int64 // the largest existing cache file that may be kept
}

// plan divides an SSD between the cache and the logs of the given number of disks.
func plan(cfg *Config, r room, disks int) (layout, error) {
	all, size := r.own+r.free, cfg.Size
	switch {
	case all < MinSize:
		return layout{}, fmt.Errorf("%w; it has room for %s, and %s are the least", errFull, bytes(all), bytes(MinSize))
	case size > all: // other files have filled the SSD, or it was replaced
		cfg.Log.Warn("SSD has less room than chunkd.ssd-size", "room", bytes(all))
		size = max(all/5*4, r.own, MinSize)
	case size == 0:
		size = max(all/5*4, MinSize)
	}
	l := layout{disks: int64(max(disks, 1))}
	logs := min(size/4, mostLogs, (l.disks+spareLogs)*wal.MaxSize) &^ (mib - 1)
	if l.log = min(max(logs/l.disks, wal.MinSize), wal.MaxSize) &^ (engine.Align - 1); l.log > mib {
		l.log &^= mib - 1
	}
	l.cache = size - logs
	if most := cfg.Index * ssdcache.BytesPerMemory; most > 0 && most < l.cache {
		cfg.Log.Warn("the read cache uses a part of the SSD only; to index more, the chunkserver needs more memory",
			"used", bytes(most), "of", bytes(l.cache))
		l.cache = most
	}
	l.cache = max(wholeRegions(l.cache), ssdcache.MinSize)
	if l.most = l.cache + l.slack(); size == cfg.Size {
		l.most = min(l.most, size-logs)
	}
	return l, nil
}

func wholeRegions(n int64) int64 { return n / ssdcache.RegionSize * ssdcache.RegionSize }

// overhead is an upper bound of the metadata that a file system needs for a file of size bytes.
func overhead(size int64) int64 { return mib + size>>16 }

// slack is by how much the cache may differ from the plan. Free space and memory vary a little from start to start.
func (l layout) slack() int64 { return max(l.cache/64, ssdcache.RegionSize) }

// suits reports whether an existing cache file of size bytes can be kept.
func (l layout) suits(size int64) bool {
	return size >= max(l.cache-l.slack(), ssdcache.MinSize) && size <= l.most && size == wholeRegions(size)
}

// logSpace is what one log takes.
func (l layout) logSpace() int64 { return max(l.log, mib) }

// logsIn is how many logs fit into ranges.
func (l layout) logsIn(ranges ...int64) (n int64) {
	for _, size := range ranges {
		n += size / l.logSpace()
	}
	return n
}

// largestBeside is the largest file that leaves room for n logs in ranges, whichever of them it is put into.
func (l layout) largestBeside(n int64, ranges []int64) int64 {
	if len(ranges) == 0 {
		return 0
	}
	largest := slices.Max(ranges)
	if len(ranges) > 1 { // in a smaller range the same file can displace one log more
		n++
	}
	elsewhere := l.logsIn(ranges...) - l.logsIn(largest)
	return max(largest-max(n-elsewhere, 0)*l.logSpace(), 0)
}
