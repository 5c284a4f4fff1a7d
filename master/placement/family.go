package placement

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
)

// A family is chunks that share stored bytes: the versions of a chunk that was written between snapshots. Copied one by
// one they would each take their full size. So those that need the same copy travel in one batch, a later one goes to a
// server that has others, and its order names these.
//
// Only the stores know what they share. The master asks the source of a copy before it sends the order. If the chunk
// has a family, it withdraws the order and placement decides again. A family is remembered for some time only.

const (
	familyBytes = 256 << 20     // after which a batch takes no further member
	familyMost  = 4096          // members of one
	familyTime  = 1800 * second // for which one is remembered
	membersMost = 1 << 20       // of all, at some 50 bytes each
	basesMost   = 128           // that an order names
)

// Member is a chunk of a family.
type Member struct {
	Chunk chunk.ID
	Bytes uint32 // its data, where a byte that n chunks have counts 1/n
}

type member struct {
	Member
	named uint32 // by the servers with these bits: see family.bit
}

type family struct {
	id      uint64
	members []member
	told    []chunk.Server // that have named members; on another one they may lie apart
	until   int64
	flying  int // orders
}

// bit stands for a server in member.named; 0: it has named none.
func (f *family) bit(server chunk.Server) uint32 {
	if i := slices.Index(f.told, server); i >= 0 {
		return 1 << i
	}
	return 0
}

// Families is the part of a Placement that knows which chunks share bytes.
type Families struct {
	p       *Placement
	byChunk map[chunk.ID]*family
	byAge   []*family
	last    uint64 // id

	inquiring bool         // see Inquire
	answered  chunk.Server // during Answered; else 0
}

// FamiliesOf returns that part.
func FamiliesOf(p *Placement) *Families { return &p.flow.families }

// Learn takes in chunks that share bytes on a server. They join the family of the first of them that has one.
func (fs *Families) Learn(now int64, on chunk.Server, members []Member) {
	fs.forget(now)
	var f *family
	for _, m := range members {
		if known := fs.byChunk[m.Chunk]; f == nil && known != nil && len(known.members) < familyMost {
			f = known
		}
	}
	if f == nil {
		fs.last++
		f = &family{id: fs.last, until: now + familyTime}
		fs.byAge = append(fs.byAge, f)
	}
	if !slices.Contains(f.told, on) {
		f.told = append(f.told, on)
	}
	named := make(map[chunk.ID]uint32, len(members))
	for _, m := range members {
		if named[m.Chunk] = m.Bytes; fs.byChunk[m.Chunk] != f {
			fs.byChunk[m.Chunk], f.members = f, append(f.members, member{Member: m})
		}
	}
	for i := range f.members {
		m := &f.members[i]
		if bytes, ok := named[m.Chunk]; ok {
			m.Bytes, m.named = max(m.Bytes, bytes), m.named|f.bit(on)
		}
	}
}

// on returns the family of a chunk and its Member.Bytes, if a server has said that its copy shares bytes.
func (fs *Families) on(id chunk.ID, server int) (*family, uint32) {
	if f := fs.byChunk[id]; f != nil {
		own := f.members[slices.IndexFunc(f.members, func(m member) bool { return m.Chunk == id })]
		if own.named&f.bit(fs.p.servers[server].info.ID) != 0 {
			return f, own.Bytes
		}
	}
	return nil, 0
}

// shares reports whether a server has said that its copy of a chunk shares bytes.
func (fs *Families) shares(id chunk.ID, server int) bool {
	f, _ := fs.on(id, server)
	return f != nil
}

// forget drops the families that are old, or too many.
func (fs *Families) forget(now int64) {
	for n := 0; n < familyMost && len(fs.byAge) > 0 && (fs.byAge[0].until <= now || len(fs.byChunk) > membersMost); {
		f := fs.byAge[0]
		fs.byAge[0], fs.byAge, n = nil, fs.byAge[1:], n+len(f.members)
		for _, m := range f.members {
			if fs.byChunk[m.Chunk] == f {
				delete(fs.byChunk, m.Chunk)
			}
		}
	}
}

// Withdraw takes back a Replicate or Move order that was not sent, if one of its sources has named a family for it by
// now, and reports whether it has. The chunk is considered again at once.
func (fs *Families) Withdraw(now int64, id uint64) bool {
	o := fs.p.orders[id]
	if o == nil || o.family != nil {
		return false
	}
	var named bool
	switch b := o.batch; {
	case b == nil:
		named = fs.shares(o.chunk, o.server)
	case b.reason == ForBalance: // the next order would have the same source
		named = fs.shares(o.chunk, b.source)
	default:
		named = slices.ContainsFunc(b.from, func(source chunk.Server) bool {
			i, ok := fs.p.lookup(source)
			return ok && fs.shares(o.chunk, i)
		})
	}
	return named && fs.TakeBack(now, id)
}

// TakeBack is Withdraw whatever is known of the chunk.
func (fs *Families) TakeBack(now int64, id uint64) bool {
	p := fs.p
	o := p.orders[id]
	if o == nil {
		return false
	}
	p.flow.now = now
	p.finish(id, o)
	if b := o.batch; b == nil {
		p.flow.refund(p.servers[o.server], o.shift.reason, o.size)
	} else {
		target := p.servers[b.target]
		target.promised -= min(target.promised, uint64(o.size)+chunkExtra, promise)
		p.flow.refund(target, b.reason, o.size)
		if p.flow.refund(p.servers[b.source], b.reason, o.size); b.reason == ForBalance {
			p.balance.withdrawn(o)
		}
	}
	p.recheck(o.chunk)
	return true
}

// refund undoes the charge for bytes that were not copied.
func (f *flow) refund(srv *server, r Reason, bytes uint32) {
	t, _ := f.throttleOf(srv, r)
	t.bytes = max(0, t.bytes-float64(bytes))
}

// withdrawn is done for a move that is to be considered again: the round is not at its end.
func (b *balancer) withdrawn(o *order) {
	if b.done(o, false); b.round != nil {
		b.round.exhausted, b.search.barren = false, 0
	}
}

// underWay reports whether a member of a chunk's family is being copied or moved. The others wait for where it goes.
func (fs *Families) underWay(id chunk.ID) bool {
	f := fs.byChunk[id]
	return f != nil && f.flying > 0
}

// sharingFirst puts that source of a chunk first on which it is known to share bytes.
func (fs *Families) sharingFirst(id chunk.ID, sources []int) {
	if i := slices.IndexFunc(sources, func(i int) bool { return fs.shares(id, i) }); i > 0 {
		sources[0], sources[i] = sources[i], sources[0]
	}
}

// each calls fn for the other members of a chunk's family that have a slot.
func (fs *Families) each(id chunk.ID, fn func(m member, ref uint32, s *slot)) {
	f := fs.byChunk[id]
	if f == nil {
		return
	}
	fs.p.layout.effort += len(f.members)
	for _, m := range f.members {
		if ref, ok := fs.p.table.find(m.Chunk); ok && m.Chunk != id && fs.byChunk[m.Chunk] == f {
			fn(m, ref, fs.p.table.at(ref))
		}
	}
}

// homes lists the servers that lack a chunk and have others of its family, first the one with most.
func (fs *Families) homes(id chunk.ID, own *slot) (list []*server) {
	var count map[*server]int
	p := fs.p
	fs.each(id, func(_ member, _ uint32, s *slot) {
		for k := range int(s.n) {
			c := *p.table.copyAt(s, k)
			if srv := p.serverOf(c); p.counts(s, c) && p.seatOf(own, c.server()) < 0 {
				if count == nil {
					count = map[*server]int{}
				}
				if count[srv]++; count[srv] == 1 {
					list = append(list, srv)
				}
			}
		}
	})
	slices.SortStableFunc(list, func(a, b *server) int { return cmp.Compare(count[b], count[a]) })
	return list
}

// weighExcess adds to the weight of each copy of a chunk for the members of its family that its server lacks. One member
// outweighs any fullness: to delete a copy beside them frees little.
func (fs *Families) weighExcess(id chunk.ID, copies []copyRef, weights []uint64) {
	p := fs.p
	fs.each(id, func(_ member, _ uint32, s *slot) {
		for i, c := range copies {
			if k := p.seatOf(s, c.server()); k < 0 || !p.counts(s, *p.table.copyAt(s, k)) {
				weights[i] += 1 << 32
			}
		}
	})
}

// bases lists the members of a chunk's family of which a server has a valid copy that cannot change at its version.
func (fs *Families) bases(id chunk.ID, server int) (list []Copy) {
	p := fs.p
	fs.each(id, func(m member, _ uint32, s *slot) {
		if k := p.seatOf(s, server); k >= 0 && len(list) < basesMost && p.counts(s, *p.table.copyAt(s, k)) {
			if w, ok := p.view.Chunk(m.Chunk); ok && !w.Leased {
				list = append(list, Copy{Chunk: m.Chunk, Version: w.Version})
			}
		}
	})
	return list
}

// traveller is a chunk of a party.
type traveller struct {
	ref     uint32
	version chunk.Version
	size    uint32 // that the target will store for it
}

// party is a chunk that is to be copied or moved, and then the members of its family that go with it.
type party struct {
	family *family // nil: the chunk goes alone
	list   []traveller
	bytes  uint64
	whole  bool     // no member has to stay on the source
	next   chunk.ID // a member for which the party was too large; 0: none
	extra  uint32   // bytes of the first that it shares with members that stay or are gone; none if the target has some
}

// gather makes the party of a chunk that leaves from a server. goes says whether a member needs the same as the chunk.
// Only those go together that this server has named. A chunk that it has not goes alone, so that the server is asked.
func (fs *Families) gather(ref uint32, w *Want, source int, goes func(*slot) bool) party {
	p, id := fs.p, fs.p.table.id(ref)
	f, own := fs.on(id, source)
	t := party{family: f, list: []traveller{{ref, w.Version, p.cfg.Size.Size(id)}}, whole: true}
	if t.bytes = uint64(t.list[0].size); t.family == nil {
		return t
	}
	full, bit := t.bytes, f.bit(p.servers[source].info.ID)
	t.bytes = uint64(own)
	fs.each(id, func(m member, ref uint32, s *slot) {
		if k := p.seatOf(s, source); m.named&bit == 0 || k < 0 || p.table.copyAt(s, k).has(refGoing) {
			return
		}
		if s.flags&(slotLeased|slotBusy|slotOrphan) == 0 && goes(s) &&
			p.retries[m.Chunk].until <= p.flow.now && !p.Healing().Incomplete(m.Chunk) {
			if len(t.list) >= batchChunks || t.bytes >= familyBytes {
				t.next = m.Chunk
				return
			}
			p.layout.effort += viewEffort
			if other, ok := p.view.Chunk(m.Chunk); ok && !other.Leased && other.Goal == w.Goal && other.Rule == w.Rule {
				t.list, t.bytes = append(t.list, traveller{ref, other.Version, m.Bytes}), t.bytes+uint64(m.Bytes)
				return
			}
		}
		t.whole = false
	})
	if t.bytes < full {
		t.extra, t.bytes = uint32(full-t.bytes), full
	}
	t.list[0].size = own + t.extra
	return t
}

// alike is gather for the members whose copies are where those of the chunk are. One that is healed goes alone.
func (fs *Families) alike(ref uint32, w *Want, source int) party {
	p, own := fs.p, fs.p.table.at(ref)
	alone := fs.byChunk[p.table.id(ref)] != nil && (own.valid() == 0 || p.Healing().Incomplete(p.table.id(ref)))
	return fs.gather(ref, w, source, func(s *slot) bool { return !alone && p.likenessOf(s) == p.likenessOf(own) })
}

// neighbours is gather for a move of a copy to another disk: the members on its disk that are alike, or all if that drains.
func (fs *Families) neighbours(ref uint32, w *Want, c copyRef) party {
	p, from := fs.p, fs.p.diskOf(c)
	return fs.gather(ref, w, c.server(), func(s *slot) bool {
		its := *p.table.copyAt(s, p.seatOf(s, c.server()))
		return p.diskOf(its) == from && p.counts(s, its) &&
			(from.info.Draining || p.likenessOf(s) == p.likenessOf(p.table.at(ref)))
	})
}

// embark adds the party to a batch, as far as the target has room.
func (t *party) embark(p *Placement, b *batch, out *[]Order) {
	bases := p.flow.families.bases(p.table.id(t.list[0].ref), b.target)
	if len(bases) > 0 && b.reason != ForBalance {
		t.list[0].size -= t.extra
	}
	for i, k := range t.list {
		if i > 0 && p.servers[b.target].room() <= uint64(k.size) {
			return
		}
		p.load(b, k, out)
		t.depart(p, out, bases)
	}
}

// depart notes that the last order is for a member of the party.
func (t *party) depart(p *Placement, out *[]Order, bases []Copy) {
	sent := &(*out)[len(*out)-1]
	if sent.Bases = bases; t.family != nil {
		p.orders[sent.ID].family, sent.Family = t.family, t.family.id
		t.family.flying++
	}
}

// atHome chooses a spot of some tiers on a server that has members of the chunk's family. wait says that the best such
// server has only to get capacity.
func (q *search) atHome(tiers []tier, ok func(*spot) bool) (found *spot, wait bool) {
	if len(q.homes) == 0 {
		return nil, false
	}
	spots, was := q.p.lottery.entrants(tiers, q.held, everySpot), q.busy
	q.p.layout.effort += len(spots)
	for _, srv := range q.homes {
		for _, sp := range spots {
			switch {
			case sp.srv != srv:
			case ok(sp):
				return sp, false
			case srv.ready && !q.p.canTake(srv) && sp.room() > q.p.reserveOf(srv) && q.suits(srv):
				q.busy = true
				return nil, true
			}
		}
	}
	q.busy = was
	return nil, false
}
