package sim

import (
	"bytes"
	"io"
	"testing"

	"github.com/varvefs/varve/test/sim/seed"
)

func TestMain(m *testing.M) { seed.Main(m) }

// TestSeeds runs clusters; see seed.Try.
func TestSeeds(t *testing.T) {
	var sum Stats
	seed.Try(t, 200, func(seed uint64, trace io.Writer) error {
		s, err := Run(Options{Seed: seed, Trace: trace})
		sum.add(&s)
		return err
	})
	t.Logf("%+v", sum)
}

func (s *Stats) add(o *Stats) {
	s.Elections, s.Kills, s.PowerCuts, s.Pauses, s.Cuts = s.Elections+o.Elections, s.Kills+o.Kills, s.PowerCuts+o.PowerCuts, s.Pauses+o.Pauses, s.Cuts+o.Cuts
	s.Wiped, s.Handovers, s.Images, s.Fetched = s.Wiped+o.Wiped, s.Handovers+o.Handovers, s.Images+o.Images, s.Fetched+o.Fetched
	s.Acked, s.Reads, s.Resent, s.Withheld = s.Acked+o.Acked, s.Reads+o.Reads, s.Resent+o.Resent, s.Withheld+o.Withheld
	s.Hangs, s.Damaged, s.Refused, s.Added, s.Removed = s.Hangs+o.Hangs, s.Damaged+o.Damaged, s.Refused+o.Refused, s.Added+o.Added, s.Removed+o.Removed
	s.Overlap, s.Gap, s.Virtual = max(s.Overlap, o.Overlap), max(s.Gap, o.Gap), s.Virtual+o.Virtual
}

// TestRepeats: a seed does the same every time, with and without a trace, or it
// would be no use.
func TestRepeats(t *testing.T) {
	for seed := uint64(1); seed <= 3; seed++ {
		one, err := Run(Options{Seed: seed})
		if err != nil {
			t.Fatal(err)
		}
		two, err := Run(Options{Seed: seed, Trace: new(bytes.Buffer)})
		if err != nil {
			t.Fatal(err)
		}
		if one != two {
			t.Errorf("seed %d: first %+v, then %+v", seed, one, two)
		}
	}
}
