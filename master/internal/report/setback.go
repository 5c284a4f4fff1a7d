package report

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// setBackShown is how long the status names a disk that was set back, in ns.
const setBackShown = 24 * 3600e9

// setBack reports the disks that have started from an earlier copy of themselves, and the chunkservers that have lost
// the log on their SSDs.
func (f *findings) setBack() {
	for _, e := range f.setBackDisks() {
		problem := setBackProblem
		if wire.EventKind(e.Kind) == wire.EventServerSSDLost {
			problem = lostLogProblem
		}
		f.add(problem(&e, f.Format.Duration((f.Now-e.Time)/1e9*1e9), f.status.Chunks.Missing > 0))
	}
}

// setBackDisks returns the last event of each.
func (f *findings) setBackDisks() (list []state.Event) {
	for _, e := range slices.Backward(f.Leader.Events) {
		if f.Now-e.Time > setBackShown {
			break
		}
		named := slices.ContainsFunc(list, func(later state.Event) bool { return later.ID == e.ID })
		if kind := wire.EventKind(e.Kind); (kind == wire.EventDiskSetBack || kind == wire.EventServerSSDLost) && !named {
			list = append(list, e)
		}
	}
	return list
}

func setBackProblem(e *state.Event, ago string, missing bool) wire.Problem {
	p := wire.Problem{
		Kind: "disk-set-back", Level: wire.LevelNote,
		Text: fmt.Sprintf("Disk %s started from an earlier copy of itself %s ago. Its outdated copies are not used.",
			e.Subject, ago),
		Remedy: "They are replaced from other copies. If nobody has restored it, it loses writes that it has confirmed.",
	}
	if missing {
		p.Level, p.Command = wire.LevelLost, "varve missing"
		p.Remedy = "If its later state still exists, stop its chunkserver and start it from that: it may have the " +
			"missing chunks."
	}
	return p
}

func lostLogProblem(e *state.Event, ago string, missing bool) wire.Problem {
	p := wire.Problem{
		Kind: "ssd-lost", Level: wire.LevelNote,
		Text: fmt.Sprintf("Chunkserver %s started after a crash without the log on its SSD %s ago. The copies that it "+
			"was writing are not used.", e.Subject, ago),
		Remedy: "Other copies replace them; a file that had none may lack its last writes. Check its SSD.",
	}
	if missing {
		p.Level, p.Command = wire.LevelLost, "varve missing"
		p.Remedy = "If a chunkserver is down, start it. Where a file has no other copy, 'varve filerepair' accepts " +
			"what the hard disk has, which may lack the last writes."
	}
	return p
}
