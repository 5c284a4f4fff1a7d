package state

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// The trash is a second tree beside the one below the root: what is removed as /a/b/c is found as a/b/c below the top
// of the trash. Names, tallies, chunks and reading are those of any directory. Each inode in it has exactly one name,
// and an entry: a record of what it stands for (its role), who removed it and when, and when it expires.
//
// The directories of the trash are inodes of their own, which never leave it. A mirror belongs to a living directory:
// it has its mode, owners, flags and access lists, and moves with it. When that directory is removed the mirror stands
// for it. Restoring makes a new directory and moves the entries of that one removal there (trash_restore.go).
//
// A file moves to the trash with its last name. Any other name becomes a link: an inode without contents that
// refers to the file, so that nobody reaches a living file through the trash (trash_link.go).
//
// INVARIANT: the mirror of a directory is in the mirror of its parent, under the same name.

// Role says what an inode in the trash stands for.
type Role uint8

// The roles. The numbers are on disk: append only.
const (
	RemovedFile Role = iota + 1 // anything but a directory, with its own inode
	RemovedLink                 // a name of a file that had others
	RemovedDir
	LiveMirror // has what was removed from a directory that exists
	MovedDir   // a symbolic link at the place that a mirror had before its directory was renamed
)

// entryRec is what an inode in the trash has besides its inodeRec.
type entryRec struct {
	removed   int64
	due       int64  // when it expires, without stepsRec.sum
	size      uint64 // as its account counts it
	inode     uint32 // 0: free
	next      uint32 // in the bucket of byInode
	dir       uint32 // the directory that has its name
	name      uint32 // blob: the name that it had. A LiveMirror has none
	target    uint32 // inode: of a RemovedLink the file, of a LiveMirror the directory, of a MovedDir the mirror
	remover   uint32 // removerRec, 0: none
	run       uint32 // mirrorRec.run of its directory when it came
	mirror    uint32 // mirrorRec, of a directory
	heap      uint32 // place in the heap
	account   uint32 // accountRec; a LiveMirror has none, nor has a directory from before SeparateTrash
	before    uint32 // in the queue of the account
	after     uint32
	versions  groupLinks // those of the same directory and name
	referrers groupLinks // those of the same target
	length    uint8      // of the name
	role      Role
	cause     inode.Cause
	goal      uint8 // its class, as its account counts it
	filled    bool  // a RemovedLink shares the chunks of its file
}

func (x *entryRec) fields(c *codec.Codec) {
	c.I64(&x.removed)
	c.I64(&x.due)
	c.U64(&x.size)
	for _, v := range []*uint32{
		&x.inode, &x.next, &x.dir, &x.name, &x.target, &x.remover, &x.run, &x.mirror, &x.heap, &x.account, &x.before, &x.after,
		&x.versions.next, &x.versions.older, &x.versions.newer, &x.referrers.next, &x.referrers.older, &x.referrers.newer,
	} {
		c.U32(v)
	}
	c.U8(&x.length)
	c.U8((*uint8)(&x.role))
	c.U8((*uint8)(&x.cause))
	c.U8(&x.goal)
	c.Bool(&x.filled)
}

// entryExt extends the entryRec of the same slot, whose layout is released.
type entryExt struct {
	memory uint64 // as its account counts it
	grant  uint32 // the newest one at its removal; 0: that was before SeparateTrash
}

func (x *entryExt) fields(c *codec.Codec) {
	c.U64(&x.memory)
	c.U32(&x.grant)
}

// sparseRec is a record of a table that frees no slots, and ends behind the last one that was ever set.
type sparseRec interface {
	entryExt | accountExt | tenancyRec
}

func extOf[T sparseRec](table *slab[T], slot uint32) (rec T) {
	if slot < table.n {
		rec = *table.at(slot)
	}
	return rec
}

func extend[T sparseRec](table *slab[T], slot uint32) *T {
	for table.n <= slot {
		table.alloc()
	}
	return table.mut(slot)
}

// trashRoot is the one record that version 2 of the trash has from its beginning.
type trashRoot struct {
	top     uint32 // inode; 0: nothing was ever removed
	restore restoreRec
}

func (h *trashRoot) fields(c *codec.Codec) {
	c.U32(&h.top)
	h.restore.fields(c)
}

// trashTables is the part of a State that only the trash needs.
type trashTables struct {
	root     slab[trashRoot]
	entries  slab[entryRec]
	mirrors  slab[mirrorRec]
	removers slab[removerRec]
	accounts slab[accountRec]
	frames   slab[frameRec]
	heap     stack  // of entries, the one that expires first on top
	quotas   quotas // of removed directories, under the numbers of their mirrors; only the list is used

	// From SeparateTrash on.
	tenancy     slab[tenancyRec]
	grants      slab[grantRec]
	entryExts   slab[entryExt]
	accountExts slab[accountExt]
	tenants     tenantIndex

	named classSizes // of the accounts

	byInode   index // inode -> entry
	byName    index // directory and name -> newest entry
	byTarget  index // inode -> newest entry that refers to it
	byProcess index // remover -> its record
	byOwner   index // accountKey -> account
}

func (t *trashTables) tables() (list []named) {
	add := func(name string, records table, free *stack) {
		list = append(list, named{"trash2." + name, records}, named{"trash2." + name + ".free", &stackTable{free}})
	}
	add("root", slabOf(&t.root, (*trashRoot).fields), &t.root.free)
	add("entries", slabOf(&t.entries, (*entryRec).fields), &t.entries.free)
	add("mirrors", slabOf(&t.mirrors, (*mirrorRec).fields), &t.mirrors.free)
	add("removers", slabOf(&t.removers, (*removerRec).fields), &t.removers.free)
	add("accounts", slabOf(&t.accounts, (*accountRec).fields), &t.accounts.free)
	add("frames", slabOf(&t.frames, (*frameRec).fields), &t.frames.free)
	add("tenancy", slabOf(&t.tenancy, (*tenancyRec).fields), &t.tenancy.free)
	add("grants", slabOf(&t.grants, (*grantRec).fields), &t.grants.free)
	add("entries.ext", slabOf(&t.entryExts, (*entryExt).fields), &t.entryExts.free)
	add("accounts.ext", slabOf(&t.accountExts, (*accountExt).fields), &t.accountExts.free)
	return append(list, named{"trash2.heap", &stackTable{&t.heap}}, named{"trash2.quotas", &quotaTable{&t.quotas}},
		named{"trash2.index.inodes", &indexTable{&t.byInode}}, named{"trash2.index.names", &indexTable{&t.byName}},
		named{"trash2.index.targets", &indexTable{&t.byTarget}}, named{"trash2.index.removers", &indexTable{&t.byProcess}},
		named{"trash2.index.accounts", &indexTable{&t.byOwner}})
}

// Trash is the trash of a State. Before UpgradeTrash it has no entries.
type Trash struct{ s *State }

// Trash gives the trash.
func (s *State) Trash() Trash { return Trash{s} }

// Upgraded says whether UpgradeTrash has been applied.
func (t Trash) Upgraded() bool { return t.s.trash.root.n > 0 }

func (t Trash) root() *trashRoot       { return t.s.trash.root.at(1) }
func (t Trash) at(x uint32) *entryRec  { return t.s.trash.entries.at(x) }
func (t Trash) mut(x uint32) *entryRec { return t.s.trash.entries.mut(x) }

// edge gives the name of an entry in the trash, 0 for the top.
func (t Trash) edge(x uint32) uint32 { return t.s.inodes.at(t.at(x).inode).name }

// was gives the name that an entry had.
func (t Trash) was(x uint32) []byte { return t.s.blobs.get(t.at(x).name, int(t.at(x).length)) }

func (s *State) numberOf(slot uint32) inode.Ino {
	if slot == 0 {
		return 0
	}
	return s.inodes.at(slot).number(slot)
}

// countIn is the number of names in a directory.
func (s *State) countIn(dir uint32) uint32 { return s.dirs.at(s.inodes.at(dir).ext).names.count }

// newEntry makes the entry of an inode. It never expires and is in no group yet.
func (t Trash) newEntry(slot uint32, role Role) uint32 {
	x := t.s.trash.entries.alloc()
	*t.mut(x) = entryRec{inode: slot, role: role, due: never, dir: t.s.above(slot)}
	t.s.trash.byInode.insert(entryChain(t), x, mix(uint64(slot)))
	t.heapAdd(x)
	return x
}

// record notes when an entry was removed under which name, and keeps it for the trash time of its inode.
func (t Trash) record(x uint32, name string, at int64) {
	e := t.mut(x)
	e.removed, e.name, e.length = at, put(&t.s.blobs, name), uint8(len(name))
	join(versionGroup(t), x, t.newest(e.dir, name))
	t.setDue(x, later(at, t.s.traitsOf(t.s.inodes.at(e.inode)).trash))
	if e.role == RemovedDir || e.role == MovedDir { // for a file the caller knows what its owner had
		t.enqueue(x, &inode.Usage{})
	}
}

// unrecord undoes record and enqueue.
func (t Trash) unrecord(x uint32) {
	e := t.mut(x)
	if e.length == 0 {
		return
	}
	t.dequeue(x)
	part(versionGroup(t), x)
	t.s.blobs.drop(e.name, int(e.length))
	e.name, e.length = 0, 0
}

// refer gives an entry another target, 0: none.
func (t Trash) refer(x, target uint32) {
	if t.at(x).target != 0 {
		part(referrerGroup(t), x)
	}
	head := t.referrer(target)
	if t.mut(x).target = target; target != 0 {
		join(referrerGroup(t), x, head)
	}
}

// dropEntry frees an entry. Its inode and name are the caller's.
func (t Trash) dropEntry(x uint32) {
	e := *t.at(x)
	t.unrecord(x)
	t.refer(x, 0)
	t.heapDrop(x)
	t.dropRemover(e.remover)
	if e.mirror != 0 {
		t.takeQuota(e.inode)
		t.s.trash.mirrors.release(e.mirror, mirrorRec{})
		for moved := t.referrer(e.inode); moved != 0; moved = t.referrer(e.inode) {
			t.refer(moved, 0)
			t.setDue(moved, t.s.head.time)
		}
	}
	t.s.trash.byInode.remove(entryChain(t), x, mix(uint64(e.inode)))
	t.s.trash.entries.release(x, entryRec{})
}

// loaded counts what the indexes have, which an image does not say.
func (t Trash) loaded() {
	b := &t.s.trash
	b.named = t.sumNamed()
	t.indexGrants()
	b.byInode.count, b.byProcess.count, b.byOwner.count = b.entries.live(), b.removers.live(), b.accounts.live()
	for x := uint32(1); x < b.entries.n; x++ {
		e := t.at(x)
		if e.length > 0 && e.versions.newer == 0 {
			b.byName.count++
		}
		if e.target != 0 && e.referrers.newer == 0 {
			b.byTarget.count++
		}
	}
}
