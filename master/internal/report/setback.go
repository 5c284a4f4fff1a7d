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

// mayHaveCost reports whether such an event can be why chunks are missing.
func mayHaveCost(e state.Event) bool { return e.Text != wire.OtherCopiesHaveIt }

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
		Text: fmt.Sprintf("Chunkserver %s went on after a crash without the log on its SSD %s ago. The copies that it "+
			"was writing are not used.", e.Subject, ago),
		Remedy: "Other copies replace them; a file that had none may lack its last writes. Check its SSD.",
	}
	if !mayHaveCost(*e) {
		p.Remedy = "Nothing was lost: other copies replace them. Check its SSD."
	} else if missing {
		p.Level, p.Command = wire.LevelLost, "varve missing"
		p.Remedy = "If a chunkserver is down, start it. Where a file has no other copy, 'varve filerepair' accepts " +
			"what the hard disk has, which may lack the last writes."
	}
	return p
}

// awaitsLogs reports whether any disk waits for its log.
func (l *Leader) awaitsLogs() bool {
	return slices.ContainsFunc(l.Servers, func(s wire.ServerStatus) bool {
		return slices.ContainsFunc(s.Disks, func(d wire.DiskStatus) bool { return d.AwaitsLog })
	})
}

// seeAwaitedLogs is the remedy for what follows from that.
const seeAwaitedLogs = "See first the disks that wait for their logs."

// awaitedLogs reports the disks of a chunkserver that wait for their logs.
func (f *findings) awaitedLogs(s *wire.ServerStatus) {
	waiting := slices.DeleteFunc(slices.Clone(s.Disks), func(d wire.DiskStatus) bool { return !d.AwaitsLog })
	if len(waiting) == 0 {
		return
	}
	text := fmt.Sprintf("Disk %s of chunkserver %s does not serve after a crash: %s.", waiting[0].Path, at(s), waiting[0].Error)
	if len(waiting) > 1 {
		text += fmt.Sprintf(" Further disks there that wait: %d.", len(waiting)-1)
	}
	f.add(wire.Problem{
		Kind: "disk-awaits-log", Level: wire.LevelRisk, Server: s.ID, Disk: waiting[0].Path, Text: text,
		Remedy: "Mount or connect the SSD: the chunkserver takes it by itself, and nothing is lost. The disks also go on " +
			"as soon as other copies are known to have all those writes, so start the chunkservers that are down. If " +
			"the SSD is dead, the command shows what it costs to do without.",
		Command: "varve disk discard-log " + quoted(s.ID),
	})
}
