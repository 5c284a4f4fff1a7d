package grants

import (
	"math"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// All sessions share a budget of records. Only a mount knows which of its capabilities are in use, so the master asks
// mounts to choose what they give back (wire.Shed). The fuller the table is, the more they have to part with:
//
//	from    who is asked                   for what                             what is granted
//	3/4     sessions that keep asking      what they have only seen in listings
//	7/8     the same                       and what programs have used once     no more R or D beyond an even share
//	8/8     all above an even share        whatever was used longest ago        only what an Acquire needs, and W
//
// So a scan displaces its own entries, and those of no other mount.

const (
	leastDemand = 64  // new records, from which a session counts as one that keeps asking
	forceEvery  = 1e9 // ns between two requests for capabilities that are in use
)

// budgeting is a session's part of the budget.
type budgeting struct {
	demand int   // records that it has asked for since it was last asked to shed
	forced int64 // when it last had to part with what is in use
}

// SetBudget sets how many records the table should have at most.
func (m *Manager) SetBudget(records int) { m.budget = records }

func (m *Manager) filled(eighths int) bool {
	return m.budget > 0 && m.table.Len() >= m.budget/8*eighths
}

func (m *Manager) evenShare() int { return m.budget / max(1, len(m.sessions)) }

// overBudget reports whether a session must do without R or D on an inode. It can, unless an Acquire waits for them.
func (m *Manager) overBudget(s *session, ino inode.Ino) bool {
	if !m.filled(6) || m.table.Held(ino, s.id) != 0 {
		return false
	}
	s.demand++
	return m.filled(7) && (m.filled(8) || m.table.LenOf(s.id) >= m.evenShare()) && !m.Queued(ino)
}

// Shedding returns what a session is to be asked for now, or nil.
func (m *Manager) Shedding(id uint64) *wire.Shed {
	if !m.filled(6) {
		return nil
	}
	s, held, now := m.sessions[id], m.table.LenOf(id), m.host.Nanos()
	switch over := held - m.evenShare(); {
	case m.filled(8) && over > 0 && now-s.forced >= forceEvery:
		s.forced = now
		return &wire.Shed{Count: uint32(min(over, held/8+1)), Uses: math.MaxUint8}
	case s.demand < max(leastDemand, held/16) || held < m.evenShare()/4:
		return nil
	}
	s.demand = 0
	shed := &wire.Shed{Count: uint32(held / 2)}
	if m.filled(7) {
		shed.Uses = 1
	}
	return shed
}

// Overrun reports whether mounts do not shed enough, so that the master has to choose itself.
func (m *Manager) Overrun() bool { return m.budget > 0 && m.table.Len() > m.budget+m.budget/16 }
