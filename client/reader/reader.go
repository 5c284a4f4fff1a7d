// Package reader reads the bytes of files for package client: from blocks that are kept (cache.go)
// or were read ahead (package readahead decides which, ahead.go reads, scheduler.go spreads that over hard disks), from
// the disks of this host where a chunkserver has lent its files (short.go says why such bytes are right), and else from
// the quickest chunkserver (fetch.go). Where an answer can't be had it goes on trying as long as there is hope.
//
// Erasure-coded chunks are read as package readplan says (coded.go, degraded.go), and always through connections.
//
// # The owner's part
//
// The client owns files, their sizes, what is written to them and the capabilities. It implements
// File, through which the reader asks, and makes each read between taking and giving back a use of
// capability R. A Reader owns what it keeps of their bytes. That is good as long as R is held and
// nothing else is written there, and the client says when that is over: Drop comes before a write, a
// truncation or a hole, Forget when R goes.
//
// # Locks
//
// With PlanBy, Stream.mu comes before File.Lock, and with Plan after it. Then comes one of
// scheduler.mu, remoteShard.mu, overdue.mu, starts.mu, sumsTables.mu, lenders.mu and lender.mu, or the owner's in Config.Go.
// cache.mu is the last. lenders.mu comes before that of package servers, and lender.mu before the owner's in Config.Go.
// None is held while waiting for anything.
package reader

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/internal/readahead"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/net/health"
	"github.com/varvefs/varve/wire"
)

// blockSize is the most that is asked of a replica at once, and what is kept of a file as a
// whole, in bytes.
const blockSize = readahead.Block

// Pauses between two attempts.
const (
	backoffMin = 20 * time.Millisecond
	backoffMax = time.Second
)

// File is a file as its owner knows it. Two are the same file if they are equal.
type File interface {
	Ino() inode.Ino

	// Pin keeps the file's owner from forgetting it until Unpin.
	Pin()
	Unpin()

	// Lock holds writes, truncations and revocations up. The reader never waits under it.
	sync.Locker

	// The following are called with the lock held.

	Size() uint64
	// Unwritten copies to p, which begins at off of a chunk, what is not yet on the disks of all
	// replicas, and returns where the other bytes of it are in the chunk.
	Unwritten(index, off uint32, p []byte) []wire.Range
	// Unsettled says whether any byte of off..end of a chunk is not yet on all disks.
	Unsettled(index, off, end uint32) bool
	// Strays says whether writes to a chunk are under way that nobody waits for any more.
	Strays(index uint32) bool
	// Placed says where a chunk can be read. It is not ok where that is not known, where there is
	// none, where capability R is not held, and while a truncation is under way.
	Placed(index uint32) (loc wire.ChunkLoc, ok bool)

	// The following are called without it, and may wait.

	// Locate is where a chunk is to be read; ok false: it is a hole.
	Locate(ctx context.Context, index uint32) (loc wire.ChunkLoc, ok bool, err error)
	// Misplaced says that a location did not serve.
	Misplaced(loc wire.ChunkLoc)
}

// Config says for whom a Reader works.
type Config struct {
	Servers  *servers.Set
	Log      *slog.Logger
	Metrics  *metrics.Set
	Timeout  time.Duration       // of a read for which no chunkserver can be had; 0: it waits for ever
	NoShort  bool                // no short-circuit reads
	NoAhead  bool                // no read-ahead
	Watchdog *health.Watchdog    // is told of reads that wait; may be nil
	Go       func(f func()) bool // runs f in a goroutine of the owner; false: that is closed
	Session  func() uint64       // of the owner, for wire.Read; may be nil

	// Refused is told of a token with which a read has failed for good, since its key is locked out. It may be nil.
	Refused func(token []byte, err error)
	// Void is told of a token for a chunk that a chunkserver does not take any more. f is not locked. It may be nil.
	Void func(f File, index uint32, token []byte)
	// Mismatch is told of a chunk with a part that does not fit to the checksums of its stripe. It must not wait, and
	// may be nil.
	Mismatch func(f File, index uint32)
}

// Limits bound what a Reader uses.
type Limits struct {
	Cache int64 // bytes of files that are kept
	Ahead int64 // of them, what is read ahead of one program
	// AheadHDD counts in place of Ahead where the file is on hard disks, if it is more.
	AheadHDD int64
	Maps     int64 // bytes of memory for where bytes lie on the disks of this host
	Files    int64 // descriptors that chunkservers have lent
}

// Reader reads files. Its methods may be called from any goroutine.
type Reader struct {
	cfg     Config
	ctx     context.Context // over when the owner is closed
	met     *counters
	start   time.Time
	cache   *cache
	maps    *cache // where bytes lie, see short.go
	lenders lenders
	remotes remotes
	disks   scheduler
	starts  starts
	ahead   atomic.Int64 // Limits.Ahead

	overdue                   overdue
	relocated, mismatchLogged chunkPace
}

// New makes a Reader. It has no limits but those of Limit, which must be called before the first read.
func New(ctx context.Context, cfg Config) *Reader {
	r := &Reader{
		cfg: cfg, ctx: ctx, met: newCounters(cfg.Metrics), start: time.Now(), cache: newCache(blockSize), maps: newCache(windowSize),
		lenders: lenders{m: make(map[wire.Replica]*lender)},
	}
	r.disks = scheduler{start: r.startRun, drop: r.dropRun, now: r.now, disks: make(map[diskID]*diskQueue)}
	r.remotes.init()
	gauge := func(name string, f func() int64) {
		cfg.Metrics.GetOrCreateGauge("varve_client_"+name, func() float64 { return float64(f()) })
	}
	gauge("cache_bytes", r.cache.size)
	gauge("short_map_bytes", r.maps.size)
	gauge("short_files", r.lenders.files.Load)
	return r
}

// Limit sets what the Reader may use, at any time.
func (r *Reader) Limit(l Limits) {
	r.cache.resize(l.Cache, max(l.Ahead, l.AheadHDD))
	r.ahead.Store(l.Ahead)
	r.maps.resize(l.Maps, 0)
	r.lenders.most.Store(l.Files)
}

// Drop forgets the bytes off..end of a file, and where they lie. f is locked.
func (r *Reader) Drop(f File, off, end uint64) {
	r.cache.drop(f, off, end)
	r.maps.drop(f, off, end)
}

// Forget forgets all of a file. It is locked, or nobody else can have it.
func (r *Reader) Forget(f File) {
	r.cache.forget(f)
	r.maps.forget(f)
}

// Suspend is Forget that keeps the bytes which have arrived. Before the owner reads f again, it makes sure that the file
// is unchanged, or calls Forget.
func (r *Reader) Suspend(f File) {
	r.cache.forgetBusy(f)
	r.maps.forget(f)
}

// Has reports whether bytes of f are cached.
func (r *Reader) Has(f File) bool {
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	return r.cache.files[f] != nil
}

// now is monotonic time in nanoseconds.
func (r *Reader) now() int64 { return int64(time.Since(r.start)) }

// sleep returns false when ctx or the owner was over first.
func (r *Reader) sleep(ctx context.Context, d time.Duration) bool {
	return caller.Sleep(ctx, r.ctx, d)
}

// patience is how long a request goes on when no chunkserver that it needs can be had, in
// nanoseconds. They may all be restarting, and an error would be for good.
func (r *Reader) patience() int64 {
	if r.cfg.Timeout > 0 {
		return int64(r.cfg.Timeout)
	}
	return math.MaxInt64
}

// counters are the reader's metrics.
type counters struct {
	set                    *metrics.Set
	requests, bytes        *metrics.Counter
	hedges, corrupt        *metrics.Counter
	ahead, cacheHits       *metrics.Counter
	shortReads, shortBytes *metrics.Counter
	maps, prefetched       *metrics.Counter

	degraded, degradedBytes, mismatches *metrics.Counter
}

func newCounters(s *metrics.Set) *counters {
	c := func(name string) *metrics.Counter { return s.GetOrCreateCounter("varve_client_" + name) }
	return &counters{
		set: s, requests: c("chunk_reads_total"), bytes: c("read_bytes_total"),
		hedges: c("hedged_reads_total"), corrupt: c("corrupt_reads_total"),
		ahead: c("read_ahead_blocks_total"), cacheHits: c("block_hits_total"),
		shortReads: c("short_reads_total"), shortBytes: c("short_read_bytes_total"), maps: c("short_maps_total"),
		degraded: c("degraded_reads_total"), degradedBytes: c("degraded_read_bytes_total"),
		mismatches: c("stripe_mismatches_total"), prefetched: c("prefetched_bytes_total"),
	}
}

// shortMiss counts a read, or a map, that could not be had without the chunkserver.
func (m *counters) shortMiss(reason string) {
	m.set.GetOrCreateCounter(`varve_client_short_fallbacks_total{reason="` + reason + `"}`).Inc()
}
