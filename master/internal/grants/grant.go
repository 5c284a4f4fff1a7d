package grants

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/wire"
)

// Grant gives a session as much of want on ino as it may have and as stands in no other's way. It returns what the
// session holds then.
func (m *Manager) Grant(id uint64, ino inode.Ino, want inode.Rights) inode.Rights {
	if m.mayClaimLost(id) {
		return m.Holds(ino, id)
	}
	if want&inode.W != 0 && m.paused(m.sessions[id], ino) {
		want &^= inode.W
	}
	return m.grant(id, ino, want, m.Now())
}

// GrantMade is Grant for an inode that the session has just made. Barriers have their own rule for those, since the
// mount may have written already: the caller applies it. The W of an async create is as old as that on its directory.
func (m *Manager) GrantMade(id uint64, ino inode.Ino, want inode.Rights, req *wire.Make) inode.Rights {
	switch {
	case req.Time == 0:
		return m.grant(id, ino, want, m.Now())
	case m.writes(id, req.Parent):
		return m.grant(id, ino, want, m.tenures[writer{id, req.Parent}].since)
	}
	return m.grant(id, ino, want, 0)
}

func (m *Manager) grant(id uint64, ino inode.Ino, want inode.Rights, since Moment) inode.Rights {
	s := m.sessions[id]
	if s == nil || m.frozen(s, ino) || m.host.MarkedByOthers(ino, id) || m.Shares(id, ino) {
		return m.Holds(ino, id)
	}
	if want&inode.W != 0 {
		m.resolve(ino)
	}
	wrote := want&inode.W != 0 && m.writes(id, ino)
	got := m.table.Grant(ino, id, m.allowed(s, ino, want))
	if m.cover(s, ino, got); got&inode.R != 0 {
		m.openers.remove(s, ino)
		m.endPages(id, ino)
	}
	if got&inode.W != 0 && !wrote {
		m.tenures[writer{id, ino}] = tenure{since: since}
		m.noteWriter(id, ino)
	}
	return m.Holds(ino, id)
}

// Holds is what a reply may tell a session that it holds on ino. A false positive of its filter leaves it a record
// beside the W that is presumed of a missing mount. The record has it asked in revocations, but must not become a grant.
func (m *Manager) Holds(ino inode.Ino, id uint64) inode.Rights {
	held := m.table.Holds(ino, id)
	if held != 0 && held&inode.W == 0 && m.table.Others(ino, id)&inode.W != 0 {
		return 0
	}
	return held
}

// GrantNames grants D on a directory. Marks on the directory do not matter: they are about its attributes, and about
// names that are locked one by one.
func (m *Manager) GrantNames(id uint64, dir inode.Ino) inode.Rights {
	s := m.sessions[id]
	if !m.mayClaimLost(id) && !m.frozen(s, dir) && m.table.Others(dir, id)&inode.W == 0 && m.allowed(s, dir, inode.D) != 0 {
		m.table.Add(dir, id, inode.D)
		m.cover(s, dir, inode.D)
	}
	return m.Holds(dir, id)
}

// aloneAfter is how many changes in a row a mount must have made in a directory before others lose what they hold on
// it, so that the next ones can be async.
const aloneAfter = 4

// GrantAlone grants W on a directory that a session has just changed, or is about to, if that is wanted and no other
// mount is interested. R and D come with it. It returns what the session holds on the directory.
//
// The mount then answers changes of the names itself, and sends them a moment later. No other mount can see the
// directory, or have a name of it in its cache, before W was revoked and all changes have come.
func (m *Manager) GrantAlone(id uint64, dir inode.Ino, want bool) inode.Rights {
	s := m.sessions[id]
	if !want || s == nil || m.writes(id, dir) || s.TooOld(dir) || m.paused(s, dir) || m.Contended(id, dir) || m.Queued(dir) {
		return m.Holds(dir, id)
	}
	if m.resolve(dir); m.table.Others(dir, id) != 0 {
		if m.dirs.Of(dir).InRow(id) >= aloneAfter {
			m.RevokeOthers(nil, id, dir, caps.All)
		}
		return m.Holds(dir, id)
	}
	return m.Grant(id, dir, caps.All)
}
