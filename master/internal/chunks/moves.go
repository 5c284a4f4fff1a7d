package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// obstacles has the words for what rebalancing waits for.
var obstacles = map[placement.Obstacle]string{
	placement.BalancePaused:   "rebalancing is paused ('varve limits --balance on' resumes it)",
	placement.ServerAway:      "a chunkserver is away",
	placement.ServerReporting: "a chunkserver is still listing its chunks",
	placement.UrgentWork:      "repair and drains go first",
	placement.Settling:        "the chunkservers have yet to report their space",
}

// Moves says how far the copying for each reason is, in the order of wire.MoveReasons. Package report finds out what
// repair waits for. It is cheap enough for every second.
func (m *Manager) Moves() (all [placement.Reasons]wire.MoveStatus) {
	plan := m.Replicas.plan
	mean := m.meanCopy()
	stripes, meanPart := plan.Stripes().Stats(), m.ClassCensus.meanPart
	for reason := range placement.Reasons {
		s, speed := &all[reason], m.Replicator.Speed(reason)
		s.Reason, s.Rate, s.ChunkRate = wire.MoveReasons[reason], uint64(speed.Bytes), speed.Copies
		s.Copying = uint64(plan.Background().Work(reason).Copying)
		switch reason {
		case placement.ForRepair:
			var copies uint64
			s.Chunks, copies = shortfall(plan.Matrix())
			s.Chunks += stripes.Degraded
			s.Bytes = uint64(float64(copies)*mean + float64(stripes.Lacking)*meanPart)
			s.Left = speed.Left(copies+stripes.Lacking, 0)
		case placement.ForDrain:
			s.Chunks, s.Bytes = m.Drains.Left()
			s.Left = speed.Left(s.Chunks, s.Bytes)
		case placement.ForMisplaced:
			misplaced := plan.Layout().Misplaced()
			s.Chunks = misplaced.Chunks - misplaced.Draining
			s.Bytes = uint64(float64(s.Chunks)*mean + float64(stripes.Misplaced)*meanPart)
			s.Chunks += stripes.Misplaced
			s.Left = speed.Left(s.Chunks, 0)
			if s.Copying == 0 && s.Left < 0 && slices.ContainsFunc(all[:reason], underWay) {
				s.Waits = "more urgent copies go first"
			}
		case placement.ForBalance:
			left := plan.Background().Imbalance()
			s.Chunks, s.Bytes, s.Waits = left.Chunks, left.Bytes, obstacles[left.Waits]
			s.Left = speed.Left(0, left.Bytes)
		}
	}
	return all
}

// meanCopy estimates the bytes of a copy.
func (m *Manager) meanCopy() float64 {
	st := m.term.host.State()
	root, _ := st.Counters(inode.Root)
	return min(float64(root.Size)/float64(max(root.Chunks, 1)), meanStored(m.Replicas.plan, st))
}

// repairNeed estimates the bytes that repair adds to so many chunkservers, each of which takes one copy of a chunk.
func (m *Manager) repairNeed(servers int) uint64 {
	plan, copies := m.Replicas.plan, uint64(0)
	for goal, row := range plan.Matrix() {
		for valid, n := range row {
			if of := class.Of(uint8(goal)); of.Need(valid).Repairable() && valid < servers {
				copies += n * uint64(min(of.Shortfall(valid), servers-valid))
			}
		}
	}
	return uint64(float64(copies)*m.meanCopy() + float64(plan.Stripes().Stats().Lacking)*m.ClassCensus.meanPart)
}

// meanStored is the mean of the bytes that chunkservers store for a copy, which is less than its size if it shares some.
// It says nothing where there are parts among them, or before chunkservers have reported their space.
func meanStored(plan *placement.Placement, st *state.State) float64 {
	var used, copies uint64
	for _, s := range plan.Servers() {
		if s.Ready {
			used, copies = used+s.Used, copies+s.Copies
		}
	}
	if coded, _ := state.StripesOf(st).Count(); used == 0 || coded > 0 {
		return chunk.Size
	}
	return float64(used) / float64(max(copies, 1))
}

func underWay(m wire.MoveStatus) bool { return m.Copying > 0 }

// shortfall counts the chunks that repair can give further copies, and those copies.
func shortfall(matrix placement.Matrix) (chunks, copies uint64) {
	for goal := range matrix {
		for valid, n := range matrix[goal] {
			if of := class.Of(uint8(goal)); of.Need(valid).Repairable() {
				chunks, copies = chunks+n, copies+n*uint64(of.Shortfall(valid))
			}
		}
	}
	return chunks, copies
}
