package grants

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/wait"
)

// The kernel shows the pages of an open file without asking, so no version can vouch for them. A change that leaves the
// bytes alone therefore leaves such a mount D on the file in place of R: it may cache the contents, but no attributes.
// Every other revocation of R takes that D, too. It also ends when R is granted again, and when the file is closed.

func (m *Manager) isFile(ino inode.Ino) bool {
	a, _, _ := m.host.State().Permissions(ino)
	return a.Kind == inode.File
}

func (m *Manager) isDir(ino inode.Ino) bool {
	a, _, _ := m.host.State().Permissions(ino)
	return a.Kind == inode.Dir
}

// RevokeAttrs is RevokeOthers of R and W for a change that leaves the bytes alone. knows reports whether the release of
// a mount knows D on files.
func (m *Manager) RevokeAttrs(w *wait.Group, but uint64, ino inode.Ino, knows func(id uint64) bool) {
	var few [4]caps.Holder
	for _, h := range m.Holders(few[:0], ino, but, inode.R|inode.W) {
		keep := h.Held & inode.D
		if m.isFile(ino) && knows(h.Session) {
			keep = inode.D
		}
		m.Revoke(w, h.Session, ino, keep)
	}
}

// KeepPages precedes Answered, and takes the same arguments.
func (m *Manager) KeepPages(id uint64, list []*caps.Revocation, open []inode.Ino) {
	offered := map[inode.Ino]bool{}
	for _, r := range list {
		if len(open) > 0 && r.Keep == inode.D {
			offered[r.Ino] = true
		}
	}
	for _, ino := range open {
		if offered[ino] && m.table.Held(ino, id) != 0 && m.isFile(ino) {
			m.table.Add(ino, id, inode.D)
		}
	}
}

// withPages widens the capabilities that are to be revoked on an inode.
func (m *Manager) withPages(ino inode.Ino, drop inode.Rights) inode.Rights {
	if drop&inode.R != 0 && m.table.Others(ino, 0)&inode.D != 0 && m.isFile(ino) {
		return drop | inode.D
	}
	return drop
}

// keepsPages reports whether a session holds D on a file.
func (m *Manager) keepsPages(id uint64, ino inode.Ino) bool {
	return m.table.Held(ino, id)&inode.D != 0 && m.isFile(ino)
}

// endPages takes that D.
func (m *Manager) endPages(id uint64, ino inode.Ino) {
	if m.keepsPages(id, ino) {
		m.table.Keep(ino, id, ^inode.D)
	}
}
