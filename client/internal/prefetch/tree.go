package prefetch

import (
	"math"

	"github.com/varvefs/varve/client/lru"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// needSet is a set of needs.
type needSet uint8

func (s needSet) has(n Need) bool { return s&(1<<n) != 0 }
func (s *needSet) add(n Need)     { *s |= 1 << n }

// entry is a name in a listing. The need Entries of a subdirectory is that for its listing.
type entry struct {
	name   string
	ino    inode.Ino
	size   uint32 // bytes of a file or entries of a directory, capped
	read   uint32 // bytes that programs have read
	kind   inode.Kind
	linked bool
	xattrs bool

	used, fetched needSet
	earns         needSet // its use counts for the window
}

// bytes is how much data of the entry is fetched.
func (e *entry) bytes() int64 {
	if e.kind != inode.File || e.size > MaxFile {
		return 0
	}
	return int64(e.size)
}

// cost is what fetching takes of a need's window; 0: there is nothing to fetch.
func (e *entry) cost(need Need) int64 {
	switch {
	case e.fetched.has(need):
	case e.kind == inode.Dir && need == Entries: // a program may look a directory up long before it enters
		return int64(e.size) + pageCost
	case e.used.has(need):
	case e.kind == inode.Dir && need == Names, e.kind == inode.Symlink && need == Target, e.xattrs && need == Xattrs:
		return 1
	case e.kind != inode.File:
	case need == Bytes && e.size > 0:
		return e.bytes() + fileCost
	case need == Change, need == Unlink && e.linked:
		return 1
	}
	return 0
}

// dir has the hints of a directory.
type dir struct {
	ino inode.Ino
	lru.Links[dir]

	entries []entry // as they have arrived
	whole   bool    // a listing has ended
	ahead   int     // entries that were fetched ahead and not yet used
	located int     // entries that unlocated has passed, from the first on
	unread  int64   // bytes of small files

	byName, byNumber sorted

	entered needSet // with which programs have been in it or below it
	listed  bool
	needs   needSet // that programs have shown in it, or on their way through the tree
	votes   votes
	used    [needs]int32 // entries
	last    [needs]int32 // index of the one that was used last

	pages  pager
	stride stride
	series numbered
}

// denseFrom is the n of the n-th part of a directory that a program must have used to be expected at the rest.
const denseFrom = 16

func (d *dir) dense(need Need) bool { return int(d.used[need]-1)*denseFrom >= len(d.entries)-2 }

// unlocated returns the next few files that were neither read nor fetched.
func (d *dir) unlocated(most int) (files []inode.Ino) {
	for ; d.located < len(d.entries) && len(files) < most; d.located++ {
		if e := &d.entries[d.located]; e.cost(Bytes) > 0 {
			files = append(files, e.ino)
		}
	}
	return files
}

// walked reports whether a program works through the directory.
func (d *dir) walked() bool { return d.listed || d.dense(Entries) }

// renew forgets what was used and fetched for a need.
func (d *dir) renew(need Need) {
	if d.used[need] == 0 {
		return
	}
	d.used[need], d.entered = 0, d.entered&^(1<<need)
	for i := range d.entries {
		e := &d.entries[i]
		e.used, e.fetched = e.used&^(1<<need), e.fetched&^(1<<need)
	}
}

// place is an entry, or with the index -1 the beginning of a directory.
type place struct {
	dir   *dir
	index int
}

func (at place) entry() *entry { return &at.dir.entries[at.index] }

// directory returns the hints of a directory, which may be new.
func (p *Policy) directory(ino inode.Ino) *dir {
	d := p.dirs[ino]
	if d == nil {
		p.makeRoom(1, nil)
		d = &dir{ino: ino}
		p.dirs[ino] = d
		p.byUse.Front(d)
		p.size++
	}
	return d
}

// add appends the entries that a directory lacks. One that outgrows the limit keeps only the latest.
func (p *Policy) add(d *dir, entries []wire.DirEntry, end bool) {
	if p.makeRoom(len(entries), d); p.size+len(entries) > p.most {
		p.clear(d)
		entries = entries[:min(len(entries), max(p.most-p.size, 0))]
	}
	for i := range entries {
		a := &entries[i].Attr
		if p.index[a.Ino].dir == d {
			continue
		}
		e := entry{name: entries[i].Name, ino: a.Ino, size: uint32(min(a.Size, math.MaxUint32)), kind: a.Kind, linked: a.Nlink > 1}
		e.xattrs = a.Flags&inode.HasXattr != 0
		p.index[a.Ino] = place{d, len(d.entries)}
		d.entries = append(d.entries, e)
		p.size++
		if d.unread += e.bytes(); d.used[Bytes] > 0 {
			p.unread += e.bytes()
		}
	}
	d.whole = d.whole || end
}

// makeRoom removes the directories that were not used for longest, except for keep, until so many entries fit.
func (p *Policy) makeRoom(entries int, keep *dir) {
	for d := p.byUse.Oldest; d != nil && p.size+entries > p.most; {
		next := d.Newer
		if d != keep {
			p.remove(d)
		}
		d = next
	}
}

func (p *Policy) remove(d *dir) {
	p.clear(d)
	p.byUse.Unlink(d)
	delete(p.dirs, d.ino)
	p.size--
}

// clear drops the entries of a directory.
func (p *Policy) clear(d *dir) {
	for i := range d.entries {
		if ino := d.entries[i].ino; p.index[ino].dir == d {
			delete(p.index, ino)
		}
	}
	if p.size -= len(d.entries); d.used[Bytes] > 0 {
		p.unread -= d.unread
	}
	d.entries, d.byName, d.byNumber = nil, sorted{}, sorted{}
	d.unread, d.ahead, d.located, d.used = 0, 0, 0, [needs]int32{}
}

// enter notes a use of a directory. The first one for each need takes over the order and the needs that the program has
// shown so far: in "find | xargs", one program lists the tree long before another reads it.
func (p *Policy) enter(d *dir, need Need) {
	if p.byUse.Newest != d {
		p.byUse.Unlink(d)
		p.byUse.Front(d)
	}
	if d.entered.has(need) {
		return
	}
	d.entered.add(need)
	if at, ok := p.index[d.ino]; ok {
		p.visit(at, Entries)
		p.enter(at.dir, need)
	}
	if d.votes = p.votes; p.walkedParent(d).dir != nil {
		d.needs |= p.walkedParent(d).dir.needs
	}
}

// walkedParent is the place of a directory in its parent, if a program works through that. Else it is the zero value.
func (p *Policy) walkedParent(d *dir) place {
	if at, ok := p.index[d.ino]; ok && at.dir.walked() {
		return at
	}
	return place{}
}

// needed notes a need in a directory and in those above it, from which the following directories inherit it.
func (p *Policy) needed(d *dir, need Need) {
	for ; d != nil && !d.needs.has(need); d = p.walkedParent(d).dir {
		d.needs.add(need)
	}
}

// visit notes the use of an entry, and reports whether it closely follows the previous one in the program's order.
func (p *Policy) visit(at place, need Need) (near bool) {
	const steps = 4
	d, e := at.dir, at.entry()
	if e.used.has(need) {
		return false
	}
	e.used.add(need)
	if p.enter(d, need); d.used[need] > 0 {
		last := int(d.last[need])
		d.votes.cast(d, last, at.index)
		p.votes = d.votes
		if o := d.votes.order(); o != anyOrder {
			step := d.position(o, at.index) - d.position(o, last)
			near = step > 0 && step <= steps
		}
	}
	d.used[need]++
	d.last[need] = int32(at.index)
	return near
}

// Knows reports whether an inode is among the hints.
func (p *Policy) Knows(ino inode.Ino) bool { return p.index[ino].dir != nil }
