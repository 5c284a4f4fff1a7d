package replica

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// Epochs is the highest epoch that a chunkserver has seen.
type Epochs interface {
	Epoch() uint64
	// StoreEpoch makes a higher epoch durable, and then current.
	StoreEpoch(epoch uint64) error
}

// Admit refuses an epoch below the highest one seen, and stores a higher one. The epoch must come from an
// authenticated master.
func Admit(e Epochs, epoch uint64) error {
	if epoch > e.Epoch() {
		if err := e.StoreEpoch(epoch); err != nil {
			return err
		}
	}
	return checkEpoch(e, epoch)
}

// AdmitRegistration is Admit for the answer to a registration. A deposed master is no reason to hang up: its orders
// are refused.
func AdmitRegistration(e Epochs, epoch uint64) error {
	if err := Admit(e, epoch); status.CodeOf(err) != status.OldEpoch {
		return err
	}
	return nil
}

func checkEpoch(e Epochs, epoch uint64) error {
	if high := e.Epoch(); epoch < high {
		return status.Errorf(status.OldEpoch, "epoch %d, when %d has begun", epoch, high)
	}
	return nil
}

// Fence keeps writes and orders away from replicas that must not change. The zero Fence admits everything. The caller
// serializes its use.
type Fence struct {
	busy   map[chunk.ID]struct{}      // replicas that an order is changing
	closed map[chunk.ID]chunk.Version // writes at this version and below are refused
	moving map[chunk.ID]bool          // the replica is being moved to another disk; true: it was used meanwhile
	pinned map[chunk.ID]int           // the number of orders that read the replica, which must stay on its disk
}

// Begin reserves a replica for an order until End, if no other order has it and check, which may be nil, agrees.
func (f *Fence) Begin(id chunk.ID, check func() error) error {
	if _, busy := f.busy[id]; busy {
		return status.Errorf(status.Busy, "chunk %v: another order is under way", id)
	}
	if check != nil {
		if err := check(); err != nil {
			return err
		}
	}
	if f.busy == nil {
		f.busy = make(map[chunk.ID]struct{})
	}
	f.busy[id] = struct{}{}
	f.disturb(id)
	return nil
}

// End ends the reservation of Begin.
func (f *Fence) End(id chunk.ID) { delete(f.busy, id) }

// Close refuses writes at version v and below.
func (f *Fence) Close(id chunk.ID, v chunk.Version) {
	if f.closed == nil {
		f.closed = make(map[chunk.ID]chunk.Version)
	}
	f.closed[id] = max(f.closed[id], v)
}

// Reopen undoes Close, when the replica has a new version, was replaced or is gone.
func (f *Fence) Reopen(id chunk.ID) { delete(f.closed, id) }

// Writable checks whether a write at version v may go on.
func (f *Fence) Writable(id chunk.ID, v chunk.Version) error {
	if _, busy := f.busy[id]; busy {
		return status.Errorf(status.StaleVersion, "chunk %v: an order of the master is changing it", id)
	}
	if c, ok := f.closed[id]; ok {
		if v <= c {
			return status.Errorf(status.NoLease, "chunk %v: the lease on version %v has ended", id, v)
		}
		delete(f.closed, id)
	}
	f.disturb(id)
	return nil
}

// pin keeps a replica on its disk until unpin.
func (f *Fence) pin(id chunk.ID) {
	if f.pinned == nil {
		f.pinned = make(map[chunk.ID]int)
	}
	f.pinned[id]++
	f.disturb(id)
}

func (f *Fence) unpin(id chunk.ID) {
	if f.pinned[id]--; f.pinned[id] == 0 {
		delete(f.pinned, id)
	}
}

// beginMove starts to watch a replica for writes and orders, until endMove. It fails if an order or another move is
// using the replica.
func (f *Fence) beginMove(id chunk.ID) error {
	_, busy := f.busy[id]
	if _, moving := f.moving[id]; busy || moving || f.pinned[id] > 0 {
		return status.Errorf(status.Busy, "chunk %v: an order or another move is under way", id)
	}
	if f.moving == nil {
		f.moving = make(map[chunk.ID]bool)
	}
	f.moving[id] = false
	return nil
}

func (f *Fence) endMove(id chunk.ID) { delete(f.moving, id) }

// disturb cancels the move of a replica, if there is one.
func (f *Fence) disturb(id chunk.ID) {
	if _, moving := f.moving[id]; moving {
		f.moving[id] = true
	}
}

// undisturbed checks that no write and no order has come for a replica since beginMove.
func (f *Fence) undisturbed(id chunk.ID) error {
	if f.moving[id] {
		return status.Errorf(status.Busy, "chunk %v was used while it was moved", id)
	}
	return nil
}
