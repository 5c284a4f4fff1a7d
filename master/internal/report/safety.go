package report

import (
	"strconv"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/wire"
)

// safe says whether all data is safe.
func (l *Leader) safe() string {
	quorum := class.Of(l.RootGoal).Quorum(l.MinCopies)
	switch {
	case l.Rollback.Behind:
		return wire.LevelRisk
	case !l.Complete:
		return wire.LevelUnknown
	case l.Chunks.Missing > 0:
		return wire.LevelLost
	case l.Endangered > 0 || l.Chunks.OnOneHost > 0 || l.serversUp() < max(1, quorum):
		return wire.LevelRisk
	case l.Chunks.UnderGoal > 0:
		return wire.LevelWarning
	case l.Overcounted:
		return wire.LevelUnknown
	}
	return wire.LevelGood
}

// inMaintenance is one answer of whyNoCopies.
const inMaintenance = "a chunkserver is in maintenance"

// whyNoCopies says what keeps chunks from being copied; "": nothing known, it may begin at any moment.
func (l *Leader) whyNoCopies() string {
	if l.RepairPause != "" {
		return "the copies do not fit until chunkservers or disks are back"
	}
	up := l.serversUp()
	short := l.mayRebuild(up) // there is a chunk that another server could take
	for goal, row := range l.Chunks.Matrix {
		for valid := 1; valid < min(len(row), up); valid++ {
			short = short || row[valid] > 0 && class.Of(uint8(goal)).Need(valid).Repairable()
		}
	}
	for i := range l.Servers {
		if l.Servers[i].Maintenance && l.Servers[i].State == "down" {
			return inMaintenance
		}
	}
	room, full := uint64(0), false
	for i := range l.Servers {
		if l.Servers[i].State == "up" {
			room, full = max(room, l.Servers[i].Free), full || refusesCopies(&l.Servers[i])
		}
	}
	switch {
	case !short:
		return "there are no more chunkservers that could take copies"
	case l.Delayed:
		return "a chunkserver that has just gone may come back at once"
	case room == 0:
		return "all disks are full"
	case full && l.makingRoom() != "":
		return "chunkservers are full; " + l.makingRoom()
	case l.Chunks.Leased >= l.Chunks.UnderGoal && l.stripes().Degraded == 0:
		return "the chunks are open for writing"
	case l.stripes().Waiting+l.stripes().Converting >= l.Chunks.UnderGoal && l.stripes().Degraded == 0:
		return "the chunks are being erasure-coded instead"
	}
	return ""
}

// classes lists the named classes, and the goals that are in use.
func (l *Leader) classes() (list []wire.ClassStatus) {
	if len(l.Classes) > 0 {
		return l.countedClasses()
	}
	up := l.serversUp()
	for goal := 1; goal < len(l.Root.GoalFiles) && goal < len(l.Chunks.Matrix); goal++ {
		of := class.Of(uint8(goal))
		c := wire.ClassStatus{
			Name: strconv.Itoa(goal), Goal: of.Goal(), Files: l.Root.GoalFiles[goal], Dirs: l.Root.GoalDirs[goal],
			Can: up >= of.Copies(),
		}
		for valid, n := range l.Chunks.Matrix[goal] {
			c.Chunks += n
			switch need := of.Need(valid); {
			case need == class.Missing:
				c.Gone += n
			case need.Repairable():
				c.Under += n
			}
		}
		if c.Files+c.Dirs+c.Chunks > 0 {
			list = append(list, c)
		}
	}
	return list
}

func (l *Leader) serversUp() (up int) {
	for i := range l.Servers {
		if l.Servers[i].State == "up" {
			up++
		}
	}
	return up
}
