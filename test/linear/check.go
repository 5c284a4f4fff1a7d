package linear

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// ErrUndecided says that the checker has run out of time.
var ErrUndecided = errors.New("the check is undecided")

// History is what programs have called and got.
type History struct {
	start state
	calls []call
}

// Check checks the bytes, the names and the rights, each for at most the time given. Any error but ErrUndecided has the history.
func (h History) Check(patience time.Duration) error {
	all := located(h.calls)
	if err := tornAppend(all); err != nil {
		return err
	}
	var undecided error
	for about := range subjects {
		part := slices.DeleteFunc(slices.Clone(all), func(c call) bool { return c.kind.subject() != about || h.meetsTruncation(c) })
		part = bounded(part)
		slices.SortStableFunc(part, func(a, b call) int { return cmp.Compare(a.begun, b.begun) })
		ops := essential(operations(part))
		switch result, info := porcupine.CheckOperationsVerbose(h.model(), ops, patience); result {
		case porcupine.Unknown:
			undecided = ErrUndecided
		case porcupine.Illegal:
			return errors.New(h.explain(part, ops, info.PartialLinearizations()[0]))
		}
	}
	return undecided
}

// tornAppend looks for an append whose halves were found apart. The calls are located, and in the order of their programs.
func tornAppend(calls []call) error {
	for i, c := range calls {
		if c.second && c.mark != unread && calls[i-1].mark != unread && c.at != calls[i-1].at+1 {
			return fmt.Errorf("mount %d: %s is torn: its halves are the records %d and %d", c.mount, c.row, calls[i-1].at, c.at)
		}
	}
	return nil
}

// meetsTruncation says whether c is a stat of 0.4.0 for which the kernel may have put its own size into the mount's answer.
func (h History) meetsTruncation(c call) bool {
	return c.kind == stat && c.released && slices.ContainsFunc(h.calls, func(met call) bool { return met.kind == truncate && c.meets(met) })
}

// bounded makes two calls of a question for the size whose answer is the end of a write that it has met, if it has also
// met one that reaches further. Mounts that share W are asked one by one, so the size need only lie between two true ones.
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

// located spares the checker the orders of changes that make no difference. A record never moves, so an append took
// place where a read has found it. Records that no read has found are all alike.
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

func (h History) model() porcupine.Model {
	seed := maphash.MakeSeed()
	return porcupine.Model{
		Hash: func(s any) uint64 { return maphash.Comparable(seed, s.(state)) },
		Init: func() any { return h.start },
		Step: func(s, c, _ any) (bool, any) { return s.(state).step(c.(call)) },
	}
}

// operations extends each cached call over the changes of its own mount that it has met.
func operations(calls []call) (ops []porcupine.Operation) {
	for _, c := range calls {
		op := porcupine.Operation{Input: c, Call: c.begun, Return: c.end}
		for _, met := range calls {
			if c.kind.cached() && met.kind.changes() && c.meets(met) {
				op.Call, op.Return = min(op.Call, met.begun), max(op.Return, met.end)
			}
		}
		ops = append(ops, op)
	}
	return ops
}

// essential leaves out the calls that any order of the others has a place for: those without a result or an effect, and
// those that have seen the same as another within their time. Each call at the same time doubles the search.
func essential(all []porcupine.Operation) (ops []porcupine.Operation) {
	seen := func(op porcupine.Operation) call {
		c := op.Input.(call)
		c.row, c.mount, c.begun, c.end = "", 0, 0, 0
		return c
	}
	slices.SortStableFunc(all, func(a, b porcupine.Operation) int { return cmp.Compare(a.Return-a.Call, b.Return-b.Call) })
	for _, op := range all {
		c := seen(op)
		implies := func(o porcupine.Operation) bool { return op.Call <= o.Call && o.Return <= op.Return && seen(o) == c }
		if c.kind.changes() || c.kind != keep && c.kind != fail && !slices.ContainsFunc(ops, implies) {
			ops = append(ops, op)
		}
	}
	return ops
}

// explain lists the calls, with their places in the longest of the orders that the checker has found; "?" for none.
func (h History) explain(calls []call, ops []porcupine.Operation, orders [][]int) string {
	var longest []int
	if len(orders) > 0 {
		longest = slices.MaxFunc(orders, func(a, b []int) int { return len(a) - len(b) })
	}
	places, s := map[call]string{}, h.start
	for _, op := range ops {
		places[op.Input.(call)] = "?"
	}
	for place, i := range longest {
		c := ops[i].Input.(call)
		_, s = s.step(c)
		places[c] = fmt.Sprint(place + 1)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "not linearizable: no call can follow number %d, with %v\n", len(longest), s)
	for _, c := range calls {
		fmt.Fprintf(&text, "%4s %8d..%-8d µs  mount %d  %-32v %s\n", places[c], c.begun/1e3, c.end/1e3, c.mount, c, c.row)
	}
	return text.String()
}
