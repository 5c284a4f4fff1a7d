package segment

import (
	"cmp"
	"math"
	"slices"
)

// Which segments are emptied next. Dead ones at once: in a file system most room comes back
// from whole files. While there is still some room to write to, those that give most room for
// what has to be read and written, which is what is alive, times the root of their age:
// what is old and still alive will stay so, what is young will soon be dead by itself. The
// root, because bytes that die at a rate r cost r/(1-u) to keep if their segments are emptied
// when the part u is alive; some more room for them saves r/(1-u)^2, and room is shared best
// when that is the same for all. When room gets short, the emptiest.
//
// Dead and damaged segments are noted when they become so. The others come from a ranking, which a survey of the table
// makes for many passes ahead, and without keeping Store.mu.

const (
	passMost    = 32   // victims of a pass
	passPayload = 3    // segments that what is alive in them may fill
	surveySlice = 4096 // segments that are looked at while Store.mu is held
	rankedPart  = 256  // one in so many segments is ranked

	worthMax = 4.0 / 5  // part of a segment that may be alive for it to be worth while without need...
	idleMax  = 9.0 / 10 // ...and while the disk has nothing else to do
)

// picker chooses victims. Guarded by Store.mu; only the keeper picks.
type picker struct {
	s *Store

	dead   bitset // segments with next to nothing alive, and some that were
	urgent bitset // segments that are unsealed or to be evicted, and some that were
	due    bool   // the dead ones have waited for a tick

	emptiest, worthiest ranking

	stuck     bool  // it found nothing that gives room
	futile    int   // segments emptied since there was progress
	mostFree  int   // free segments when there was
	leastLive int64 // live bytes when there was
}

// ranking is the best victims that a survey has found, the best first.
type ranking struct {
	list []*segment
	left int    // victims that may be taken until it is out of date
	live int64  // of the store then: large deletions put it out of date, too
	next uint64 // tick before which no survey is made without need: the last one was in vain
}

// note is told of a segment that may have become dead, unsealed or one to evict. mu is held.
func (p *picker) note(g *segment) {
	if g.unsealed || g.evict {
		p.urgent.add(g.n)
		p.s.wakeKeeper()
	}
	if g.live < p.s.cheap() && p.dead.add(g.n) && p.deadDue() {
		p.s.wakeKeeper()
	}
}

// deadDue reports whether the dead segments have waited long enough for others to share a pass with. mu is held.
func (p *picker) deadDue() bool {
	s := p.s
	return p.due || p.dead.len >= p.passSize() || s.freeSegments() < s.lowWater() || s.short.on || s.step != nil
}

// evict has a segment emptied soon and by itself, whatever it holds. mu is held.
func (p *picker) evict(g *segment) {
	g.evict = true
	p.note(g)
}

// passSize is the most victims of a pass. A small store has few good ones.
func (p *picker) passSize() int { return max(3, min(p.s.maxSegments/64, passMost)) }

// selection is the victims of a pass so far.
type selection struct {
	s        *Store
	list     []*segment
	live     int64
	most     int   // victims
	room     int64 // for what is alive in them, unless it is one
	unsealed []*segment
}

// moveCost is the bytes that it takes to empty a segment: what is alive, and an entry for each further chunk that has some
// of it. mu is held.
func (s *Store) moveCost(g *segment) int64 {
	cost := g.live
	if h := s.index.shares[g.n]; h != nil {
		for _, r := range h.runs {
			cost += int64(max(r.refs, 1)-1) * entryCost
		}
	}
	return cost
}

// add takes a segment if it may be emptied, and reports whether there is room for more.
func (v *selection) add(g *segment) bool {
	if !g.emptiable() || g.follows(v.unsealed) || g.unsealed || g.evict && len(v.list) > 0 || slices.Contains(v.list, g) {
		return true
	}
	load := v.s.moveCost(g)
	if load > v.s.payload()*int64(max(v.s.freeSegments()-1, 1)) && load > g.live {
		return true // the entries of its sharers would not fit
	}
	if len(v.list) == v.most || len(v.list) > 0 && v.live+load > v.room {
		return false
	}
	if v.list, v.live = append(v.list, g), v.live+load; g.evict {
		v.most = 1
	}
	return true
}

// pick returns the segments to empty, none if none is worth it. mu is held; it is given up.
func (p *picker) pick() []*segment {
	s := p.s
	if s.usable() != nil {
		return nil
	}
	if s.index.live < p.leastLive {
		p.progress()
	}
	v := selection{s: s, most: p.passSize(), room: s.payload() / 2}
	if spare := s.free.atHand() - dataFloor; spare >= 0 {
		v.room = s.payload() * int64(min(1+spare, passPayload))
	}
	if g := p.mostUrgent(&v); g != nil {
		return []*segment{g}
	}
	free := s.freeSegments()
	if free >= s.lowWater() && s.checkpoints.crowded() {
		return nil
	}
	if p.deadDue() {
		p.addDead(&v)
	}
	switch payload := float64(s.payload()); {
	case s.short.on: // what is moved takes space before any comes back
		if len(v.list) == 0 {
			p.noneWorth()
		}
	case free < s.lowWater():
		if free > s.pressed() {
			p.addRanked(&v, &p.worthiest, p.worth, int64(payload*worthMax), false)
		}
		if free <= s.pressed() || len(v.list) == 0 {
			p.addEmptiest(&v)
		}
	case s.sched.hdd && s.sched.idle() && free < s.highWater() && p.futile < min(len(s.segs), 2*passMost):
		p.addRanked(&v, &p.worthiest, p.worth, int64(payload*idleMax), false)
	}
	// What is kept is to lie beside what is as old.
	slices.SortStableFunc(v.list, func(a, b *segment) int { return cmp.Compare(a.born, b.born) })
	return v.list
}

// mostUrgent returns a segment whose log is damaged, and lists the unsealed ones. mu is held.
func (p *picker) mostUrgent(v *selection) *segment {
	s := p.s
	for n := range p.urgent.all() {
		if g := s.segs[n]; g.unsealed {
			v.unsealed = append(v.unsealed, g)
		} else if !g.evict {
			p.urgent.remove(n)
		}
	}
	for n := range p.urgent.all() {
		g := s.segs[n]
		if g.emptiable() && !g.follows(v.unsealed) && (g.unsealed || g.live == 0 || s.freeSegments() > metaFloor) {
			return g
		}
	}
	return nil
}

// addDead adds dead segments. mu is held.
func (p *picker) addDead(v *selection) {
	s := p.s
	for n := range p.dead.all() {
		switch g := s.segs[n]; {
		case g.live >= s.cheap() || g.state != segSealed && !g.emptiable():
			p.dead.remove(n)
		case s.short.on && g.live != 0:
		case !v.add(g):
			return
		}
	}
	p.due = false
}

// addEmptiest adds the emptiest segments if that gains anything, or notes that nothing does. mu is held; it is given up.
func (p *picker) addEmptiest(v *selection) {
	s := p.s
	// In a store that is nearly full the best is hardly emptier than the mean.
	mean := s.index.live / int64(max(s.dataSegments(), 1))
	limit := min(max(s.payload()/20*19, mean+s.payload()/100), s.payload()/100*99)
	if p.futile >= len(s.segs) {
		limit = 0
	}
	emptiness := func(g *segment) float64 { return -float64(g.live) }
	p.addRanked(v, &p.emptiest, emptiness, limit, s.freeSegments() <= s.pressed())
	if len(v.list) == 0 && len(p.emptiest.list) > 0 {
		p.noneWorth()
	}
}

// addRanked adds the best segments with less than limit alive. need: writers depend on it. mu is held; it is given up.
func (p *picker) addRanked(v *selection, r *ranking, value func(*segment) float64, limit int64, need bool) {
	s, before := p.s, len(v.list)
	take := func() {
		for _, g := range r.list {
			if g.live < limit && !v.add(g) {
				break
			}
		}
		r.left -= len(v.list) - before
	}
	if before == v.most {
		return
	}
	if r.left > 0 && s.index.live > r.live-r.live/1000 {
		if take(); len(v.list) > 0 {
			return
		}
	}
	if !need && s.sched.ticks < r.next {
		return
	}
	r.left, r.live = len(s.segs)/rankedPart, s.index.live
	r.list = p.survey(r.left+passMost, value)
	if take(); len(v.list) == 0 {
		r.next = s.sched.ticks + uint64(len(s.segs)/surveySlice)
	}
}

// worth is what it gains to empty a segment without need.
func (p *picker) worth(g *segment) float64 {
	u := float64(g.live+1) / float64(p.s.payload())
	if u >= idleMax {
		return -u
	}
	return (1 - u) / u * math.Sqrt(float64(p.s.frames.clock-g.born))
}

// survey returns the n segments of the highest value that may be emptied, the best first. mu is held; it is given up.
func (p *picker) survey(n int, value func(*segment) float64) []*segment {
	type valued struct {
		g     *segment
		value float64
	}
	s, least := p.s, math.Inf(-1)
	var best []valued
	trim := func() {
		slices.SortStableFunc(best, func(a, b valued) int { return cmp.Compare(b.value, a.value) })
		if len(best) > n {
			best, least = best[:n], best[n-1].value
		}
	}
	for from := 0; from < len(s.segs); from += surveySlice {
		for _, g := range s.segs[from:min(from+surveySlice, len(s.segs))] {
			if !g.emptiable() {
				continue
			}
			if v := value(g); v > least {
				best = append(best, valued{g, v})
			}
		}
		if len(s.segs) > surveySlice {
			s.unlock()
			if len(best) > 2*n || from+surveySlice >= len(s.segs) {
				trim()
			}
			s.mu.Lock()
		}
	}
	trim()
	list := make([]*segment, len(best))
	for i := range best {
		list[i] = best[i].g
	}
	return list
}

// noneWorth says so to those who wait for room. mu is held.
func (p *picker) noneWorth() {
	if p.s.freeSegments() <= dataFloor {
		p.stuck = true
		p.s.changed.Broadcast()
	}
}

// freed notes that a segment has become free. mu is held.
func (p *picker) freed(g *segment) {
	p.dead.remove(g.n)
	if p.futile++; p.s.freeSegments() > p.mostFree || p.s.index.live < p.leastLive {
		p.progress()
	}
}

// progress notes that cleaning is not in vain. mu is held.
func (p *picker) progress() {
	p.futile, p.mostFree, p.leastLive = 0, p.s.freeSegments(), p.s.index.live
}

// emptiable tells whether the cleaner may take a segment: one that is sealed and all
// durable, or one that damage kept from being emptied, when nothing in it is alive.
func (g *segment) emptiable() bool {
	full := g.state == segSealed || g.state == segBad && !g.retired && g.live == 0 && g.inLog()
	return full && g.settled()
}

// follows tells whether g has frames that were written again, or follow the last frame,
// of a segment that is not sealed on disk: without them recovery would take that one's
// end for a loss.
func (g *segment) follows(unsealed []*segment) bool {
	for _, o := range unsealed {
		if o != g && o.head == g.head && g.first <= o.last+1 && g.last >= o.first {
			return true
		}
	}
	return false
}

// inherit notes that n bytes of a segment go on living in g, which is open.
func (g *segment) inherit(from *segment, n uint32) {
	g.ages += float64(n) * float64(from.born)
	g.inherited += int64(n)
	g.born = uint32(g.ages / float64(g.inherited))
}
