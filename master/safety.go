package master

import (
	"strconv"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/class"
	"github.com/varvefs/varve/wire"
)

// safe says whether all data is safe.
func (l *loop) safe(s *wire.Status) string {
	quorum := class.Of(l.attr(inode.Root).Goal).Quorum(l.cfg.MinCopies)
	switch {
	case !l.chunks.Census.Complete():
		return wire.LevelUnknown
	case s.Chunks.Missing > 0:
		return wire.LevelLost
	case l.chunks.Census.Counts().Endangered > 0 || serversUp(s) < max(1, quorum):
		return wire.LevelRisk
	case s.Chunks.UnderGoal > 0:
		return wire.LevelWarning
	}
	return wire.LevelGood
}

// repairStatus says how much is still to be copied; nil: nothing.
func (l *loop) repairStatus(s *wire.Status) *wire.RepairStatus {
	if s.Chunks.UnderGoal == 0 {
		return nil
	}
	var copies uint64
	for goal, row := range s.Chunks.Matrix {
		for valid := 1; valid < len(row); valid++ {
			copies += row[valid] * uint64(class.Of(uint8(goal)).Shortfall(valid))
		}
	}
	root, _ := l.st.Counters(inode.Root)
	mean := float64(root.Size) / float64(max(root.Chunks, 1))
	r := &wire.RepairStatus{Chunks: s.Chunks.UnderGoal, Bytes: uint64(float64(copies) * mean), Rate: uint64(l.chunks.Replicator.Rate() * mean), Left: -1}
	if rate := l.chunks.Replicator.Rate(); rate > 0 {
		r.Left = float64(copies) / rate
	}
	if s.Chunks.Replicating == 0 {
		r.Waits = l.whyNoCopies(s)
	}
	return r
}

// inMaintenance is one answer of whyNoCopies.
const inMaintenance = "a chunkserver is in maintenance"

// whyNoCopies says what keeps chunks from being copied; "": nobody knows, it may begin at any moment.
func (l *loop) whyNoCopies(s *wire.Status) string {
	short := false // there is a chunk that another server could take
	for goal, row := range s.Chunks.Matrix {
		for valid := 1; valid < min(len(row), serversUp(s)); valid++ {
			short = short || row[valid] > 0 && class.Of(uint8(goal)).Need(valid).Repairable()
		}
	}
	for i := range s.Servers {
		if s.Servers[i].Maintenance && s.Servers[i].State == "down" {
			return inMaintenance
		}
	}
	left := time.Duration(0)
	for c := range l.chunks.Servers.All() {
		if !c.Connected {
			left = max(left, l.cfg.RepairDelay-l.now.Sub(c.Seen))
		}
	}
	room := uint64(0)
	for i := range s.Servers {
		if s.Servers[i].State == "up" {
			room = max(room, s.Servers[i].Free)
		}
	}
	switch {
	case !short:
		return "there are no more chunkservers that could take copies"
	case left > 0:
		return "a chunkserver that has just gone may come back at once"
	case room == 0:
		return "all disks are full"
	case s.Chunks.Leased >= s.Chunks.UnderGoal:
		return "the chunks are open for writing"
	}
	return ""
}

// classStatus lists the goals that are in use.
func (l *loop) classStatus(s *wire.Status) (list []wire.ClassStatus) {
	root, _ := l.st.Counters(inode.Root)
	up := serversUp(s)
	for goal := 1; goal < len(root.GoalFiles) && goal < len(s.Chunks.Matrix); goal++ {
		of := class.Of(uint8(goal))
		c := wire.ClassStatus{
			Name: strconv.Itoa(goal), Goal: of.Goal(), Files: root.GoalFiles[goal], Dirs: root.GoalDirs[goal],
			Can: up >= of.Copies(),
		}
		for valid, n := range s.Chunks.Matrix[goal] {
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
