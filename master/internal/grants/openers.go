package grants

import (
	"iter"
	"maps"
	"slices"

	"github.com/varvefs/varve/inode"
)

// openers has the sessions in which an inode is open although they hold no R, so that a removal need not ask every
// session. Each list is ascending. session.open has the same by session.
type openers map[inode.Ino][]uint64

// Openers yields the sessions in which ino is open although they hold no R, ascending.
func (m *Manager) Openers(ino inode.Ino) iter.Seq[uint64] { return slices.Values(m.openers[ino]) }

// Opened yields the inodes of which a session is among the Openers.
func (m *Manager) Opened(id uint64) iter.Seq[inode.Ino] { return maps.Keys(m.sessions[id].open) }

// CountOpened counts them.
func (m *Manager) CountOpened(id uint64) int { return len(m.sessions[id].open) }

// IsOpen reports whether a session is among the Openers of ino.
func (m *Manager) IsOpen(id uint64, ino inode.Ino) bool {
	_, open := slices.BinarySearch(m.openers[ino], id)
	return open
}

// Open enters a session among the Openers of ino, unless it holds or is being asked for a capability there: the answer
// to a revocation says anew whether the inode is open.
func (m *Manager) Open(id uint64, ino inode.Ino) bool {
	if m.table.Held(ino, id) != 0 || m.table.Revoking(ino, id) {
		return false
	}
	m.openers.add(m.sessions[id], ino)
	m.cover(m.sessions[id], ino, inode.R)
	return true
}

// Closed notes that ino is open in a session no more.
func (m *Manager) Closed(id uint64, ino inode.Ino) {
	m.openers.remove(m.sessions[id], ino)
	m.endPages(id, ino)
}

// add notes that ino is open in s.
func (o openers) add(s *session, ino inode.Ino) {
	if i, found := slices.BinarySearch(o[ino], s.id); !found {
		s.open[ino], o[ino] = struct{}{}, slices.Insert(o[ino], i, s.id)
	}
}

// remove undoes add.
func (o openers) remove(s *session, ino inode.Ino) {
	if _, open := s.open[ino]; !open {
		return
	}
	delete(s.open, ino)
	if i, found := slices.BinarySearch(o[ino], s.id); found {
		o[ino] = slices.Delete(o[ino], i, i+1)
	}
	if len(o[ino]) == 0 {
		delete(o, ino)
	}
}

// replace makes these the inodes that are open in s.
func (o openers) replace(s *session, open map[inode.Ino]struct{}) {
	for ino := range s.open {
		if _, stays := open[ino]; !stays {
			o.remove(s, ino)
		}
	}
	for ino := range open {
		o.add(s, ino)
	}
}
