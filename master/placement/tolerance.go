package placement

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
)

// Tolerance is the further losses that a chunk survives, by where its valid copies or parts are now.
type Tolerance struct {
	Hosts uint8 // any so many
	Rack  bool  // or any one rack, wherever the servers without one stand
}

// Least returns what both survive.
func (t Tolerance) Least(o Tolerance) Tolerance {
	return Tolerance{min(t.Hosts, o.Hosts), t.Rack && o.Rack}
}

// Watcher is a View that follows how safe chunks are.
type Watcher interface {
	// Touched names a chunk or a part that is new, or whose valid copies, their hosts or racks, its lease or its policy
	// may be changing. It must not call the Placement.
	Touched(id chunk.ID, part bool)
}

// witness tells the Watcher of a slot.
func (p *Placement) witness(ref uint32) {
	if s := p.table.at(ref); p.watcher != nil && s.flags&(slotCounted|slotPart) != 0 {
		p.watcher.Touched(p.table.id(ref), s.flags&slotPart != 0)
	}
}

// Moved reports whether a server with copies has come to another host or rack, and the sweep has not yet told the
// Watcher of all chunks.
func (l *Layout) Moved() bool { return l.moved }

func (l *Layout) relocated(srv *server) { l.moved = l.moved || srv.copies != [2]uint64{} }

// Tolerance judges the copies of a chunk, or the stripe of a part. It also returns the number of valid copies, or of
// copies that are as safe as the stripe; 0: there are too few to be read.
func (l *Layout) Tolerance(id chunk.ID) (_ Tolerance, worth int) {
	ref, ok := l.p.table.find(id)
	if !ok {
		return Tolerance{}, 0
	}
	var hostRoom, rackRoom [max(maxCopies, stripe.MaxParts)]int32
	hosts, racks, needed := hostRoom[:0], rackRoom[:0], 1
	enter := func(server int) {
		hosts, racks = append(hosts, l.briefs[server].host), append(racks, noRack+l.briefs[server].rack)
	}
	if s := l.p.table.at(ref); s.flags&slotPart == 0 {
		for i := range int(s.n) {
			if c := *l.p.table.copyAt(s, i); l.p.counts(s, c) {
				enter(c.server())
			}
		}
	} else if sb := new(siblings); sb.look(l.p, id) {
		needed = int(sb.K)
		for _, at := range sb.settled(-1, new(partSites)) {
			enter(int(at.server))
		}
	}
	assumeWorst(racks)
	spare := len(hosts) - needed
	return Tolerance{Hosts: expendable(hosts, spare), Rack: expendable(racks, spare) > 0}, max(spare+1, 0)
}

// expendable returns how many failure domains may be lost, whichever they are, if each of some copies or parts is in
// one of them and so many are spare. It sorts them.
func expendable(domains []int32, spare int) (n uint8) {
	var bySize [max(maxCopies, stripe.MaxParts) + 1]uint8
	slices.Sort(domains)
	for i, size := 0, 1; i < len(domains); i, size = i+1, size+1 {
		if i+1 == len(domains) || domains[i+1] != domains[i] {
			bySize[size]++
			size = 0
		}
	}
	for size := len(domains); size > 0; size-- {
		for range bySize[size] {
			if spare -= size; spare < 0 {
				return n
			}
			n++
		}
	}
	return n
}
