package calls

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Selection is a subset of the table's rows. Selections that are derived from it share its counts of calls.
type Selection struct {
	rows   []*Row
	counts map[*Row]*atomic.Int64
	limits Limits
}

// All selects the rows that this kernel and user can run.
func All() Selection {
	s := Selection{rows: table, counts: map[*Row]*atomic.Int64{}}
	for _, r := range table {
		s.counts[r] = new(atomic.Int64)
	}
	return s.Without(unavailable())
}

// Select selects the rows of All whose names match the regular expression only, but do not match skip. Either
// expression may be empty.
func Select(only, skip string) (Selection, error) {
	wanted, err := regexp.Compile(only)
	skipped, skipErr := regexp.Compile(skip)
	if err = errors.Join(err, skipErr); err != nil {
		return Selection{}, err
	}
	s := All().Where(func(r *Row) bool { return wanted.MatchString(r.Name) && (skip == "" || !skipped.MatchString(r.Name)) })
	if len(s.rows) == 0 {
		return s, fmt.Errorf("no row of the table matches %q and not %q", only, skip)
	}
	return s, nil
}

// unavailable returns the traits that this kernel or user cannot run. It probes a memfd, not the file system under
// test.
var unavailable = sync.OnceValue(func() (t Trait) {
	for trait, try := range map[Trait]transfer{useAIO: aioWrite, useRing: ringWrite, noAppend: pwritev2(unix.RWF_NOAPPEND)} {
		_, err := withMemory(nil, func(fd int) (int, error) { return try(fd, [][]byte{aligned(1)}, 0) })
		if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, os.ErrPermission) {
			t |= trait
		}
	}
	if os.Geteuid() != 0 {
		t |= asRoot
	}
	return t
})

// Where selects the rows for which keep is true.
func (s Selection) Where(keep func(*Row) bool) Selection {
	s.rows = slices.DeleteFunc(slices.Clone(s.rows), func(r *Row) bool { return !keep(r) })
	return s
}

// Without selects the rows that have none of the traits.
func (s Selection) Without(t Trait) Selection {
	return s.Where(func(r *Row) bool { return !r.Has(t) })
}

// ForDirectIO selects the rows for a mount with direct_io, where Linux allows shared mappings only from 6.6 on.
func (s Selection) ForDirectIO() Selection {
	if beforeLinux66() {
		return s.Without(mapsShared)
	}
	return s
}

var beforeLinux66 = sync.OnceValue(func() bool {
	var major, minor int
	release, _ := os.ReadFile("/proc/sys/kernel/osrelease") // if unreadable, the kernel counts as new
	_, err := fmt.Sscanf(string(release), "%d.%d", &major, &minor)
	return err == nil && (major < 6 || major == 6 && minor < 6)
})

// Of selects the rows with one of the effects.
func (s Selection) Of(effects ...Effect) Selection {
	return s.Where(func(r *Row) bool { return slices.Contains(effects, r.Effect) })
}

// Sample selects up to three rows of each effect, and often the most common one. The descriptors that are open decide
// how a mount treats a file, and one call can hide the fault of another. So each file gets only a few rows.
func (s Selection) Sample(random *rand.Rand) Selection {
	all, taken, most := s.rows, map[Effect]int{}, 1+random.IntN(3)
	s.rows = nil
	for _, i := range random.Perm(len(all)) {
		if r := all[i]; taken[r.Effect] < most || r == Common(r.Effect) && random.IntN(2) == 0 {
			s.rows = append(s.rows, r)
			taken[r.Effect]++
		}
	}
	return s
}

// Draw draws one of the effects that have rows, and then one of its rows. It returns nil if there is none. An effect
// that is given twice is twice as likely.
func (s Selection) Draw(random *rand.Rand, effects ...Effect) *Row {
	for _, i := range random.Perm(len(effects)) {
		if rows := s.Of(effects[i]).rows; len(rows) > 0 {
			return rows[random.IntN(len(rows))]
		}
	}
	return nil
}

// Counts lists how often each row has run, with a line for each call.
func (s Selection) Counts() string {
	var text strings.Builder
	ran, last := 0, ""
	for _, r := range s.rows {
		if call := strings.TrimSuffix(r.Name, "/"+r.via.name); call != last {
			last = call
			fmt.Fprintf(&text, "\n  %-32s", call)
		}
		n := s.counts[r].Load()
		if fmt.Fprintf(&text, "  %d %s", n, r.via.name); n > 0 {
			ran++
		}
	}
	return fmt.Sprintf("%d of %d selected rows have run; the table has %d:%s", ran, len(s.rows), len(table), &text)
}
