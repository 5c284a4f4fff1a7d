package data

import (
	"bytes"
	"io"
	"testing"

	"github.com/varvefs/varve/test/sim/seed"
)

// TestSeeds runs clusters; see seed.Try.
func TestSeeds(t *testing.T) {
	var sum Stats
	seed.Try(t, 1, func(seed uint64, trace io.Writer) error {
		s, err := Run(seed, trace)
		sum.add(&s)
		return err
	})
	t.Logf("%+v", sum)
}

func (s *Stats) add(o *Stats) {
	s.Ops, s.Reads, s.Errors, s.Doubts, s.Recalls = s.Ops+o.Ops, s.Reads+o.Reads, s.Errors+o.Errors, s.Doubts+o.Doubts, s.Recalls+o.Recalls
	s.Batched += o.Batched
	s.Drains, s.Removed = s.Drains+o.Drains, s.Removed+o.Removed
	s.Classes, s.Trimmed = s.Classes+o.Classes, s.Trimmed+o.Trimmed
	s.Recoveries, s.Copies, s.Resent, s.Lost, s.Regained = s.Recoveries+o.Recoveries, s.Copies+o.Copies, s.Resent+o.Resent, s.Lost+o.Lost, s.Regained+o.Regained
	s.Noted, s.Snapshots, s.Restored = s.Noted+o.Noted, s.Snapshots+o.Snapshots, s.Restored+o.Restored
	s.Kills, s.PowerCuts, s.Blackouts, s.Pauses, s.Cuts = s.Kills+o.Kills, s.PowerCuts+o.PowerCuts, s.Blackouts+o.Blackouts, s.Pauses+o.Pauses, s.Cuts+o.Cuts
	s.Sick, s.Left, s.Refills = s.Sick+o.Sick, s.Left+o.Left, s.Refills+o.Refills
	s.Virtual += o.Virtual
}

// TestRepeats: a seed does the same every time, with and without a trace, or it
// would be no use.
func TestRepeats(t *testing.T) {
	for seed := uint64(1); seed <= 10; seed++ {
		one, err := Run(seed, nil)
		if err != nil {
			t.Fatal(err)
		}
		two, err := Run(seed, new(bytes.Buffer))
		if err != nil {
			t.Fatal(err)
		}
		if one != two {
			t.Errorf("seed %d: first %+v, then %+v", seed, one, two)
		}
	}
}
