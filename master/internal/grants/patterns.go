package grants

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
)

// maxMigrations bounds the files that are watched. A full table begins anew.
const maxMigrations = 1 << 16

// A file is migratory if the last mount that took it from a writer to read it went on to write it, as with a counter
// or a database under a lock. A wrong guess costs a mount its cache once, and never coherence.
type migration struct {
	reader    uint64 // the session that has revoked the last W in order to read; 0: W was granted since
	migratory bool
}

// RevokeWriter revokes W on a file for a session that wants R. The writer of a migratory file loses R with it, so that
// the session's write need not wait for a second revocation.
func (m *Manager) RevokeWriter(w *wait.Group, by uint64, ino inode.Ino) {
	if m.table.Others(ino, by)&inode.W == 0 {
		return
	}
	was, drop := m.migrations[ino], inode.W
	if was.migratory {
		drop |= inode.R
	}
	if was.reader == 0 {
		if len(m.migrations) >= maxMigrations {
			clear(m.migrations)
		}
		m.migrations[ino] = migration{by, was.migratory}
	}
	m.RevokeOthers(w, by, ino, drop)
}

// noteWriter follows a grant of W.
func (m *Manager) noteWriter(id uint64, ino inode.Ino) {
	if was, known := m.migrations[ino]; was.reader == id {
		m.migrations[ino] = migration{migratory: true}
	} else if known {
		delete(m.migrations, ino)
	}
}
