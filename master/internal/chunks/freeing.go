package chunks

import (
	"time"

	"github.com/varvefs/varve/master/state"
)

// freeingFor is the least time for which freed bytes are waited for. The chunkservers usually delete them within a tick,
// and report that with their next heartbeat.
const freeingFor = 5 * time.Second

// Freeing estimates the space that files have given up, and that the chunkservers have not yet reported as free. It counts
// bytes of files, without replicas or parity.
type Freeing struct {
	all     freedBytes
	byClass [1 << 8]struct {
		own  freedBytes
		last freeingEstimate
	}
	turned time.Time
}

// freedBytes counts through a term.
type freedBytes struct {
	sum   uint64
	marks [2]uint64 // sum at the last two turns; bytes from before the older one are not waited for any more
}

func (b *freedBytes) turn() { b.marks = [2]uint64{b.marks[1], b.sum} }

// freeingEstimate is a result of Pending, with what it was made from.
type freeingEstimate struct{ pending, freed, reported uint64 }

func (f *Freeing) applied(e *state.Effects) {
	for _, freed := range e.FreedData {
		f.all.sum += freed.Bytes
		f.byClass[freed.Class].own.sum += freed.Bytes
	}
}

func (f *Freeing) tick(now time.Time) {
	if now.Sub(f.turned) < freeingFor {
		return
	}
	f.turned = now
	f.all.turn()
	for i := range f.byClass {
		f.byClass[i].own.turn()
	}
}

// Pending returns the bytes to add to the free space that the chunkservers have reported for a storage class. What is
// freed raises them, and a rise of the reported space lowers them, so the sum stays as it is when the reports arrive.
// Under a class with labels only its own files count: others may lie on other disks.
func (f *Freeing) Pending(class uint8, labelled bool, reported uint64) uint64 {
	freed, last := &f.all, &f.byClass[class].last
	if labelled {
		freed = &f.byClass[class].own
	}
	pending := last.pending + freed.sum - min(freed.sum, last.freed)
	arrived := reported - min(reported, last.reported)
	pending = min(pending-min(pending, arrived), freed.sum-freed.marks[0])
	*last = freeingEstimate{pending, freed.sum, reported}
	return pending
}
