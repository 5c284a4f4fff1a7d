// Package names checks that once a change of a name has returned on one mount, each call with a path on any mount finds
// the new file. test/stress/torment and the check of linearizability call it.
//
// A mount gives its kernel no names of a directory that another mount has just changed. So each round has a new
// directory, whose names all kernels have cached when they change. Meanwhile programs list and sync it, and so hold the
// lock that a kernel needs to drop a name. One call at a time uses each name, so its result is known without a search.
//
// Any goroutine may use a Workload. Its one lock guards the counts.
package names

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/varvefs/varve/test/stress/calls"
)

// Workload counts the changes and calls of its rounds. The zero value is ready.
type Workload struct {
	mu     sync.Mutex
	counts map[string]int
}

// Round creates a directory, tests changes of names in it, and removes it. dirs has its path on each mount, of which
// one must be writable. Round returns the number of calls.
func (w *Workload) Round(dirs []calls.Mount, seed uint64) (n int, err error) {
	random := rand.New(rand.NewPCG(seed, 0))
	changer := calls.Writer(dirs, random)
	trials := make([]*trial, 1+random.IntN(4))
	err = os.Mkdir(dirs[changer].Path, 0o755)
	for i := range []int{0, 0, 0, 0, 0, 30, 30, 200}[random.IntN(8)] { // extra files make a listing take longer
		err = errors.Join(err, os.WriteFile(filepath.Join(dirs[changer].Path, fmt.Sprint("other", i)), nil, 0o644))
	}
	for i := range trials {
		trials[i] = newTrial(dirs, changer, fmt.Sprint(i), random)
		err = errors.Join(err, trials[i].prepare())
	}
	if err == nil {
		err = runAll(dirs, trials, random)
	}
	for _, t := range trials {
		w.count(t.made)
		n += len(t.made)
	}
	if err = errors.Join(err, os.RemoveAll(dirs[changer].Path)); err != nil {
		err = fmt.Errorf("names, seed %d: %w", seed, err)
	}
	return n, err
}

func runAll(dirs []calls.Mount, trials []*trial, random *rand.Rand) error {
	stop := Beside(dirs, random)
	var all sync.WaitGroup
	errs := make([]error, len(trials))
	for i, t := range trials {
		errs[i] = t.warm()
	}
	for i, t := range trials {
		if errs[i] == nil {
			all.Go(func() { errs[i] = t.run() })
		}
	}
	all.Wait()
	err := stop()
	for i, t := range trials {
		if errs[i] == nil {
			errs[i] = t.check()
		}
		if errs[i] != nil {
			err = errors.Join(err, fmt.Errorf("%w\nthe calls on %s:\n%s", errs[i], t.path, strings.Join(t.trace, "")))
		}
	}
	return err
}

func (w *Workload) count(made []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.counts == nil {
		w.counts = map[string]int{}
	}
	for _, name := range made {
		w.counts[name]++
	}
}

// Counts lists how often each change and each call has run.
func (w *Workload) Counts() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var text strings.Builder
	fmt.Fprintf(&text, "%d of %d changes of names and calls with paths have run:", len(w.counts), len(changes)+len(probes))
	for i, name := range slices.Sorted(maps.Keys(w.counts)) {
		if i%4 == 0 {
			text.WriteString("\n")
		}
		fmt.Fprintf(&text, "  %6d %-26s", w.counts[name], name)
	}
	return text.String()
}
