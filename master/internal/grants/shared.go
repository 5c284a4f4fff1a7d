package grants

import (
	"slices"

	"github.com/varvefs/varve/inode"
)

// Sessions that keep taking W on a file from each other get inode.SharedW instead, if they only write at given offsets.
// Each chunk then has one owner among them, who alone may lease it. The lock outlasts leases, which end and begin again
// when chunkservers fail, so that the owner can send its writes again, and its kernel can keep the pages.
//
// Locks are not in the changelog. A new leader lets the writers go on with the chunks that they have, and revokes the
// capability from all when one needs another chunk.

// chunkLocks are those of one file, by index; nil: an earlier leader has granted them.
type chunkLocks map[uint32]*chunkLock

type chunkLock struct {
	owner    sharer // it is free if that has ended
	revoking bool
	waiters  []chunkWaiter // in the order of their arrival
}

// sharer is one tenure of inode.SharedW.
type sharer struct {
	session uint64
	since   Moment
}

type chunkWaiter struct {
	sharer
	done func(granted bool)
}

func (m *Manager) sharerOf(id uint64, ino inode.Ino) sharer {
	return sharer{id, m.tenures[writer{id, ino}].since}
}

func (m *Manager) lasts(s sharer, ino inode.Ino) bool {
	return s.since != 0 && s == m.sharerOf(s.session, ino)
}

// Shares reports whether a session holds inode.SharedW.
func (m *Manager) Shares(id uint64, ino inode.Ino) bool {
	_, shared := m.shared[ino]
	return shared && m.table.Held(ino, id)&inode.S != 0
}

// Joinable reports whether a session could be granted inode.SharedW beside those that hold it.
func (m *Manager) Joinable(ino inode.Ino) bool { return m.shared[ino] != nil }

// Rivalry is how much other sessions want to write a file.
type Rivalry uint8

const (
	Alone     Rivalry = iota // none holds W
	Follows                  // one does, but may have finished
	Contested                // W is shared, is passing from one to the next, or is waited for
)

// Rivalry is for a session that asks for W.
func (m *Manager) Rivalry(id uint64, ino inode.Ino) Rivalry {
	writers := m.table.Holders(nil, ino, id, inode.W)
	waits := func(t *Turn) bool { return t.session != id && !t.shared }
	switch q := m.queues[ino]; {
	case len(writers) == 0:
		return Alone
	case writers[0].Held&inode.S != 0, m.tenures[writer{writers[0].Session, ino}].taken:
		return Contested
	case q != nil && slices.ContainsFunc(q.turns, waits):
		return Contested
	}
	return Follows
}

// GrantTaken is Grant of R and W to a session that Follows. If another one takes them in turn, they are Contested.
func (m *Manager) GrantTaken(id uint64, ino inode.Ino) {
	if w := (writer{id, ino}); m.Grant(id, ino, inode.R|inode.W)&inode.W != 0 {
		m.tenures[w] = tenure{since: m.tenures[w].since, taken: true}
	}
}

// GrantShared grants inode.SharedW to a session that holds nothing on a file, if that stands in no other's way. The
// caller has made sure that no change has marked the file, but for the commits of such writers.
func (m *Manager) GrantShared(id uint64, ino inode.Ino) {
	s := m.sessions[id]
	locks, shared := m.shared[ino]
	if s == nil || shared && locks == nil || m.table.Held(ino, id) != 0 || m.frozen(s, ino) || m.paused(s, ino) {
		return
	}
	if m.allowed(s, ino, inode.R|inode.W)&inode.W == 0 || m.table.Grant(ino, id, inode.SharedW) == 0 {
		return
	}
	if m.tenures[writer{id, ino}] = (tenure{since: m.Now()}); !shared {
		m.shared[ino] = chunkLocks{}
	}
	m.noteWriter(id, ino)
}

// LockChunk makes a session the owner of a chunk when those before it have had their turns. It grants nothing if the
// session's inode.SharedW has ended by then, or is being revoked.
func (m *Manager) LockChunk(id uint64, ino inode.Ino, index uint32, done func(granted bool)) {
	locks := m.shared[ino]
	if shares := m.Shares(id, ino); !shares || locks == nil {
		if shares {
			m.RevokeOthers(nil, 0, ino, inode.W)
		}
		done(false)
		return
	}
	k := locks[index]
	if k == nil {
		k = &chunkLock{}
		locks[index] = k
	}
	k.waiters = append(k.waiters, chunkWaiter{m.sharerOf(id, ino), done})
	m.serveChunk(k, ino, index)
}

// serveChunk answers the waiters of a lock, up to the first for which it has to revoke.
func (m *Manager) serveChunk(k *chunkLock, ino inode.Ino, index uint32) {
	for len(k.waiters) > 0 && !k.revoking {
		next, owner := k.waiters[0], k.owner.session
		wants := m.lasts(next.sharer, ino) && m.table.Holds(ino, next.session)&inode.S != 0
		switch {
		case !wants || next.sharer == k.owner || !m.lasts(k.owner, ino):
			if k.waiters = k.waiters[1:]; wants {
				k.owner = next.sharer
			}
			next.done(wants)
		case m.sessions[owner].Gone():
			m.Seize(owner, ino, 0)
		default:
			k.revoking = true
			m.table.RevokeChunk(ino, index, owner, m.host.Nanos(), func(answered bool) {
				if k.revoking = false; answered {
					k.owner = sharer{}
				}
				m.host.Later(func() { m.serveChunk(k, ino, index) })
			})
		}
	}
}

// MayLease reports whether a session that holds W may lease some chunks of a file.
func (m *Manager) MayLease(id uint64, ino inode.Ino, first, count uint32) bool {
	locks := m.shared[ino]
	for i := uint32(0); i < count && locks != nil; i++ {
		if k := locks[first+i]; k == nil || k.owner != m.sharerOf(id, ino) {
			return false
		}
	}
	return true
}
