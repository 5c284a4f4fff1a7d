package placement

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/stripe"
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

// ToleranceView is a View that follows what chunks survive.
type ToleranceView interface {
	// MayTolerateLess is called for a chunk or a part that is new, has another class, or has lost a valid copy. It may
	// ask Layout.Tolerance, and nothing else. For hosts and racks that change see Layout.Moved.
	MayTolerateLess(chunk.ID)
}

func (p *Placement) witness(id chunk.ID, s *slot) {
	if p.watcher != nil && s.flags&(slotCounted|slotPart) != 0 {
		p.layout.effort += viewEffort
		p.watcher.MayTolerateLess(id)
	}
}

// Moved counts how often a server with copies has come to another host or rack.
func (l *Layout) Moved() uint64 { return l.moved }

func (l *Layout) relocated(srv *server) { l.moved += uint64(count(srv.copies != [2]uint64{})) }

// Tolerance judges the copies of a chunk, or the stripe of a part. It reports false if there are too few to be read.
func (l *Layout) Tolerance(id chunk.ID) (Tolerance, bool) {
	ref, ok := l.p.table.find(id)
	if !ok {
		return Tolerance{}, false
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
	return Tolerance{Hosts: expendable(hosts, spare), Rack: expendable(racks, spare) > 0}, spare >= 0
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
