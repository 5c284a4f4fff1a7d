package grants

import "github.com/varvefs/varve/inode"

// These are all reasons not to grant a capability, apart from those that other sessions hold.

// frozen reports whether a session is granted nothing new on ino for the moment. One that is gone would not hear of it,
// and on its return the record would confirm a cache from before others' changes.
func (m *Manager) frozen(s *session, ino inode.Ino) bool {
	return m.table.Revoking(ino, s.id) || m.host.InGrace() || s.Gone()
}

// mayClaimLost reports whether a session is granted nothing on existing inodes, since it may not know what its last
// claims have lost. A request of its former connection would leave a record that confirms the same claim next time.
func (m *Manager) mayClaimLost(id uint64) bool {
	s := m.sessions[id]
	return s == nil || s.Unheard()
}

// allowed returns the part of want that the inode's state and the session's rights allow.
func (m *Manager) allowed(s *session, ino inode.Ino, want inode.Rights) inode.Rights {
	if want&inode.W != 0 && (!m.host.State().Exclusive(ino) || !s.MayWrite(ino) || s.TooOld(ino)) {
		want &^= inode.W
	}
	if want&inode.W == 0 && m.overBudget(s, ino) {
		return 0
	}
	if m.dirs.Of(ino).Crowded(s.id, m.host.Nanos()) && !m.Queued(ino) { // an Acquire gets what it has waited for
		want &^= inode.R | inode.W
	}
	if recovery := m.host.Recovery(); recovery.Unread(ino) {
		if want &^= inode.W; recovery.Sizeless(ino) {
			want &^= inode.R
		}
	}
	return m.host.TrashAllows(s.id, ino, want) & s.SnapRights(ino)
}

// paused reports whether a barrier withholds W on ino from a session.
func (m *Manager) paused(s *session, ino inode.Ino) bool {
	return m.host.BehindBarrier(ino) || s.Barred(ino)
}

// Contended reports whether several sessions are changing the names in a directory, and it is not the time slice of
// this one. It then gets neither D nor W there.
func (m *Manager) Contended(id uint64, dir inode.Ino) bool {
	return m.dirs.Of(dir).Contended(id, m.host.Nanos())
}

// ContendedForLookup is Contended for a session's lookup. Many of those in a row end the contention. Where mounts take
// turns, the one whose turn it is gets D if it has R: the next change of another mount revokes both with one message.
func (m *Manager) ContendedForLookup(id uint64, dir inode.Ino) bool {
	now := m.host.Nanos()
	record := m.dirs.Looked(dir, id, now)
	if record.HasTurn(id, now) && m.table.Held(dir, id)&inode.R != 0 {
		a, _ := m.host.State().Attr(dir)
		return !record.Outweighs(a.Size)
	}
	return record.Contended(id, now)
}

// claimable returns the part of claimed that a session may keep on a new connection. It has been granted that before,
// so only what may have changed since counts.
func claimable(s *session, ino inode.Ino, claimed inode.Rights) inode.Rights {
	if !s.Reaches(ino) {
		return 0
	}
	return claimed.Keep(s.Claimable(ino, claimed&^inode.S) & s.SnapRights(ino))
}
