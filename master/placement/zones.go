package placement

import (
	"slices"

	"github.com/varvefs/varve/internal/data/class"
)

// noRack is the zone of the servers without a rack. A new server is there until it is given one, and may stand in any.
const noRack = 1

// byRack reports whether the zones of a policy are racks.
func (pol *policy) byRack() bool {
	apart := pol.rule.Apart()
	return apart == class.ApartRack || apart == class.ApartHost && pol.parity > 0
}

// barRackless adds the servers without a rack to a set, if the zones are racks.
func (pol *policy) barRackless(set *serverSet) {
	for i := range len(pol.l.briefs) * count(pol.byRack()) {
		if pol.l.briefs[i].rack == 0 {
			set.add(i)
		}
	}
}

// assumeWorst puts those of some copies or parts that have no rack into the rack that has most of the others.
func assumeWorst(racks []int32) {
	slices.Sort(racks)
	rackless, _ := slices.BinarySearch(racks, noRack+1)
	fullest, most := int32(noRack), 0
	for i := rackless; rackless > 0 && i < len(racks); i++ {
		if racks[i] == racks[i-most] {
			fullest, most = racks[i], most+1
		}
	}
	for i := range rackless {
		racks[i] = fullest
	}
}

// zoneSizes counts the hosts in each zone of a policy, also those that are away, full or drain. Those without
// a rack are left out where parts move only for an even spread.
type zoneSizes struct {
	changes uint64 // of the Layout, when they were counted
	hosts   map[int32]int
}

// zoneHosts returns those counts, which are made anew when they are used after a change.
func (pol *policy) zoneHosts() map[int32]int {
	l := pol.l
	if pol.sizes.hosts != nil && pol.sizes.changes == l.changes {
		return pol.sizes.hosts
	}
	pol.sizes = zoneSizes{l.changes, map[int32]int{}}
	seen := map[[2]int32]bool{}
	for i, srv := range l.p.servers {
		for _, g := range srv.loc.groups {
			at := pol.siteAt(i, g.diskKind)
			rackless := at.zone == noRack && pol.rule.Apart() == class.ApartHost
			if key := [2]int32{at.zone, at.host}; !seen[key] && !srv.forgotten && !rackless {
				seen[key] = true
				pol.sizes.hosts[at.zone]++
			}
		}
		l.effort += 4
	}
	return pol.sizes.hosts
}

// crowds reports whether a part with some faults is one of more than M in its zone. Only such a part is moved for an even
// spread: any other move costs as much, and the stripe survives that zone already.
func (pol *policy) crowds(f faults) bool { return f.zonePairs >= int(pol.parity) }

// thinnerZone reports whether a zone has fewer than so many of a part's siblings, and a host without one unless the
// part shares its host anyway. The answer does not depend on which servers are up or have room, so a part that is
// flagged by it is looked at again when that changes, and all others need not be.
func (pol *policy) thinnerZone(siblings []site, than int, sharesHost bool) bool {
	hosts, used := pol.zoneHosts(), 0
	for i, s := range siblings {
		if s.zone == 0 || hosts[s.zone] == 0 || s.beside(siblings[:i]).zone != 0 {
			continue
		}
		parts, taken := 0, 0
		for k := i; k < len(siblings); k++ {
			if o := siblings[k]; o.zone == s.zone {
				parts, taken = parts+1, taken+count(o.beside(siblings[i:k]).host == 0)
			}
		}
		if used++; parts < than && (sharesHost || taken < hosts[s.zone]) {
			return true
		}
	}
	return len(hosts) > used
}
