package placement

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
)

// A round goes through the table of all chunks, a part in each call, and moves a copy from a server that is above the
// mean use of its pool to one that is below. No server passes the mean, so none gives away what it has been given. A
// chunk whose servers are busy is passed over: any other will do.
//
// Failure domains can make the mean unreachable: the only server of a host may need a copy of every chunk. So a round
// that has found nothing in the whole table goes through it once more, for any two servers that differ enough.

// What a round may do between two calls of Next, counted in slots that it passes: about 2 ms.
const (
	tickBudget = 100_000
	lookCost   = 20 // of a chunk that is looked up in the View, and of a target that is tried for it
	triesMost  = 8  // targets that are tried for one copy
)

const (
	copyExtra = 128  // bytes that a store counts for a copy beside its data, about
	useMost   = 0.93 // above which a server gets no move: near 95 % a store refuses copies
)

// cursor is the place of the search in the table.
type cursor struct {
	at       uint32
	barren   uint32 // slots since the last chunk that was moved, or could have been
	pairwise bool   // the mean does not count
}

// pool is the servers that are alternatives for a copy, by their labels.
type pool struct {
	servers []*server // the emptiest first, when the pool was made
	targets []*server // those of them that were below the mean, and still are as far as is known
	next    int       // targets take turns
	mean    float64
	uneven  bool // its servers differ enough to be rebalanced
}

// poolKey names a pool by a rule, as slots number it, and the terms that a copy serves; none: any server will do.
type poolKey struct {
	rule  uint16
	terms class.Terms
}

// route names the batch that a small chunk can join.
type route struct {
	pool *pool
	from int
}

// balanceRound is one round of rebalancing.
type balanceRound struct {
	p      *Placement
	begun  int64
	spread float64   // by which the servers of a pool must differ
	space  []float64 // by server; 0: it takes no part
	used   []float64 // likewise: bytes, when all moves of the round have ended
	least  float64   // use of the emptiest server at the beginning
	pools  map[poolKey]*pool
	layout uint64           // Layout.changes, when the pools were made
	open   map[route]*batch // those of this call that have room
	rests  []chunk.ID       // a member of each family of which only a part has been ordered

	budget    int
	moved     int  // chunks
	exhausted bool // nothing more can be moved
}

func newBalanceRound(p *Placement, now int64, space []uint64, spread float64) *balanceRound {
	r := &balanceRound{
		p: p, begun: now, spread: spread, space: make([]float64, len(space)), used: make([]float64, len(space)),
		least: 1, pools: map[poolKey]*pool{}, open: map[route]*batch{}, budget: tickBudget,
	}
	for i, bytes := range space {
		if bytes > 0 {
			r.space[i], r.used[i] = float64(bytes), staying(p.servers[i])
			r.least = min(r.least, r.used[i]/r.space[i])
		}
	}
	return r
}

// staying estimates the bytes of a server without the copies that it has yet to delete.
func staying(srv *server) float64 {
	going := float64(len(srv.doomed)+srv.dooming) / float64(srv.copies[srv.seat&1]+1)
	return float64(srv.info.Used) * max(0, 1-going)
}

// member reports whether a server takes part.
func (r *balanceRound) member(i int) bool { return i < len(r.space) && r.space[i] > 0 }

// sourceUse is the use of a server without so many bytes, targetUse with them. Where its reports are ahead of the
// round's account, because mounts have removed or written, they count.
func (r *balanceRound) sourceUse(i int, bytes float64) float64 {
	return (min(r.used[i], float64(r.p.servers[i].info.Used)) - bytes) / r.space[i]
}

func (r *balanceRound) targetUse(i int, bytes float64) float64 {
	return (max(r.used[i], float64(r.p.servers[i].info.Used)) + bytes) / r.space[i]
}

// account notes that a copy goes from one server to another.
func (r *balanceRound) account(from, to int, size uint32) {
	r.used[from] -= float64(size) + copyExtra
	r.used[to] += float64(size) + copyExtra
}

// newPool collects the servers for which fits holds.
func (r *balanceRound) newPool(fits func(*server) bool) *pool {
	pl := &pool{}
	var used, space float64
	for i, srv := range r.p.servers {
		if r.member(i) && fits(srv) {
			pl.servers, used, space = append(pl.servers, srv), used+r.used[i], space+r.space[i]
		}
	}
	if len(pl.servers) < 2 {
		return pl
	}
	use := func(srv *server) float64 { return r.used[srv.index()] / r.space[srv.index()] }
	slices.SortStableFunc(pl.servers, func(a, b *server) int { return cmp.Compare(use(a), use(b)) })
	pl.mean, pl.uneven = used/space, use(pl.servers[len(pl.servers)-1])-use(pl.servers[0]) > r.spread
	pl.targets = slices.DeleteFunc(slices.Clone(pl.servers), func(srv *server) bool { return use(srv) >= pl.mean })
	return pl
}

// poolOf returns the pool for a copy of a chunk.
func (r *balanceRound) poolOf(s *slot, c copyRef) *pool {
	l := r.p.layout
	if r.layout != l.changes {
		clear(r.pools)
		r.layout = l.changes
	}
	var key poolKey
	if pol := l.policyIn(s); pol.rule.Labelled() {
		key = poolKey{s.rule, pol.siteOf(c).terms}
	}
	pl := r.pools[key]
	if pl == nil {
		pl = r.newPool(func(srv *server) bool { return key.terms == 0 || l.terms(s, srv)&key.terms != 0 })
		r.pools[key] = pl
		r.budget -= lookCost * len(r.space)
	}
	return pl
}

// left sums up what the servers have above the means of the pools that the round has come upon.
func (r *balanceRound) left() (left Imbalance) {
	surplus := make([]float64, len(r.space))
	for _, pl := range r.pools {
		for _, srv := range pl.servers {
			if i := srv.index(); pl.uneven {
				surplus[i] = max(surplus[i], (r.sourceUse(i, 0)-pl.mean)*r.space[i])
			}
		}
	}
	for i, bytes := range surplus {
		if srv := r.p.servers[i]; bytes >= 1 && srv.info.Used > 0 {
			left.Bytes += uint64(bytes)
			left.Chunks += uint64(bytes/float64(srv.info.Used)*float64(srv.copies[srv.seat&1])) + 1
		}
	}
	return left
}

// plan goes on through the table until the servers have no capacity left, or the budget is spent.
func (r *balanceRound) plan(c *cursor, out *[]Order) {
	defer clear(r.open)
	r.follow(out)
	slots, refused := r.p.table.used, 0
	for n := uint32(0); n < slots && r.budget > 0 && !r.exhausted && refused < r.refusals(); n++ {
		r.budget--
		c.at, c.barren = (c.at+1)%slots, c.barren+1
		before := r.moved
		if r.consider(c.at, c.pairwise, out) == busy {
			refused++
			c.barren = 0
		}
		switch {
		case r.moved > before:
			c.barren = 0
		case c.barren >= slots:
			r.exhausted = r.moved > 0 || c.pairwise
			c.barren, c.pairwise = 0, !r.exhausted
		}
	}
	r.exhausted = r.exhausted || slots == 0
}

// follow moves the rest of the families whose first part has arrived. Else the round would begin many and finish none.
func (r *balanceRound) follow(out *[]Order) {
	rests := r.rests
	r.rests = nil
	for _, id := range rests {
		if ref, ok := r.p.table.find(id); ok && (r.p.flow.families.underWay(id) || r.consider(ref, false, out) == busy) {
			r.rests = append(r.rests, id)
		}
	}
}

// refusals is after how many chunks for which no server has capacity a call ends.
func (r *balanceRound) refusals() int {
	if len(r.open) > 0 {
		return refusalLimit
	}
	return triesMost
}

// sources appends the servers that may give up their copy of a chunk, the fullest first. A chunk is moved only while it
// has exactly its copies, and nothing else is to be done about it.
func (r *balanceRound) sources(s *slot, list []int) []int {
	if !s.live() || s.place != placeNone || s.flags&(slotLeased|slotBusy|slotOrphan) != 0 || s.valid() != s.goal() {
		return nil
	}
	for k := range int(s.n) {
		c := *r.p.table.copyAt(s, k)
		if c.has(refGoing) {
			return nil
		}
		if i := c.server(); r.member(i) && r.sourceUse(i, 0) > r.least+leastSpread && r.p.counts(s, c) {
			list = append(list, i)
		}
	}
	slices.SortFunc(list, func(a, b int) int { return cmp.Compare(r.sourceUse(b, 0), r.sourceUse(a, 0)) })
	return list
}

// candidate is a copy that might be moved.
type candidate struct {
	route
	ref      uint32
	slot     *slot
	copy     copyRef
	disks    []uint64 // of the target that was tried last
	want     *Want
	party    party
	homes    []*server // of the pool, that have others of the family and would do
	size     uint32    // of the party
	pairwise bool
}

// consider moves a copy of the chunk in a slot, if that evens out two servers.
func (r *balanceRound) consider(ref uint32, pairwise bool, out *[]Order) (v verdict) {
	var room [maxCopies]int
	p := r.p
	s := p.table.at(ref)
	sources := r.sources(s, room[:0])
	if len(sources) == 0 {
		return settled
	}
	r.budget -= lookCost
	id := p.table.id(ref)
	w, ok := p.view.Chunk(id)
	if !ok || w.Leased || p.retries[id].until > p.flow.now {
		return settled
	}
	if !w.Part && p.layout.setRule(s, w.Rule) || s.goal() != w.Goal { // the sweep of Reclassify has not come by yet
		p.Changed(id)
		return busy
	}
	m := candidate{ref: ref, slot: s, want: &w, pairwise: pairwise}
	for _, m.from = range sources {
		m.copy = *p.table.copyAt(s, p.seatOf(s, m.from))
		if m.pool = r.poolOf(s, m.copy); !m.pool.uneven {
			continue
		}
		// What a chunk shares with one that stays would not leave the source, and take its space twice.
		m.party = p.flow.families.alike(ref, &w, m.from)
		if m.size = uint32(m.party.bytes); m.party.family != nil {
			r.budget -= lookCost * len(m.party.family.members)
		}
		if !m.party.whole || !pairwise && r.sourceUse(m.from, float64(m.size)/2) <= m.pool.mean {
			continue
		}
		m.homes = slices.DeleteFunc(p.flow.families.homes(id, s), func(to *server) bool {
			return !slices.Contains(m.pool.servers, to) || !r.evens(&m, to)
		})
		b := r.open[m.route]
		if b != nil && len(m.homes) == 0 && m.size <= smallChunk && r.evens(&m, p.servers[b.target]) && slices.Equal(m.disks, b.disks) {
			r.move(&m, b, out)
			return settled
		}
		to, why := r.target(&m)
		if to != nil {
			r.move(&m, p.flow.newBatch(s, to, m.disks, []int{m.from}), out)
			return settled
		}
		v = max(v, why)
	}
	return v
}

// target chooses the server to which a copy is moved. nil with busy: there is one, but it has to wait, or the source.
func (r *balanceRound) target(m *candidate) (_ *server, why verdict) {
	p, pl := r.p, m.pool
	list := pl.targets
	if len(m.homes) > 0 {
		list = m.homes[:1]
	} else if m.pairwise {
		list = pl.servers
	}
	for range min(len(list), triesMost) {
		pl.next = (pl.next + 1) % len(list)
		to := list[pl.next]
		switch {
		case !m.pairwise && r.targetUse(to.index(), 0) >= pl.mean:
			pl.targets = slices.Delete(pl.targets, pl.next, pl.next+1)
			list, pl.next = pl.targets, pl.next+len(list)-2 // the one that has taken its place is next
		case !r.evens(m, to):
		case !p.flow.canSend(m.slot, m.from):
			return nil, busy
		case to.rest <= p.flow.now && !refusing(to.loc.groups, p.flow.now) && p.canTake(to):
			return to, settled
		default:
			why = busy
		}
	}
	return nil, why
}

// evens reports whether a move to a server brings both nearer to each other and to the mean, and harms nothing.
func (r *balanceRound) evens(m *candidate, to *server) bool {
	p, i, size := r.p, to.index(), float64(m.size)
	apart := r.sourceUse(m.from, 0) - r.targetUse(i, 0)
	switch {
	case apart <= leastSpread || r.sourceUse(m.from, size) < r.targetUse(i, size),
		m.pairwise && apart <= r.spread,
		!m.pairwise && r.targetUse(i, size/2) >= m.pool.mean,
		r.targetUse(i, size) > useMost || !to.ready || to.room() <= uint64(m.size):
		return false
	}
	r.budget -= lookCost
	var keeps bool
	if m.want.Part {
		r.budget -= lookCost
		m.disks, keeps = p.Stripes().keeps(p.table.id(m.ref), to)
	} else {
		m.disks, keeps = p.layout.keeps(m.slot, m.copy, to)
	}
	return keeps && p.health.reach(p.servers[m.from], to) && emptier(to, m.disks, p.diskOf(m.copy))
}

// emptier reports whether some disks of a server are emptier than the disk of a copy: the few SSDs of a server can be
// full while its hard disks are empty. No disks stand for all.
func emptier(srv *server, disks []uint64, than *disk) bool {
	if len(disks) == 0 || than == nil {
		return true
	}
	var free, total float64
	for _, d := range srv.disks.list {
		if slices.Contains(disks, d.info.ID) {
			free, total = free+float64(d.info.Free), total+float64(d.info.Total)
		}
	}
	return free/total > float64(than.info.Free)/float64(than.info.Total)+leastSpread
}

// move orders the copy in a batch, which reads from the server that is to lose its copy.
func (r *balanceRound) move(m *candidate, b *batch, out *[]Order) {
	first := len(*out)
	if m.party.embark(r.p, b, out); m.party.next != 0 {
		r.rests = append(r.rests, m.party.next)
	}
	for _, o := range (*out)[first:] {
		r.account(m.from, b.target, o.Size)
		r.moved++
	}
	switch {
	case m.size > smallChunk:
	case r.p.flow.hasRoom(b):
		r.open[m.route] = b
	default:
		delete(r.open, m.route)
	}
}
