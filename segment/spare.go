package segment

import (
	"fmt"
	"slices"
)

// A start believes the checkpoint, and looks only at the segments that can have changed since. Those are the ones
// that were open or at hand at that time, and the ones that the superblock lists. So the keeper announces a segment
// there before it takes it from the spare ones, and before it empties it; some dozens at a time.

const (
	announceMost = 32 // segments that are announced together
	announceTry  = 3  // times
	lookSeeks    = 4  // that a start needs for a segment
)

// setAside makes spare ones of the free segments that are too many to be looked at by every start. mu is held.
func (s *Store) setAside() {
	for _, list := range []*[]*segment{&s.blank, &s.written} {
		if n := len(*list) - s.checkpoints.resident.segments; n > 0 { // pick takes from the end
			s.spare = append(s.spare, (*list)[:n]...)
			*list = slices.Clone((*list)[n:])
		}
	}
}

// announceSegments notes in the superblock that segments are about to change. Only the keeper does. mu is held; it is
// given up.
func (s *Store) announceSegments(list []*segment) error {
	var numbers []uint32
	for _, g := range list {
		g.dirty, numbers = true, append(numbers, g.n)
	}
	c := &s.checkpoints
	if c.seeks += lookSeeks * len(list); !c.begun && s.super.root.generation == 0 {
		return nil // a start looks at all
	}
	s.unlock()
	var err error
	for try := 0; try == 0 || err != nil && !noRoom(err) && try < announceTry; try++ {
		err = s.changeSuper(func(p *super) { p.root.changed = slices.Concat(p.root.changed, numbers) })
	}
	s.mu.Lock()
	if err != nil && !noRoom(err) {
		s.fail(fmt.Errorf("the superblock cannot be written: %w", err))
	}
	return err
}

// takeSpare brings spare segments to hand, and tells whether it did.
func (s *Store) takeSpare() bool {
	s.mu.Lock()
	defer s.unlock()
	if s.atHand() >= growAhead || len(s.spare) == 0 {
		return false
	}
	rest := max(0, len(s.spare)-min(announceMost, s.checkpoints.resident.segments))
	list := slices.Clone(s.spare[rest:])
	s.spare = s.spare[:rest] // a checkpoint that begins now says to look at them
	s.announcing = len(list)
	err := s.announceSegments(list)
	if s.announcing = 0; err != nil {
		s.spare = append(s.spare, list...)
		return false
	}
	for _, g := range slices.Backward(list) {
		to := &s.written
		if g.state == segBlank {
			to = &s.blank
		}
		*to = slices.Insert(*to, 0, g)
	}
	s.changed.Broadcast()
	s.wakePreparer()
	return true
}

// announceVictim announces the segment that is to be emptied, with those that are likely to follow. mu is held; it is
// given up.
func (s *Store) announceVictim(victim *segment) error {
	if victim.announced {
		return nil
	}
	var list []*segment
	add := func(g *segment) {
		if !g.announced && g.emptiable() && len(list) < announceMost {
			g.announced, list = true, append(list, g)
		}
	}
	add(victim)
	for _, g := range s.plan {
		add(g)
	}
	for _, g := range s.segs {
		if g.live < s.cheap() {
			add(g)
		}
	}
	err := s.announceSegments(list)
	for _, g := range list {
		g.announced = err == nil
	}
	return err
}
