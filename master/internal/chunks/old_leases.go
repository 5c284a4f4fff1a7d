package chunks

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
)

// oldLeases is what Recovery and Adopter share about the leases that were open in a restored backup. The Adopter leaves
// a chunk alone while a mount may write it. So before such a lease ends, a search has to adopt the chunk's successor,
// or to show that it has none. One search shows that for all leases.
type oldLeases struct {
	replaced  map[chunk.ID]bool   // leased chunks of which a search has seen a successor; nil: none has looked
	ending    map[chunk.ID]bool   // their recovery has begun, and may be over
	occasions uint64              // counts the recoveries that need another search
	ruledOut  func(chunk.ID) bool // Adopter.ruledOut
}

// recovering notes that the writer of a chunk is gone.
func (o *oldLeases) recovering(id chunk.ID) {
	if o.ending == nil {
		o.ending = map[chunk.ID]bool{}
	}
	if o.ending[id] = true; o.replaced == nil || o.replaced[id] {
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

// leaseAwaitsSearch reports whether an old lease is being recovered whose chunk has no copy.
func (a *Adopter) leaseAwaitsSearch() bool {
	for id := range a.recovery.old.ending {
		if !a.recovery.Has(id) {
			delete(a.recovery.old.ending, id)
		} else if a.replicas.absent(id) {
			return true
		}
	}
	return false
}

// ruledOut reports whether a chunk with an old lease surely has no successor.
func (a *Adopter) ruledOut(id chunk.ID) bool {
	now, old := a.occasion(), &a.recovery.old
	if !now.present || now.disks > 0 || !a.censusDone() || old.replaced[id] {
		return false
	}
	now.leases = a.complete.leases // the successors of other chunks do not matter
	return a.replicas.plan.Stats().Riddles == 0 || old.replaced != nil && a.complete == now
}
