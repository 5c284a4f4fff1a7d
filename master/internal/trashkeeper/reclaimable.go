package trashkeeper

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
)

// countStep is how many entries and chunks one call of CountPinned looks at.
const countStep = 2048

// pinnedCount sums up the bytes of the trash that a purge would not free, because they belong to an open file, a snapshot
// or a clone outside the trash.
type pinnedCount struct {
	bytes uint64 // of the last complete count. Until there is one, it is extrapolated from the first
	ended time.Time
	seen  uint64 // by all counts

	left    []state.TrashAccount // Oldest of the first one is the next entry
	sum     uint64               // of the accounts that are done
	account uint64               // of the first of left, so far
}

// Reclaimable returns the bytes, with all replicas, that the trash would give up for writes. A removal counts at once
// and in full, until CountPinned has looked at it.
func (k *Keeper) Reclaimable() uint64 {
	if k.cfg.NoReclaim {
		return 0
	}
	all := size(k.st)
	k.pinned.bytes = min(k.pinned.bytes, all) // entries may have left since the count
	return all - k.pinned.bytes
}

// ReclaimableOf estimates how much of some bytes in the trash would be given up for writes.
func (k *Keeper) ReclaimableOf(bytes uint64) uint64 {
	return uint64(float64(k.Reclaimable()) / float64(max(size(k.st), 1)) * float64(bytes))
}

// CountPinned takes one step of the count for Reclaimable, which begins anew checkInterval after its end.
func (k *Keeper) CountPinned() {
	c, t := &k.pinned, k.st.Trash()
	if len(c.left) == 0 {
		if k.cfg.NoReclaim || k.host.Now().Sub(c.ended) < checkInterval {
			return
		}
		c.left, c.sum = t.Accounts(), 0
	}
	for work := 0; len(c.left) > 0; work++ {
		switch a := &c.left[0]; {
		case work >= countStep:
			if c.ended.IsZero() { // the count of a large trash takes hours
				c.bytes = uint64(float64(c.sum+c.account) / float64(max(c.seen, 1)) * float64(size(k.st)))
			}
			return
		case a.Oldest == 0 || a.Use[inode.UsedReal] == 0:
			c.left, c.sum, c.account = c.left[1:], c.sum+c.account, 0
		case t.AccountID(a.Oldest) != a.ID: // the entry has left the trash
			*a, _ = t.AccountByID(a.ID)
			c.account = 0
		default:
			e, _ := t.Entry(a.Oldest)
			bytes, steps := k.pinnedOf(&e)
			a.Oldest, c.account, c.seen, work = e.Later, c.account+bytes, c.seen+e.Use[inode.UsedReal], work+steps
		}
	}
	c.bytes, c.ended = c.sum, k.host.Now()
}

// pinnedOf returns the bytes of an entry that a purge would not free, and how much it has looked at.
func (k *Keeper) pinnedOf(e *state.TrashEntry) (bytes uint64, steps int) {
	if e.Use[inode.UsedReal] == 0 {
		return 0, 0
	}
	var freed float64
	if len(k.st.Holds(e.Ino)) == 0 {
		freed, steps = k.reclaim.freedPart(e.Ino)
	}
	return uint64(float64(k.st.UseOf(e.Ino)[inode.UsedReal]) * (1 - freed)), steps // e.Use counts holes
}
