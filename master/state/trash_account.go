package state

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/class"
)

// accountRec sums up the files and links in the trash that belong to one user, and has them in the order of their
// removal. It exists while there are any.
type accountRec struct {
	use   inode.Usage // UsedLength is 0, and UsedReal is without named classes
	had   inode.Usage // the most that he had outside the trash before one of these removals
	uid   uint32
	next  uint32 // in the bucket of byOwner
	first uint32 // entry; 0: free
	last  uint32
}

func (a *accountRec) fields(c *codec.Codec) {
	for _, u := range []*inode.Usage{&a.use, &a.had} {
		for i := range u {
			c.U64(&u[i])
		}
	}
	c.U32(&a.uid)
	c.U32(&a.next)
	c.U32(&a.first)
	c.U32(&a.last)
}

// accountChain links accounts in byOwner.
type accountChain Trash

func (c accountChain) hash(a uint32) uint64   { return mix(uint64(c.s.trash.accounts.at(a).uid)) }
func (c accountChain) next(a uint32) uint32   { return c.s.trash.accounts.at(a).next }
func (c accountChain) setNext(a, next uint32) { c.s.trash.accounts.mut(a).next = next }

func (t Trash) accountOf(uid uint32) uint32 {
	b := &t.s.trash
	a := b.byOwner.first(mix(uint64(uid)))
	for a != 0 && b.accounts.at(a).uid != uid {
		a = b.accounts.at(a).next
	}
	return a
}

func (a *accountRec) owner() QuotaOf { return QuotaOf{UserQuota, uint64(a.uid)} }

// sizes takes the file of an entry for one without holes: an image has only the sum.
func (x *entryRec) sizes() sizes { return sizes{x.size, shortTail(x.size)} }

// use is what an entry adds to its account at a price.
func (x *entryRec) use(price class.Price) inode.Usage {
	return inode.Usage{inode.UsedInodes: 1, inode.UsedSize: x.size, inode.UsedReal: x.sizes().real(price)}
}

// sumNamed makes the sizes of the accounts in named classes anew.
func (t Trash) sumNamed() classSizes {
	sum := classSizes{}
	for x := uint32(1); x < t.s.trash.entries.n; x++ {
		if e := t.at(x); e.account != 0 {
			sum.change(t.s.trash.accounts.at(e.account).owner(), e.goal, e.sizes(), sizes{})
		}
	}
	return sum
}

// hadOutside is what the owner of an inode has outside the trash.
func (t Trash) hadOutside(slot uint32) inode.Usage {
	s := t.s
	return s.quotas.owners.of(QuotaOf{UserQuota, uint64(s.traitsOf(s.inodes.at(slot)).uid)}, s.classes)
}

// enqueue puts an entry behind all others of the owner of its inode, who has had so much until now.
func (t Trash) enqueue(x uint32, had *inode.Usage) {
	b, e := &t.s.trash, t.mut(x)
	uid := t.s.traitsOf(t.s.inodes.at(e.inode)).uid
	if e.account = t.accountOf(uid); e.account == 0 {
		e.account = b.accounts.alloc()
		*b.accounts.mut(e.account) = accountRec{uid: uid, first: x}
		b.byOwner.insert(accountChain(t), e.account, mix(uint64(uid)))
	}
	a := b.accounts.mut(e.account)
	if e.before, a.last = a.last, x; e.before != 0 {
		t.mut(e.before).after = x
	}
	for i := range had {
		a.had[i] = max(a.had[i], had[i])
	}
	a.use[inode.UsedInodes]++
	t.recharge(x)
}

// recharge has the account of an entry count what its inode has now.
func (t Trash) recharge(x uint32) {
	e := t.mut(x)
	if e.account == 0 || e.role == RemovedLink && e.filled { // a reader of the link costs the owner nothing
		return
	}
	a, n, old := t.s.trash.accounts.mut(e.account), t.s.inodes.at(e.inode), e.use(fixedPrice(e.goal))
	w := t.s.weigh(e.inode)
	t.s.trash.named.change(a.owner(), e.goal, sizes{}, e.sizes())
	e.size, e.goal = w.filled(), n.goal
	t.s.trash.named.change(a.owner(), e.goal, e.sizes(), sizes{})
	use := e.use(fixedPrice(e.goal))
	a.use.Add(&use)
	a.use.Sub(&old)
}

// dequeue takes an entry out of its account, if it is in one.
func (t Trash) dequeue(x uint32) {
	b, e := &t.s.trash, t.at(x)
	if e.account == 0 {
		return
	}
	a, use := b.accounts.mut(e.account), e.use(fixedPrice(e.goal))
	a.use.Sub(&use)
	b.named.change(a.owner(), e.goal, sizes{}, e.sizes())
	if e.before != 0 {
		t.mut(e.before).after = e.after
	} else {
		a.first = e.after
	}
	if e.after != 0 {
		t.mut(e.after).before = e.before
	} else {
		a.last = e.before
	}
	if a.first == 0 {
		b.byOwner.remove(accountChain(t), e.account, mix(uint64(a.uid)))
		b.accounts.release(e.account, accountRec{})
	}
}

// TrashAccount is what one user has in the trash, without directories.
type TrashAccount struct {
	Uid    uint32
	Use    inode.Usage // UsedLength is 0
	Had    inode.Usage // the most that he had outside the trash before one of these removals
	Oldest inode.Ino   // the entry that was removed first; TrashEntry.Later leads to the others
}

func (t Trash) account(a uint32) TrashAccount {
	rec := t.s.trash.accounts.at(a)
	use := rec.use
	use[inode.UsedReal] += t.s.trash.named.real(rec.owner(), t.s.classes)
	return TrashAccount{Uid: rec.uid, Use: use, Had: rec.had, Oldest: t.s.numberOf(t.at(rec.first).inode)}
}

// Account gives what a user has in the trash; false: nothing.
func (t Trash) Account(uid uint32) (TrashAccount, bool) {
	a := t.accountOf(uid)
	if a == 0 {
		return TrashAccount{}, false
	}
	return t.account(a), true
}

// Accounts lists all users who have something in the trash.
func (t Trash) Accounts() (list []TrashAccount) {
	for a := uint32(1); a < t.s.trash.accounts.n; a++ {
		if t.s.trash.accounts.at(a).first != 0 {
			list = append(list, t.account(a))
		}
	}
	return list
}
