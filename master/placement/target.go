package placement

import (
	"slices"

	"github.com/varvefs/varve/internal/data/class"
)

// search looks for the target of one more copy of a chunk.
type search struct {
	p       *Placement
	now     int64
	slot    *slot
	survey  *survey
	pol     *policy
	held    []site
	sources []int      // nil: the health of a target does not matter
	homes   []*server  // that have members of the chunk's family
	taken   *serverSet // for the move of a part: the servers of its siblings

	reserve uint64 // bytes that the target must have free, unless it is small
	busy    bool   // a server in question has no capacity now
	resting bool   // one is passed over only because it has just failed
}

// target chooses the spot of a new copy among those that give the chunk the best rank: one whose server has a bad copy,
// which is replaced in place, or else any by free space. If there is none, busy says that those in question are waited
// for. A loose rule waits for a host or a rack, but not for labels.
func (q *search) target() *spot {
	var room tierRoom
	var best []tier
	for _, q.reserve = range [...]uint64{q.p.cfg.Reserve, 0} {
		for rest := q.pol.additions(q.held, int(q.slot.goal()), q.reserve > 0, &room); len(rest) > 0; {
			best, rest = equals(rest)
			sp := q.inPlace(best[0].rank)
			if sp == nil {
				sp = q.pick(best, q.takesCopy)
			}
			if sp != nil {
				return sp
			}
			if q.busy && !(q.pol.rule.Mode() == class.Loose && len(rest) > 0 &&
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

// moveTarget is target for a move. A move has time: it uses no reserve, and waits for the best servers even while they
// are sick or have just failed, so that the copy is not moved again.
func (q *search) moveTarget(tiers []tier) (sp *spot) {
	for len(tiers) > 0 && sp == nil && !q.busy {
		var best []tier
		best, tiers = equals(tiers)
		sp = q.pick(best, q.takesMove)
	}
	return sp
}

// pick draws a spot of some tiers. If those of a sample are busy, so will most others be.
func (q *search) pick(tiers []tier, ok func(*spot) bool) *spot {
	if sp, wait := q.atHome(tiers, ok); sp != nil || wait {
		return sp
	}
	lottery, was := &q.p.lottery, q.busy
	for _, sample := range [...]int{smallSample, largeSample, everySpot} {
		spots := lottery.entrants(tiers, q.held, sample)
		q.p.layout.effort += 6 * len(spots)
		if sp := lottery.pick(spots, ok); sp != nil || q.busy && !was && sample == largeSample {
			return sp
		}
	}
	return nil
}

// suits reports whether a server is well enough.
func (q *search) suits(srv *server) bool { return q.sources == nil || q.p.suits(srv, q.sources) }

// can reports whether a spot can take an order now.
func (q *search) can(sp *spot) bool {
	switch srv := sp.srv; {
	case !srv.ready:
	case srv.rest > q.now || refusing(sp.groups, q.now):
		q.resting = true
	case !q.p.canTake(srv):
		q.busy = true
	default:
		return true
	}
	return false
}

// inPlace returns a spot with a rank or a better one, on a server whose bad copy can be replaced; or nil.
func (q *search) inPlace(least rank) *spot {
	for _, k := range q.survey.bad {
		srv := q.p.serverOf(*q.p.table.copyAt(q.slot, k))
		if !q.suits(srv) || q.sources != nil && q.p.health.sick(srv) {
			continue
		}
		for _, sp := range q.pol.indexed().byServer[srv.index()] {
			r := q.pol.rank(q.pol.faults(append(q.held, sp.site), int(q.slot.goal())))
			if r <= least && q.can(sp) && sp.room() > 0 {
				return sp
			}
		}
	}
	return nil
}

// takesCopy reports whether a spot will do for a copy that is missing. Promises alone do not make it full: they are
// void at the next beat, which is worth waiting for where the copy might be misplaced otherwise.
func (q *search) takesCopy(sp *spot) bool {
	reserve := min(q.reserve, q.p.reserveOf(sp.srv))
	if sp.free() <= reserve || q.p.seatOf(q.slot, sp.srv.index()) >= 0 || !q.suits(sp.srv) || !q.can(sp) {
		return false
	}
	if sp.room() > reserve {
		return true
	}
	shares := func(s site) bool { return q.p.hosts.of[s.server].up > 1 }
	q.busy = q.busy || reserve > 0 && (q.pol.rule != nil || slices.ContainsFunc(q.held, shares))
	return false
}

// takesMove reports whether a spot will do for a copy that is moved. A copy that is on its way out there is waited for.
func (q *search) takesMove(sp *spot) bool {
	if q.taken.has(sp.srv.index()) {
		return false
	}
	if k := q.p.seatOf(q.slot, sp.srv.index()); k >= 0 {
		q.busy = q.busy || q.p.table.copyAt(q.slot, k).has(refGoing)
		return false
	}
	q.busy = true
	return sp.room() > q.p.reserveOf(sp.srv) && q.suits(sp.srv) && q.can(sp)
}

// localMove returns the best move between the disks of one server that gives a chunk fewer faults: which of its copies,
// where to, and the chunk's rank then. nil: there is none.
func (pol *policy) localMove(held []site, goal int) (which int, to *spot, least rank) {
	before, _ := pol.best(held, goal, nil)
	for i, s := range held {
		srv := pol.l.p.servers[s.server]
		if len(srv.loc.groups) == 1 {
			continue
		}
		sp, r := pol.replace(held, i, srv, goal)
		if sp != nil && r.faults() < before.faults() && (to == nil || r < least) {
			which, to, least = i, sp, r
		}
	}
	return which, to, least
}

// doomExcess has the valid copies deleted that are too many. Those stay that have the best rank together; among equals
// those go that lie beside the fewest of the chunk's family, and then those on the fullest servers.
func (p *Placement) doomExcess(ref uint32, v *survey) verdict {
	s := p.table.at(ref)
	var fullness [maxCopies]uint64
	for k, c := range v.valid {
		fullness[k] = p.fullness(c)
	}
	p.flow.families.weighExcess(p.table.id(ref), v.valid, fullness[:])
	_, excess := p.layout.policyIn(s).best(v.held, int(s.goal()), fullness[:])
	if verdict, waits := p.flow.families.inquire(p.table.id(ref), v, excess); waits {
		return verdict
	}
	for k, c := range v.valid {
		if excess>>k&1 != 0 {
			p.doom(ref, p.table.copyAt(s, p.seatOf(s, c.server())))
		}
	}
	p.count(s, s.goal(), s.goal())
	p.layout.review(s)
	p.witness(ref)
	return settled
}

// betters reports whether a valid copy that is about to be deleted is better than one of those that stay, or may be.
func (l *Layout) betters(s *slot, c copyRef, w *Want) bool {
	var room sites
	pol := l.policyOf(w.Rule)
	held := pol.held(s, &room)
	return c.state() == Valid && (vague(held) || pol.improves(held, pol.siteOf(c), int(w.Goal)))
}

// fullness is the used share of a copy's server, in millionths.
func (p *Placement) fullness(c copyRef) uint64 {
	info := &p.serverOf(c).info
	if info.Total == 0 || info.Free > info.Total {
		return 0
	}
	return (info.Total - info.Free) / (info.Total/1_000_000 + 1)
}
