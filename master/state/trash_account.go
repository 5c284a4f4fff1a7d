package state

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
)

// accountRec sums up the entries that have one accountKey, and has them in the order of their removal.
// It exists while there are any.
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

// accountExt extends the accountRec of the same slot, whose layout is released.
type accountExt struct {
	memory  uint64
	tenants uint32 // blob
	count   uint8  // of the tenants
	dirs    bool
	counted bool
}

func (a *accountExt) fields(c *codec.Codec) {
	c.U64(&a.memory)
	c.U32(&a.tenants)
	c.U8(&a.count)
	c.Bool(&a.dirs)
	c.Bool(&a.counted)
}

func (a accountExt) size() int { return int(a.count) * inoBytes }

// accountKey is whose an entry is.
type accountKey struct {
	uid     uint32
	tenants []byte // of tenantsAbove
	dirs    bool   // it is a RemovedDir or a MovedDir, and takes no space on disks
	counted bool   // it was removed since SeparateTrash: to evict an older one frees no memory that counts
}

// A tenant can make up users. Beyond manyAccounts its new ones share an account, so that the list stays short.
const (
	manyAccounts = 1 << 14
	otherUsers   = math.MaxUint32
)

func (k accountKey) hash() uint64 {
	if len(k.tenants) == 0 {
		return mix(uint64(k.uid))
	}
	return hashBytes(uint64(k.uid), k.tenants)
}

func (t Trash) keyOf(a uint32) accountKey {
	ext := extOf(&t.s.trash.accountExts, a)
	return accountKey{t.s.trash.accounts.at(a).uid, t.s.blobs.get(ext.tenants, ext.size()), ext.dirs, ext.counted}
}

// accountChain links accounts in byOwner.
type accountChain Trash

func (c accountChain) hash(a uint32) uint64   { return Trash(c).keyOf(a).hash() }
func (c accountChain) next(a uint32) uint32   { return c.s.trash.accounts.at(a).next }
func (c accountChain) setNext(a, next uint32) { c.s.trash.accounts.mut(a).next = next }

func (t Trash) accountOf(key accountKey) uint32 {
	b := &t.s.trash
	for a := b.byOwner.first(key.hash()); a != 0; a = b.accounts.at(a).next {
		if k := t.keyOf(a); k.uid == key.uid && k.dirs == key.dirs && k.counted == key.counted &&
			bytes.Equal(k.tenants, key.tenants) {
			return a
		}
	}
	return 0
}

// openAccount finds or makes the account for an entry.
func (t Trash) openAccount(key accountKey, x uint32) uint32 {
	b, a := &t.s.trash, t.accountOf(key)
	if a == 0 && len(key.tenants) > 0 && b.accounts.live() >= manyAccounts {
		key.uid = otherUsers
		a = t.accountOf(key)
	}
	if a != 0 {
		return a
	}
	a = b.accounts.alloc()
	*b.accounts.mut(a) = accountRec{uid: key.uid, first: x}
	if t.Separated() {
		*extend(&b.accountExts, a) = accountExt{
			tenants: put(&t.s.blobs, key.tenants), count: uint8(len(key.tenants) / inoBytes), dirs: key.dirs, counted: true,
		}
	}
	b.byOwner.insert(accountChain(t), a, key.hash())
	return a
}

func (t Trash) closeAccount(a uint32) {
	b := &t.s.trash
	b.byOwner.remove(accountChain(t), a, t.keyOf(a).hash())
	b.accounts.release(a, accountRec{})
	if ext := extOf(&b.accountExts, a); ext != (accountExt{}) {
		t.s.blobs.drop(ext.tenants, ext.size())
		*b.accountExts.mut(a) = accountExt{}
	}
}

// namedKey is the key of an account in trashTables.named.
func namedKey(a uint32) QuotaOf { return QuotaOf{ID: uint64(a)} }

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
			sum.change(namedKey(e.account), e.goal, e.sizes(), sizes{})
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
	key := accountKey{uid: t.s.traitsOf(t.s.inodes.at(e.inode)).uid, dirs: e.role == RemovedDir || e.role == MovedDir}
	if key.counted = t.Separated(); key.counted {
		t.numberGrants()
		key.tenants, extend(&b.entryExts, x).grant = t.tenantsAbove(x), b.tenancy.at(1).grant
	} else if key.dirs {
		return
	}
	e.account = t.openAccount(key, x)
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
	t.chargeMemory(x)
	if e.role != RemovedFile && e.role != RemovedLink || e.account == 0 || e.filled { // reading a link takes no space
		return
	}
	a, n, old := t.s.trash.accounts.mut(e.account), t.s.inodes.at(e.inode), e.use(fixedPrice(e.goal))
	w := t.s.weigh(e.inode)
	t.s.trash.named.change(namedKey(e.account), e.goal, sizes{}, e.sizes())
	e.size, e.goal = w.filled(), n.goal
	t.s.trash.named.change(namedKey(e.account), e.goal, e.sizes(), sizes{})
	use := e.use(fixedPrice(e.goal))
	a.use.Add(&use)
	a.use.Sub(&old)
}

// dequeue takes an entry out of its account, if it is in one.
func (t Trash) dequeue(x uint32) {
	b, e := &t.s.trash, t.mut(x)
	if e.account == 0 {
		return
	}
	a, use := b.accounts.mut(e.account), e.use(fixedPrice(e.goal))
	a.use.Sub(&use)
	b.named.change(namedKey(e.account), e.goal, sizes{}, e.sizes())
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
	if extOf(&b.entryExts, x).grant != 0 {
		t.setMemory(x, 0)
		b.entryExts.mut(x).grant = 0
	}
	if a.first == 0 {
		t.closeAccount(e.account)
	}
	e.account, e.before, e.after = 0, 0, 0
}

// TrashAccount is what one user has in the trash of one tenant: either files and links, or directories.
type TrashAccount struct {
	Uid    uint32
	Use    inode.Usage // UsedLength is 0
	Had    inode.Usage // the most that he had outside the trash before one of these removals
	Oldest inode.Ino   // the entry that was removed first; TrashEntry.Later leads to the others

	ID     uint32    // until it is empty
	Tenant inode.Ino // the innermost one; 0: none
	Memory uint64
}

func (t Trash) account(a uint32) TrashAccount {
	rec := t.s.trash.accounts.at(a)
	use := rec.use
	use[inode.UsedReal] += t.s.trash.named.real(namedKey(a), t.s.classes)
	out := TrashAccount{
		Uid: rec.uid, Use: use, Had: rec.had, Oldest: t.s.numberOf(t.at(rec.first).inode),
		ID: a, Memory: extOf(&t.s.trash.accountExts, a).memory,
	}
	if tenants := t.keyOf(a).tenants; len(tenants) > 0 {
		out.Tenant = inode.Ino(binary.LittleEndian.Uint64(tenants))
	}
	return out
}

// Account gives the files and links that a user has in the trash outside all tenants; false: there are none.
func (t Trash) Account(uid uint32) (TrashAccount, bool) {
	return t.AccountByID(cmp.Or(t.accountOf(accountKey{uid: uid, counted: true}), t.accountOf(accountKey{uid: uid})))
}

// AccountByID finds an account; false: it is empty by now.
func (t Trash) AccountByID(id uint32) (TrashAccount, bool) {
	if id == 0 || id >= t.s.trash.accounts.n || t.s.trash.accounts.at(id).first == 0 {
		return TrashAccount{}, false
	}
	return t.account(id), true
}

// AccountID returns the account of an inode in the trash; 0: it has none.
func (t Trash) AccountID(ino inode.Ino) uint32 {
	if x := t.entryOf(t.s.slotOf(ino)); x != 0 {
		return t.at(x).account
	}
	return 0
}

// Accounts lists all accounts.
func (t Trash) Accounts() (list []TrashAccount) {
	for a := uint32(1); a < t.s.trash.accounts.n; a++ {
		if t.s.trash.accounts.at(a).first != 0 {
			list = append(list, t.account(a))
		}
	}
	return list
}
