// Package prefetch decides what a mount fetches for programs that work through a directory or a tree. Accesses go in,
// and a Batch comes out: the listings, the bytes of small files and the rights to change that come next in the
// program's order.
//
// A Policy keeps its own copy of recent listings. That copy is only a hint: package client checks each item of a Batch
// against its capabilities, so an outdated hint costs a request and never a wrong answer.
//
// The package is pure and has no lock. Times are monotonic nanoseconds.
package prefetch

import (
	"github.com/varvefs/varve/client/lru"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Need is something that a program has had to wait for.
type Need uint8

// The needs. Each has a window in a unit of its own.
const (
	Entries Need = iota // names with their attributes; in entries
	Bytes               // the data of a small file, or the location of a larger one; in bytes
	Change              // W on a file, to set its attributes, link it or write to it; in files
	Unlink              // W on a file with several names, to remove one; in files
	Names               // W on a directory, to change its names or attributes; in directories
	Xattrs              // extended attributes, such as ACLs; in inodes
	Target              // of a symbolic link; in links
	needs
)

const (
	// MaxFile is the size of the largest file whose data is fetched, in bytes.
	MaxFile = 1 << 20
	// PageSize is the most entries that a Page asks for.
	PageSize = 256

	fileCost = 1 << 10 // the bytes that a file counts for beside its data
	pageCost = 4       // the entries that a request counts for

	locateCost = 512 // the bytes that a location counts for
	locateMost = 64  // files for each that was missed
	namesFrom  = 3   // changed directories that show a walk; a single rename changes two
)

// Limits bound a Policy.
type Limits struct {
	Hints  int          // entries that it remembers
	Window [needs]int64 // the most that is fetched and not yet used; 0 disables a need
}

// Batch is what to fetch.
type Batch struct {
	Pages []Page      // Policy.Fetched must follow for each
	Read  []inode.Ino // files whose first chunk to locate, and to read if they are small
	Write []inode.Ino // files and directories on which to ask for W

	// Locate has files whose first chunk only to locate. A program that reads in no order misses many files, and then
	// waits for one round trip instead of two.
	Locate []inode.Ino

	Xattrs, Targets []inode.Ino
}

// Page is a request for entries of a directory.
type Page struct {
	Dir   inode.Ino
	Max   int
	First bool // the listing begins anew; else it goes on after the previous Page
	Below bool // the program is not in this directory yet
	Bare  bool // it reads no files, so it needs no locations

	// After and Suffix ask for numbered names in place of the listing, as in wire.ReadDir.
	After  string
	Suffix int
}

// Policy is the prefetcher of one mount. It fetches no more in vain than programs have used, but for the entries that
// lookups earn (lookups.go).
type Policy struct {
	windows [needs]window
	most    int // Limits.Hints

	dirs  map[inode.Ino]*dir
	byUse lru.List[dir]
	index map[inode.Ino]place // of each entry; the latest, if it has several names
	size  int                 // entries, and one for each directory

	votes  votes // of the last access, with which the next directory begins
	unread int64 // bytes of small files in the directories in which programs are reading

	last access // from which to go on when a Page has arrived
	hits int    // since the last miss
}

// access is the use of an entry, or with ino 0 of the directory itself.
type access struct {
	dir, ino inode.Ino
	need     Need
}

// New makes a Policy that fetches nothing until Limit is called.
func New() *Policy {
	return &Policy{
		dirs: map[inode.Ino]*dir{}, index: map[inode.Ino]place{},
		byUse: lru.List[dir]{Of: func(d *dir) *lru.Links[dir] { return &d.Links }},
	}
}

// Limit sets the limits, at any time.
func (p *Policy) Limit(l Limits) {
	p.most = l.Hints
	for need, most := range l.Window {
		p.windows[need].resize(most)
	}
}

// Listed notes entries that the master has sent to a program. end: they are the last ones.
func (p *Policy) Listed(ino inode.Ino, entries []wire.DirEntry, end bool) {
	p.add(p.directory(ino), entries, end)
}

// List notes that a program begins to read a directory. That earns credit only if it has descended from the parent, so
// a single ls fetches nothing.
func (p *Policy) List(now int64, ino inode.Ino) (b Batch) {
	d := p.dirs[ino]
	if d == nil {
		return b
	}
	if d.listed { // W has gone back since the last pass, while entries and pages are still cached
		d.renew(Change)
		d.renew(Names)
		return b
	}
	p.enter(d, Entries)
	d.listed = true
	hit, cost := d.ahead > 0 || d.pages.busy, len(d.entries)+pageCost
	if d.ahead = 0; p.walkedParent(d).dir != nil {
		p.windows[Entries].use(now, int64(cost), hit)
		p.needed(d, Entries)
	}
	return p.after(now, place{d, -1}, Entries, hit, cost)
}

// Read notes that a program has read n bytes of a file.
func (p *Policy) Read(now int64, ino inode.Ino, n int) Batch {
	at, ok := p.index[ino]
	if !ok {
		return Batch{}
	}
	e := at.entry()
	fresh := min(int64(n), e.bytes()-int64(e.read))
	e.read += uint32(fresh)
	if e.used.has(Bytes) {
		if fresh > 0 && e.earns.has(Bytes) {
			p.windows[Bytes].use(now, fresh, e.fetched.has(Bytes))
		}
		return Batch{}
	}
	if at.dir.used[Bytes] == 0 {
		p.unread += at.dir.unread
	}
	p.unread, at.dir.unread = p.unread-e.bytes(), at.dir.unread-e.bytes()
	b := p.use(now, at, Bytes, fresh+fileCost)
	// The locations of a small directory cost no more than a page of its listing, so a second file is reason enough.
	expected := e.earns.has(Bytes) || len(at.dir.entries) <= PageSize && at.dir.used[Bytes] > 1
	if expected && !e.fetched.has(Bytes) && at.dir.votes.order() == anyOrder && p.windows[Bytes].most > 0 {
		b.Locate = at.dir.unlocated(int(min(fresh/locateCost, locateMost)))
	}
	return b
}

// Use notes that a program has the need Change, Unlink, Xattrs or Target of an inode.
func (p *Policy) Use(now int64, ino inode.Ino, need Need) Batch {
	at, ok := p.index[ino]
	if !ok || at.entry().used.has(need) {
		return Batch{}
	}
	return p.use(now, at, need, 1)
}

// WriteDir notes that a program changes a directory. As with List, that earns credit only within a walk.
func (p *Policy) WriteDir(now int64, ino inode.Ino) Batch {
	at, ok := p.index[ino]
	if !ok || at.entry().used.has(Names) || !at.dir.walked() {
		return Batch{}
	}
	e := at.entry()
	e.used.add(Names)
	at.dir.used[Names]++
	p.windows[Names].use(now, 1, e.fetched.has(Names))
	if d := p.dirs[ino]; d != nil {
		at = place{d, -1}
	}
	p.enter(at.dir, Names)
	if p.windows[Names].size < namesFrom {
		return Batch{}
	}
	p.needed(at.dir, Names)
	return p.after(now, at, Names, e.fetched.has(Names), 1)
}

// use notes the first use of a file. A miss earns nothing while the program only picks a few files out.
func (p *Policy) use(now int64, at place, need Need, amount int64) Batch {
	e := at.entry()
	hit := e.fetched.has(need)
	if near := p.visit(at, need); !hit && !near && !at.dir.dense(need) {
		return Batch{}
	}
	e.earns.add(need)
	p.windows[need].use(now, amount, hit)
	p.needed(at.dir, need)
	return p.after(now, at, need, hit, 1+int(amount/horizonBytes))
}

// after goes on from an access that counts for so many entries. After a hit it waits for further ones, so that
// requests travel in batches.
func (p *Policy) after(now int64, at place, need Need, hit bool, count int) (b Batch) {
	if p.last = (access{dir: at.dir.ino, need: need}); at.index >= 0 {
		p.last.ino = at.entry().ino
	}
	if !hit {
		p.hits = 0
	} else {
		const largest = horizon / 8
		batch := min(p.hits/4+1, largest)
		if p.hits += count; p.hits%batch >= count {
			return b
		}
	}
	p.scan(now, at, &b)
	return b
}

// Fetched ends a Page. more: further entries may follow. After a failure there are neither.
func (p *Policy) Fetched(now int64, page Page, entries []wire.DirEntry, more bool) (b Batch) {
	d := p.dirs[page.Dir]
	if d == nil {
		return b
	}
	if page.After != "" {
		d.series.fetched(entries, more)
	} else if d.pages.fetched(now, more); d.pages.due() {
		next := d.pages.next(d.ino)
		next.Below, next.Bare = page.Below, page.Bare
		b.Pages = append(b.Pages, next)
	}
	if p.add(d, entries, !more && page.After == ""); !d.listed {
		d.ahead += len(entries)
	}
	if at, ok := p.index[p.last.ino]; ok {
		p.scan(now, at, &b)
	} else if from := p.dirs[p.last.dir]; from != nil && p.last.ino == 0 {
		p.scan(now, place{from, -1}, &b)
	}
	return b
}

// Forget drops the hints of a directory, so that it is fetched again for the next program.
func (p *Policy) Forget(ino inode.Ino) {
	if d := p.dirs[ino]; d != nil {
		p.remove(d)
	}
}
