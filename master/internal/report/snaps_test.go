package report

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

type noon struct{ Format }

func (noon) Time(int64) string { return "noon" }

func TestSnapProblems(t *testing.T) {
	space := wire.SnapSpace{Real: 1 << 30}
	for want, c := range map[string]struct {
		root wire.SnapRoot
		used uint64
	}{
		"": {wire.SnapRoot{Versions: 5}, 90},
		"A snapshot of /p is held up by the mount m.":                                            {wire.SnapRoot{HeldUp: "the mount m"}, 0},
		"The scheduled snapshot of /p is overdue since noon.":                                    {wire.SnapRoot{Overdue: 1}, 0},
		"The snapshots of /p have saved 6 versions; from 10 on no further one is taken.":         {wire.SnapRoot{Versions: 6}, 0},
		"Space is short, and snapshots hold up to 1.0 GiB: chiefly those of /p (most of all a).": {wire.SnapRoot{}, 91},
	} {
		c.root.Path, c.root.Limit, c.root.Frees, c.root.Largest = "/p", 10, &space, "a"
		f := &findings{Input: &Input{Format: noon{}}, status: &wire.Status{
			Space: wire.SpaceStatus{Total: 100, Free: 100 - c.used},
			Snaps: &wire.SnapStatus{Frees: space, Notable: []wire.SnapRoot{c.root}},
		}}
		f.snaps()
		if f.finish(); strings.Join(f.status.Problems, "") != want {
			t.Errorf("got %q, want %q", f.status.Problems, want)
		}
	}
}

func TestSnapsPauseWithTheTrash(t *testing.T) {
	f := &findings{Input: &Input{Format: noon{}, Leader: &Leader{TrashHeld: 1}}, status: &wire.Status{Snaps: &wire.SnapStatus{}}}
	if f.rollback(); len(f.notes) != 1 || !strings.Contains(f.notes[0].Text, "older snapshots") {
		t.Errorf("%+v", f.notes)
	}
}

func (noon) Duration(int64) string { return "1h" }

func TestMirrorProblems(t *testing.T) {
	whole := &wire.SnapInfo{}
	for want, m := range map[string]wire.Mirror{
		"no complete snapshot after 1h. No host works":  {Late: true, Age: 3600},
		"is 1h old. The last attempt has failed: full.": {Late: true, Age: 3600, Newest: whole, Progress: &wire.MirrorProgress{Failure: "full"}},
		"could not read: 7, such as f.":                 {Newest: &wire.SnapInfo{Lost: 7}, Lost: []string{"f"}},
		"has counted 2, first f: size.":                 {Newest: whole, Verified: &wire.Verification{Differences: 2, First: "f: size"}},
		"overdue for its scheduled":                     {Newest: whole, MirrorSettings: wire.MirrorSettings{VerifyEvery: 1}},
		"clock was set back":                            {Late: true, Newest: whole},
	} {
		f := &findings{Input: &Input{Format: noon{}, Now: 3e9}, status: &wire.Status{Mirrors: []wire.Mirror{m, {Newest: whole}}}}
		if f.mirrors(); len(f.problems) != 1 || !strings.Contains(f.problems[0].Text+" "+f.problems[0].Remedy, want) {
			t.Errorf("got %+v, want %q", f.problems, want)
		}
	}
	var f findings
	f.mirrorHolds([]wire.MirrorHold{{Credential: "a", Age: oldHold - 1}, {Credential: "b", Age: oldHold}})
	if len(f.problems) != 1 || f.problems[0].Command != "varve client revoke b" {
		t.Errorf("%+v", f.problems)
	}
}
