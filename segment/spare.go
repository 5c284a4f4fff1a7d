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

// announceSegments notes in the superblock that segments are about to change. Only the keeper does. mu is held; it is
// given up.
func (s *Store) announceSegments(list []*segment) error {
	var numbers []uint32
	for _, g := range list {
		numbers = append(numbers, g.n)
		s.checkpoints.dirty.add(g.n)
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
	if s.free.atHand() >= s.growAhead() || len(s.free.spare) == 0 {
		return false
	}
	list := s.free.takeSpare(min(announceMost, s.checkpoints.resident.segments)) // a checkpoint that begins now says to look at them
	err := s.announceSegments(list)
	if s.free.announced(list, err == nil); err != nil {
		return false
	}
	s.changed.Broadcast()
	s.wakePreparer()
	return true
}
