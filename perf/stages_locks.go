package perf

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/perf/locks"
)

// knownLock is a lock, or all of one kind.
type knownLock struct {
	name   string
	oneFor string // empty: the daemon
	pkg    string
	takers string // the functions of pkg that take it; a type stands for all its methods, and none for all of pkg
}

// knownLocks has the locks that reads and writes take. The first one that has a function counts.
var knownLocks = []knownLock{
	{"node.mu", perFile, "client", "(*node) (*File) (*Reading) (*fileData) (*order) (*cond) readFile nodeOwner KnownAttr " +
		"MustDropPages ExpectsStream (*Client).begin (*Client).GetAttr (*Client).SetAttr (*Client).syncChunks"},
	{"budget.mu", perMount, "client", "(*budget) (*fileMemory)"},
	{"table.mu", perMount, "client", "(*table)"},
	{"Client.runMu", perMount, "client", "(*Client).spawn"},
	{"Stream.mu of an open file", perFile, "client/reader", "(*Reader).Plan (*Reader).PlanBy (*Stream)"},
	{"cache.mu", perMount, "client/reader", "(*cache)"},
	{"remoteShard.mu", perShard, "client/reader", "(*remotes) (*remoteShard)"},
	{"scheduler.mu", perMount, "client/reader", "(*scheduler)"},
	{"starts.mu", perMount, "client/reader", "(*starts)"},
	{"servers.Set.mu", perMount, "client/servers", "(*Set)"},
	{"dialing", perConnection, "client/servers", "(*Server).dial"},
	{"handles.mu", perMount, "fuse", "(*handles)"},
	{"placement.mu", perFile, "fuse", "(*placement)"},
	{"cache.Inode.mu", perFile, "fuse/internal/cache", "(*Inode) (*PageIO) (*Invalidator).EndChange"},
	{"Replies.mu", perShard, "fuse/internal/cache", "(*Replies)"},
	{"Places.mu", perLoop, "fuse/internal/state", "(*Places)"},
	{"callShard.mu", perShard, "fuse/internal/transport", "(*Calls)"},
	{"writeOrder.mu", perMount, "fuse/internal/transport", "(*writeOrder)"},
	{"leader.inHand", perLoop, "fuse/internal/transport", "(*loop).hold (*leader).awaitBatch"},
	{"leader.mu", perLoop, "fuse/internal/transport", "(*leader)"},
	{"arrivals.mu", perLoop, "fuse/internal/transport", "(*arrivals)"},

	{"outbox.mu", perConnection, "link", "(*outbox) (*Conn).send (*Conn).queue (*Conn).flush (*Conn).writeQueued"},
	{"calls.mu", perConnection, "link", "(*calls)"},
	{"freeList.mu", "", "buffer", "(*freeList)"},
	{"histograms", "", "github.com/VictoriaMetrics/metrics", "(*Histogram)"},

	{"backlog.mu", perChunkserver, "chunkd", "(*backlog)"},
	{"the fence", perShard, "chunkd", "(*shard)"},
	{"small reads", perDisk, "chunkd", "(*disk).addRead (*disk).readBatch"},
	{"lane.mu", perDisk, "chunkd", "(*lane)"},
	{"blockcache", perShard, "internal/chunkd/blockcache", "(*shard) (*Cache).Memory (*Cache).resize"},
	{"Store.superMu", perDisk, "segment", "(*Store).changeSuper"},
	{"work.mu", perDisk, "segment", "(*work) (*Store).Work"},
	{"Store.mu", perDisk, "segment", "(*Store) (*carrier) (*checkpointer) (*cleaner) (*defragmenter) (*merger) Ledger Ticket readAs"},
	{"Plug.mu", perRequest, "engine", "(*Plug)"},
	{"Pool.mu", perDisk, "engine/host", "(*Pool)"},
	{"Disk.plugged", perDisk, "engine/uring", "(*Disk).runPlugged"},

	{"this measurement", perRequest, "net/http", ""},
	{"this measurement", perRequest, "runtime/pprof", ""},
}

// takenBy reports whether l is the lock of a function, or of the function around a closure.
func (l knownLock) takenBy(function string) bool {
	name, ok := strings.CutPrefix(function, l.pkg+".")
	return ok && (l.takers == "" || slices.ContainsFunc(strings.Fields(l.takers), func(t string) bool {
		return name == t || strings.HasPrefix(name, t+".") || strings.HasPrefix(name, t+"-range")
	}))
}

// LockSite is a call site that takes a lock.
type LockSite struct {
	locks.Site
	Stage string  `json:"stage"`
	Taken float64 `json:"taken"` // for each call of the row
}

// takeLocks returns what a daemon's call sites have done since the last time; nil unless it is the measuring binary.
func takeLocks(ctx context.Context, addr string) (sites []locks.Site, err error) {
	err = fetch(ctx, "http://"+addr+locks.Path, func(r io.Reader) error { return json.NewDecoder(r).Decode(&sites) })
	if errors.Is(err, errNoPage) {
		return nil, nil
	}
	return sites, err
}

// lockOf returns the lock that a site takes. One that is not known is named by the site, and counts for the whole daemon.
func lockOf(daemon int, s locks.Site) (name, oneFor string) {
	i := slices.IndexFunc(knownLocks, func(l knownLock) bool { return l.takenBy(s.Function) })
	whole := daemonNames[daemon]
	if i < 0 {
		return whole + ": unknown lock at " + s.Function + ", " + s.Line, whole
	}
	return whole + ": " + knownLocks[i].name, cmp.Or(knownLocks[i].oneFor, whole)
}

// addLocks adds a stage for each lock of a daemon, the most costly first.
func (r *Row) addLocks(daemon int, sites []locks.Site) {
	calls := r.work
	if r.Unit == "MB/s" {
		calls /= streamBlock / 1e6
	}
	sums, held := map[string]Stage{}, map[string]float64{}
	slices.SortFunc(sites, func(a, b locks.Site) int { return cmp.Compare(b.Count, a.Count) })
	for _, s := range sites {
		s.Function = strings.TrimPrefix(s.Function, module)
		name, oneFor := lockOf(daemon, s)
		taken := float64(s.Count) / calls
		r.Locks = append(r.Locks, LockSite{s, name, taken})
		sums[name] = Stage{OneFor: oneFor, Samples: sums[name].Samples + int(s.Timed), Taken: sums[name].Taken + taken}
		held[name] += s.Hold * float64(s.Count)
		if oneFor == perMount {
			r.MountLocks += taken
		}
	}
	first := len(r.Stages)
	for name, sum := range sums {
		s := r.stage(name, sum.OneFor, sum.Samples, time.Duration(held[name]))
		s.Taken = sum.Taken
		r.Stages = append(r.Stages, s)
	}
	slices.SortFunc(r.Stages[first:], func(a, b Stage) int {
		return cmp.Or(cmp.Compare(b.Cost, a.Cost), cmp.Compare(a.Name, b.Name))
	})
}
