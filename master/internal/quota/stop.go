package quota

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// A mount keeps to its grants by itself. For one that is not trusted to, there is a hard stop: it gets no new inodes or
// chunks where the tree counts more than a hard limit. A mount that does keep to them never gets there.

// loweredFor is how long the hard stop goes by the limits from before a change: mounts have accepted writes by them.
const loweredFor = time.Minute

// formerLimits are those that a quota had before it was changed.
type formerLimits struct {
	quota state.Quota
	until time.Time
}

// remember notes the limits of a quota that is being changed, unless those of an earlier change still count.
func (m *Manager) remember(q *state.Quota) {
	now := m.host.Now()
	for of, f := range m.former {
		if now.After(f.until) {
			delete(m.former, of)
		}
	}
	if _, known := m.former[q.Of]; !known {
		m.former[q.Of] = formerLimits{*q, now.Add(loweredFor)}
	}
}

// StopMake is the hard stop for a new inode.
func (m *Manager) StopMake(req *wire.Make) error {
	return m.stop(m.quotasFor(req.Parent, req.Uid, req.Gid), inode.UsedInodes)
}

// StopFirstChunk is the hard stop for the chunk that comes with a new file.
func (m *Manager) StopFirstChunk(req *wire.Make) error {
	return m.stop(m.quotasFor(req.Parent, req.Uid, req.Gid), inode.UsedLength, inode.UsedSize, inode.UsedReal)
}

// StopChunk is the hard stop for a new chunk of a file.
func (m *Manager) StopChunk(ino inode.Ino) error {
	a := m.attr(ino)
	return m.stop(m.quotasOfInode(&a), inode.UsedLength, inode.UsedSize, inode.UsedReal)
}

func (m *Manager) stop(quotas []state.Quota, measures ...int) error {
	for i, q := range quotas {
		used, former := m.lessReceipts(&q, m.orphans.used(q.Of)), m.former[q.Of]
		for _, what := range measures {
			above := func(q *state.Quota) bool {
				return q.Limits&state.HardLimit(what) != 0 && used[what] > q.Hard[what]
			}
			if above(&q) && (m.host.Now().After(former.until) || above(&former.quota)) {
				var use inode.Usage
				use[what] = 1
				return m.exceeded(quotas[i:i+1], &use)
			}
		}
	}
	return nil
}
