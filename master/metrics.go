package master

import (
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// kindNames name the requests in metrics.
var kindNames = map[wire.Kind]string{
	wire.KindSessionOpen: "session_open", wire.KindSessionClose: "session_close", wire.KindPing: "ping",
	wire.KindLookup: "lookup", wire.KindGetAttr: "getattr", wire.KindSetAttr: "setattr", wire.KindMake: "make",
	wire.KindRemove: "remove", wire.KindRename: "rename", wire.KindLink: "link", wire.KindReadlink: "readlink",
	wire.KindReadDir: "readdir", wire.KindGetXattr: "getxattr", wire.KindSetXattr: "setxattr",
	wire.KindRemoveXattr: "removexattr", wire.KindListXattr: "listxattr", wire.KindAcquire: "acquire",
	wire.KindRelease: "release", wire.KindLease: "lease", wire.KindLeaseFail: "lease_fail", wire.KindCommit: "commit",
	wire.KindNewParts: "new_parts", wire.KindSealStripe: "seal_stripe", wire.KindHide: "hide",
	wire.KindLayout: "layout", wire.KindLock: "lock", wire.KindLockCancel: "lock_cancel", wire.KindStatFS: "statfs",
	wire.KindAdmin: "admin", wire.KindRegister: "register", wire.KindReport: "report", wire.KindBeat: "beat",
	wire.KindLocateChunks: "locate_chunks", wire.KindTrouble: "trouble", wire.KindWho: "who",
	wire.KindBorrow: "borrow", wire.KindStatDir: "statdir", wire.KindActivity: "activity", wire.KindDiskLoad: "diskload",
	wire.KindCharge: "charge", wire.KindFaults: "faults", wire.KindAddresses: "addresses",
	wire.KindFirstChunks: "first_chunks", wire.KindRevalidate: "revalidate",
	wire.KindMakeRoom: "make_room", wire.KindNextChunk: "next_chunk", wire.KindListDelta: "list_delta",
	wire.KindReceive: "receive", wire.KindReadTail: "read_tail", wire.KindHold: "hold",
	wire.KindAcquireChunk: "acquire_chunk",
}

// meters are the master's metrics. Counters and histograms may be used from any
// goroutine; the gauges read what the loop publishes once a second.
type meters struct {
	set              *metrics.Set
	seconds          map[wire.Kind]*metrics.Histogram
	recalls          *metrics.Counter
	expelled         *metrics.Counter
	batches          *metrics.Counter
	changes          *metrics.Counter
	batchEntries     *metrics.Histogram
	leaseFails       *metrics.Counter
	reconciledChunks *metrics.Counter
	clones           *metrics.Counter
	imageSeconds     *metrics.Histogram
	withheld         *metrics.Counter   // times that replies had to wait for the lease
	takeovers        *metrics.Counter   // times that this master began to lead
	takeoverSeconds  *metrics.Histogram // from asking for votes to serving
	trashGivenUp     *metrics.Counter   // names
	drains           drainGauges
	hosts            hostGauges
	mirrors, limits  gaugeSet
	feeds            gaugeSet
	figures          atomic.Pointer[figures]
	moves            atomic.Pointer[moveFigures]
	stripes          atomic.Pointer[stripeFigures]
	snaps            atomic.Pointer[wire.SnapStatus]

	failover *wire.FailoverStatus // how this master last came to lead; nil: alone, or never. For the loop only
}

// figures are what the gauges show.
type figures struct {
	busy                            float64
	inodes, orphans, chunks, leases float64
	aliases                         float64
	index, imageIndex               float64
	trashInodes, trashBytes         float64
	trashMemory, clockStep          float64
	memoryDemand, memoryLimit       float64
	leaderFigures
}

// leaderFigures are what only the leader knows. They are no numbers in the other masters, so that
// none of these exports zeros, which would look like a cluster without chunkservers.
type leaderFigures struct {
	sessions, rights, locks, lockWaiters           float64
	servers, under, missing, over                  float64
	graceWaiting, disksAway, oneHost               float64
	misplacedHost, misplacedApart, misplacedLabels float64
	credentialsExpiring                            float64
	quotas, quotasFull                             float64
	classesUnmet, classesFull, balancePaused       float64
	behind                                         float64
}

func notLeaderFigures() leaderFigures {
	n := math.NaN()
	return leaderFigures{n, n, n, n, n, n, n, n, n, n, n, n, n, n, n, n, n, n, n, n, n}
}

func newMeters(set *metrics.Set) *meters {
	m := &meters{
		set:     set,
		hosts:   hostGauges{set: set},
		mirrors: gaugeSet{set: set}, limits: gaugeSet{set: set}, feeds: gaugeSet{set: set},
		seconds:          map[wire.Kind]*metrics.Histogram{},
		recalls:          set.GetOrCreateCounter("varve_master_recalled_items_total"),
		expelled:         set.GetOrCreateCounter("varve_master_expelled_sessions_total"),
		batches:          set.GetOrCreateCounter("varve_master_log_batches_total"),
		changes:          set.GetOrCreateCounter("varve_master_changes_total"),
		batchEntries:     set.GetOrCreateHistogram("varve_master_batch_entries"),
		leaseFails:       set.GetOrCreateCounter("varve_master_failed_leases_total"),
		reconciledChunks: set.GetOrCreateCounter("varve_master_reconciled_chunks_total"),
		clones:           set.GetOrCreateCounter("varve_master_cloned_chunks_total"),
		withheld:         set.GetOrCreateCounter("varve_master_withheld_replies_total"),
		takeovers:        set.GetOrCreateCounter("varve_master_takeovers_total"),
		takeoverSeconds:  set.GetOrCreateHistogram("varve_master_takeover_seconds"),
		imageSeconds:     set.GetOrCreateHistogram("varve_master_image_seconds"),
		trashGivenUp:     set.GetOrCreateCounter("varve_master_trash_given_up_total"),
	}
	m.drains.register(set)
	for kind, name := range kindNames {
		m.seconds[kind] = set.GetOrCreateHistogram(fmt.Sprintf("varve_master_op_seconds{op=%q}", name))
	}
	m.figures.Store(&figures{leaderFigures: notLeaderFigures()})
	registerMoveGauges(set, &m.moves)
	registerStripeGauges(set, &m.stripes)
	registerSnapGauges(set, &m.snaps)
	gauge := func(name string, read func(*figures) float64) {
		set.GetOrCreateGauge("varve_master_"+name, func() float64 { return read(m.figures.Load()) })
	}
	gauge("loop_busy_ratio", func(f *figures) float64 { return f.busy })
	gauge("inodes", func(f *figures) float64 { return f.inodes })
	gauge("orphans", func(f *figures) float64 { return f.orphans })
	gauge("trash_inodes", func(f *figures) float64 { return f.trashInodes })
	gauge("trash_bytes", func(f *figures) float64 { return f.trashBytes })
	gauge("trash_memory_bytes", func(f *figures) float64 { return f.trashMemory })
	gauge("memory_needed_bytes", func(f *figures) float64 { return f.memoryDemand })
	gauge("memory_limit_bytes", func(f *figures) float64 { return f.memoryLimit })
	gauge("clock_step_seconds", func(f *figures) float64 { return f.clockStep })
	gauge("chunks", func(f *figures) float64 { return f.chunks })
	gauge("chunks_leased", func(f *figures) float64 { return f.leases })
	gauge("chunks_saved", func(f *figures) float64 { return f.aliases })
	gauge("chunks_under_goal", func(f *figures) float64 { return f.under })
	gauge("chunks_over_goal", func(f *figures) float64 { return f.over })
	gauge("chunks_missing", func(f *figures) float64 { return f.missing })
	gauge("behind", func(f *figures) float64 { return f.behind })
	gauge("chunks_on_one_host", func(f *figures) float64 { return f.oneHost })
	gauge(`chunks_misplaced{cause="host"}`, func(f *figures) float64 { return f.misplacedHost })
	gauge(`chunks_misplaced{cause="apart"}`, func(f *figures) float64 { return f.misplacedApart })
	gauge(`chunks_misplaced{cause="labels"}`, func(f *figures) float64 { return f.misplacedLabels })
	gauge("classes_unmet", func(f *figures) float64 { return f.classesUnmet })
	gauge("classes_full", func(f *figures) float64 { return f.classesFull })
	gauge("balance_paused", func(f *figures) float64 { return f.balancePaused })
	gauge("sessions", func(f *figures) float64 { return f.sessions })
	gauge("credentials_expiring", func(f *figures) float64 { return f.credentialsExpiring })
	gauge("rights", func(f *figures) float64 { return f.rights })
	gauge("locks", func(f *figures) float64 { return f.locks })
	gauge("lock_waiters", func(f *figures) float64 { return f.lockWaiters })
	gauge("grace_waiting_requests", func(f *figures) float64 { return f.graceWaiting })
	gauge("quotas", func(f *figures) float64 { return f.quotas })
	gauge("quotas_exceeded", func(f *figures) float64 { return f.quotasFull })
	gauge("chunkservers", func(f *figures) float64 { return f.servers })
	gauge("disks_away", func(f *figures) float64 { return f.disksAway })
	gauge("applied_index", func(f *figures) float64 { return f.index })
	gauge("image_index", func(f *figures) float64 { return f.imageIndex })
	return m
}

// started notes how long a part of the start took: image, changelog or chunks.
func (m *meters) started(phase string, took time.Duration) {
	m.set.GetOrCreateGauge(fmt.Sprintf("varve_master_start_seconds{phase=%q}", phase), nil).Set(took.Seconds())
}

// served counts a request that was answered, and how long it took.
func (m *meters) served(kind wire.Kind, start time.Time) {
	if h := m.seconds[kind]; h != nil {
		h.UpdateDuration(start)
	}
}

// refused counts a request that was answered with an error.
func (m *meters) refused(kind wire.Kind, code status.Code, start time.Time) {
	m.served(kind, start)
	m.set.GetOrCreateCounter(fmt.Sprintf("varve_master_op_errors_total{op=%q,code=%q}", kindNames[kind], code.String())).Inc()
}

func oneIf(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
