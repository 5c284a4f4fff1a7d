package data

import (
	"io"
	"testing"

	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/test/sim/seed"
)

func TestMain(m *testing.M) { seed.Main(m) }

// worlds are the kinds of runs, with the number of seeds that each gets in an ordinary test.
var worlds = []struct {
	name  string
	seeds int
	run   func(uint64, io.Writer) (Stats, error)

	repeats int // so many of them run again with a trace, and must do the same: else a seed would be of no use
}{
	{"keys", 200, Run, 8},
	{"credentials", 100, RunWithCredentials, 2},
	{"stripes", 100, RunWithStripes, 6},
	{"disasters", 60, RunWithDisasters, kindsOfDisaster},
	{"snapshots", 36, RunWithSnaps, 3},
	{"sharing", 15, RunWithSharing, 1},
	{"parallel", 48, RunInParallel, 1},
	{"warm", 48, RunWarm, 1},
	{"kept", 48, RunWithKeptCaches, 2},
	{"ssds", 36, RunWithSSDs, 3},
	{"names", 100, RunWithNames, 6},
	{"listings", 100, RunWithListings, 4},
	{"lives", 120, RunWithLives, 3},
}

// enoughRuns reach every path of erasure coding, also the rarest, which about one seed in 50 takes.
const enoughRuns = 1000

// TestSeeds runs clusters; see seed.Try.
func TestSeeds(t *testing.T) {
	for _, kind := range worlds {
		t.Run(kind.name, func(t *testing.T) {
			var sum Stats
			runs := 0
			seed.Try(t, kind.seeds, func(seed uint64, trace io.Writer) error {
				s, err := kind.run(seed, trace)
				if err == nil && runs < kind.repeats {
					if again, err := kind.run(seed, io.Discard); err != nil || again != s {
						t.Errorf("seed %d: first %+v, then %+v; error: %v", seed, s, again, err)
					}
				}
				sum.add(&s)
				runs++
				return err
			})
			t.Logf("%+v", sum)
			if s := sum.Shared; kind.name == "parallel" && runs >= kind.seeds && min(s.Beside, s.Yields, s.Syncs, 3*s.Passed) < 3*runs {
				t.Errorf("%d seeds have shared W too rarely: %+v", runs, s)
			}
			if s := sum.Warm; kind.name == "warm" && runs >= kind.seeds && min(s.Unlisted, s.Together, s.Returned, 4*s.Presumed) < runs {
				t.Errorf("%d seeds have met too few caches and lost mounts: %+v", runs, s)
			}
			if s := sum.SSDs; kind.name == "ssds" && runs >= kind.seeds && min(s.Failed, s.Outdated, s.Named, s.Replayed, s.Confirmed) == 0 {
				t.Errorf("%d seeds have lost too few SSDs: %+v", runs, s)
			}
			if runs >= kind.seeds {
				checkKeptStats(t, kind.name, &sum.Kept)
			}
			for path, n := range sum.Names {
				if kind.name == "names" && runs >= kind.seeds && n < runs/30 {
					t.Errorf("%d seeds with only %d of these: %s", runs, n, namePaths[path])
				}
			}
			for path, n := range sum.Listings {
				if kind.name == "listings" && runs >= kind.seeds && n < runs/25 {
					t.Errorf("%d seeds with only %d differences of this kind: %s", runs, n, listingPaths[path])
				}
			}
			for path, n := range sum.Lives {
				if kind.name == "lives" && runs >= kind.seeds && n < runs/4 {
					t.Errorf("%d seeds with only %d of these: %s", runs, n, lifePaths[path])
				}
			}
			for path, n := range sum.Stripes {
				if n == 0 && kind.name == "stripes" && runs >= enoughRuns {
					t.Errorf("%d seeds without any of these: %s", runs, stripePaths[path])
				}
			}
		})
	}
}

// TestWithoutOptimisations runs the first few seeds of each kind that disable some. It counts only the optimisations
// that the simulation has: its mounts neither prefetch nor read ahead. Package client tests those switches.
func TestWithoutOptimisations(t *testing.T) {
	const simulated = optim.All &^ (optim.PrefetchEntries | optim.PrefetchBytes | optim.PrefetchW | optim.ReadAhead)
	var disabled optim.Set
	for _, kind := range worlds {
		for n, left := uint64(1), 4; left > 0; n++ {
			if !varies(n) {
				continue
			}
			s, err := kind.run(n, nil)
			if err != nil {
				t.Fatalf("%v\nreplay with: VARVE_SEED=%d go test -run 'TestSeeds/%s$'", err, n, kind.name)
			}
			disabled |= s.Disabled
			left--
		}
	}
	if missing := simulated &^ disabled; missing != 0 {
		t.Errorf("no process has disabled %v", missing)
	}
}

func (s *Stats) add(o *Stats) {
	s.Ops, s.Reads, s.Errors, s.Doubts, s.Recalls = s.Ops+o.Ops, s.Reads+o.Reads, s.Errors+o.Errors, s.Doubts+o.Doubts, s.Recalls+o.Recalls
	s.Batched, s.Snaps, s.SnapReads = s.Batched+o.Batched, s.Snaps+o.Snaps, s.SnapReads+o.SnapReads
	s.Pages, s.Laundered = s.Pages+o.Pages, s.Laundered+o.Laundered
	s.Drains, s.Removed = s.Drains+o.Drains, s.Removed+o.Removed
	s.Classes, s.Trimmed = s.Classes+o.Classes, s.Trimmed+o.Trimmed
	s.Recoveries, s.Copies, s.Resent, s.Lost, s.Regained = s.Recoveries+o.Recoveries, s.Copies+o.Copies, s.Resent+o.Resent, s.Lost+o.Lost, s.Regained+o.Regained
	s.Withdrawn += o.Withdrawn
	s.Noted, s.Snapshots, s.Restored = s.Noted+o.Noted, s.Snapshots+o.Snapshots, s.Restored+o.Restored
	s.Kills, s.PowerCuts, s.Blackouts, s.Pauses, s.Cuts = s.Kills+o.Kills, s.PowerCuts+o.PowerCuts, s.Blackouts+o.Blackouts, s.Pauses+o.Pauses, s.Cuts+o.Cuts
	s.Sick, s.Left, s.Refills = s.Sick+o.Sick, s.Left+o.Left, s.Refills+o.Refills
	s.Async, s.MovedOut, s.Narrowed = s.Async+o.Async, s.MovedOut+o.MovedOut, s.Narrowed+o.Narrowed
	s.Revoked, s.Failovers, s.Unlocked = s.Revoked+o.Revoked, s.Failovers+o.Failovers, s.Unlocked+o.Unlocked
	s.Warm.Unlisted, s.Warm.Together = s.Warm.Unlisted+o.Warm.Unlisted, s.Warm.Together+o.Warm.Together
	s.Warm.Returned, s.Warm.Presumed = s.Warm.Returned+o.Warm.Returned, s.Warm.Presumed+o.Warm.Presumed
	a, b := &s.Shared, &o.Shared
	a.Writes, a.Syncs, a.Stats, a.Yields, a.Beside = a.Writes+b.Writes, a.Syncs+b.Syncs, a.Stats+b.Stats, a.Yields+b.Yields, a.Beside+b.Beside
	a.Passed, a.Returned = a.Passed+b.Passed, a.Returned+b.Returned
	a.Killed, a.Lost, a.Regained = a.Killed+b.Killed, a.Lost+b.Lost, a.Regained+b.Regained
	for path, n := range o.Stripes {
		s.Stripes[path] += n
	}
	for path, n := range o.Names {
		s.Names[path] += n
	}
	for path, n := range o.Listings {
		s.Listings[path] += n
	}
	for path, n := range o.Lives {
		s.Lives[path] += n
	}
	for kind, n := range o.Disasters {
		s.Disasters[kind] += n
	}
	s.Kept.add(&o.Kept)
	s.SSDs.add(&o.SSDs)
	s.Disabled |= o.Disabled
	s.Virtual, s.Sum = s.Virtual+o.Virtual, s.Sum*31+o.Sum
}
