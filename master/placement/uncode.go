package placement

import "slices"

// separation is how many of the copies that replace a stripe need a host of their own, and how many a zone. The stripe
// is deleted afterwards, so they wait for such places rather than survive less than it does.
type separation struct{ hosts, zones int }

// separation returns the policy by which the copies are placed, and how they must lie. They need not survive more than
// their class asks, but under a code they keep a rack that the stripe survives.
func (v *conversion) separation() (*policy, separation) {
	l := v.search.p.layout
	var sb siblings
	if v.Replaces == 0 || !sb.complete(l.p, v.Replaces) {
		return l.policyOf(v.Rule), separation{}
	}
	if code := v.Rule.Code(); code.Coded() {
		pol := l.policyFor(v.Rule, code.M)
		if need := sb.separation(pol, v.Copies); need.zones > 1 {
			return pol, need
		}
	}
	pol := l.policyOf(v.Rule)
	return pol, sb.separation(pol, v.Copies)
}

// separation judges the stripe by the hosts and zones of a policy for so many copies. It asks for no more of them than
// have parts that stay, or a forced drain would never end.
func (sb *siblings) separation(pol *policy, copies int) separation {
	var all, staying []site
	for i := range sb.Parts() {
		if sb.parts[i].valid == 0 {
			continue
		}
		at := pol.siteOf(sb.best(i, nil))
		if all = append(all, at); !at.draining {
			staying = append(staying, at)
		}
	}
	hosts, zones := pol.survived(all, sb.spare())
	mostHosts, mostZones := pol.survived(staying, len(staying)-1)
	return separation{min(1+min(hosts, mostHosts), copies), min(1+min(zones, mostZones), pol.rule.Spread(copies))}
}

// survived returns how many hosts, and how many zones, may be lost if so many of some sites are spare.
func (pol *policy) survived(held []site, spare int) (hosts, zones int) {
	hostOf, zoneOf := make([]int32, len(held)), make([]int32, len(held))
	for i, at := range held {
		hostOf[i], zoneOf[i] = at.host, at.zone
	}
	if pol.byRack() {
		assumeWorst(zoneOf)
	}
	return int(expendable(hostOf, spare)), int(expendable(zoneOf, spare))
}

// allowed returns those of some tiers that the copy after so many may go to.
func (s separation) allowed(tiers []tier, placed int) []tier {
	return slices.DeleteFunc(tiers, func(t tier) bool {
		return placed < s.hosts && t.site.host != 0 || placed < s.zones && t.site.zone != 0
	})
}
