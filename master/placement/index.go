package placement

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/internal/data/class"
)

// spot is a place for new copies: those disks of a server that are alike under a rule and do not drain.
type spot struct {
	srv    *server
	site   site
	groups []*diskGroup
	disks  []uint64 // for orders; nil: any of the server will do
	roomy  bool     // one of the groups is
}

func (sp *spot) free() (bytes uint64) {
	for _, g := range sp.groups {
		bytes += g.free
	}
	return bytes
}

// room is the free space that was not promised away. It is not known to which disks of the server that was.
func (sp *spot) room() uint64 {
	free := sp.free()
	return free - min(free, sp.srv.promised)
}

// kind is the spots that serve the same terms, and that all have room or all are down to their reserve.
type kind struct {
	terms  class.Terms
	roomy  bool
	all    []*spot
	byHost map[int32][]*spot
	byZone map[int32][]*spot
}

// index has the spots of all servers that are up, under one rule. With it the best spots for a chunk are found by a
// look at the hosts and zones of its own copies, however many servers there are.
type index struct {
	changes  uint64 // of the Layout, when it was built
	kinds    []*kind
	byServer [][]*spot
	scarce   []int // the terms, those with the fewest spots first

	terms class.Terms    // that spots with room serve
	zones map[int32]bool // that have a spot with room
}

// indexed returns the index of the policy, which is built anew when it is used after a change.
func (pol *policy) indexed() *index {
	l := pol.l
	if pol.index != nil && pol.index.changes == l.changes {
		return pol.index
	}
	ix := &index{changes: l.changes, byServer: make([][]*spot, len(l.p.servers)), zones: map[int32]bool{}}
	for i, srv := range l.p.servers {
		ix.byServer[i] = pol.spotsOf(srv)
		for _, sp := range ix.byServer[i] {
			ix.add(sp)
			l.effort += 20
		}
	}
	var supply [class.MaxCopies]int
	for term := range pol.rule.Copies() {
		ix.scarce = append(ix.scarce, term)
		for _, k := range ix.kinds {
			supply[term] += len(k.all) * count(k.roomy && k.terms.Has(term))
		}
	}
	slices.SortStableFunc(ix.scarce, func(a, b int) int { return cmp.Compare(supply[a], supply[b]) })
	pol.index = ix
	return ix
}

func (pol *policy) spotsOf(srv *server) (spots []*spot) {
	for _, g := range srv.loc.groups {
		if g.draining || !srv.up {
			continue
		}
		at := pol.siteAt(srv.index(), g.diskKind)
		if at.terms == 0 && pol.binds() {
			continue
		}
		i := slices.IndexFunc(spots, func(sp *spot) bool { return sp.site == at })
		if i < 0 {
			i, spots = len(spots), append(spots, &spot{srv: srv, site: at})
		}
		spots[i].groups, spots[i].roomy = append(spots[i].groups, g), spots[i].roomy || g.roomy
	}
	if len(spots) > 1 || srv.loc.leaving || pol.binds() {
		for _, sp := range spots {
			sp.disks = identities(sp.groups)
		}
	}
	return spots
}

func identities(groups []*diskGroup) (ids []uint64) {
	for _, g := range groups {
		for _, d := range g.disks {
			ids = append(ids, d.info.ID)
		}
	}
	return ids
}

func (ix *index) add(sp *spot) {
	i := slices.IndexFunc(ix.kinds, func(k *kind) bool { return k.terms == sp.site.terms && k.roomy == sp.roomy })
	if i < 0 {
		i, ix.kinds = len(ix.kinds), append(ix.kinds, &kind{
			terms: sp.site.terms, roomy: sp.roomy, byHost: map[int32][]*spot{}, byZone: map[int32][]*spot{},
		})
	}
	k := ix.kinds[i]
	k.all = append(k.all, sp)
	k.byHost[sp.site.host] = append(k.byHost[sp.site.host], sp)
	if sp.site.zone != 0 {
		k.byZone[sp.site.zone] = append(k.byZone[sp.site.zone], sp)
	}
	if sp.roomy {
		ix.terms |= sp.site.terms
		ix.zones[sp.site.zone] = true
	}
}

// zoneBeside reports whether a spot with room is in a zone that none of some copies has.
func (ix *index) zoneBeside(held []site) bool {
	used := 0
	for i, s := range held {
		used += count(s.zone != 0 && ix.zones[s.zone] && s.beside(held[:i]).zone == 0)
	}
	return len(ix.zones) > used
}

// scarcest returns the term that the next copy of a chunk should serve. If others came first, they might take the only
// host or rack that it can be had in.
func (ix *index) scarcest(held []site) class.Terms {
	m := class.NewMatching(len(ix.scarce))
	for _, s := range held {
		var sorted class.Terms // a matching fills the first terms first
		for i, term := range ix.scarce {
			sorted |= class.Terms(count(s.terms.Has(term))) << i
		}
		m.Add(sorted)
	}
	for i, term := range ix.scarce {
		if m.Open().Has(i) && ix.terms.Has(term) {
			return 1 << term
		}
	}
	return 0
}

// beside returns what matters of a site beside some copies: its terms, and the host and zone if it shares them.
func (s site) beside(held []site) site {
	seen := site{server: -1, terms: s.terms}
	for i := range held {
		if held[i].host == s.host {
			seen.host = s.host
		}
		if held[i].zone == s.zone {
			seen.zone = s.zone
		}
	}
	return seen
}

// tier is spots that are equally good for the next copy of a chunk: those among some that are site beside its copies.
type tier struct {
	site  site
	among []*spot
	rank  rank // of the chunk with that copy
}

// tierRoom is enough for the tiers of most chunks.
type tierRoom [16]tier

// tiers appends the tiers of a kind that are not empty.
func (k *kind) tiers(to []tier, held []site) []tier {
	var shared [maxSites + 1]int32 // spots on the hosts of the copies: by the first copy in their zone, plus one
	first := len(to)
	for i, s := range held {
		if s.beside(held[:i]).host != 0 {
			continue
		}
		among := k.byHost[s.host]
		for _, sp := range among {
			at := sp.site.beside(held)
			shared[1+slices.IndexFunc(held, func(s site) bool { return s.zone != 0 && s.zone == at.zone })]++
			if find(held, sp.srv) < 0 && !slices.ContainsFunc(to[first:], func(t tier) bool { return t.site == at }) {
				to = append(to, tier{site: at, among: among})
			}
		}
	}
	apart := len(k.all) - int(shared[0])
	for i, s := range held {
		if s.zone == 0 || s.beside(held[:i]).zone != 0 {
			continue
		}
		among := k.byZone[s.zone]
		if apart -= len(among); len(among) > int(shared[1+i]) {
			to = append(to, tier{site: site{server: -1, zone: s.zone, terms: k.terms}, among: among})
		}
	}
	if apart > 0 {
		to = append(to, tier{site: site{server: -1, terms: k.terms}, among: k.all})
	}
	return to
}

// tiers returns the tiers for a chunk that rate allows, the best first. With roomy they have only spots with room.
func (pol *policy) tiers(held []site, roomy bool, room *tierRoom, rate func(site) (rank, bool)) []tier {
	all := room[:0]
	for _, k := range pol.indexed().kinds {
		if k.roomy || !roomy {
			all = k.tiers(all, held)
			pol.l.effort += 3 * len(held)
		}
	}
	allowed := all[:0]
	for _, t := range all {
		var ok bool
		if t.rank, ok = rate(t.site); ok {
			allowed = append(allowed, t)
		}
	}
	slices.SortStableFunc(allowed, func(a, b tier) int { return cmp.Compare(a.rank, b.rank) })
	return allowed
}

// additions returns the tiers for a copy that a chunk lacks. A strict rule allows none that would break it.
func (pol *policy) additions(held []site, goal int, roomy bool, room *tierRoom) []tier {
	var scarcest class.Terms
	if pol.rule.Labelled() {
		scarcest = pol.indexed().scarcest(held)
	}
	before := pol.faults(held, goal)
	return pol.tiers(held, roomy, room, func(s site) (rank, bool) {
		f := pol.faults(append(held, s), goal)
		breaks := f.labels > before.labels || f.apart > before.apart
		return pol.rank(f) | rank(count(s.terms&scarcest == 0)), !breaks || !pol.strict()
	})
}

// moves returns the tiers for one more copy with which a chunk that has enough would have fewer faults.
func (pol *policy) moves(held []site, goal int, room *tierRoom) []tier {
	before, _ := pol.best(held, goal, nil)
	return pol.tiers(held, true, room, func(s site) (rank, bool) {
		after, _ := pol.best(append(held, s), goal, nil)
		return after, after.faults() < before.faults()
	})
}

// equals splits sorted tiers into those with the best rank and the rest.
func equals(tiers []tier) (best, rest []tier) {
	n := 1
	for n < len(tiers) && tiers[n].rank == tiers[0].rank {
		n++
	}
	return tiers[:n], tiers[n:]
}
