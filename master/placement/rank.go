package placement

import (
	"math"
	"math/bits"

	"github.com/varvefs/varve/internal/data/class"
)

// There is one judgement of where a chunk's copies lie: its rank. A new copy goes where the rank becomes best (Draw,
// target), and of too many copies those stay that have the best rank together (doomExcess).
//
// A chunk that has all its copies is moved if one more copy, in place of one that it has, gives it fewer faults. It
// gets that copy, which makes it a chunk with an excess. So a move has no state of its own that a failover could lose,
// and each takes a fault away, so that moves come to an end.

// faults counts what is wrong with the places of a chunk's copies. Copies that it lacks, or has too many, are no fault.
type faults struct {
	draining int // copies that it could not do without, on servers or disks that drain
	host     int // hosts that it lacks
	apart    int // racks, or labels that keep copies apart, that it lacks
	labels   int // terms without a copy

	hostPairs, zonePairs int // pairs of copies that share one; they decide between equals, and no copy is moved for them
}

// faults judges the copies of a chunk that should have goal.
func (pol *policy) faults(held []site, goal int) (f faults) {
	hosts, zones, stay := 0, 0, 0
	for i := range held {
		a, before := &held[i], f
		for k := range i {
			f.hostPairs += count(a.host != 0 && a.host == held[k].host)
			f.zonePairs += count(a.zone != 0 && a.zone == held[k].zone)
		}
		hosts += count(f.hostPairs == before.hostPairs)
		zones += count(f.zonePairs == before.zonePairs)
		stay += count(!a.draining)
	}
	n := min(len(held), goal)
	f.draining, f.host, f.apart = max(0, n-stay), max(0, n-hosts), max(0, pol.rule.Spread(n)-zones)
	pol.l.effort += 1 + len(held)/2
	if pol.rule.Labelled() {
		m := pol.matching(held)
		f.labels = max(0, min(n, pol.rule.Copies())-m.Size())
	}
	return f
}

func count(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// matching assigns copies to the terms of the rule.
func (pol *policy) matching(held []site) class.Matching {
	m := pol.rule.Matching()
	for i := range held {
		m.Add(held[i].terms)
	}
	pol.l.effort += len(held) / 2
	return m
}

// rank orders the ways to place a chunk: lower is better. It has a byte for each kind of fault, the worst in the
// highest, then one for each kind of pairs. The lowest bit is left to the choice of a target.
type rank uint64

// faults returns the part of a rank for which copies are moved.
func (r rank) faults() uint32 { return uint32(r >> 32) }

// ignoringLabels returns the faults of a rule that is not strict, without those of labels.
func (r rank) ignoringLabels() uint32 { return r.faults() >> 8 }

// rank weighs faults. Safety comes before labels: a copy rather has the wrong labels than the host or the rack of
// another. What a strict rule asks for comes before all else, even before a drain.
func (pol *policy) rank(f faults) (r rank) {
	order := [...]int{f.draining, f.host, f.apart, f.labels, f.hostPairs, f.zonePairs}
	if pol.strict() {
		order[0], order[1], order[2], order[3] = f.labels, f.apart, f.draining, f.host
	}
	for _, n := range order {
		r = r<<8 | rank(n)
	}
	return r << 16
}

// best returns the best rank that goal of some copies have together, and the others as a set of their places. Among
// equals it leaves out those with the greatest weight, if there are weights.
func (pol *policy) best(held []site, goal int, weights []uint64) (best rank, out uint32) {
	if len(held) <= goal {
		return pol.rank(pol.faults(held, goal)), 0
	}
	best = math.MaxUint64
	var heaviest uint64
	var room sites
	for set := uint32(1)<<(len(held)-goal) - 1; set < 1<<len(held); set = nextSet(set) {
		rest, weight := room[:0], uint64(0)
		for i := range held {
			if set>>i&1 == 0 {
				rest = append(rest, held[i])
			} else if weights != nil {
				weight += weights[i]
			}
		}
		if r := pol.rank(pol.faults(rest, goal)); r < best || r == best && weight > heaviest {
			best, out, heaviest = r, set, weight
		}
	}
	return best, out
}

// nextSet returns the next higher number with as many bits set.
func nextSet(set uint32) uint32 {
	carried := set + set&-set
	return carried | (set^carried)>>(2+bits.TrailingZeros32(set))
}

// improves reports whether a chunk with enough copies would have fewer faults if it could keep one more instead of one
// of them.
func (pol *policy) improves(held []site, more site, goal int) bool {
	without, _ := pol.best(held, goal, nil)
	with, _ := pol.best(append(held, more), goal, nil)
	return with.faults() < without.faults()
}

// relies reports whether a chunk would meet its class worse without its copies that drain.
func (pol *policy) relies(held []site, goal int) bool {
	var all, rest sites
	stay := rest[:0]
	for i, s := range held {
		if !s.draining && !s.vague {
			stay = append(stay, s)
		}
		all[i], all[i].draining = s, false
	}
	if len(stay) == len(held) || len(stay) < goal {
		return len(stay) < len(held)
	}
	without, _ := pol.best(stay, goal, nil)
	with, _ := pol.best(all[:len(held)], goal, nil)
	return with.faults() < without.faults()
}

// needs reports whether a chunk cannot do without a copy on a server or disk that drains, be it here or away.
func (l *Layout) needs(s *slot, c copyRef) bool {
	if s.goal() == 0 {
		return false
	}
	var room sites
	pol, stay := l.policyIn(s), room[:0]
	for _, other := range pol.held(s, &room) {
		if !other.draining && !other.vague && int(other.server) != c.server() {
			stay = append(stay, other)
		}
	}
	if c.state() != Valid && c.state() != Unsure {
		return len(stay) == 0 // it may be all that is left
	}
	leaving := pol.siteOf(c)
	leaving.draining = true
	return pol.relies(append(stay, leaving), int(s.goal()))
}

// keeps reports whether a chunk is placed no worse with one of its valid copies moved to another server, and on which
// disks there; nil: any.
func (l *Layout) keeps(s *slot, from copyRef, to *server) (disks []uint64, ok bool) {
	var room sites
	pol := l.policyIn(s)
	held := pol.held(s, &room)
	i := find(held, l.p.serverOf(from))
	if i < 0 || vague(held) || l.p.seatOf(s, to.index()) >= 0 {
		return nil, false
	}
	before, _ := pol.best(held, int(s.goal()), nil)
	if best, after := pol.replace(held, i, to, int(s.goal())); best != nil && after <= before {
		return best.disks, true
	}
	return nil, false
}

// replace returns the spot with room on a server that is best for copy i of a chunk, and the chunk's rank then; nil:
// there is none. Of too many copies only those count that would stay.
func (pol *policy) replace(held []site, i int, to *server, goal int) (best *spot, least rank) {
	was := held[i]
	for _, sp := range pol.indexed().byServer[to.index()] {
		if !sp.roomy {
			continue
		}
		held[i] = sp.site
		if r, _ := pol.best(held, goal, nil); best == nil || r < least || r == least && sp.free() > best.free() {
			best, least = sp, r
		}
	}
	held[i] = was
	return best, least
}

// terms returns the terms of a slot's rule that a new copy on a server could serve.
func (l *Layout) terms(s *slot, srv *server) class.Terms {
	return l.policyIn(s).offer(srv, false).terms
}
