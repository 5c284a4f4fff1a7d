// Package optim names the optimisations that tests can disable. Without any of them Varve is slower and otherwise the
// same, so the simulation and torment disable them at random: a fault that an optimisation hides then shows.
//
// A client or master takes its Set once, at its start. The package has no state.
package optim

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
)

// Set is a set of optimisations.
type Set uint16

// The optimisations. LockSlices and DirSlices are the master's, the others a mount's.
const (
	FileSlices      Set = 1 << iota // a mount keeps a contended file for a time slice
	ChunkSlices                     // a mount keeps a contended chunk of a shared file for a time slice
	LockSlices                      // an owner takes an advisory lock again ahead of the waiters
	DirSlices                       // mounts change a crowded directory one at a time
	PrefetchEntries                 // names and attributes are fetched ahead of a program
	PrefetchBytes                   // the locations of files, and the data of small ones, are prefetched
	PrefetchW                       // W is prefetched on files that a program is about to change
	ReadAhead                       // sequential and strided reads are read ahead
	Async                           // metadata operations return before the master has logged them

	All Set = 1<<iota - 1
)

var names = []string{
	"file-slices", "chunk-slices", "lock-slices", "dir-slices", "prefetch-entries", "prefetch-bytes", "prefetch-w",
	"read-ahead", "async",
}

// Variable is the environment variable that lists what a process disables, as Parse reads it.
const Variable = "VARVE_TEST_DISABLE"

// Has reports whether s has any of o.
func (s Set) Has(o Set) bool { return s&o != 0 }

func (s Set) String() string {
	if s == 0 {
		return "none"
	}
	var list []string
	for i, name := range names {
		if s.Has(1 << i) {
			list = append(list, name)
		}
	}
	return strings.Join(list, ",")
}

// Parse reads "none", "all", or names with commas between them.
func Parse(text string) (s Set, err error) {
	switch text {
	case "", "none":
		return 0, nil
	case "all":
		return All, nil
	}
	for name := range strings.SplitSeq(text, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return 0, fmt.Errorf("%q is no optimisation: want none, all, or some of %v", name, All)
		}
		s |= 1 << i
	}
	return s, nil
}

// AddEnv adds to s the optimisations that the environment variable Variable lists.
func (s *Set) AddEnv() error {
	listed, err := Parse(os.Getenv(Variable))
	if err != nil {
		return fmt.Errorf("environment variable %s: %w", Variable, err)
	}
	*s |= listed
	return nil
}

// Draw returns the empty Set half of the time, since that is what users run, and otherwise any.
func Draw(r *rand.Rand) Set {
	if r.IntN(2) == 0 {
		return 0
	}
	return Set(r.Uint32()) & All
}
