package grants

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Claims is what a mount says that it holds when it opens its session on a new connection.
type Claims struct {
	Held      []wire.Held
	Cached    inode.Filter // see wire.SessionOpen
	Returning bool         // it is the first connection to this leader, and within the grace time
	Late      bool         // a former leader may have granted its capabilities to others
	Successor bool         // a new process of the mount, which does not know all that its kernel relies on
}

// KeepsCached reports whether Confirm has left a session the capabilities of Claims.Cached.
func (m *Manager) KeepsCached(id uint64) bool { return m.sessions[id].filters != nil }

// Confirm makes a session hold and have open just what it claims and may have, and returns that. Resume follows the
// reply.
func (m *Manager) Confirm(id uint64, c Claims) (kept []wire.Held) {
	s, st := m.sessions[id], m.host.State()
	if c.Late || c.Successor || !c.Returning && s.filters == nil {
		c.Cached = nil
	}
	claimed := make(map[inode.Ino]inode.Rights, len(c.Held))
	opened := make(map[inode.Ino]struct{})
	for _, h := range c.Held {
		a, ok := st.Attr(h.Ino)
		if !ok {
			continue
		}
		if !s.Reaches(h.Ino) {
			// The mount uses its cache until the reply has arrived, so others must wait for a revocation behind that.
			if held := m.table.Held(h.Ino, id) &^ inode.W; held != 0 && !c.Late && !c.Successor {
				claimed[h.Ino], s.outside = held, append(s.outside, h.Ino)
			}
			continue
		}
		h.Rights = m.confirmed(s, &a, claimable(s, h.Ino, h.Rights), &c)
		if m.removedFor(id, &a, h.Rights&inode.W != 0 && !h.Open) {
			continue // its last name went while the mount was away
		}
		if h.Rights != 0 {
			m.table.Add(h.Ino, id, h.Rights)
		}
		if _, known := m.shared[h.Ino]; h.Rights&inode.S != 0 && !known {
			m.shared[h.Ino] = nil
		}
		claimed[h.Ino] = h.Rights
		if h.Open {
			opened[h.Ino] = struct{}{}
			m.cover(s, h.Ino, inode.R)
		}
		m.cover(s, h.Ino, h.Rights)
		kept = append(kept, h)
	}
	m.keepClaimed(s, claimed, &c)
	m.recoverUnheld(id)
	m.openers.replace(s, opened)
	if c.Successor {
		m.dropUnsized(id, kept)
	}
	return kept
}

// removedFor reports whether an inode has lost its last name, and a session can claim nothing on it. delivers: the session
// has W and has closed the file. On an orphan it keeps W without a hold, since the holders can read what it has written.
func (m *Manager) removedFor(id uint64, a *inode.Attr, delivers bool) bool {
	return a.Nlink == 0 && (!delivers || a.Flags&inode.Trashed != 0) && !slices.Contains(m.host.State().Holds(a.Ino), id)
}

// keepClaimed takes from a session all that its claims do not stand for.
func (m *Manager) keepClaimed(s *session, claimed map[inode.Ino]inode.Rights, c *Claims) {
	var ended []wire.Held
	m.table.KeepOnly(s.id, func(ino inode.Ino, held inode.Rights) inode.Rights {
		rights, named := claimed[ino]
		switch {
		case named:
		case c.Cached.Has(ino):
			rights = cacheRights
		case c.Successor && !c.Late:
			rights = claimable(s, ino, inode.R|inode.D)
		}
		if held&^rights&inode.W != 0 {
			ended = append(ended, wire.Held{Ino: ino, Rights: held})
		}
		return rights
	})
	for _, h := range ended {
		m.endTenure(s.id, h.Ino, h.Rights)
	}
	if len(c.Cached) > 0 {
		m.setFilters(s, c.Cached)
	} else {
		m.setFilters(s)
	}
}

// confirmed returns the part of one claim that no other session may have got meanwhile.
func (m *Manager) confirmed(s *session, a *inode.Attr, claimed inode.Rights, c *Claims) inode.Rights {
	if claimed&inode.S != 0 {
		claimed &= inode.SharedW
	}
	switch {
	case claimed&inode.S != 0 && a.Kind != inode.File:
		return 0
	case claimed == 0, c.Late, a.Kind == inode.Dir && claimed&inode.W == 0 && m.host.MayHaveSwitched(a.Ino):
		return 0
	case m.keepsPages(s.id, a.Ino): // the mount claims that as R, which a leader of any release understands
		return inode.D
	case c.Returning:
		m.disinherit(a.Ino)
		claimed = claimed.Beside(m.table.Others(a.Ino, s.id)) // in the grace time the leader has granted nothing
	case m.Shares(s.id, a.Ino) != (claimed&inode.S != 0):
		return 0 // after Inherit, a former leader may have granted its chunks to others before it had logged the loss
	default:
		claimed &= m.heldOrUnlisted(s, a.Ino)
	}
	return claimed
}

// dropUnsized takes from a successor the files that its predecessor was writing, and corrects kept. Their sizes are not
// known before the notes are read.
func (m *Manager) dropUnsized(id uint64, kept []wire.Held) {
	for _, c := range m.host.State().LeasesOf(id) {
		if !m.writes(id, c.Ino) {
			m.table.Keep(c.Ino, id, 0)
		}
	}
	for i := range kept {
		kept[i].Rights &= m.table.Held(kept[i].Ino, id)
	}
}

// Resume deals with the revocations that a session had not answered on its old connection. A successor gets them again,
// and so does a mount that may have kept names that they concern: it uses those until it hears of them, and a change revokes
// its names only once. Otherwise they end, and the requests that waited revoke again if need be.
func (m *Manager) Resume(id uint64, successor bool) {
	s := m.sessions[id]
	if successor || s.filters != nil || m.table.RevokingNames(id) {
		m.table.Repeat(id)
	} else {
		m.table.EndAll(id, nil)
		clear(s.spared)
	}
	for _, ino := range s.outside {
		m.Revoke(nil, id, ino, 0)
	}
	s.outside = nil
}

// Inherit gives a session that has missed the grace time W on the files in which it has leases. So these are recovered,
// and cut to the committed size, only when others need them. intact: it has lost no W under a former leader.
func (m *Manager) Inherit(id uint64, intact bool) {
	s := m.sessions[id]
	for _, c := range m.host.State().LeasesOf(id) {
		if intact && m.table.Others(c.Ino, id) == 0 && s.Reaches(c.Ino) && s.Claimable(c.Ino, inode.W) != 0 {
			m.table.Add(c.Ino, id, inode.R|inode.W)
			continue
		}
		s.LogLostWrite()
		m.host.Recovery().Start(c.ID)
	}
}

// disinherit undoes Inherit for a file that another mount claims: a lease may outlast W.
func (m *Manager) disinherit(ino inode.Ino) {
	for _, h := range m.table.Holders(nil, ino, 0, inode.W) {
		if s := m.sessions[h.Session]; s.Gone() && !s.Seen() {
			m.Seize(s.id, ino, 0)
		}
	}
}
