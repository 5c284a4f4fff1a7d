package chunks

import (
	"iter"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Replicas is the leader's map from chunks to their copies. It builds the Placement, which the other parts update.
type Replicas struct {
	*term
	servers  *Servers
	tokens   *Tokens
	locator  *locator
	plan     *placement.Placement // nil on a standby
	counting bool                 // plan does not have all chunks of the tree yet
	warm     bool                 // plan has all that chunkservers reported to this master as a standby

	awaitsCoding func(chunk.ID) bool // see placement.CodingView
	doubted      func(chunk.ID) bool // see Audits.undecided
	searching    func() bool         // see Adopter.Searching
	stalled      func() bool         // see Adopter.stalled
	classes      *ClassCensus
}

func newReplicas(t *term, servers *Servers, tokens *Tokens) *Replicas {
	r := &Replicas{term: t, servers: servers, tokens: tokens}
	r.classes = &ClassCensus{term: t, replicas: r}
	r.locator = &locator{term: t, servers: servers, replicas: r, mounts: mountSites{byConn: map[Conn]mountSite{}}}
	if cfg := t.cfg; t.leads {
		r.plan = placement.New(placement.Config{
			Seed:  uint64(cfg.Start.UnixNano()),
			Delay: int64(cfg.RepairDelay), EndangeredDelay: int64(min(time.Second, cfg.RepairDelay)),
			Settle: int64(cfg.BalanceSettle), Heal: true,
			Incoming: cfg.RepairPerServer, Outgoing: cfg.RepairPerServer, Size: placement.SizeFunc(r.size),
		}, stateView{t.host.State(), r})
	}
	return r
}

// size estimates the bytes of a chunk from the length of its file. Holes count.
func (r *Replicas) size(id chunk.ID) uint32 {
	if r.cfg.RepairChunkSize > 0 {
		return r.cfg.RepairChunkSize
	}
	c, _ := r.host.State().Chunk(id)
	if c.Part {
		return r.partSize(id)
	}
	if c.Shared { // the file that has its record may be the shortest
		return r.stripes().Extent(id)
	}
	length, start := r.attr(c.Ino).Size, uint64(c.Index)*chunk.Size
	return uint32(min(length-min(length, start), chunk.Size))
}

// stateView is the tree as a placement.StripeView. A Bare chunk is none of its chunks, and a reserved one is leased.
type stateView struct {
	st       *state.State
	replicas *Replicas
}

func (v stateView) Chunk(id chunk.ID) (placement.Want, bool) {
	c, ok := v.st.Chunk(id)
	return placement.Want{
		Version: c.Version, Min: c.Min, Goal: c.Goal, Rule: c.Rule, Leased: c.Lease != 0 || c.Reserved,
		Doubted: v.replicas.doubted(id), Part: c.Part, Reserved: c.Reserved,
	}, ok && !c.Bare
}

func (v stateView) Allocated(id chunk.ID) bool { return v.replicas.rollback.disposable(id) }

// start makes placement wait for the chunkservers of the changelog before it repairs anything.
func (r *Replicas) start() {
	var known []chunk.Server
	for _, s := range r.servers.expected() {
		known = append(known, s.ID)
	}
	r.plan.Start(r.nanos(), known)
}

// load enters all chunks of the tree. A chunk counts as missing from then on, unless a copy was reported before.
func (r *Replicas) load(counted func()) {
	r.counting = true
	r.scan(func(c state.ChunkInfo) { r.plan.Load(c.ID) }, func(err error) {
		if err == nil {
			r.counting = false
			counted()
		}
	})
}

// ScanStep is how many chunks of the tree one turn of the loop may visit: less than a millisecond.
const ScanStep = 4096

// scan visits all chunks, ScanStep in each turn of the loop, and then calls done; with an error if the term has ended.
// Chunks that come or go meanwhile may be visited or not. A small tree is done before scan returns.
func (r *Replicas) scan(visit func(state.ChunkInfo), done func(error)) {
	var at uint32
	var step func()
	step = func() {
		if r.ended {
			done(pipeline.ErrDeposed)
			return
		}
		at = r.host.State().ChunksFrom(at, ScanStep, visit)
		switch {
		case at == 0:
			done(nil)
		case !r.host.Post(step):
			done(status.Closed)
		}
	}
	step()
}

// warmStep is how many copies of a standby's lists one turn of the loop takes in.
const warmStep = 4096

// warmUp takes in the lists that were handed over to placement, some in each turn of the loop.
func (r *Replicas) warmUp() {
	switch {
	case r.ended:
	case r.plan.Warming(warmStep):
		r.host.Post(r.warmUp)
	default:
		r.warm = true
		r.host.Waits().Wake(wait.For(wait.ReportsLoaded))
	}
}

// whenWarm calls f when warmUp is done.
func (r *Replicas) whenWarm(f func()) {
	if r.warm {
		f()
		return
	}
	r.host.Waits().Until(wait.For(wait.ReportsLoaded), f)
}

// Valid lists the connected chunkservers with a copy from which a writer may go on.
func (r *Replicas) Valid(id chunk.ID) (list []chunk.Server) {
	for _, k := range r.plan.Copies(id) {
		if isValid(k) {
			list = append(list, k.Server)
		}
	}
	return list
}

func isValid(k placement.CopyInfo) bool { return k.State == placement.Valid && k.Up && !k.Deleting }

// current counts the valid copies, without those that miss the writes of an open lease.
func (r *Replicas) current(id chunk.ID) (n int) {
	anywhere := len(r.plan.LeaseSet(id)) == 0
	for _, k := range r.plan.Copies(id) {
		if isValid(k) && (anywhere || k.InLease) {
			n++
		}
	}
	return n
}

// damaged reports whether a connected chunkserver has a damaged copy of a chunk.
func (r *Replicas) damaged(id chunk.ID) bool {
	return slices.ContainsFunc(r.plan.Copies(id), func(k placement.CopyInfo) bool { return k.Up && k.State == placement.Damaged })
}

// Places yields the chunkservers of Valid, each with the identity of the copy's disk; 0: that is not known. Those of
// the parts of a coded chunk follow.
func (r *Replicas) Places(id chunk.ID) iter.Seq2[chunk.Server, uint64] {
	return func(yield func(chunk.Server, uint64) bool) {
		for _, id := range append([]chunk.ID{id}, r.partsOf(id)...) {
			for _, k := range r.plan.Copies(id) {
				if isValid(k) && !yield(k.Server, k.Disk) {
					return
				}
			}
		}
	}
}

// likely is Valid with the copies that a writer may have written under the lease of an earlier master: their version
// has not been verified since it was reported, or orders have raised it of which the changelog does not know.
func (r *Replicas) likely(id chunk.ID) (list []chunk.Server) {
	for _, k := range r.plan.Copies(id) {
		if k.State != placement.Stale && k.Up && !k.Deleting {
			list = append(list, k.Server)
		}
	}
	return list
}

// holders lists the connected chunkservers with a copy in any state.
func (r *Replicas) holders(id chunk.ID) (list []chunk.Server) {
	for _, k := range r.plan.Copies(id) {
		if k.Up {
			list = append(list, k.Server)
		}
	}
	return list
}

// onlyInvalid reports whether connected chunkservers have copies of a chunk, and none of them is current.
func (r *Replicas) onlyInvalid(id chunk.ID) bool { return r.current(id) == 0 && len(r.holders(id)) > 0 }

// lostForGood reports whether a chunk has no copy, and no chunkserver is away that could have one.
func (r *Replicas) lostForGood(id chunk.ID) bool {
	return !r.servers.Missing() && len(r.servers.sources(nil, r.plan.Usable(id))) == 0
}

// onlyAway reports whether no connected chunkserver has a usable copy of a leased chunk, and one that was absent for the
// whole lease may have the copy from before it.
func (r *Replicas) onlyAway(c *state.ChunkInfo) bool {
	return !c.Fresh && c.Min < c.Version && len(r.likely(c.ID)) == 0 && r.servers.Missing()
}

// Locate describes the existing chunks of a range to a mount that wants to read them. The caller has checked that none
// is Recovery.Undecided, and CheckLayout.
func (r *Replicas) Locate(mount Mount, ino inode.Ino, first, count uint32) []wire.ChunkLoc {
	var locs []wire.ChunkLoc
	r.host.State().FileChunks(ino, first, count, func(k state.ChunkSlot) bool {
		var where []wire.Replica
		if !k.Bare {
			where = r.servers.sources(mount.Conn, r.plan.Usable(k.ID))
		}
		loc := r.location(&mount, &k, where, false)
		nearestFirst(&loc)
		loc.Gone = r.gone(&loc)
		locs = append(locs, loc)
		return true
	})
	return locs
}

// location describes a chunk to a mount, with a token to read or to write it. A Bare chunk needs none.
func (r *Replicas) location(mount *Mount, k *state.ChunkSlot, where []wire.Replica, write bool) wire.ChunkLoc {
	disks, strict := r.disksFor(k, where, write)
	loc := wire.ChunkLoc{
		Index: k.Index, Chunk: k.ID, Version: k.Version, Min: k.Min, Valid: k.Valid, Fresh: k.Fresh,
		Replicas: where, Distances: r.locator.distances(mount.Conn, where), Disks: disks, Strict: strict,
	}
	if loc.Bare = k.Bare; !k.Bare {
		loc.Token = r.tokens.tokenFor(mount, &loc, write)
	}
	if k.Coded {
		loc.Stripe = r.stripeFor(mount, k)
	}
	return loc
}

// Known counts the copies of a chunk in any state, also those on chunkservers that are away.
func (r *Replicas) Known(id chunk.ID) int { return len(r.plan.Copies(id)) }

// Describe lists the copies of a chunk on connected chunkservers, for a tool. The result is not nil.
func (r *Replicas) Describe(id chunk.ID) []wire.CopyInfo {
	list := []wire.CopyInfo{}
	for _, k := range r.plan.Copies(id) {
		if !k.Up {
			continue
		}
		info := wire.CopyInfo{Server: k.Server.String(), State: "stale"}
		switch k.State {
		case placement.Valid:
			if info.State = "valid"; r.plan.Healing().Incomplete(id) {
				info.State = "damaged"
			}
		case placement.Damaged:
			info.State = "damaged"
		}
		if s := r.servers.byID[k.Server]; s != nil {
			v := s.view()
			info.Addr, info.Name = v.Addr, v.Name
		}
		list = append(list, info)
	}
	return list
}

// decodable reports whether enough parts of a stripe can be read.
func (r *Replicas) decodable(t *state.Stripe) bool {
	return len(slices.DeleteFunc(slices.Clone(t.List()), r.absent)) >= int(t.K)
}

// absent reports whether no chunkserver that is up has a current copy.
func (r *Replicas) absent(id chunk.ID) bool {
	return !slices.ContainsFunc(r.plan.Copies(id), func(k placement.CopyInfo) bool {
		return k.Up && k.State != placement.Stale
	})
}
