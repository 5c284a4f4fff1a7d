package classes

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/stripe"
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
	var seen, copied, deleted, recoded uint64
	for i := range uint32(samples) {
		m.st.FileChunks(a.Ino, i*stride, stride, func(k state.ChunkSlot) bool {
			bytes := min(a.Size-min(a.Size, uint64(k.Index)*chunk.Size), chunk.Size)
			more, fewer, anew := m.moves(&k, bytes, policy)
			if seen, copied, deleted = seen+bytes, copied+more, deleted+fewer; anew {
				recoded += bytes
			}
			return false
		})
	}
	scale := float64(own.Size) / float64(max(seen, 1))
	plan.Size += own.Size
	plan.Copy += uint64(float64(copied) * scale)
	plan.Delete += uint64(float64(deleted) * scale)
	plan.Recode += uint64(float64(recoded) * scale)
}

// moves returns the bytes that are written and deleted if a chunk of so many bytes comes under a policy, and whether it
// is made anew in another form.
func (m *Manager) moves(k *state.ChunkSlot, bytes uint64, policy class.Class) (written, deleted uint64, anew bool) {
	if info, _ := m.st.Chunk(k.ID); k.Shared && class.Compare(info.Policy(), policy) > 0 {
		policy = class.Join(info.Policy(), policy) // its other files ask for more
	}
	has, _ := state.StripesOf(m.st).At(k)
	gets := policy.Code()
	if _, unmet := m.host.Capacity(policy); class.Short(bytes) {
		gets = stripe.Geometry{}
	} else if unmet != nil && gets.Coded() {
		gets = has.Geometry // it keeps its form until the class can be met
	}
	valid, staying := m.host.Copies(k.ID, policy)
	switch {
	case k.Coded && gets == has.Geometry, !k.Coded && valid == 0:
		return 0, 0, false
	case !k.Coded && !gets.Coded():
		return bytes * uint64(policy.Shortfall(staying)), bytes * uint64(max(valid-staying, 0)), false
	}
	written, deleted = policy.Cost(bytes), bytes*uint64(valid)
	if gets.Coded() {
		written = gets.Cost(bytes)
	}
	if k.Coded {
		deleted = has.Cost(bytes)
	}
	return written, deleted, true
}
