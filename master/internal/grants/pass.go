package grants

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
)

// Pass is the hand-over of a chunk by the Commit of its owner, ahead of the answer to the revocation. The chunk's queue
// stands still until Grant or Abort.
type Pass struct {
	Chunk chunk.ID

	m *Manager
	k *chunkLock
}

// PassChunk offers a chunk to its first waiter, if the session owns it and has been asked for it.
func (m *Manager) PassChunk(id uint64, ino inode.Ino, index uint32, c chunk.ID) {
	s := m.sessions[id]
	if s == nil {
		return
	}
	if k := s.chunks[ino][index]; k != nil && k.recall != nil && !k.passing && m.firstWants(k) {
		k.passing = true
		k.waiters[0].Offer(Pass{c, m, k})
	}
}

// Wanted reports whether the waiter may still get the chunk. Its mount then hears of no revocation before the grant.
func (p Pass) Wanted() bool { return p.m.firstWants(p.k) }

// Grant makes a waiter that is Wanted the owner, and answers it.
func (p Pass) Grant() {
	k := p.k
	k.free()
	k.recall, k.passing = nil, false
	p.m.serveChunk(k)
}

// Abort leaves the hand-over to the owner's answer.
func (p Pass) Abort() {
	p.k.passing = false
	p.m.host.Later(func() { p.m.serveChunk(p.k) })
}
