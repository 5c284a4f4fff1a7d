package client

import (
	"context"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/mount/layout"
)

// bill is what of the account a file has, guarded by its node's mu.
type bill struct {
	file   *writeback.File
	layout *layout.Cache

	account *account
	owed    inode.Usage // of account.held
	pages   pageMaps
	shared  bool   // so is W: the maps have only the pages that were written here, which all count as new
	age     uint32 // raised when pages change behind the back of loadPages
}

// forgetPages drops the page maps.
func (b *bill) forgetPages() {
	b.pages = nil
	b.age++
}

// needs is what a write of off..end adds to the usage of a file; false: page maps have to be loaded. W is held.
func (b *bill) needs(attr *inode.Attr, off, end uint64) (use inode.Usage, known bool) {
	grown := max(attr.Size, end) - attr.Size
	stored := grown
	if b.sparse(attr, off) {
		stored = 0
		for _, index := range b.mapsFor(attr.Size, off, end) {
			m := b.pageMap(attr, index)
			if m == nil {
				return use, false
			}
			stored += uint64(m.empty(pagesOf(index, off, end))) * holePage
		}
	}
	return inode.Usage{inode.UsedLength: grown, inode.UsedSize: stored, inode.UsedReal: classOf(attr).Cost(stored)}, true
}

// pay accepts a write as far as quotas go; false: room has to be borrowed first. mu and W are held.
func (n *node) pay(off int64, size int) bool {
	return size == 0 || n.charge(uint64(off), uint64(off)+uint64(size))
}

// charge is pay for the bytes from..end. An empty range only extends the file.
func (n *node) charge(from, end uint64) bool {
	if n.attr.Flags&inode.HasQuota == 0 {
		if n.data != nil && len(n.data.bill.pages) > 0 { // the quota is gone
			n.data.bill.forgetPages()
		}
		return true
	}
	b := &n.file().bill
	use, known := b.needs(&n.attr, from, end)
	if !known {
		return false
	}
	if use != (inode.Usage{}) {
		if b.account == nil || !n.c.accounts.take(b.account, &use) {
			return false
		}
		b.owed.Add(&use)
	}
	for index := uint32(from / chunk.Size); len(b.pages) > 0 && uint64(index)*chunk.Size < end; index++ {
		first, last := pagesOf(index, from, end)
		b.pages[index].set(first, last, true)
	}
	return true
}

// borrow makes room for a write, or finds out what it needs. mu is held before and after, and W may be gone.
func (n *node) borrow(ctx context.Context, off int64, size int) error {
	from, end := uint64(off), uint64(off)+uint64(size)
	use, known := n.file().bill.needs(&n.attr, from, end)
	if !known {
		return n.loadPages(ctx, from, end)
	}
	patience := quotaPatience
	if n.caps.Shared() {
		patience = 0 // to take W alone frees what the writers have counted too much
	}
	a, err := n.billedAccount(ctx)
	if err != nil {
		return err
	}
	n.mu.Unlock()
	defer n.mu.Lock()
	return n.c.accounts.borrow(ctx, a, use, patience, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.data.HastenSize(n.c.now()) // what the master knows is counted once
	})
}

// billedAccount returns the file's account, and finds one if it has none that is valid. mu is held before and after.
func (n *node) billedAccount(ctx context.Context) (*account, error) {
	a, uid, gid := n.file().bill.account, n.attr.Uid, n.attr.Gid
	if a != nil && !n.c.accounts.over(a) {
		return a, nil
	}
	n.mu.Unlock()
	a, err := n.findAccount(ctx, uid, gid)
	if n.mu.Lock(); err == nil {
		n.data.bill.assign(n.c.accounts, a)
	}
	return a, err
}

// assign gives the file another account, with all that it owes.
func (b *bill) assign(all *accounts, a *account) {
	if b.account == a {
		return
	}
	if b.account != nil {
		all.settle(b.account, &b.owed)
	}
	b.account = a
	if a != nil {
		all.add(a, &b.owed)
	}
}

// owes reports whether writes were accepted that count in a quota, and of which the master may not know.
func (b *bill) owes() bool { return b.owed != inode.Usage{} }

// settle takes from the account what the master has come to know of the file. mu is held.
func (n *node) settle() {
	if n.data == nil || !n.data.bill.owes() {
		return
	}
	b := &n.data.bill
	var length, stored uint64
	if !n.life.Freed() {
		length = n.attr.Size - min(n.attr.Size, n.data.Known())
		stored = length + b.pages.untold()
	}
	over := b.owed
	keep := inode.Usage{
		inode.UsedLength: length, inode.UsedSize: stored, inode.UsedReal: classOf(&n.attr).Cost(stored),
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
		n.data.bill.assign(n.c.accounts, nil)
	}
}

// classOf is the class by which the space of a file is counted: one copy while its attributes are not known.
func classOf(a *inode.Attr) class.Class { return class.Of(a.Goal).OrSingle() }
