package topology

import (
	"net/netip"
	"slices"
)

// index cuts the addresses into spans within which the same rule counts.
type index struct {
	starts []netip.Addr // of the spans, ascending; each ends where the next one begins
	rules  []int        // for each span, the last rule that covers it, counted from 1; 0: none
}

func newIndex(rules []Rule) index {
	starts := make([]netip.Addr, 0, 2*len(rules))
	for _, r := range rules {
		if starts = append(starts, r.Addresses.First); r.Addresses.Last != everything.Last {
			starts = append(starts, after(r.Addresses.Last))
		}
	}
	slices.SortFunc(starts, netip.Addr.Compare)
	x := index{starts: slices.Compact(starts)}
	x.rules = make([]int, len(x.starts))
	taken := make([]int, len(x.starts)+1) // for each span: at least this many from it on already have a rule
	for n, r := range slices.Backward(rules) {
		first := x.span(r.Addresses.First)
		for i := skip(taken, first); i < len(x.starts) && !r.Addresses.Last.Less(x.starts[i]); i = skip(taken, i) {
			x.rules[i], taken[i] = n+1, 1
		}
	}
	return x
}

// skip returns the first span from i on that has no rule yet, and compresses the path to it in taken.
func skip(taken []int, i int) int {
	for ; taken[i] > 0; i += taken[i] {
		taken[i] += taken[i+taken[i]]
	}
	return i
}

// after is the address that follows a; the first of IPv6 follows the last of IPv4.
func after(a netip.Addr) netip.Addr {
	if next := a.Next(); next.IsValid() {
		return next
	}
	return netip.IPv6Unspecified()
}

// span returns the index of the span that contains a; -1: a lies before the first.
func (x index) span(a netip.Addr) int {
	i, found := slices.BinarySearchFunc(x.starts, a, netip.Addr.Compare)
	if !found {
		i--
	}
	return i
}
