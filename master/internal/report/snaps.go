package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// snaps reports snapshots that are not taken, or soon will not be, and those that fill the cluster.
func (f *findings) snaps() {
	s := f.status.Snaps
	if s == nil {
		return
	}
	for i := range s.Notable {
		r := &s.Notable[i]
		if r.HeldUp != "" {
			f.add(wire.Problem{
				Kind: "snapshot-held-up", Level: wire.LevelWarning,
				Text: fmt.Sprintf("A snapshot of %s is held up by %s.", r.Path, r.HeldUp),
				Remedy: "What was written there must reach the chunkservers first. Check that they have room, and the " +
					"mount's log and network. If its host is gone for good, run 'varve endsession'.",
			})
		}
		if r.Overdue != 0 {
			p := snapProblem("snapshot-overdue", r, "The master goes on trying.")
			p.Text = fmt.Sprintf("The scheduled snapshot of %s is overdue since %s.", r.Path, f.Format.Time(r.Overdue))
			if r.Failure != "" {
				p.Remedy += " The last attempt has failed: " + r.Failure + "."
			}
			f.add(p)
		}
		if r.NearLimit() {
			p := snapProblem("snapshot-limit", r, "Remove or keep fewer of them; the command lists them. If the masters "+
				"have the memory, 'varve snap limit' allows more.")
			p.Text = fmt.Sprintf("The snapshots of %s have saved %d versions; from %d on no further one is taken.",
				r.Path, r.Versions, r.Limit)
			f.add(p)
		}
	}
	f.mirrorHolds(s.Mirrors)
	if s.Frees.Real > 0 && f.fillsUp() {
		f.snapSpace(s)
	}
}

func snapProblem(kind string, r *wire.SnapRoot, remedy string) wire.Problem {
	return wire.Problem{
		Kind: kind, Level: wire.LevelWarning, Remedy: remedy, Command: "varve snap list " + quoted("varve:"+r.Path),
	}
}

// fillsUp reports whether less than a tenth of the space is left, or a disk or a class has none.
func (f *findings) fillsUp() bool {
	return f.status.Space.Free < f.status.Space.Total/10 ||
		slices.ContainsFunc(f.problems, func(p wire.Problem) bool { return p.Kind == "disk-full" || p.Kind == "class-full" })
}

func (f *findings) snapSpace(s *wire.SnapStatus) {
	var which []string
	for i, r := range s.Notable[:min(len(s.Notable), 3)] {
		if i == 0 || r.Frees != nil && r.Frees.Real > 0 {
			if r.Largest != "" {
				r.Path += " (most of all " + r.Largest + ")"
			}
			which = append(which, r.Path)
		}
	}
	p := snapProblem("snapshot-space", &s.Notable[0], "Removing files frees nothing while a snapshot has them, and the "+
		"master removes no snapshot for space. The command shows what 'varve snap remove' would free.")
	p.Text = fmt.Sprintf("Space is short, and snapshots hold up to %s: chiefly those of %s.", units.Bytes(s.Frees.Real),
		strings.Join(which, ", "))
	f.add(p)
}
