package testbed

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Tally counts what mounts have done in each setting. The zero value is ready, and any goroutine may use it.
type Tally struct {
	mu     sync.Mutex
	counts map[string]map[*Setting]int
}

// Add counts one event of the kind what in the setting s.
func (t *Tally) Add(s *Setting, what string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[string]map[*Setting]int{}
	}
	if t.counts[what] == nil {
		t.counts[what] = map[*Setting]int{}
	}
	t.counts[what][s]++
}

// String is a table with a column for each setting.
func (t *Tally) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var text strings.Builder
	fmt.Fprintf(&text, "%-14s", "by setting:")
	for _, s := range allSettings {
		fmt.Fprintf(&text, "%13s", s)
	}
	for _, what := range slices.Sorted(maps.Keys(t.counts)) {
		fmt.Fprintf(&text, "\n  %-12s", what)
		for _, s := range allSettings {
			fmt.Fprintf(&text, "%13d", t.counts[what][s])
		}
	}
	return text.String()
}
