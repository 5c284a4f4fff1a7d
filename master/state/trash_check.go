package state

import (
	"fmt"

	"github.com/varvefs/varve/inode"
)

// trash checks that the entries are exactly the inodes of the trash, and all that links and counts them.
func (c *checker) trash() error {
	s, t := c.s, c.s.Trash()
	if !t.Upgraded() {
		return nil
	}
	for slot := uint32(1); slot < s.inodes.n; slot++ {
		if inside := s.inodes.at(slot).mode != 0 && t.root().top != 0 && s.isIn(slot, t.root().top); inside != (t.entryOf(slot) != 0) {
			return fmt.Errorf("inode slot %d is in the trash: %v, and has entry %d", slot, inside, t.entryOf(slot))
		}
	}
	refs, dirs := map[uint32]uint32{}, uint32(0)
	for x := uint32(1); x < s.trash.entries.n; x++ {
		e := t.at(x)
		if e.inode == 0 {
			continue
		}
		if err := t.checkEntry(x); err != nil {
			return fmt.Errorf("entry %d of the trash (%s): %w", x, s.PathOf(s.numberOf(e.inode)), err)
		}
		c.blob(int(e.length))
		if refs[e.remover]++; e.mirror != 0 {
			dirs++
		}
	}
	for p := uint32(1); p < s.trash.removers.n; p++ {
		rec := s.trash.removers.at(p)
		if c.blob(int(rec.size)); rec.refs != refs[p] {
			return fmt.Errorf("remover %d is counted %d times and used %d times", p, rec.refs, refs[p])
		}
	}
	if live := s.trash.entries.live(); live != s.trash.heap.n || live != s.trash.byInode.count || dirs != s.trash.mirrors.live() {
		return fmt.Errorf("%d entries of the trash, %d in the heap, %d in the index; %d directories, %d records of them",
			live, s.trash.heap.n, s.trash.byInode.count, dirs, s.trash.mirrors.live())
	}
	for _, q := range s.trash.quotas.list {
		if e, _ := t.Entry(inode.Ino(q.Of.ID)); e.Role != RemovedDir {
			return fmt.Errorf("quota %s in the trash is of no removed directory", q.Of)
		}
	}
	var memory uint64
	for a := uint32(1); a < s.trash.accountExts.n; a++ {
		ext := s.trash.accountExts.at(a)
		c.blob(ext.size())
		memory += ext.memory
	}
	if memory != t.Memory() {
		return fmt.Errorf("the trash takes %d bytes of memory, its accounts %d", t.Memory(), memory)
	}
	return t.checkAccounts()
}

func (t Trash) checkEntry(x uint32) error {
	s, e := t.s, t.at(x)
	n := s.inodes.at(e.inode)
	isDir := e.role == RemovedDir || e.role == LiveMirror
	version, referrer := x, x
	for t.at(version).versions.newer != 0 && t.at(t.at(version).versions.newer).versions.older == version {
		version = t.at(version).versions.newer
	}
	for t.at(referrer).referrers.newer != 0 && t.at(t.at(referrer).referrers.newer).referrers.older == referrer {
		referrer = t.at(referrer).referrers.newer
	}
	switch {
	case n.flags&manyNames != 0 || e.dir != s.above(e.inode):
		return fmt.Errorf("its one name is not in directory slot %d", e.dir)
	case isDir != (n.kind() == inode.Dir) || isDir != (e.mirror != 0):
		return fmt.Errorf("role %d, kind %v, record %d", e.role, n.kind(), e.mirror)
	case t.heapAt(e.heap) != x || e.heap > 0 && t.at(t.heapAt((e.heap-1)/2)).due > e.due:
		return fmt.Errorf("it is out of order in the heap")
	case e.due == never && e.dir != 0 && (!isDir || s.countIn(e.inode) == 0) && !t.restoring():
		return fmt.Errorf("it never expires")
	case (e.role == LiveMirror) != (e.length == 0) || e.length > 0 && t.newest(e.dir, string(t.was(x))) != version:
		return fmt.Errorf("it is not among the versions of %q", t.was(x))
	case e.target != 0 && (s.inodes.at(e.target).mode == 0 || t.referrer(e.target) != referrer):
		return fmt.Errorf("it is not among those that refer to inode slot %d", e.target)
	case e.role == RemovedLink && (e.target == 0 || s.inodes.at(e.target).name == 0):
		return fmt.Errorf("its file has no name")
	case (e.role == RemovedFile || e.role == RemovedLink || extOf(&s.trash.entryExts, x).grant != 0) != (e.account != 0):
		return fmt.Errorf("role %d, account %d", e.role, e.account)
	case e.role == LiveMirror:
		return t.checkMirror(x)
	}
	return nil
}

func (t Trash) checkMirror(x uint32) error {
	s, e := t.s, t.at(x)
	own, real := s.common(e.inode), s.common(e.target)
	if own.Mode != real.Mode || own.Uid != real.Uid || own.Gid != real.Gid || own.Flags != real.Flags {
		return fmt.Errorf("it has %+v, its directory %+v", own, real)
	}
	if path := s.PathOf(real.Ino); e.dir != 0 && s.PathOf(own.Ino) != "/"+inode.TrashName+path {
		return fmt.Errorf("its directory is %s", path)
	}
	if e.dir != 0 && t.at(t.entryOf(e.dir)).target != s.above(e.target) {
		return fmt.Errorf("it is not in the mirror of its directory's parent")
	}
	return nil
}

func (t Trash) checkAccounts() error {
	b, queued := &t.s.trash, uint32(0)
	if sum := t.sumNamed(); !sum.equal(b.named) {
		return fmt.Errorf("accounts have %v in named classes, counted %v", b.named, sum)
	}
	for a := uint32(1); a < b.accounts.n; a++ {
		rec := b.accounts.at(a)
		var sum inode.Usage
		last, memory := uint32(0), extOf(&b.accountExts, a).memory
		for x := rec.first; x != 0; last, x = x, t.at(x).after {
			if e := t.at(x); e.account != a || e.before != last ||
				last != 0 && t.at(last).removed > e.removed && !hasSteps(t.s) {
				return fmt.Errorf("entry %d is out of order in account %d", x, a)
			}
			use := t.at(x).use(fixedPrice(t.at(x).goal))
			sum.Add(&use)
			memory -= extOf(&b.entryExts, x).memory
			queued++
		}
		if last != rec.last || sum != rec.use || memory != 0 || last != 0 && t.accountOf(t.keyOf(a)) != a {
			return fmt.Errorf("account %d is %+v; counted %v up to entry %d", a, *rec, sum, last)
		}
	}
	for x := uint32(1); x < b.entries.n; x++ {
		if t.at(x).account != 0 {
			queued--
		}
	}
	if queued != 0 {
		return fmt.Errorf("%d entries of the trash are not in their accounts", -queued)
	}
	return nil
}

// trash checks the references of the trash.
func (c *refs) trash() {
	s, b, t := c.s, &c.s.trash, c.s.Trash()
	if b.root.n != 2 {
		if b.root.n != 0 || b.entries.n != 0 || b.heap.n != 0 {
			c.fail("the trash has %d roots", b.root.n)
		}
		return
	}
	c.in(t.root().top, s.inodes.n, false, "top of the trash", 1)
	c.in(t.root().restore.frame, b.frames.n, false, "frame of a restore", 1)
	for x := uint32(1); x < b.entries.n && c.err == nil; x++ {
		c.trashEntry(x)
	}
	for i := uint32(0); i < b.heap.n && c.err == nil; i++ {
		c.in(t.heapAt(i), b.entries.n, true, "heap of the trash", i)
	}
	for p := uint32(1); p < b.removers.n && c.err == nil; p++ {
		rec := b.removers.at(p)
		if c.in(rec.next, b.removers.n, false, "next remover", p); rec.size > 4*maxName {
			c.fail("remover %d has %d bytes", p, rec.size)
			return
		}
		c.blob(rec.text, int(rec.size), p)
	}
	for a := uint32(1); a < b.accounts.n && c.err == nil; a++ {
		rec := b.accounts.at(a)
		c.in(rec.next, b.accounts.n, false, "next account", a)
		ext := extOf(&b.accountExts, a)
		c.blob(ext.tenants, ext.size(), a)
		c.in(rec.first, b.entries.n, false, "first entry of an account", a)
		c.in(rec.last, b.entries.n, false, "last entry of an account", a)
	}
	for f := uint32(1); f < b.frames.n && c.err == nil; f++ {
		c.in(b.frames.at(f).up, b.frames.n, false, "frame above", f)
	}
}

func (c *refs) trashEntry(x uint32) {
	s, b := c.s, &c.s.trash
	e := b.entries.at(x)
	for _, slot := range [...]uint32{e.inode, e.dir, e.target} {
		c.in(slot, s.inodes.n, false, "inode of an entry of the trash", x)
	}
	for _, other := range [...]uint32{
		e.next, e.before, e.after, e.versions.next, e.versions.older, e.versions.newer, e.referrers.next, e.referrers.older, e.referrers.newer,
	} {
		c.in(other, b.entries.n, false, "neighbour of an entry of the trash", x)
	}
	c.in(e.remover, b.removers.n, e.role == RemovedLink, "remover", x)
	c.in(e.mirror, b.mirrors.n, e.role == RemovedDir || e.role == LiveMirror, "mirror", x)
	separated := extOf(&b.entryExts, x).grant != 0
	if separated && !s.Trash().Separated() {
		c.fail("entry %d of the trash has a grant, and there are none", x)
	}
	c.in(e.account, b.accounts.n, separated, "account", x)
	c.blob(e.name, int(e.length), x)
	if c.err == nil && e.inode != 0 && (e.heap >= b.heap.n || s.Trash().heapAt(e.heap) != x) {
		c.fail("entry %d of the trash is not in the heap", x)
	}
}
