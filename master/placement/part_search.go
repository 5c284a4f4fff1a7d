package placement

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/internal/data/class"
)

// vacancy is a part that needs a place.
type vacancy struct {
	part   int
	pol    *policy
	barred *serverSet
}

// choice is the place of a part or a copy.
type choice struct {
	vacancy
	*spot
}

// give notes that some spots have been chosen, and returns them as targets.
func give(chosen []choice) (targets []Target) {
	for _, c := range chosen {
		c.srv.promised += promise
		c.srv.given++
		targets = append(targets, Target{Part: c.part, Server: c.srv.info.ID, Disks: c.disks})
	}
	return targets
}

// partSearch looks for the places of several parts of one stripe. Each goes where its rank is best, and there by free
// space and load, as in Draw.
type partSearch struct {
	p    *Placement
	now  int64
	size uint32 // of a part
	held []site // of the siblings, and of those chosen

	apart    bool               // no part may share a host, or be one too many in a zone
	paced    bool               // it is background work, and waits for capacity
	claim    Claim              // of background work
	relieves serverSet          // for a Reclaim: those that have what it replaces
	anyState bool               // the health of a target does not matter
	executor *server            // that writes to the targets; nil: a mount, or the first of them
	executes func(*server) bool // not nil: the first target is the executor, and must pass this

	busy    bool // a server in question has no capacity now
	resting bool // one is passed over only because it has just failed, or has not told all its copies
}

// newStripe chooses the places of all parts of a new stripe; nil: there are too few.
func (q *partSearch) newStripe(rule *class.Rule, barred *serverSet) []choice {
	code := rule.Code()
	data, parity := q.p.layout.partPolicies(rule, code)
	wanted := make([]vacancy, code.Parts())
	for i := range wanted {
		if wanted[i] = (vacancy{i, data, barred}); i >= int(code.K) {
			wanted[i].pol = parity
		}
	}
	q.apart, q.held = true, make([]site, 0, len(wanted))
	chosen := q.fill(wanted)
	if len(chosen) < len(wanted) {
		return nil
	}
	if first := q.executor == nil && q.executes != nil; data == parity && !first { // an executor must stay the first
		shareData(chosen, int(code.K))
	}
	return chosen
}

// shareData gives the k data parts of a stripe to those of its servers whose turn it is. Parity is seldom read, so a
// file is read at the pace of the server that has most of its data parts.
func shareData(chosen []choice, k int) {
	slices.SortStableFunc(chosen, func(a, b choice) int { return cmp.Compare(a.srv.dataLead, b.srv.dataLead) })
	for i := range chosen {
		chosen[i].part = i
		chosen[i].srv.dataLead += float64(count(i < k)) - float64(k)/float64(len(chosen))
	}
}

// fill chooses places for as many parts as can have one, and none if one has to wait. Where data and parity have
// different labels, the first parts may take what the later ones need: then it tries again, sparing that.
func (q *partSearch) fill(wanted []vacancy) []choice {
	chosen := q.try(wanted, false)
	mixed := slices.ContainsFunc(wanted, func(v vacancy) bool { return v.pol != wanted[0].pol })
	if !mixed || q.merit(chosen) == perfect*len(wanted) {
		return chosen
	}
	waited := q.busy
	again := q.try(wanted, true)
	if waited && q.merit(again) < perfect*len(wanted) {
		q.busy = true
	}
	switch {
	case q.busy:
		return nil
	case q.merit(again) > q.merit(chosen):
		return again
	}
	return chosen
}

// perfect is the merit of a place without a fault. Each fault takes one off, so that one more place outweighs all.
const perfect = 1 << 10

// merit rates the places of some parts: higher is better.
func (q *partSearch) merit(chosen []choice) (sum int) {
	held, single := q.held, q.p.layout.singleHost()
	for _, c := range chosen {
		f, _ := c.pol.partFaults(c.site, held)
		sum += perfect - f.host*count(!single) - f.apart - f.labels
		held = append(held, c.site)
	}
	return sum
}

// try is one attempt of fill.
func (q *partSearch) try(wanted []vacancy, sparing bool) (chosen []choice) {
	siblings, executor := len(q.held), q.executor
	defer func() { q.held, q.executor = q.held[:siblings], executor }()
	for i, v := range wanted {
		var spared *policy
		if k := slices.IndexFunc(wanted[i:], func(o vacancy) bool { return o.pol != v.pol }); sparing && k >= 0 {
			spared = wanted[i+k].pol
		}
		sp := q.choose(v, spared, func(roomy bool, room *tierRoom) []tier { return q.tiers(v.pol, roomy, room) })
		switch {
		case sp != nil:
			chosen = append(chosen, q.take(v, sp))
		case q.busy || q.apart:
			return nil
		}
	}
	return chosen
}

// take enters the spot of a part.
func (q *partSearch) take(v vacancy, sp *spot) choice {
	if q.held = append(q.held, sp.site); q.executor == nil && q.executes != nil {
		q.executor = sp.srv
	}
	return choice{v, sp}
}

// choose chooses the place of one part in the best tiers that have one. A server that is down to its reserve comes
// after all others. A loose rule waits for a host or a rack, but not for labels.
func (q *partSearch) choose(v vacancy, spared *policy, tiers func(roomy bool, room *tierRoom) []tier) *spot {
	var room tierRoom
	var best []tier
	q.busy = false
	for _, roomy := range [...]bool{true, false} {
		for rest := tiers(roomy, &room); len(rest) > 0; {
			sp := q.sparing(rest, v, spared)
			if best, rest = equals(rest); sp == nil {
				sp = q.race(best, func(sp *spot) bool { return q.takes(sp, v) })
			}
			if sp != nil {
				q.busy = false
				return sp
			}
			if q.busy && !(v.pol.rule.Mode() == class.Loose && len(rest) > 0 &&
				rest[0].rank.ignoringLabels() == best[0].rank.ignoringLabels()) {
				return nil
			}
		}
		if q.busy {
			break
		}
	}
	return nil
}

// tiers returns those that a part may go to, the best first. A strict rule allows no part too many in a zone.
func (q *partSearch) tiers(pol *policy, roomy bool, room *tierRoom) []tier {
	ownHost := q.apart && !q.p.layout.singleHost()
	return pol.tiers(q.held, roomy, room, func(at site) (rank, bool) {
		f, _ := pol.partFaults(at, q.held)
		breaks := f.host > 0 && ownHost || f.apart > 0 && (q.apart || pol.strict())
		return pol.partRank(at, q.held), !breaks
	})
}

// sparing draws a spot outside the failure domains that a policy to be spared has a use for, from the first tiers as far
// as they have no more faults. Labels go before an even spread.
func (q *partSearch) sparing(tiers []tier, v vacancy, spared *policy) (found *spot) {
	var best []tier
	for rest := tiers; spared != nil && found == nil && len(rest) > 0 && rest[0].rank.faults() == tiers[0].rank.faults(); {
		best, rest = equals(rest)
		found = q.race(best, func(sp *spot) bool { return !spared.servedBeside(sp) && q.takes(sp, v) })
	}
	return found
}

// race draws among a sample first. If those are busy, so will most others be.
func (q *partSearch) race(tiers []tier, ok func(*spot) bool) *spot {
	lottery, was := &q.p.lottery, q.busy
	for _, sample := range [...]int{largeSample, everySpot} {
		spots := lottery.entrants(tiers, q.held, sample)
		q.p.layout.effort += 6 * len(spots)
		if sp := lottery.race(spots, nil, ok); sp != nil || q.busy && !was {
			return sp
		}
	}
	return nil
}

// servedBeside reports whether the failure domain of a spot has the labels of the policy.
func (pol *policy) servedBeside(sp *spot) bool {
	ix, zone := pol.indexed(), sp.site.zone
	if pol.rule.Apart() == class.ApartHost {
		zone = 0
	}
	if zone == 0 && pol.l.singleHost() {
		return slices.ContainsFunc(ix.byServer[sp.srv.index()], func(o *spot) bool { return o.site.terms != 0 })
	}
	return slices.ContainsFunc(ix.kinds, func(k *kind) bool {
		return k.terms != 0 && len(k.byZone[zone])+len(k.byHost[sp.site.host]) > 0
	})
}

// takes reports whether a spot will do for a part now.
func (q *partSearch) takes(sp *spot, v vacancy) bool {
	fits, fitsNow := q.fits(sp)
	switch srv := sp.srv; {
	case v.barred.has(srv.index()) || find(q.held, srv) >= 0 || !fits:
	case q.executor == nil && q.executes != nil && !q.executes(srv), !q.well(srv):
	case srv.rest > q.now || q.paced && (!srv.ready || q.refused(sp)):
		q.resting = true
	case q.paced && (!fitsNow || !q.p.canTake(srv)):
		q.busy = true
	default:
		return true
	}
	return false
}

// well reports whether a server is well enough, and reached by the executor.
func (q *partSearch) well(srv *server) bool {
	h := &q.p.health
	return q.anyState || !h.avoid[srv.info.ID] && (q.executor == nil || h.reach(q.executor, srv))
}
