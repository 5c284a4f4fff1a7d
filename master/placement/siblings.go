package placement

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/stripe"
)

// sibling is what is known of one part of a stripe. It is read off the copies, and so does not wait for a sweep.
type sibling struct {
	slot  *slot // nil: it has none yet
	ref   uint32
	at    site  // of its best valid copy
	valid uint8 // copies

	unsure, bad, going bool    // it has such a copy here
	damaged            *server // has one of the bad copies, of which the other blocks can be read; nil: none
}

// siblings is a look at all parts of one stripe. It is good until a copy or a slot comes or goes.
type siblings struct {
	Stripe
	p            *Placement
	data, parity *policy
	parts        [stripe.MaxParts]sibling
	own          int // the part that was asked about
	valid        int // parts with a valid copy
	readable     int // those, and parts with a damaged one
}

// partSet has a bit for each of some parts of a stripe.
type partSet uint32

func (s partSet) has(part int) bool { return s>>part&1 != 0 }

// serverSet has a bit for each of some servers, by their index.
type serverSet [MaxServers / 64]uint64

func (s *serverSet) add(server int)      { s[server/64] |= 1 << (server % 64) }
func (s *serverSet) has(server int) bool { return s != nil && s[server/64]>>(server%64)&1 != 0 }

// maxSites is how many places of a stripe a decision heeds: two for each part, as while it is moved.
const maxSites = 2 * stripe.MaxParts

// partSites is room for them.
type partSites [maxSites]site

// ask takes the stripe of a part from the View; false: it has none.
func (sb *siblings) ask(p *Placement, part chunk.ID) (ok bool) {
	if p.stripes.view == nil {
		return false
	}
	if sb.Stripe, ok = p.stripes.view.Stripe(part); !ok {
		return false
	}
	sb.p, sb.own = p, slices.Index(sb.IDs[:sb.Parts()], part)
	p.layout.effort += viewEffort + 4*sb.Parts()
	return sb.own >= 0
}

// look fills sb with the stripe of a part as the slots have it; false: there is none.
func (sb *siblings) look(p *Placement, part chunk.ID) bool {
	if !sb.ask(p, part) {
		return false
	}
	sb.read()
	return true
}

// complete is look for a decision: it first enters the parts to which Load or Warming has not come yet.
func (sb *siblings) complete(p *Placement, part chunk.ID) bool {
	if !sb.ask(p, part) {
		return false
	}
	for _, id := range sb.IDs[:sb.Parts()] {
		p.thaw(id)
		if _, ok := p.table.find(id); !ok {
			p.Load(id)
		}
	}
	sb.read()
	return true
}

func (sb *siblings) read() {
	p := sb.p
	sb.data, sb.parity = p.layout.partPolicies(sb.Rule, sb.Geometry)
	for i := range sb.Parts() {
		ref, ok := p.table.find(sb.IDs[i])
		if !ok {
			continue
		}
		part := &sb.parts[i]
		part.ref, part.slot = ref, p.table.at(ref)
		for k := range int(part.slot.n) {
			switch c := *p.table.copyAt(part.slot, k); {
			case p.counts(part.slot, c):
				part.at = sb.policy(i).siteOf(c)
				part.valid++
			case !p.here(c):
			case c.has(refGoing):
				part.going = true
			case c.state() == Unsure:
				part.unsure = true
			case c.state() == Stale:
				part.bad = true
			case c.state() == Damaged:
				part.bad, part.damaged = true, p.serverOf(c)
			}
		}
		sb.valid += count(part.valid > 0)
		sb.readable += count(part.valid > 0 || part.damaged != nil)
	}
	for i := range sb.Parts() {
		if sb.parts[i].valid > 1 {
			var room partSites
			sb.parts[i].at = sb.policy(i).siteOf(sb.best(i, sb.settled(i, &room)))
		}
	}
}

func (sb *siblings) policy(part int) *policy {
	if part < int(sb.K) {
		return sb.data
	}
	return sb.parity
}

// spare is how many more parts the stripe can lose; negative: it is lost.
func (sb *siblings) spare() int { return sb.valid - int(sb.K) }

// urgent reports whether the stripe has no part to spare, or is lost.
func (sb *siblings) urgent() bool { return sb.spare() <= 0 }

// rebuilds reports whether a part is lacking, and worth an order. So it is in a lost stripe, too, if damaged parts make
// up the number: their bad blocks may lie in different places.
func (sb *siblings) rebuilds(part int) bool {
	return sb.parts[part].valid == 0 && sb.readable >= int(sb.K)
}

// quiet reports whether each part has exactly its copy, and no order for one is under way. Only then does a part move
// to another server: so two never go for one place, and none takes the place that a rebuild needs.
func (sb *siblings) quiet() bool {
	return !slices.ContainsFunc(sb.parts[:sb.Parts()], func(part sibling) bool {
		return part.valid != 1 || part.going || part.slot.flags&(slotPart|slotBusy) != slotPart
	})
}

// settled returns the sites of the valid parts but one.
func (sb *siblings) settled(but int, room *partSites) []site {
	held := room[:0]
	for i := range sb.Parts() {
		if i != but && sb.parts[i].valid > 0 {
			held = append(held, sb.parts[i].at)
		}
	}
	return held
}

// others returns where the parts but one are, or may soon be: their valid copies, those that are waited for, and the
// targets of orders. The parts that are given up have no site. taken has the servers with a copy in any state, too.
func (sb *siblings) others(but int, givenUp partSet, room *partSites) (held []site, taken serverSet) {
	p := sb.p
	held = room[:0]
	enter := func(at site) {
		if taken.add(int(at.server)); len(held) < maxSites-stripe.MaxM {
			held = append(held, at)
		}
	}
	for i := range sb.Parts() {
		part := &sb.parts[i]
		if i == but || part.slot == nil {
			continue
		}
		for k := range int(part.slot.n) {
			c := *p.table.copyAt(part.slot, k)
			switch {
			case p.void(c):
			case p.counts(part.slot, c), part.valid == 0 && !givenUp.has(i) && mayCount(c):
				enter(sb.policy(i).siteOf(c))
			default:
				taken.add(c.server())
			}
		}
		if part.slot.flags&slotBusy == 0 {
			continue
		}
		if o := p.flow.copying[sb.IDs[i]]; o != nil {
			enter(sb.policy(i).offer(p.servers[o.server], false))
		} else if at, ok := p.stripes.targets[sb.IDs[i]]; ok {
			enter(at)
		}
	}
	return held, taken
}

// mayCount reports whether a copy is valid, or may turn out to be, once its server is there.
func mayCount(c copyRef) bool {
	return !c.has(refGoing) && (c.state() == Valid || c.state() == Unsure)
}

// best returns the valid copy of a part that has the best rank beside some sites; among equals, that on the emptiest
// server.
func (sb *siblings) best(part int, held []site) (best copyRef) {
	p, s, pol := sb.p, sb.parts[part].slot, sb.policy(part)
	least := ^rank(0)
	for k := range int(s.n) {
		c := *p.table.copyAt(s, k)
		if !p.counts(s, c) {
			continue
		}
		if r := pol.partRank(pol.siteOf(c), held); r < least || r == least && p.fullness(c) < p.fullness(best) {
			best, least = c, r
		}
	}
	return best
}

// vague reports whether the judgement of a part's valid copies is a guess.
func (sb *siblings) vague(part int) bool {
	var room sites
	return vague(sb.policy(part).held(sb.parts[part].slot, &room))
}

// partFaults judges the site of a part beside those of its siblings. Each sibling on its host is a fault, since three
// parts there are worse than two. Those in its zone are pairs, and faults from where the stripe would be lost with a
// zone that the rule names. doubled: one is even on its server.
func (pol *policy) partFaults(at site, held []site) (f faults, doubled bool) {
	for i := range held {
		f.host += count(at.host == held[i].host)
		f.zonePairs += count(at.zone != 0 && at.zone == held[i].zone)
		doubled = doubled || at.server == held[i].server
	}
	if pol.rule.Apart() != class.ApartHost {
		f.apart = max(0, f.zonePairs+1-int(pol.parity))
	}
	f.draining, f.labels = count(at.draining), count(at.terms == 0)
	return f, doubled
}

// partRank weighs those faults as for copies, but nothing is worse than two parts on one server. A part that crowds its
// zone is moved for pairs, too. A move that betters the rank of a part betters the sum for its stripe, so that moves come
// to an end.
func (pol *policy) partRank(at site, held []site) rank {
	f, doubled := pol.partFaults(at, held)
	pol.l.effort += 1 + len(held)/4
	return pol.rank(f) | rank(count(doubled))<<63
}

// singleHost reports whether all servers that are known and do not drain are on one host. Then parts are kept apart by
// servers. One that is away counts, even if this leader has never seen it: stripes are not piled on a host because the
// others are down, or have not registered yet.
func (l *Layout) singleHost() bool {
	var first *domain
	for i, srv := range l.p.servers {
		switch host := l.p.hosts.of[i]; {
		case srv.forgotten || srv.loc.draining:
		case first == nil:
			first = host
		case first != host:
			return false
		}
	}
	for id, host := range l.known {
		if _, entered := l.p.lookup(id); !entered && !l.draining[id] && first != nil && host != first.name {
			return false
		}
	}
	return true
}
