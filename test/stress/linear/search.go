package linear

import (
	"math"
	"slices"
)

// operation is a call, with the time within which it must take effect.
type operation struct {
	call
	from, until int64
}

// search looks for a valid order of operations, depth first. It branches only on changes, and abandons an order as soon
// as a change destroys a record that a read has yet to find. A general checker can do neither, and leaves many
// histories undecided.
type search struct {
	ops     []operation
	limit   int // the most positions to visit
	visited map[position]bool
	longest []int // the longest valid order found so far, as indexes into ops
}

// position is a state, with a byte for each operation that says whether it has taken effect.
type position struct {
	state
	done string
}

// completes reports whether the partial order can be extended to a valid order of all operations. It may change done.
func (s *search) completes(now state, done []byte, order []int) bool {
	for before := -1; before < len(order); { // a call that changes nothing and fits now can safely come next
		before = len(order)
		for _, i := range s.candidates(done) {
			if s.ops[i].kind.changes() {
				continue
			}
			if fits, _ := now.step(s.ops[i].call); fits {
				done[i], order = 1, append(order, i)
			}
		}
	}
	if len(order) > len(s.longest) {
		s.longest = slices.Clone(order)
	}
	if len(order) == len(s.ops) {
		return true
	}
	here := position{now, string(done)}
	if s.exhausted() || s.visited[here] {
		return false
	}
	s.visited[here] = true
	for _, i := range s.candidates(done) {
		if fits, next := now.step(s.ops[i].call); fits && !s.destroys(now, next, done) {
			further := slices.Clone(done)
			if further[i] = 1; s.completes(next, further, append(order, i)) {
				return true
			}
		}
	}
	return false
}

func (s *search) exhausted() bool { return len(s.visited) >= s.limit }

// candidates lists the operations that may come next: those not done that began before every other such one had ended.
func (s *search) candidates(done []byte) (list []int) {
	first := int64(math.MaxInt64)
	for i := range s.ops {
		if done[i] == 0 {
			first = min(first, s.ops[i].until)
		}
	}
	for i := range s.ops {
		if done[i] == 0 && s.ops[i].from <= first {
			list = append(list, i)
		}
	}
	return list
}

// destroys reports whether a step removes a mark that is still to be read. No mark is written twice to one record.
func (s *search) destroys(now, next state, done []byte) bool {
	for i := range s.ops {
		c := &s.ops[i]
		if done[i] == 0 && (c.kind == read || c.kind == readDirect) && c.mark != hole && c.mark < unread &&
			now.record(c.at) == c.mark && next.record(c.at) != c.mark {
			return true
		}
	}
	return false
}
