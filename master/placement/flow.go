package placement

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
)

// Each copy is an Order with a result of its own. Small chunks that go from the same sources to the same target travel
// together, as a batch; a large chunk is a batch by itself. The limits of a server count batches and bytes.
const (
	smallChunk  = 4 << 20  // bytes up to which a chunk shares its batch
	batchChunks = 512      // of a batch
	batchBytes  = 16 << 20 // after which a batch takes no further chunk
	flightBytes = 32 << 20 // that a server may have in flight for each batch that it may have
	flightMost  = 1 << 16  // copies in flight in the whole cluster, at some 250 bytes each
	chunkExtra  = 4 << 10  // bytes that a copy takes beside its data
)

// batch is Replicate orders that are sent as one.
type batch struct {
	id             uint64 // of its first order
	target, source int
	from           []chunk.Server
	disks          []uint64 // of the target that will do; nil: any
	chunks         int      // in flight
	bytes          uint64
}

// traffic is what is being copied to a server, or from it.
type traffic struct {
	batches int
	bytes   uint64
}

// likeness is all that the choice of a chunk's sources and target depends on.
type likeness struct {
	copies  [maxCopies]copyRef // sorted
	n, goal uint8
	rule    uint16
}

// flow is the copies in flight.
type flow struct {
	copying map[chunk.ID]*order
	open    map[likeness]*batch // those of this round of planning that have room
	// urgent says that this round has left chunks at a higher risk unseen. Others get idle servers only.
	urgent bool
}

// endRound closes all batches: their orders are about to be sent.
func (f *flow) endRound() {
	clear(f.open)
	f.urgent = false
}

func (p *Placement) likenessOf(s *slot) likeness {
	l := likeness{n: s.n, goal: s.goal(), rule: s.rule}
	for i := range int(s.n) {
		l.copies[i] = p.layout.alike(*p.table.copyAt(s, i))
	}
	slices.SortFunc(l.copies[:s.n], copyRef.compare)
	return l
}

// saturated reports whether a server, which has the traffic t in one direction, takes no further batch there. limit is
// Config.Incoming or Config.Outgoing.
func (p *Placement) saturated(srv *server, t traffic, limit int) bool {
	switch {
	case p.flow.urgent:
		return t.batches > 0
	case !srv.info.Batches:
		return t.batches >= limit
	}
	limit *= max(srv.info.Disks, 1)
	return t.batches >= limit || t.bytes >= uint64(limit)*flightBytes
}

// canSend and canTake report whether a server has the capacity to be the source, or the target, of one more batch.
func (p *Placement) canSend(srv *server) bool {
	return len(p.flow.copying) < flightMost && !p.saturated(srv, srv.out, p.cfg.Outgoing)
}

func (p *Placement) canTake(srv *server) bool { return !p.saturated(srv, srv.in, p.cfg.Incoming) }

// leastLoadedFirst sorts sources: those with capacity first, and then by the batches that they are sending.
func (p *Placement) leastLoadedFirst(sources []int) {
	load := func(i int) int {
		if srv := p.servers[i]; p.canSend(srv) {
			return srv.out.batches
		}
		return flightMost
	}
	slices.SortStableFunc(sources, func(a, b int) int { return cmp.Compare(load(a), load(b)) })
}

// join orders the copy of a small chunk in the open batch of chunks like it, and reports whether there was one.
func (p *Placement) join(ref uint32, w *Want, out *[]Order) bool {
	if len(p.flow.open) == 0 {
		return false
	}
	like := p.likenessOf(p.table.at(ref))
	b := p.flow.open[like]
	if b == nil {
		return false
	}
	size := p.cfg.Size.Size(p.table.id(ref))
	if size > smallChunk || p.servers[b.target].room() <= uint64(size) {
		return false
	}
	p.load(b, ref, w, size, out)
	if b.chunks >= batchChunks || b.bytes >= batchBytes {
		delete(p.flow.open, like)
	}
	return true
}

// launch orders the copy of a chunk in a new batch. sources has the best first.
func (p *Placement) launch(ref uint32, w *Want, to *spot, sources []int, out *[]Order) {
	target := to.srv.index()
	b := &batch{id: p.lastOrder + 1, target: target, source: sources[0], from: make([]chunk.Server, len(sources))}
	for k, i := range sources {
		b.from[k] = p.servers[i].info.ID
	}
	p.servers[b.target].in.batches++
	p.servers[b.source].out.batches++
	b.disks = to.disks
	size := p.cfg.Size.Size(p.table.id(ref))
	p.load(b, ref, w, size, out)
	if size <= smallChunk && p.servers[target].info.Batches {
		p.flow.open[p.likenessOf(p.table.at(ref))] = b
	}
}

// load adds a chunk to a batch.
func (p *Placement) load(b *batch, ref uint32, w *Want, size uint32, out *[]Order) {
	o := &order{kind: Replicate, server: b.target, batch: b, size: size, chunk: p.table.id(ref), version: w.Version}
	b.chunks++
	b.bytes += uint64(size)
	p.servers[b.source].out.bytes += uint64(size)
	p.servers[b.target].in.bytes += uint64(size)
	p.servers[b.target].promised += min(uint64(size)+chunkExtra, promise)
	p.table.at(ref).flags |= slotBusy
	p.flow.copying[o.chunk] = o
	p.issue(o, out)
}

// unload takes a chunk whose order has ended out of its batch.
func (p *Placement) unload(o *order) {
	b := o.batch
	in, out := &p.servers[b.target].in, &p.servers[b.source].out
	in.bytes -= uint64(o.size)
	out.bytes -= uint64(o.size)
	if b.chunks--; b.chunks == 0 {
		in.batches--
		out.batches--
	}
	delete(p.flow.copying, o.chunk)
}

// Copying counts the chunks of which a copy is being made.
func (p *Placement) Copying() int { return len(p.flow.copying) }
