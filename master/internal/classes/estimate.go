package classes

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// samples is how many chunks of one file an estimate looks at.
const samples = 16

// Estimate adds to a plan what is copied and deleted if a file gets a class. Of a long file it takes chunks at even
// distances for all.
func (m *Manager) Estimate(plan *wire.ClassPlan, a *inode.Attr, to *state.StorageClass) {
	own, _ := m.st.Own(a.Ino)
	if own.Size == 0 {
		return
	}
	policy := to.Policy(m.table.StateUnder(a.Ino, to))
	stride := uint32((a.Size-1)/(samples*chunk.Size) + 1)
	var seen, copied, deleted uint64
	for i := range uint32(samples) {
		m.st.FileChunks(a.Ino, i*stride, stride, func(k state.ChunkSlot) bool {
			bytes := min(a.Size-min(a.Size, uint64(k.Index)*chunk.Size), chunk.Size)
			more, fewer := m.moves(&k, policy)
			seen, copied, deleted = seen+bytes, copied+bytes*uint64(more), deleted+bytes*uint64(fewer)
			return false
		})
	}
	scale := float64(own.Size) / float64(max(seen, 1))
	plan.Size += own.Size
	plan.Copy += uint64(float64(copied) * scale)
	plan.Delete += uint64(float64(deleted) * scale)
}

// moves counts the copies of a chunk that are made and deleted under a policy.
func (m *Manager) moves(k *state.ChunkSlot, policy class.Class) (made, deleted int) {
	if info, _ := m.st.Chunk(k.ID); k.Shared && class.Compare(info.Policy(), policy) > 0 {
		return 0, 0 // its other files keep it as it is
	}
	valid, staying := m.host.Copies(k.ID, policy)
	if valid == 0 {
		return 0, 0
	}
	return policy.Shortfall(staying), max(valid-staying, 0)
}
