package grants

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/contention"
)

// AwaitSlice precedes a session's lookup in a directory, or its question for the attributes. It returns for how many
// nanoseconds the request waits before it asks again; 0: it may go on.
func (m *Manager) AwaitSlice(id uint64, dir inode.Ino) int64 {
	record, now := m.dirs.Of(dir), m.host.Nanos()
	if record.Mode(now) == contention.Exclusive || m.Disabled.Has(optim.DirSlices) {
		return 0
	}
	owner := record.Owner()
	delays := contention.Delays{HandOver: m.handsOver(dir, owner), Changelog: m.host.MarkedByOthers(dir, 0)}
	left := m.dirs.Await(dir, id, delays, now)
	if next := m.dirs.Of(dir).Owner(); next != owner && next != 0 {
		m.RevokeOthers(nil, next, dir, caps.All)
	}
	return left
}

// HasSlice reports whether a session has the time slice of a directory.
func (m *Manager) HasSlice(id uint64, dir inode.Ino) bool {
	record := m.dirs.Of(dir)
	return record.Mode(m.host.Nanos()) == contention.Rotating && record.Owner() == id
}

// handsOver reports whether another session is giving W on a directory back.
func (m *Manager) handsOver(dir inode.Ino, to uint64) bool {
	var few [1]caps.Holder
	writers := m.table.Holders(few[:0], dir, to, inode.W)
	return len(writers) > 0 && m.table.Revoking(dir, writers[0].Session)
}
