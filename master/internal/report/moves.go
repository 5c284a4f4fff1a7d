package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/wire"
)

// moves lists the reasons that leave something to copy, and returns that of repair by itself, too; nil: none.
func (l *Leader) moves() (list []wire.MoveStatus, repair *wire.RepairStatus) {
	for _, m := range l.Moves {
		if m.Chunks == 0 {
			continue
		}
		if m.Reason == wire.MoveRepair {
			if m.Copying == 0 {
				m.Waits = l.whyNoCopies()
			}
			repair = &m.RepairStatus
		}
		list = append(list, m)
	}
	return list, repair
}

// repairPause reports a repair that has stopped at its reserve.
func (f *findings) repairPause() {
	why, away := f.Leader.RepairPause, f.Leader.away()
	if why == "" || len(away) == 0 { // the last ones are reporting their copies
		return
	}
	if more := len(away) - MaxNamed; more > 0 {
		away = append(away[:MaxNamed], fmt.Sprintf("and %d more", more))
	}
	f.add(wire.Problem{
		Kind: "repair-paused", Level: wire.LevelRisk,
		Text: fmt.Sprintf("Repair is paused: %s. It waits for %s.", why, strings.Join(away, ", ")),
		Remedy: "Bring them back, or add disks. The command lets repair go on without them: it then purges the trash " +
			"and fills the disks, so that writes may fail.",
		Command: "varve limits --repair-reserve off",
	})
}

// balance returns what rebalancing has left to do; nil: nothing.
func (l *Leader) balance() *wire.MoveStatus {
	i := slices.IndexFunc(l.Moves, func(m wire.MoveStatus) bool { return m.Reason == wire.MoveBalance && m.Chunks > 0 })
	if i < 0 {
		return nil
	}
	return &l.Moves[i]
}

// refusesCopies reports whether a chunkserver is too full for copies: a store keeps its last twentieth for mounts.
func refusesCopies(s *wire.ServerStatus) bool { return s.Free <= s.Total/19 }

// makingRoom says that rebalancing relieves the full chunkservers; "": it does not.
func (l *Leader) makingRoom() string {
	switch {
	case l.balance() == nil:
		return ""
	case l.Limits != nil && !l.Limits.Balance:
		return "other chunkservers have room, but rebalancing is paused"
	}
	return "rebalancing makes room by moving chunks to emptier chunkservers"
}

// fullDisk fills in the remedy for a disk that is full.
func (l *Leader) fullDisk(p *wire.Problem) {
	switch {
	case l.balance() == nil:
		p.Remedy = "Add a disk or a chunkserver, or remove files. What was removed before may be in the trash: " +
			"the command lists that, and 'varve trash purge' gives it up."
		p.Command = "varve trash list varve:/"
	case l.Limits != nil && !l.Limits.Balance:
		p.Remedy = "Other chunkservers have room, but rebalancing is paused. The command resumes it."
		p.Command = "varve limits --balance on"
	default:
		p.Remedy = "Wait: chunks are being moved to emptier chunkservers. The command shows how fast that may go."
		p.Command = "varve limits"
	}
}
