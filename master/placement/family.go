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

type family struct {
	id      uint64
	members []Member
	told    chunk.Server // it has them so; on another one they may lie apart
	until   int64
	flying  int // orders
}

// Families is the part of a Placement that knows which chunks share bytes.
type Families struct {
	p       *Placement
	byChunk map[chunk.ID]*family
	byAge   []*family
	last    uint64 // id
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
		f = &family{id: fs.last, told: on, until: now + familyTime}
		fs.byAge = append(fs.byAge, f)
	}
	for _, m := range members {
		if fs.byChunk[m.Chunk] != f {
			fs.byChunk[m.Chunk], f.members = f, append(f.members, m)
		}
	}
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

// Withdraw takes back a Replicate or Move order that was not sent, if its chunk is known to have a family by now, and
// reports whether it has. The chunk is considered again at once.
func (fs *Families) Withdraw(now int64, id uint64) bool {
	p := fs.p
	o := p.orders[id]
	if o == nil || o.family != nil || fs.byChunk[o.chunk] == nil {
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
	if f := fs.byChunk[id]; f != nil {
		if i := slices.IndexFunc(sources, func(i int) bool { return fs.p.servers[i].info.ID == f.told }); i > 0 {
			sources[0], sources[i] = sources[i], sources[0]
		}
	}
}

// each calls fn for the other members of a chunk's family that have a slot.
func (fs *Families) each(id chunk.ID, fn func(m Member, ref uint32, s *slot)) {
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
	fs.each(id, func(_ Member, _ uint32, s *slot) {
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

// bases lists the members of a chunk's family of which a server has a valid copy that cannot change at its version.
func (fs *Families) bases(id chunk.ID, server int) (list []Copy) {
	p := fs.p
	fs.each(id, func(m Member, _ uint32, s *slot) {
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
	whole  bool   // no member stays on the source
	extra  uint32 // bytes of the first that it shares with members that stay or are gone; none if the target has some
}

// gather makes the party of a chunk that leaves from a server. goes says whether a member needs the same as the chunk.
func (fs *Families) gather(ref uint32, w *Want, source int, goes func(*slot) bool) party {
	p, id := fs.p, fs.p.table.id(ref)
	t := party{family: fs.byChunk[id], list: []traveller{{ref, w.Version, p.cfg.Size.Size(id)}}, whole: true}
	if t.bytes = uint64(t.list[0].size); t.family == nil {
		return t
	}
	full, own := t.bytes, t.family.members[slices.IndexFunc(t.family.members, func(m Member) bool { return m.Chunk == id })]
	t.bytes = uint64(own.Bytes)
	fs.each(id, func(m Member, ref uint32, s *slot) {
		if p.seatOf(s, source) < 0 {
			return
		}
		if len(t.list) < batchChunks && t.bytes < familyBytes && s.flags&(slotLeased|slotBusy|slotOrphan) == 0 && goes(s) &&
			p.retries[m.Chunk].until <= p.flow.now && !p.Healing().Incomplete(m.Chunk) {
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
	t.list[0].size = own.Bytes + t.extra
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
	if sent := &(*out)[len(*out)-1]; t.family != nil {
		p.orders[sent.ID].family, sent.Family, sent.Bases = t.family, t.family.id, bases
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
