// Package seeds gives randomised tests their seeds, which are the same in every run. VARVE_SEED=N replays one, and
// VARVE_SEED=fresh, which 'make soak' sets, draws new ones. Only tests call it; it has no state.
package seeds

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
)

const variable = "VARVE_SEED"

// Of yields n seeds, by default 1 to n. If the test fails, it stops and logs how to replay the seed.
func Of(t testing.TB, n int) iter.Seq[uint64] {
	list, err := choose(os.Getenv(variable), n)
	if err != nil {
		t.Fatal(err)
	}
	return func(yield func(uint64) bool) {
		var seed uint64
		passed := false
		defer func() { // also after Fatal or a panic
			if !passed && !t.Skipped() {
				t.Logf("replay with %s=%d go test -run '^%s$'; once it is mended, add a scenario for the case",
					variable, seed, t.Name())
			}
		}()
		for _, seed = range list {
			if !yield(seed) || t.Failed() {
				break
			}
		}
		passed = !t.Failed()
	}
}

// Run calls test with one seed. It starts no subtest, so that the test can run in parallel with others.
func Run(t *testing.T, test func(t *testing.T, seed uint64)) {
	seed := slices.Collect(Of(t, 1))[0]
	t.Logf("%s=%d", variable, seed)
	test(t, seed)
}

func choose(setting string, n int) (list []uint64, err error) {
	first := uint64(1)
	switch setting {
	case "":
	case "fresh":
		first = 1<<32 + uint64(rand.Uint32())<<16
	default:
		if first, err = strconv.ParseUint(setting, 10, 64); err != nil {
			return nil, fmt.Errorf("%s=%q: want a number, or fresh", variable, setting)
		}
		n = 1
	}
	for i := range uint64(n) {
		list = append(list, first+i)
	}
	return list, nil
}

// Count returns how often a test should repeat something: fixed by default, and soak if VARVE_SEED is set. So the
// replay of a seed goes as far as the soak in which it failed.
func Count(fixed, soak int) int {
	if os.Getenv(variable) == "" {
		return fixed
	}
	return soak
}

// Replay reports whether only one seed runs, which cannot be expected to cover every case.
func Replay() bool {
	_, err := strconv.ParseUint(os.Getenv(variable), 10, 64)
	return err == nil
}
