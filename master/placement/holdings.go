package placement

import (
	"slices"

	"github.com/varvefs/varve/chunk"
)

// Holdings answers what lies on a chunkserver or a disk, and whether it can do without it.
type Holdings struct{ p *Placement }

// HoldingsOf returns the Holdings of a Placement.
func HoldingsOf(p *Placement) Holdings { return Holdings{p} }

// Bond says what keeps a copy where it is.
type Bond uint8

// The bonds.
const (
	Unbound Bond = iota // nothing: no chunk would miss it
	Current             // it counts, or may: it has to be replaced and deleted
	Leased              // a writer may be writing to it, or keeps it from being replaced
	Remnant             // it cannot be replaced: it is stale or damaged and no copy is valid, or its stripe is lost
)

// Holding is one copy.
type Holding struct {
	Chunk  chunk.ID
	Server chunk.Server
	Disk   uint64 // 0: not known
	Bond   Bond   // is meaningful where the copy's server or disk drains
	Others int    // valid copies on other servers that are up; for a part also the spare parts of its stripe
	Needed bool   // it is known to be valid or being written, and the chunk would be worse off without it
}

// A step of From looks at so many slots, which takes about a millisecond. A copy that it finds counts as holdingCost.
const (
	holdingStep = 200_000
	holdingCost = 64
)

// From calls found for the copies on some servers, from the position at on, until it returns false or one turn of the
// loop has done enough. It returns where to go on; 0: that was the end. Between two calls copies may come and go.
func (h Holdings) From(at uint64, servers []chunk.Server, found func(Holding) bool) (next uint64) {
	p, t := h.p, &h.p.table
	wanted := make([]bool, len(p.servers))
	for _, id := range servers {
		if i, ok := p.lookup(id); ok {
			wanted[i] = true
		}
	}
	if !slices.Contains(wanted, true) {
		return 0
	}
	for work := 0; work < holdingStep; at, work = at+1, work+1 {
		if at >= uint64(t.used) {
			at = max(at, strayBase)
		}
		if at >= strayBase+uint64(len(t.strays)) {
			return 0
		}
		s := t.at(uint32(at))
		for i := range int(s.n) {
			if c := *t.copyAt(s, i); wanted[c.server()] && !p.void(c) {
				if work += holdingCost; !found(h.describe(uint32(at), c)) {
					work = holdingStep
				}
			}
		}
	}
	return at
}

func (h Holdings) describe(ref uint32, c copyRef) Holding {
	p, s := h.p, h.p.table.at(ref)
	out := Holding{Chunk: p.table.id(ref), Server: p.serverOf(c).info.ID}
	if d := p.diskOf(c); d != nil {
		out.Disk = d.info.ID
	}
	for i := range int(s.n) {
		if other := *p.table.copyAt(s, i); other.server() != c.server() && p.counts(s, other) {
			out.Others++
		}
	}
	current, leased := c.state() == Valid || c.state() == Unsure, s.flags&slotLeased != 0
	out.Needed = c.has(refLease) || c.state() == Valid && p.layout.needs(s, c)
	switch {
	case s.flags&slotOrphan != 0:
	case leased && (s.flags&slotSet == 0 || c.has(refLease)):
		out.Bond = Leased
	case !current && out.Others == 0:
		out.Bond = Remnant
	case !current:
	case !leased:
		out.Bond = Current
	case p.layout.needs(s, c): // else it is stale as soon as the chunk is written, and deleted when the lease ends
		out.Bond = Leased
	}
	if s.flags&slotPart != 0 {
		p.Stripes().describe(&out, c)
	}
	return out
}

// Count counts the copies of all states that a server has reported, or those on one of its disks.
func (h Holdings) Count(part Part) uint64 {
	i, ok := h.p.lookup(part.Server)
	if !ok {
		return 0
	}
	if part.Disk != 0 {
		on, _ := h.p.Disks().Copies(part.Server, part.Disk)
		return on
	}
	srv := h.p.servers[i]
	return srv.copies[srv.seat&1]
}

// Receiving reports whether a server is making copies on order.
func (h Holdings) Receiving(id chunk.Server) bool {
	i, ok := h.p.lookup(id)
	return ok && h.p.servers[i].in.batches > 0
}
