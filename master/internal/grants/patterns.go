package grants

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
)

// Two patterns of use make the master grant less, or revoke more, than it has to, because that saves a revocation. A
// wrong guess costs a mount its cache once, and never coherence.

// maxWatched bounds the inodes in each table of patterns. A full one begins anew.
const maxWatched = 1 << 16

// crowdedFor is how long a directory counts as crowded after changes of two sessions have overlapped there.
const crowdedFor = 100e6 // nanoseconds

// patterns is what the Manager remembers of how inodes were used.
type patterns struct {
	crowds     map[inode.Ino]int64 // until when
	migrations map[inode.Ino]migration
	turns      map[inode.Ino]*dirTurns
}

// A file is migratory if the last mount that took it from a writer to read it went on to write it, as with a counter
// or a database under a lock.
type migration struct {
	reader    uint64 // the session that has revoked the last W in order to read; 0: W was granted since
	migratory bool
}

func remember[V int64 | migration](table map[inode.Ino]V, ino inode.Ino, v V) {
	if len(table) >= maxWatched {
		clear(table)
	}
	table[ino] = v
}

// noteCrowd precedes a session's change of a name. The holder of W only sends what another's change waits for.
func (m *Manager) noteCrowd(by uint64, dir inode.Ino) {
	if by != 0 && !m.writes(by, dir) && m.host.MarkedByOthers(dir, by) {
		remember(m.crowds, dir, m.host.Nanos()+crowdedFor)
	}
}

// crowded reports whether R on a directory would be revoked before it is of use. Mounts that merely take turns there
// do not crowd it: each uses R for several calls.
func (m *Manager) crowded(dir inode.Ino) bool {
	until, known := m.crowds[dir]
	if known && until <= m.host.Nanos() {
		delete(m.crowds, dir)
		return false
	}
	return known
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
		remember(m.migrations, ino, migration{by, was.migratory})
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
