package report

import (
	"fmt"
	"strings"

	"github.com/varvefs/varve/wire"
)

// Rollback is what the chunkservers have against the changelog.
type Rollback struct {
	Behind   bool     // it lacks entries
	Servers  int      // that have seen more of it
	Remedy   string   // the command that makes the master go on with what it has
	Diverged []string // the addresses of those that are refused
}

// rollback reports a master that is older than the data. It comes first, and at the worst level: all else may follow
// from it.
func (f *findings) rollback() {
	r := f.Leader.Rollback
	if r.Behind {
		evidence := "chunkservers have chunks that it has not made yet"
		if r.Servers > 0 {
			evidence = fmt.Sprintf("%d chunkservers have seen changes that it lacks", r.Servers)
		}
		f.add(wire.Problem{
			Kind: "old-master", Level: wire.LevelLost,
			Text: "The master's directory is older than the data: " + evidence + ". It serves reads only, and " +
				"deletes nothing.",
			Remedy: "Look for the newer directory, on every master and metalogger: with it nothing is lost. Start nothing " +
				"on it beside the older ones, which would overwrite it; stop all masters and metaloggers, and run the " +
				"command on a copy of it. If there is none, the command says what going on with this one gives up, and " +
				"does it with --yes. It has to be repeated once for each recovery that this directory has missed.",
			Command: r.Remedy,
		})
	}
	if len(r.Diverged) > 0 {
		f.add(wire.Problem{
			Kind: "diverged", Level: wire.LevelLost,
			Text: fmt.Sprintf("Chunkservers are refused: %s. They have obeyed a changelog that this master lacks, and it "+
				"has written without them since, so that the same chunk numbers stand for other bytes there.",
				strings.Join(r.Diverged, ", ")),
			Remedy: "Keep their disks as they are while the command lists files: a master on the newer directory can " +
				"read them. Then forget these chunkservers, and start them on empty disks.",
			Command: "varve missing",
		})
	}
	if until := f.Leader.TrashHeld; until > f.Now {
		p := wire.Problem{
			Kind: "trash-held", Level: wire.LevelNote,
			Text: fmt.Sprintf("Nothing in the trash expires before %s: the master was recovered, and users may have to "+
				"restore files again.", f.Format.Time(until)),
		}
		if f.status.Snaps != nil {
			p.Text += " Nor do the older snapshots and their holds: set again the holds and schedules that were lost."
		}
		f.notes = append(f.notes, p)
	}
}

// unknown reports the chunks that a lost history has left.
func (f *findings) unknown() {
	if n := f.status.Chunks.Unknown; n > 0 && !f.Leader.Searching {
		f.notes = append(f.notes, wire.Problem{
			Kind: "unknown-chunks", Level: wire.LevelNote,
			Text:    fmt.Sprintf("%d chunks belong to no file, and are kept: changes that the master has lost made them.", n),
			Remedy:  "The command says how much space they take, and how they are removed.",
			Command: "varve unknown",
		})
	}
}
