package placement

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/stripe"
)

// sparePolicies is how many policies there are before one that no chunk has makes room for a new one.
const sparePolicies = 64

// policy is a rule as it applies to the servers of a Layout.
type policy struct {
	l      *Layout
	rule   *class.Rule // nil: all plain rules
	parity uint8       // not 0: it is for the parts of stripes with so many parity parts
	number uint16      // in Layout.policies

	traits []trait   // by the number of a set of labels; filled as needed
	index  *index    // see indexed
	sizes  zoneSizes // see zoneHosts

	chunks int // slots that have it; means nothing for plain rules
}

// trait is what a rule makes of a set of labels.
type trait struct {
	terms class.Terms
	zone  int32 // under class.ApartLabels
}

// policyKey tells policies apart.
type policyKey struct {
	rule   string
	parity uint8
}

// policyOf returns the policy of a rule for copies.
func (l *Layout) policyOf(rule *class.Rule) *policy {
	if rule.IsPlain() {
		return l.policies[0]
	}
	return l.policyFor(rule, 0)
}

// partPolicies returns the policies of the data parts and of the parity parts of a stripe under a rule.
func (l *Layout) partPolicies(rule *class.Rule, code stripe.Geometry) (data, parity *policy) {
	anywhere := class.Plain(1)
	return l.policyFor(cmp.Or(rule.Part(false), anywhere), code.M), l.policyFor(cmp.Or(rule.Part(true), anywhere), code.M)
}

func (l *Layout) policyFor(rule *class.Rule, parity uint8) *policy {
	key := policyKey{rule.String(), parity}
	if n, ok := l.byKey[key]; ok {
		return l.policies[n]
	}
	n := -1
	if len(l.policies) >= sparePolicies {
		n = slices.IndexFunc(l.policies, func(pol *policy) bool { return pol.rule != nil && pol.chunks == 0 })
	}
	if n < 0 {
		n, l.policies = len(l.policies), append(l.policies, nil)
	} else {
		delete(l.byKey, policyKey{l.policies[n].rule.String(), l.policies[n].parity})
	}
	l.policies[n], l.byKey[key] = &policy{l: l, rule: rule, parity: parity, number: uint16(n)}, uint16(n)
	return l.policies[n]
}

// policyIn returns the policy of a slot.
func (l *Layout) policyIn(s *slot) *policy { return l.policies[s.rule] }

// setRule gives a slot a rule, and reports whether it had another. The caller recounts the slot.
func (l *Layout) setRule(s *slot, rule *class.Rule) bool {
	return l.policyIn(s).rule != rule && l.setPolicy(s, l.policyOf(rule))
}

func (l *Layout) setPolicy(s *slot, pol *policy) bool {
	old := l.policyIn(s)
	if pol == old {
		return false
	}
	l.mark(s, 0)
	old.chunks--
	pol.chunks++
	s.rule = pol.number
	return true
}

func (pol *policy) strict() bool { return pol.rule.Mode() == class.Strict }

// binds reports whether the rule allows no new copy on a disk with the wrong labels.
func (pol *policy) binds() bool { return pol.strict() && pol.rule.Labelled() }

// site is where a copy is, or could be, as far as a rule cares.
type site struct {
	host     int32 // domain.id; 0: one that no other copy has
	zone     int32 // the rack or the label by which copies are kept apart, or parts spread; 0 likewise
	server   int16
	terms    class.Terms // that it can serve
	draining bool
	vague    bool // its disk is not known and would matter: the rest is the best that it can be
}

// sites is room for the copies of a chunk and one more.
type sites [maxCopies + 1]site

// siteAt is the site of a copy on a kind of disk. A place with several of the labels that keep copies apart counts
// under the first. Parts are spread over racks even if their rule does not ask for it.
func (pol *policy) siteAt(server int, g diskKind) site {
	for known := pol.l.labels.values; int(g.labels) >= len(pol.traits); {
		labels := known[len(pol.traits)]
		t := trait{terms: pol.rule.Fits(labels)}
		if zones := pol.rule.Zones(labels); zones != 0 {
			t.zone = 1 + int32(bits.TrailingZeros64(zones))
		}
		pol.traits = append(pol.traits, t)
	}
	t, b := pol.traits[g.labels], &pol.l.briefs[server]
	if pol.byRack() {
		t.zone = noRack + b.rack
	}
	return site{host: b.host, zone: t.zone, server: int16(server), terms: t.terms, draining: g.draining}
}

// siteOf is the site of a copy.
func (pol *policy) siteOf(c copyRef) site {
	if kind := pol.l.kindOf(c); kind.known {
		return pol.siteAt(c.server(), kind)
	}
	srv := pol.l.p.serverOf(c)
	first := pol.siteAt(srv.index(), srv.loc.groups[0].diskKind)
	best := first
	for _, g := range srv.loc.groups[1:] {
		other := pol.siteAt(srv.index(), g.diskKind)
		best.vague = best.vague || other != first
		best.terms, best.draining = best.terms|other.terms, best.draining && other.draining
	}
	return best
}

// offer is the site of a new copy on a server whose disk is still to be chosen. It has the terms of all disks that take
// copies: with roomy, of those that have more than the reserve free.
func (pol *policy) offer(srv *server, roomy bool) site {
	best := pol.siteAt(srv.index(), srv.loc.groups[0].diskKind)
	best.terms, best.draining = 0, false
	for _, g := range srv.loc.groups {
		if !g.draining && (g.roomy || !roomy) {
			best.terms |= pol.siteAt(srv.index(), g.diskKind).terms
		}
	}
	return best
}

// held returns the sites of a slot's valid copies, in their order.
func (pol *policy) held(s *slot, room *sites) []site {
	p, held := pol.l.p, room[:0]
	for i := range int(s.n) {
		if c := *p.table.copyAt(s, i); p.counts(s, c) {
			held = append(held, pol.siteOf(c))
		}
	}
	pol.l.effort += len(held)
	return held
}

// vague reports whether a judgement of some copies is a guess. Nothing is moved or deleted by a guess.
func vague(held []site) bool { return slices.ContainsFunc(held, func(s site) bool { return s.vague }) }

// find returns the place of a server's copy among some, or -1.
func find(held []site, srv *server) int {
	return slices.IndexFunc(held, func(s site) bool { return int(s.server) == srv.index() })
}
