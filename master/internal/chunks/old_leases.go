package chunks

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
)

// oldLeases is what Recovery and Adopter share about the leases that were open in a restored backup. The Adopter leaves
// a chunk alone while a mount may write it. So the end of such a lease takes another search, unless an earlier one has
// seen no successor of the chunk.
type oldLeases struct {
	replaced  map[chunk.ID]bool // leased chunks of which a search has seen a successor; nil: none has looked
	occasions uint64            // counts the recoveries that need another search
}

// recovering notes that the writer of a chunk is gone.
func (o *oldLeases) recovering(id chunk.ID) {
	if o.replaced == nil || o.replaced[id] {
		o.occasions++
	}
}

// noteLeased notes the leased chunks that a successor may replace.
func (a *Adopter) noteLeased(k *successor) {
	st := a.host.State()
	note := func(c state.ChunkSlot) bool {
		if c.Lease != 0 {
			a.recovery.old.replaced[c.ID] = true
		}
		return false
	}
	st.FileChunks(k.Ino, k.Index, 1, note)
	for _, r := range k.Replaces {
		c, _ := st.Chunk(r.Chunk)
		note(c.ChunkSlot)
	}
}
