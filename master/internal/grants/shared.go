package grants

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Sessions that keep taking W on a file from each other get inode.SharedW instead, if they only write at given offsets.
// Each chunk then has one owner among them, who alone may lease it. The lock outlasts leases, which end and begin again
// when chunkservers fail, so that the owner can send its writes again, and its kernel can keep the pages.
//
// Locks are not in the changelog. A new leader lets the writers go on with the chunks that they have, and revokes the
// capability from all when one needs another chunk.

const (
	// How many ns an owner of a chunk may keep a waiter beyond its minimum hold time, and all of them together.
	ownerPatience int64 = 2e9
	chunkPatience int64 = 8e9

	// maxChunkLocks bounds what one session owns. With more it has to flush, and begin anew.
	maxChunkLocks = 4096
)

// chunkLocks are those of one file.
type chunkLocks struct {
	at      map[uint32]*chunkLock // that have an owner or a waiter
	sharers int64
}

type chunkLock struct {
	ino     inode.Ino
	index   uint32
	of      *chunkLocks       // it counts only while the file has these
	owner   *session          // nil: it is free
	recall  *wire.RecallChunk // that the owner has yet to answer, or nil
	passing bool              // a Pass has not ended
	waiters []chunkWaiter     // in the order of their arrival
}

// busy reports whether the first waiter has to wait for something that is under way.
func (k *chunkLock) busy() bool { return k.recall != nil || k.passing }

// ChunkWaiter is a request for a chunk.
type ChunkWaiter interface {
	Answer(granted bool)
	// Offer may log a lease for the request. It ends p, at once or later.
	Offer(p Pass)
}

type chunkWaiter struct {
	session uint64
	ChunkWaiter
}

// sharer is what a session has of shared files.
type sharer struct {
	chunks map[inode.Ino]map[uint32]*chunkLock // that it owns
	owned  int                                 // their number
	left   map[inode.Ino]wire.Note             // how files were when inode.SharedW was seized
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
	m.resolve(ino)
	locks, shared := m.shared[ino]
	if m.mayClaimLost(id) || shared && locks == nil || m.table.Held(ino, id) != 0 || m.frozen(s, ino) || m.paused(s, ino) {
		return
	}
	if m.allowed(s, ino, inode.R|inode.W)&inode.W == 0 || m.table.Grant(ino, id, inode.SharedW) == 0 {
		return
	}
	if m.tenures[writer{id, ino}] = (tenure{since: m.Now()}); !shared {
		m.shared[ino] = &chunkLocks{at: map[uint32]*chunkLock{}}
	}
	m.cover(s, ino, inode.SharedW)
	m.shared[ino].sharers++
	m.noteWriter(id, ino)
}

// endShare follows the end of a session's W on a file that is shared, and frees its chunks.
func (m *Manager) endShare(s *session, ino inode.Ino) {
	for _, index := range slices.Sorted(maps.Keys(s.chunks[ino])) {
		k := s.chunks[ino][index]
		k.free()
		m.host.Later(func() { m.serveChunk(k) })
	}
	if m.table.Others(ino, 0)&inode.S == 0 {
		delete(m.shared, ino)
	} else if locks := m.shared[ino]; locks != nil {
		locks.sharers--
	}
}

// noteSeized precedes the seizure of inode.SharedW. The mount knows size and mtime only as lower bounds, so it could not
// tell by itself whether the file changes afterwards.
func (m *Manager) noteSeized(s *session, ino inode.Ino) {
	if s.left == nil {
		s.left = map[inode.Ino]wire.Note{}
	}
	a, _ := m.host.State().Attr(ino)
	s.left[ino] = wire.Note{Size: a.Size, Mtime: a.Mtime}
}

// Unchanged reports whether a file is as it was when inode.SharedW was seized from a session.
func (m *Manager) Unchanged(id uint64, a *inode.Attr) bool {
	s := m.sessions[id]
	if s == nil {
		return false
	}
	if left, seized := s.left[a.Ino]; seized && left == (wire.Note{Size: a.Size, Mtime: a.Mtime}) {
		return true
	}
	delete(s.left, a.Ino)
	return false
}

// LockChunk makes a session the owner of a chunk when those before it have had their turns. It grants nothing if the
// session's inode.SharedW has ended by then, or is being revoked.
func (m *Manager) LockChunk(id uint64, ino inode.Ino, index uint32, w ChunkWaiter) {
	switch s, locks := m.sessions[id], m.shared[ino]; {
	case !m.Shares(id, ino):
	case locks == nil:
		m.RevokeOthers(nil, 0, ino, inode.W)
	case s.owned >= maxChunkLocks:
		for _, file := range slices.Sorted(maps.Keys(s.chunks)) {
			m.Revoke(nil, id, file, 0)
		}
	default:
		k := locks.at[index]
		if k == nil {
			k = &chunkLock{ino: ino, index: index, of: locks}
			locks.at[index] = k
		}
		k.waiters = append(k.waiters, chunkWaiter{id, w})
		m.serveChunk(k)
		return
	}
	w.Answer(false)
}

// serveChunk answers the waiters of a lock, up to the first for which it has to revoke.
func (m *Manager) serveChunk(k *chunkLock) {
	for len(k.waiters) > 0 && !k.busy() {
		next, wants := k.waiters[0], m.firstWants(k)
		switch {
		case !wants || k.owner == nil || k.owner.id == next.session:
			if k.waiters = k.waiters[1:]; wants {
				k.give(m.sessions[next.session])
			}
			next.Answer(wants)
		case k.owner.Gone():
			m.Seize(k.owner.id, k.ino, 0)
		default:
			m.revokeChunk(k)
		}
	}
	if k.owner == nil && !k.busy() && k.of.at[k.index] == k {
		delete(k.of.at, k.index)
	}
}

// firstWants reports whether the first waiter of a lock still shares W, and is not about to lose it.
func (m *Manager) firstWants(k *chunkLock) bool {
	return m.shared[k.ino] == k.of && m.table.Holds(k.ino, k.waiters[0].session)&inode.S != 0
}

// revokeChunk asks the owner for a chunk. The more mounts write a file, the smaller is the part that each has of one.
func (m *Manager) revokeChunk(k *chunkLock) {
	patience := min(ownerPatience, chunkPatience/max(1, k.of.sharers-1))
	recall := &wire.RecallChunk{Ino: k.ino, Index: k.index, Patience: patience}
	k.recall = recall
	m.table.RevokeChunk(recall, k.owner.id, m.host.Nanos(), func(answered bool) {
		if k.recall != recall { // a Pass has given the chunk to the next owner
			return
		}
		if k.recall = nil; answered {
			k.free()
		}
		m.host.Later(func() { m.serveChunk(k) })
	})
}

func (k *chunkLock) give(s *session) {
	k.free()
	if s.chunks == nil {
		s.chunks = map[inode.Ino]map[uint32]*chunkLock{}
	}
	if s.chunks[k.ino] == nil {
		s.chunks[k.ino] = map[uint32]*chunkLock{}
	}
	k.owner, s.chunks[k.ino][k.index] = s, k
	s.owned++
}

func (k *chunkLock) free() {
	s := k.owner
	if s == nil {
		return
	}
	if delete(s.chunks[k.ino], k.index); len(s.chunks[k.ino]) == 0 {
		delete(s.chunks, k.ino)
	}
	k.owner = nil
	s.owned--
}

// MayLease reports whether a session that holds W may lease some chunks of a file.
func (m *Manager) MayLease(id uint64, ino inode.Ino, first, count uint32) bool {
	for i := uint32(0); i < count && m.shared[ino] != nil; i++ {
		if m.sessions[id].chunks[ino][first+i] == nil {
			return false
		}
	}
	return true
}
