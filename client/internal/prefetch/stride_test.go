package prefetch

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/wire"
)

// Hosts have filled a directory at the same time, and a program looks up some of the names without listing it.
func TestLookupsOfSomeNames(t *testing.T) {
	const files = 16000
	for _, c := range []struct {
		name           string
		hosts, gaps    int
		shuffled       bool
		waits, fetched float64 // at most, for each lookup
	}{
		{"all names", 1, 1, false, 0.04, 1},
		{"of one host in 4", 4, 1, false, 0.15, 4.2},
		{"of one host in 16", 16, 1, false, 1, 0.6},
		{"of one host in 100", 100, 1, false, 1, 0},
		{"all that are left after removals", 1, 20, false, 0.21, 1},
		{"all, in no order", 1, 1, true, 0.03, 1},
	} {
		m := newMount(1)
		dir := m.grow(files, 0, 0)
		var names []wire.DirEntry
		for i, e := range slices.Backward(m.tree[dir]) {
			if e.Cookie = uint64((files - i) * c.gaps); m.rng.IntN(c.hosts) == 0 {
				names = append(names, e)
			}
		}
		if c.shuffled {
			m.shuffled(names)
		}
		for i := range names {
			m.lookup(dir, &names[i])
		}
		waits, fetched := float64(m.waits[Entries])/float64(len(names)), float64(m.fetched[Entries])/float64(len(names))
		if t.Logf("%s: %.2f waits and %.2f entries", c.name, waits, fetched); waits > c.waits || fetched > c.fetched {
			t.Errorf("%s: %.2f waits and %.2f fetched entries for each lookup", c.name, waits, fetched)
		}
	}
}
