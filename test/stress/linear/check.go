package linear

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrUndecided means that the search for a valid order has reached its limit without a verdict.
var ErrUndecided = errors.New("the check is undecided")

// History is the recorded calls of concurrent programs, with their results and times.
type History struct {
	start state
	calls []call
}

// Check checks that the history is linearizable. It searches separately for the file's bytes, the names and the
// permissions, each through at most limit positions. Any error but ErrUndecided describes the offending calls.
func (h History) Check(limit int) error {
	all := located(h.calls)
	if err := tornAppend(all); err != nil {
		return err
	}
	var undecided error
	for about := range subjects {
		part := slices.DeleteFunc(slices.Clone(all), func(c call) bool { return c.kind.subject() != about || h.meetsTruncation(c) })
		part = bounded(part)
		slices.SortStableFunc(part, func(a, b call) int { return cmp.Compare(a.end, b.end) }) // the likeliest order
		s := search{ops: operations(part), limit: limit, visited: map[position]bool{}}
		switch {
		case s.completes(h.start, make([]byte, len(part)), nil):
		case s.exhausted():
			undecided = ErrUndecided
		default:
			return errors.New(h.explain(part, s.longest))
		}
	}
	return undecided
}

// tornAppend returns an error if reads have found the two halves of one append in records that are not adjacent. calls
// must come from located, with each program's calls in order.
func tornAppend(calls []call) error {
	for i, c := range calls {
		if c.second && c.mark != unread && calls[i-1].mark != unread && c.at != calls[i-1].at+1 {
			return fmt.Errorf("mount %d: %s is torn: its halves are the records %d and %d", c.mount, c.row, calls[i-1].at, c.at)
		}
	}
	return nil
}

// meetsTruncation reports whether c is a stat on a mount of 0.4.0 that overlapped a truncation on the same mount. The
// kernel may then have replaced the size in the mount's answer by its own.
func (h History) meetsTruncation(c call) bool {
	return c.kind == stat && c.released && slices.ContainsFunc(h.calls, func(met call) bool { return met.kind == truncate && c.meets(met) })
}

// bounded relaxes a stat or seek that returned the end of one concurrent write, while another concurrent write reached
// further. It splits that call into a lower and an upper bound. Mounts that share the capability W are asked for the
// size one by one, so the result need only lie between two true sizes.
func bounded(calls []call) []call {
	for i, c := range calls {
		met := func(reaches func(int) bool) bool {
			return slices.ContainsFunc(calls, func(w call) bool { return w.kind == write && c.overlaps(w) && reaches(w.reach()) })
		}
		asks := (c.kind == stat || c.kind == seekEnd) && !c.released
		if asks && met(func(n int) bool { return n == c.at }) && met(func(n int) bool { return n > c.at }) {
			lower := c
			calls[i].kind, lower.kind = atMost, atLeast
			calls = append(calls, lower)
		}
	}
	return calls
}

// located returns a copy of calls that leaves the search fewer orders to try. A record never moves, so each append gets
// the position at which a read has found it. Records that no read has found all get the mark unread.
func located(calls []call) []call {
	found := map[mark]int{}
	for _, c := range calls {
		if c.kind == read || c.kind == readDirect {
			found[c.mark] = c.at
		}
	}
	calls = slices.Clone(calls)
	for i := range calls {
		c := &calls[i]
		switch at, ok := found[c.mark]; {
		case c.kind == appendCall && ok:
			c.at = at
		case (c.kind == appendCall || c.kind == write) && !ok:
			c.mark = unread
		}
	}
	return calls
}

// operations gives each call the interval in which it must take effect. For a call that the kernel may answer from its
// cache, the interval is widened to cover the concurrent changes on the same mount.
func operations(calls []call) (ops []operation) {
	for _, c := range calls {
		op := operation{c, c.begun, c.end}
		for _, met := range calls {
			if c.kind.cached() && met.kind.changes() && c.meets(met) {
				op.from, op.until = min(op.from, met.begun), max(op.until, met.end)
			}
		}
		ops = append(ops, op)
	}
	return ops
}

// explain lists the calls, with their places in the longest of the orders that the search has found; "?" for none.
func (h History) explain(calls []call, longest []int) string {
	places, s := slices.Repeat([]string{"?"}, len(calls)), h.start
	for place, i := range longest {
		_, s = s.step(calls[i])
		places[i] = fmt.Sprint(place + 1)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "not linearizable: no call can follow number %d, with %v\n", len(longest), s)
	for i, c := range calls {
		fmt.Fprintf(&text, "%4s %8d..%-8d µs  mount %d  %-32v %s\n", places[i], c.begun/1e3, c.end/1e3, c.mount, c, c.row)
	}
	return text.String()
}
