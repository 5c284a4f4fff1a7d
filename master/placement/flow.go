package placement

import (
	"cmp"
	"math"
	"slices"

	"github.com/varvefs/varve/chunk"
)

// Each copy is an Order with a result of its own. Small chunks that go from the same sources to the same target travel
// together, as a batch; a large chunk is a batch by itself, or with its family.
// The limits of a server count batches and bytes.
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
	disk           *disk    // of the source; nil: not known
	disks          []uint64 // of the target that will do; nil: any
	chunks         int      // in flight
	bytes          uint64
	reason         Reason
	begun          int64
}

// traffic is what is being copied to a server, or from it.
type traffic struct {
	batches int
	bytes   uint64
}

// reaches reports whether there are so many batches, or the bytes that they stand for.
func (t traffic) reaches(batches int) bool {
	return t.batches >= batches || t.bytes >= uint64(batches)*flightBytes
}

// likeness is all that the choice of a chunk's sources and target depends on.
type likeness struct {
	copies  [maxCopies]copyRef // sorted
	n, goal uint8
	rule    uint16
	part    bool // of a stripe: its siblings matter too, see search.suitsOpenBatch
}

// flow is the copies in flight.
type flow struct {
	p       *Placement
	copying map[chunk.ID]*order
	open    map[likeness]*batch // those of this round of planning that have room
	// urgent says that this round has left chunks at a higher risk unseen. Others get idle servers only.
	urgent bool
	// outrun says that a rebuild has found no capacity in this round. It needs that of many servers at once, and would
	// never get it if less urgent copies took each as it comes free.
	outrun bool
	reason Reason // of the copy that is being planned
	now    int64  // of the call

	families Families

	reserve      repairReserve
	limits       Limits
	chunks       [Reasons + 1]int   // in flight
	limitedUntil [Reasons + 1]int64 // see Work.Limited
}

// urgentWork reports whether repair or a drain is under way.
func (f *flow) urgentWork() bool {
	return f.chunks[ForRepair]+f.chunks[ForDrain] > 0 || max(f.limitedUntil[ForRepair], f.limitedUntil[ForDrain]) > f.now
}

// endRound closes all batches: their orders are about to be sent.
func (f *flow) endRound() {
	clear(f.open)
	f.urgent, f.outrun, f.reserve.waived = false, false, false
}

func (p *Placement) likenessOf(s *slot) likeness {
	l := likeness{n: s.n, goal: s.goal(), rule: s.rule, part: s.flags&slotPart != 0}
	for i := range int(s.n) {
		l.copies[i] = p.layout.alike(*p.table.copyAt(s, i))
	}
	slices.SortFunc(l.copies[:s.n], copyRef.compare)
	return l
}

// saturated reports whether a server, which has the traffic t in one direction, takes no further batch there. limit is
// Config.Incoming or Config.Outgoing.
func (f *flow) saturated(srv *server, t traffic, limit int) bool {
	switch {
	case f.limited(srv):
		return true
	case f.urgent:
		return t.batches > 0
	case !srv.info.Batches:
		return t.batches >= limit
	}
	return t.reaches(limit * max(srv.info.Disks, 1))
}

// sourceDisk returns the disk with a server's copy of a chunk; nil: it is not known.
func (f *flow) sourceDisk(s *slot, server int) *disk {
	return f.p.diskOf(*f.p.table.copyAt(s, f.p.seatOf(s, server)))
}

// canSend reports whether a server, and its disk with the copy of a chunk, have the capacity to be the source of one
// more batch. A disk gets no more than its share, so that the others get the rest.
func (f *flow) canSend(s *slot, server int) bool {
	srv, limit := f.p.servers[server], f.perDisk(f.p.cfg.Outgoing)
	if len(f.copying) >= flightMost || f.saturated(srv, srv.out, limit) {
		return false
	}
	d := f.sourceDisk(s, server)
	return d == nil || !d.out.reaches(limit)
}

// canTake reports whether a server has the capacity to be the target of one more batch.
func (p *Placement) canTake(srv *server) bool {
	return !p.flow.saturated(srv, srv.in, p.flow.perDisk(p.cfg.Incoming))
}

// perDisk is the batches that a disk may have for the work that is being planned. Rebalancing gets only idle disks,
// and conversions leave half to other work.
func (f *flow) perDisk(limit int) int {
	switch f.reason {
	case ForBalance:
		return 1
	case forConversion:
		return max(limit/2, 1)
	}
	return limit
}

// sendLoad orders the sources of a chunk: by the batches that the disk with the copy is sending, and then by those of
// the server. It is math.MaxInt64 without capacity.
func (f *flow) sendLoad(s *slot, server int) int64 {
	if !f.canSend(s, server) {
		return math.MaxInt64
	}
	srv := f.p.servers[server]
	onDisk := srv.out.batches / max(srv.info.Disks, 1)
	if d := f.sourceDisk(s, server); d != nil {
		onDisk = d.out.batches
	}
	return int64(onDisk)*flightMost + int64(srv.out.batches)
}

// leastLoadedFirst sorts the sources of a chunk by sendLoad.
func (f *flow) leastLoadedFirst(s *slot, sources []int) {
	slices.SortStableFunc(sources, func(a, b int) int { return cmp.Compare(f.sendLoad(s, a), f.sendLoad(s, b)) })
}

// join orders the copy of a small chunk in the open batch of chunks like it, and reports whether there was one.
func (p *Placement) join(ref uint32, w *Want, out *[]Order) bool {
	if len(p.flow.open) == 0 {
		return false
	}
	like := p.likenessOf(p.table.at(ref))
	b := p.flow.open[like]
	if b == nil || b.reason != p.flow.reason {
		return false
	}
	t := p.flow.families.alike(ref, w, b.source)
	if t.bytes > smallChunk || p.servers[b.target].room() <= t.bytes ||
		t.family == nil && p.flow.families.byChunk[p.table.id(ref)] != nil { // another source may have it shared
		return false
	}
	t.embark(p, b, out)
	if !p.flow.hasRoom(b) {
		delete(p.flow.open, like)
	}
	return true
}

// hasRoom reports whether a batch of small chunks takes another.
func (f *flow) hasRoom(b *batch) bool {
	target, source := f.p.servers[b.target], f.p.servers[b.source]
	return b.chunks < batchChunks && b.bytes < batchBytes && target.info.Batches &&
		!f.limited(target) && !f.limited(source)
}

// launch orders the copy of a chunk in a new batch. sources has the best first.
func (p *Placement) launch(ref uint32, w *Want, to *spot, sources []int, out *[]Order) {
	b := p.flow.newBatch(p.table.at(ref), to.srv, to.disks, sources)
	t := p.flow.families.alike(ref, w, b.source)
	if t.embark(p, b, out); t.bytes <= smallChunk && p.flow.hasRoom(b) {
		p.flow.open[p.likenessOf(p.table.at(ref))] = b
	}
}

// newBatch begins a batch, whose first chunk is loaded next.
func (f *flow) newBatch(first *slot, target *server, disks []uint64, sources []int) *batch {
	b := &batch{
		id: f.p.lastOrder + 1, target: target.index(), disks: disks, source: sources[0],
		disk: f.sourceDisk(first, sources[0]), reason: f.reason, begun: f.now,
	}
	for _, i := range sources {
		b.from = append(b.from, f.p.servers[i].info.ID)
	}
	f.tally(b, 1)
	return b
}

// tally counts a batch that begins, or with -1 one that has ended.
func (f *flow) tally(b *batch, by int) {
	target, source := f.p.servers[b.target], f.p.servers[b.source]
	target.in.batches += by
	source.out.batches += by
	if b.disk != nil {
		b.disk.out.batches += by
	}
	f.charge(target, b.reason, by, 0)
	f.charge(source, b.reason, by, 0)
}

// load adds a chunk to a batch.
func (p *Placement) load(b *batch, k traveller, out *[]Order) {
	ref, size := k.ref, k.size
	o := &order{kind: Replicate, server: b.target, batch: b, size: size, chunk: p.table.id(ref), version: k.version}
	b.chunks++
	b.bytes += uint64(size)
	p.servers[b.source].out.bytes += uint64(size)
	p.servers[b.target].in.bytes += uint64(size)
	if b.disk != nil {
		b.disk.out.bytes += uint64(size)
	}
	p.servers[b.target].promised += min(uint64(size)+chunkExtra, promise)
	p.flow.charge(p.servers[b.source], b.reason, 0, size)
	p.flow.charge(p.servers[b.target], b.reason, 0, size)
	p.flow.reserve.spend(b.reason, uint64(size))
	p.flow.chunks[b.reason]++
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
	if b.disk != nil {
		b.disk.out.bytes -= uint64(o.size)
	}
	if b.chunks--; b.chunks == 0 {
		p.flow.tally(b, -1)
	}
	p.flow.chunks[b.reason]--
	delete(p.flow.copying, o.chunk)
}

// Copying counts the chunks of which a copy is being made.
func (p *Placement) Copying() int { return len(p.flow.copying) }
