package topology

import (
	"net/netip"
	"slices"
)

// index cuts the addresses into spans within which the same rule counts.
type index struct {
	starts []netip.Addr // of the spans, ascending; each ends where the next one begins
	rules  []int        // for each span the last rule that has it, counted from 1; 0: none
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
	taken := make([]int, len(x.starts)+1) // for each span: so many from it on have their rule, at least
	for n, r := range slices.Backward(rules) {
		first := x.span(r.Addresses.First)
		for i := skip(taken, first); i < len(x.starts) && !r.Addresses.Last.Less(x.starts[i]); i = skip(taken, i) {
			x.rules[i], taken[i] = n+1, 1
		}
	}
	return x
}

// skip returns the first span from i on that is not taken, and shortens the way there.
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

// span is the one that has an address; -1: it lies before the first.
func (x index) span(a netip.Addr) int {
	i, found := slices.BinarySearchFunc(x.starts, a, netip.Addr.Compare)
	if !found {
		i--
	}
	return i
}
