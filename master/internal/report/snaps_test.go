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
