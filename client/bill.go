package client

import (
	"context"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// bill is what of the account a file has, guarded by its node's mu.
type bill struct {
	account *account
	owed    inode.Usage         // of account.held
	paid    map[uint32]struct{} // chunks in holes, that the master may not have yet
	offer   offer               // what the master has said of a write
}

// offer is the use of a write to a file of size bytes.
type offer struct {
	off, end, size uint64
	need           inode.Usage
}

// needs is what a write of off..end makes the file use more; false: only the master can tell. mu and W are held.
func (n *node) needs(off, end uint64) (use inode.Usage, known bool) {
	d, size := n.file(), n.attr.Size
	if o := &d.bill.offer; o.end == end && o.off == off && o.size == size && end > 0 {
		return o.need, true
	}
	known = off <= size
	if !n.dense() {
		for index := off / chunk.Size; index*chunk.Size < min(end, size); index++ {
			_, placed, exists := d.Where(uint32(index))
			_, paid := d.bill.paid[uint32(index)]
			known = known && (paid || placed && exists)
		}
	}
	grown := max(size, end) - size
	return inode.Usage{inode.UsedLength: grown, inode.UsedSize: grown, inode.UsedReal: grown * uint64(max(n.attr.Goal, 1))}, known
}

// pay accepts a write as far as quotas go; false: room has to be borrowed first. mu and W are held.
func (n *node) pay(off int64, size int) bool {
	if n.attr.Flags&inode.HasQuota == 0 || size == 0 {
		return true
	}
	end := uint64(off) + uint64(size)
	use, known := n.needs(uint64(off), end)
	if !known {
		return false
	}
	b := &n.file().bill
	if use != (inode.Usage{}) {
		if b.account == nil || !n.c.accounts.take(b.account, &use) {
			return false
		}
		b.owed.Add(&use)
	}
	if b.offer.end > 0 {
		if b.paid == nil {
			b.paid = make(map[uint32]struct{})
		}
		for index := uint64(off) / chunk.Size; index*chunk.Size < end; index++ {
			b.paid[uint32(index)] = struct{}{}
		}
		b.offer = offer{}
	}
	return true
}

// borrow makes room for a write. mu is held before and after, and W may be gone.
func (n *node) borrow(ctx context.Context, off int64, size int) error {
	o := offer{off: uint64(off), end: uint64(off) + uint64(size), size: n.attr.Size}
	use, known := n.needs(o.off, o.end)
	a, uid, gid := n.file().bill.account, n.attr.Uid, n.attr.Gid
	n.data.Hasten(n.c.now()) // what the master knows is counted once
	n.mu.Unlock()
	defer n.mu.Lock()
	if a == nil || n.c.accounts.over(a) {
		var err error
		if a, err = n.findAccount(ctx, uid, gid); err != nil {
			return err
		}
		n.mu.Lock()
		n.assign(a)
		n.mu.Unlock()
	}
	ask := wire.Borrow{Need: use}
	if !known {
		ask = wire.Borrow{Ino: n.ino, Off: o.off, End: o.end, Size: o.size}
	}
	need, err := n.c.accounts.borrow(ctx, a, ask)
	if err == nil && !known {
		o.need = need
		n.mu.Lock()
		n.file().bill.offer = o
		n.mu.Unlock()
	}
	return err
}

// assign gives the file another account, with all that it owes. mu is held.
func (n *node) assign(a *account) {
	b := &n.file().bill
	if b.account == a {
		return
	}
	if b.account != nil {
		n.c.accounts.settle(b.account, &b.owed)
	}
	b.account = a
	if a != nil {
		n.c.accounts.add(a, &b.owed)
	}
}

// owes says whether something was accepted for the file that counts in a quota, and the master may not know. mu is held.
func (n *node) owes() bool { return n.data != nil && n.data.bill.owed != inode.Usage{} }

// settle takes from the account what the master has come to know of the file. mu is held.
func (n *node) settle() {
	if !n.owes() {
		return
	}
	b, rest := &n.data.bill, uint64(0)
	switch known := n.data.Known(); {
	case n.dead:
	case len(b.paid) > 0 && !n.data.AtRest():
		return // it is not known what of the holes is filled
	case n.attr.Size > known:
		rest = n.attr.Size - known
	}
	b.paid = nil
	over := b.owed
	keep := inode.Usage{
		inode.UsedLength: rest, inode.UsedSize: rest, inode.UsedReal: rest * uint64(max(n.attr.Goal, 1)),
	}
	over.Sub(&keep)
	b.owed.Sub(&over)
	if b.account != nil {
		n.c.accounts.settle(b.account, &over)
	}
}

// recounted notes that other quotas may count than before: W has come anew, or the inode was moved. mu is held.
func (n *node) recounted() {
	if n.dir != nil {
		n.dir.placed = false
	}
	if n.data != nil && n.data.bill.account != nil {
		n.assign(nil)
	}
}
