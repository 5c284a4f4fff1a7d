package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/wire"
)

// missing reports chunks that cannot be read. It names the cause, and advises nothing that destroys while a harmless
// remedy is left.
func (f *findings) missing() {
	l, n := f.Leader, f.status.Chunks.Missing
	if n == 0 {
		return
	}
	p := wire.Problem{Kind: "missing", Level: wire.LevelLost, Text: l.missingText(n), Command: "varve missing"}
	switch away := l.away(); {
	case l.awaitsLogs():
		p.Level, p.Remedy = wire.LevelRisk, seeAwaitedLogs
	case !l.Complete:
		p.Level, p.Remedy = wire.LevelNote, "Wait: chunkservers are still telling what they have."
	case l.Searching:
		p.Remedy = "Wait: the master was recovered, and searches the unknown chunks for them."
	case len(away) > 0:
		p.Text += " Away: " + firstOf(away, len(away)) + "."
		p.Remedy = "Bring back the chunkservers and disks that are away: they may have them. The command lists the files."
	case len(l.Rollback.Diverged) > 0 || slices.ContainsFunc(f.setBackDisks(), mayHaveCost):
		p.Remedy = "See the problem above first. The command lists the files."
	default:
		p.Remedy = "The command lists the files. Those whose bytes are gone for good can be restored from a backup, " +
			"or made readable with zeros in place of what is lost (varve filerepair)."
	}
	f.add(p)
}

// MaxNamed is how many chunkservers, disks or files one problem names.
const MaxNamed = 6

// firstOf joins the first of so many names, and counts the others.
func firstOf(names []string, all int) string {
	names = names[:min(len(names), MaxNamed)]
	if all > len(names) {
		return fmt.Sprintf("%s, %d more", strings.Join(names, ", "), all-len(names))
	}
	return strings.Join(names, ", ")
}

// away names the chunkservers and disks that may have copies and do not serve.
func (l *Leader) away() (names []string) {
	for i := range l.Servers {
		s := &l.Servers[i]
		if s.State != "up" {
			if s.Drain != wire.DrainRemoved {
				names = append(names, "chunkserver "+at(s))
			}
			continue
		}
		for _, d := range s.Disks {
			gone := d.State == "failed" || d.State == wire.DiskMissing || d.State == wire.DiskOpening
			if gone && !d.Forgotten && d.Drain != wire.DrainRemoved && d.Drain != wire.DrainRemovable {
				names = append(names, fmt.Sprintf("disk %s of %s", d.Path, at(s)))
			}
		}
	}
	return names
}
