package placement

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
)

// Flags of a slot that say why it is misplaced.
const (
	flawDraining uint16 = 1 << (8 + iota)
	flawHost
	flawApart
	flawLabels

	flawUneven uint16 = 1 << 14 // a part crowds its zone, and another has fewer; it does not count as Misplaced

	flawAny = flawDraining | flawHost | flawApart | flawLabels | flawUneven
)

// flaws returns those flags; 0: the copies that the chunk has are well placed.
func (s *slot) flaws() uint16 { return s.flags & flawAny }

// Misplaced counts the chunks whose copies are not where they should be, each under the first cause that it has.
type Misplaced struct {
	Chunks   uint64 // the sum of the others
	Draining uint64 // it still needs a copy on a server or disk that drains
	Host     uint64 // two copies share a host, and another host has room
	Apart    uint64 // two copies share a rack or a label by which the rule keeps them apart
	Labels   uint64 // a term of the rule has no copy
}

func (m *Misplaced) tally(flaws uint16, by int) {
	switch {
	case flaws&flawDraining != 0:
		m.Draining += uint64(by)
	case flaws&flawHost != 0:
		m.Host += uint64(by)
	case flaws&flawApart != 0:
		m.Apart += uint64(by)
	case flaws&flawLabels != 0:
		m.Labels += uint64(by)
	default:
		return
	}
	m.Chunks += uint64(by)
}

// Misplaced returns the counts of all chunks but the parts of stripes. After a change they lag behind until the sweep
// has ended.
func (l *Layout) Misplaced() Misplaced { return l.misplaced }

// mark sets the flaws of a slot and its flag slotOneHost, and keeps their counts.
func (l *Layout) mark(s *slot, flags uint16) {
	was := s.flags & (flawAny | slotOneHost)
	if flags == was {
		return
	}
	m := &l.misplaced
	if s.flags&slotPart != 0 {
		m = &l.p.stripes.misplaced
	}
	m.tally(was, -1)
	m.tally(flags, 1)
	l.p.oneHost += uint64(count(flags&slotOneHost != 0) - count(was&slotOneHost != 0))
	s.flags ^= was ^ flags
}

// review is the part of recount that judges places. It reports whether a move may help: that is quick to say, and errs
// only towards a closer look.
func (l *Layout) review(s *slot) (movable bool) {
	var room sites
	pol, goal := l.policyIn(s), int(s.goal())
	held := pol.held(s, &room)
	f := pol.faults(held, goal)
	var flags uint16
	if f.host > 0 && f.host == min(goal, len(held))-1 {
		flags |= slotOneHost
	}
	if f.draining > 0 {
		flags, movable = flags|flawDraining, true
	}
	if f.host > 0 && l.p.hosts.openBeside(held) {
		flags, movable = flags|flawHost, true
	}
	ask := l.p.hold == 0 // no index is built while servers are coming one after the other
	if f.apart > 0 {
		flags |= flawApart
		movable = movable || ask && pol.indexed().zoneBeside(held)
	}
	if f.labels > 0 {
		m := pol.matching(held)
		flags |= flawLabels
		movable = movable || ask && pol.indexed().terms&m.Wanted() != 0
	}
	l.mark(s, flags)
	return movable
}

// awaitMove has a slot that has all its copies, but is misplaced, wait for a move and for nothing else.
func (p *Placement) awaitMove(ref uint32, s *slot) {
	place := placeMisplaced
	switch {
	case s.flags&flawDraining != 0:
		place = placeDrain
	case s.flags&slotOneHost != 0 && s.flags&flawHost != 0:
		place = placeOneHost
	}
	if s.place != place && s.place != placeLate {
		s.place = placeNone
		p.enqueue(ref, place)
	}
}

// MustMove reports whether a chunk's writer is to be preempted for the sake of a move: all its copies are on one host
// and another has room, or one is on a server or disk that drains and could leave.
func (p *Placement) MustMove(id chunk.ID) bool {
	ref, ok := p.table.find(id)
	if !ok {
		return false
	}
	var room sites
	s := p.table.at(ref)
	pol, goal := p.layout.policyIn(s), int(s.goal())
	held := pol.held(s, &room)
	switch leaves := pol.faults(held, len(held)).draining > 0; {
	case vague(held) || !leaves && !p.Exposed(id):
		return false
	case len(held) > goal && !pol.strict():
		return true
	case len(held) >= goal && len(pol.moves(held, goal, new(tierRoom))) > 0:
		return true
	}
	_, to, _ := pol.localMove(held, goal)
	return to != nil || len(held) > goal && !pol.relies(held, goal)
}

// Reclassify says that the goal or the rule of any number of chunks has changed. A sweep asks the View about each.
func (p *Placement) Reclassify() {
	p.reclassifying, p.layout.rejudging = true, true
	p.startSweep()
}

// Staying returns how many of the valid copies of a chunk could stay where they are under a rule for so many copies.
func (l *Layout) Staying(id chunk.ID, rule *class.Rule, copies int) int {
	l.p.thaw(id)
	ref, ok := l.p.table.find(id)
	if !ok {
		return 0
	}
	var room sites
	pol := l.policyOf(rule)
	held := pol.held(l.p.table.at(ref), &room)
	f := pol.faults(held, copies)
	return min(len(held), copies) - max(f.draining, f.apart, f.labels)
}
