package chunks

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Adopter gives the files of a restored backup the chunks that the lost history has made of theirs. While chunks are
// missing, it searches the unknown ones by their origins, again whenever there is a new occasion.
//
// A chunk that has the very bytes of a missing one goes to all its files. One that was written since goes only to the
// file for which it was made, and of several the latest: those are adopted when the search has seen all. One that has
// only the first bytes goes to the files that count no others.
//
// It also goes the other way, for stripes that are lost: see old_copies.go.
type Adopter struct {
	*term
	servers  *Servers
	orders   *orders
	replicas *Replicas
	recovery *Recovery
	recoder  *recoder

	search   *search   // nil: none is under way
	searched occasion  // of the last one
	failures int       // of the searches on that occasion
	retry    time.Time // when it is repeated all the same; zero: it has not failed
	adopted  uint64

	missingAt uint64 // where adoptVersions goes on
}

// search is one walk through the unknown chunks.
type search struct {
	at      uint64
	present bool // see occasion
	walked  bool
	lostAt  uint64 // as at and walked, for the lost stripes
	lostEnd bool
	failed  bool
	ready   []*successor
	written map[position]*successor
	running int // adoptions and questions

	revoking map[*successor]bool // adoptions that need the capabilities on their files back
	advanced time.Time           // when one of them last began, or anything was done
}

const (
	searchStep  = 16384 // places of the table in one round of questions
	searchBatch = 512   // chunks in one question
	perServer   = 16    // adoptions under way for each chunkserver

	searchRetry     = 10 * time.Second // doubles with each failure, up to retryMost
	awaitedFailures = 3
	stalledAfter    = 2 * time.Second
)

func newAdopter(r *recoder, recovery *Recovery) *Adopter {
	a := &Adopter{
		term: r.term, servers: r.orders.servers, orders: r.orders, replicas: r.replicas, recovery: recovery, recoder: r,
	}
	r.replicas.searching, r.replicas.stalled = a.Searching, a.stalled
	return a
}

// Searching reports whether a chunk that is missing is likely yet to be found among the unknown ones. Searches that
// fail are repeated, but after some of them nothing waits for that any more.
func (a *Adopter) Searching() bool {
	if !a.worthwhile() {
		return a.search != nil
	}
	return a.searched != a.occasion() || a.failures < awaitedFailures && (a.search != nil || !a.retry.IsZero())
}

// stalled reports whether the search stands still while it waits for mounts. A read keeps its capability as long as it
// waits for the search, so readers must then give up.
func (a *Adopter) stalled() bool {
	s := a.search
	return s != nil && len(s.revoking) > 0 && a.host.Now().Sub(s.advanced) > stalledAfter
}

// occasion is what a search depends on: another may find more when that has changed.
type occasion struct {
	reports uint64 // that chunkservers have completed, plus 1
	present bool   // no chunkserver is away
	disks   int    // that are away
	leases  uint64 // see oldLeases.occasions
}

func (a *Adopter) occasion() occasion {
	return occasion{a.servers.reports + 1, !a.servers.Missing(), a.recovery.disks.Away(), a.recovery.old.occasions}
}

func (a *Adopter) worthwhile() bool { return a.wantsSuccessors() || a.wantsOldCopies() }

func (a *Adopter) wantsSuccessors() bool {
	if !state.TermsOf(a.host.State()).KeepsUnknown() || !a.host.MastersHave(wire.Origins) {
		return false
	}
	plan := a.replicas.plan
	counts := plan.Stats()
	return counts.Riddles > 0 && counts.Missing+plan.Stripes().Stats().Lost > 0
}

// censusDone reports whether placement knows the copies of all connected chunkservers.
func (a *Adopter) censusDone() bool {
	reporting := func(s *server) bool { return s.connected() && !s.reported }
	return !a.replicas.counting && a.replicas.warm && a.servers.count(reporting) == 0
}

// tick begins a search when what seems missing is. In the grace time a mount may yet come back to its leases.
func (a *Adopter) tick() {
	a.adoptVersions()
	a.keepOldCopies()
	if a.search != nil || !a.worthwhile() || !a.censusDone() || a.host.InGrace() {
		return
	}
	if now := a.occasion(); now != a.searched {
		a.searched, a.failures = now, 0
	} else if a.retry.IsZero() || a.host.Now().Before(a.retry) {
		return
	}
	a.search = &search{written: map[position]*successor{}, revoking: map[*successor]bool{}, present: a.searched.present}
	a.retry = time.Time{}
	a.search.walked, a.search.lostEnd = !a.wantsSuccessors(), !a.wantsOldCopies()
	if old := &a.recovery.old; a.search.walked {
		old.replaced = nil
	} else if old.replaced == nil {
		old.replaced = map[chunk.ID]bool{}
	}
	a.step()
}

// adoptVersions has some of the chunks recovered that the lost history has written in place; see Recovery.adoptable.
func (a *Adopter) adoptVersions() {
	plan := a.replicas.plan
	if !state.TermsOf(a.host.State()).KeepsUnknown() || a.host.InGrace() || a.servers.Missing() || plan.Stats().Missing == 0 {
		return
	}
	a.missingAt = plan.MissingFrom(a.missingAt, missingStep, func(id chunk.ID) bool {
		if c, ok := a.host.State().Chunk(id); ok && a.recovery.mayAdopt(&c.ChunkSlot) {
			a.recovery.Start(id)
		}
		return a.recovery.Len() < perServer*a.servers.Len()
	})
}

// step starts adoptions, or when there are none left goes on with the walk.
func (a *Adopter) step() {
	s := a.search
	for len(s.ready) > 0 && s.running < perServer*a.servers.Len() {
		k := s.ready[0]
		s.ready, s.running = s.ready[1:], s.running+1
		a.host.Later(func() { a.adopt(k) })
	}
	switch {
	case s.running > 0:
	case !s.walked:
		a.ask()
	case !s.lostEnd:
		a.askForOldCopies()
	case len(s.written) > 0:
		s.ready = slices.SortedFunc(maps.Values(s.written), func(x, y *successor) int { return cmp.Compare(x.id, y.id) })
		clear(s.written)
		a.step()
	default:
		if a.search = nil; s.failed {
			a.retry, a.failures = a.host.Now().Add(min(searchRetry<<min(a.failures, 12), retryMost)), a.failures+1
		}
		a.log.Info("the search among the unknown chunks has ended", "adopted so far", a.adopted)
		a.recovery.Retry()
	}
}

// done follows an adoption, or a round of questions.
func (a *Adopter) done(err error) {
	a.search.failed = a.search.failed || err != nil
	a.search.running--
	a.search.advanced = a.host.Now()
	a.step()
}

// round begins a round of questions. When all are answered it calls end, and the search goes on.
func (a *Adopter) round(failed *error, end func()) *wait.Group {
	a.search.running = 1
	return a.host.Waits().Group(func() {
		end()
		a.host.Post(func() {
			if !a.ended {
				a.done(*failed)
			}
		})
	})
}

// ask asks for the origins of the next unknown chunks.
func (a *Adopter) ask() {
	s, byServer := a.search, map[chunk.Server][]chunk.ID{}
	s.at = a.replicas.plan.Unknown().From(s.at, searchStep, func(id chunk.ID) {
		for _, server := range a.replicas.holders(id) {
			byServer[server] = append(byServer[server], id)
		}
	})
	s.walked = s.at == 0
	var failed error
	found := map[chunk.ID]*successor{}
	group := a.round(&failed, func() {
		for _, id := range slices.Sorted(maps.Keys(found)) {
			a.noteLeased(found[id])
			a.consider(found[id])
		}
	})
	sent := group.Add()
	for _, server := range slices.Sorted(maps.Keys(byServer)) {
		if !a.recoder.origins.known(server) {
			continue
		}
		for ids := range slices.Chunk(byServer[server], searchBatch) {
			reply, answered := new(wire.OriginsReply), group.Add()
			a.orders.send(server, a.cfg.OrderLimit, &wire.AskOrigins{Epoch: a.host.Epoch(), Chunks: ids}, reply, func(err error) {
				defer answered()
				if failed = cmp.Or(failed, err); err == nil {
					collect(found, server, reply)
				}
			})
		}
	}
	sent()
}

// collect takes in an answer. Of the copies of a chunk only those count that have taken most writes.
func collect(found map[chunk.ID]*successor, server chunk.Server, reply *wire.OriginsReply) {
	for _, k := range reply.Copies {
		origin, err := wire.DecodeOrigin(k.Origin)
		if err != nil {
			continue
		}
		next := &successor{Origin: origin, id: k.Chunk, version: k.Version, writes: k.Writes}
		if origin.K != 0 && len(origin.Parts) > 0 {
			next.id = origin.Parts[0]
		}
		switch have := found[next.id]; {
		case have == nil || origin.K == 0 && next.compare(have) > 0:
			found[next.id], next.servers = next, []chunk.Server{server}
		case origin.K == 0 && next.compare(have) == 0:
			have.servers = append(have.servers, server)
		}
	}
}

// consider keeps a successor for which a file has use, and reports whether one has.
func (a *Adopter) consider(k *successor) bool {
	s, at := a.search, position{k.Ino, k.Index}
	_, has, ok := a.predecessor(k)
	switch k.queued = has; {
	case !ok || a.sources(k) == nil:
		return false
	case has != matchNone:
		s.ready = append(s.ready, k)
	case s.written[at] == nil || s.written[at].Time < k.Time:
		s.written[at] = k
	}
	return true
}
