package linear

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/test/stress/calls"
)

// TestLocalFileSystem checks that the model accepts the histories of a local disk.
func TestLocalFileSystem(t *testing.T) {
	dir, err := os.MkdirTemp("/var/tmp", "varve-linear-test-") // tmpfs lacks some modes of fallocate
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	// ext4 needs O_DIRECT aligned, and its cache is not coherent with it. A write from a bad buffer can extend its files.
	rows := calls.All().Without(calls.Direct | calls.BadBuffer)
	undecided := 0
	for seed := range seeds.Of(t, 20) {
		mix := Mix{Truncations: seed%2 == 0, Names: true, Parallel: seed%3 == 0, Rights: []calls.Effect{calls.Permit, calls.Own, "", "", ""}[seed%5]}
		h, err := Record([]Mount{{Dir: dir}}, fmt.Sprint(seed), rows, mix, seed)
		if err == nil {
			err = h.Check(100_000)
		}
		if errors.Is(err, ErrUndecided) && undecided < 5 {
			undecided++
		} else if err != nil {
			t.Error(err)
		}
	}
}

func TestVerdicts(t *testing.T) {
	// Each history begins with two records that mount 0 has appended.
	overwrite := call{kind: write, mark: 3, begun: 10, end: 20}
	cut := call{kind: truncate, at: 1, begun: 10, end: 11}
	far, nearer := call{kind: write, at: 5, mark: 3, begun: 10, end: 11}, call{kind: write, at: 3, mark: 4, mount: 1, begun: 12, end: 13}
	at := func(time int64, mount int, c call) call { c.begun, c.end, c.mount = time, time, mount; return c }
	newThenOld := func(k kind, mount int) []call {
		return []call{overwrite, at(12, 1, call{kind: read, mark: 3}), at(14, mount, call{kind: k, mark: 1})}
	}
	for name, c := range map[string]struct {
		legal bool
		calls []call
	}{
		"an early end":               {false, []call{at(9, 1, call{kind: read, at: 1, mark: behind})}},
		"an early end in a release":  {true, []call{at(9, 1, call{kind: read, at: 1, mark: behind, released: true})}},
		"other bytes in a release":   {false, []call{at(9, 1, call{kind: read, at: 1, mark: 1, released: true})}},
		"an old size":                {false, []call{at(9, 1, call{kind: seekEnd, at: 1})}},
		"zeros behind the end":       {false, []call{at(9, 1, call{kind: read, at: 2})}},
		"mapped zeros behind a cut":  {true, []call{cut, at(12, 1, call{kind: read, at: 1, oldSize: true})}},
		"zeros behind a new end":     {false, []call{cut, at(12, 1, call{kind: read, at: 1})}},
		"old bytes behind a new end": {false, []call{cut, at(12, 1, call{kind: read, at: 1, mark: 2})}},
		"stat of an old size":        {false, []call{cut, at(12, 1, call{kind: stat, at: 2})}},
		"stat during a truncation":   {false, []call{cut, at(10, 0, call{kind: stat, at: 7})}},
		"stat during one elsewhere":  {false, []call{cut, at(10, 1, call{kind: stat, at: 7})}},
		"the end of a passed write":  {true, []call{far, nearer, {kind: stat, at: 4, mount: 2, begun: 9, end: 20}}},
		"the same after the writes":  {false, []call{far, nearer, at(20, 2, call{kind: stat, at: 4})}},
		"new, then old":              {false, newThenOld(read, 2)},
		"old beside the writer":      {true, newThenOld(read, 0)},
		"direct beside the writer":   {false, newThenOld(readDirect, 0)},
		"a name twice":               {false, []call{at(9, 1, call{kind: list, listed: directory{1, 1}})}},
		"cut by fallocate":           {false, []call{far, {kind: allocate, at: 2, mount: 1, begun: 9, end: 12}, at(13, 2, call{kind: stat, at: 3})}},
		"cut by a failed call":       {false, []call{at(9, 1, call{kind: fail}), at(10, 1, call{kind: stat})}},
		"a hole behind the end":      {true, []call{at(9, 1, call{kind: punch, at: 4}), at(10, 1, call{kind: stat, at: 2})}},
		"old rights":                 {false, []call{at(9, 1, call{kind: permit, allowed: true}), at(10, 2, call{kind: access})}},
		"a torn append": {false, []call{
			at(9, 1, call{kind: appendCall, mark: 3}), at(9, 1, call{kind: appendCall, mark: 4, second: true}), at(9, 2, call{kind: appendCall, mark: 5}),
			at(10, 0, call{kind: read, at: 2, mark: 3}), at(10, 0, call{kind: read, at: 4, mark: 4}),
		}},
		"moved twice": {false, []call{
			at(9, 1, call{kind: rename, to: 1, outcome: moved}), at(9, 2, call{kind: rename, to: 2, outcome: moved}),
		}},
	} {
		h := History{start: state{records: "\x01\x02", names: directory{1}}, calls: c.calls}
		if err := h.Check(1 << 30); (err == nil) != c.legal {
			t.Errorf("%s: %v", name, err)
		}
	}
}
