package prefetch

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/series"
	"github.com/varvefs/varve/wire"
)

// A program that knows its names lists nothing, and would ask the master for each. Its misses earn pages of the
// directory's listing. If the names are numbered, only the next ones are fetched, in a directory of any size.

const (
	missGain   = 4    // entries that a miss adds to the window
	missGap    = 50e6 // between two misses in one directory that belong together
	smallAfter = 2    // misses after which a directory is fetched if it fits into the window
	pageAfter  = 8    // misses that earn a page in any case

	seriesFrom = 3 // steps after which numbered names are fetched
	seriesGain = 8 // entries for each step so far
)

// Lookup is a name that a program has looked up.
type Lookup struct {
	Dir  inode.Ino
	Name string
	Ino  inode.Ino // 0: the name does not exist

	Cookie uint64 // of a name that the master has found, as in wire.DirEntry; 0: not known
}

// Hit notes a lookup of an existing name that the mount has answered from its cache.
func (p *Policy) Hit(now int64, l Lookup) (b Batch) {
	d := p.dirs[l.Dir]
	if d == nil {
		return b
	}
	if at := p.index[l.Ino]; at.dir == d && d.ahead > 0 && !at.entry().used.has(Entries) {
		amount := int64(1)
		if !d.entered.has(Entries) {
			amount += pageCost
		}
		d.ahead--
		p.visit(at, Entries)
		p.windows[Entries].use(now, amount, true)
		p.needed(d, Entries)
		if b = p.after(now, at, Entries, true, 1); d.pages.hit(now) {
			b.Pages = append(b.Pages, d.pages.next(d.ino))
		}
	}
	p.followSeries(d, l.Name, false, &b)
	return b
}

// Miss notes a lookup that the master has answered. size is the number of entries in the directory, or 0 if it is not
// to be listed.
func (p *Policy) Miss(now int64, l Lookup, size int) (b Batch) {
	w := &p.windows[Entries]
	if w.most == 0 {
		return b
	}
	d := p.directory(l.Dir)
	if p.enter(d, Entries); l.Ino != 0 && p.followSeries(d, l.Name, true, &b) || size == 0 {
		return b
	}
	w.use(now, missGain, false)
	if l.Ino != 0 {
		d.stride.missed(l.Cookie)
	}
	if d.pages.missed(now); d.stride.sparse(size) {
		d.pages.misses = 0
		return b
	}
	switch expected := d.needs.has(Entries) || d.pages.misses >= smallAfter && size <= PageSize; {
	case expected && !d.pages.begun && w.take(int64(size)+pageCost):
		b.Pages = append(b.Pages, d.pages.all(d.ino, size))
	case d.pages.due():
		b.Pages = append(b.Pages, d.pages.next(d.ino))
	}
	return b
}

// pager follows the misses in a directory, and the listing that is fetched for them.
type pager struct {
	last   int64 // miss or page
	misses int   // that have not been spent on a page
	begun  bool
	busy   bool
	ended  bool
}

func (g *pager) missed(now int64) {
	if !g.busy && now-g.last > missGap {
		*g = pager{}
	}
	g.last = now
	g.misses++
}

// hit counts the first use of a fetched entry like a miss, and reports whether a page is due.
func (g *pager) hit(now int64) bool {
	if g.begun {
		g.last = now
		g.misses++
	}
	return g.due()
}

func (g *pager) due() bool { return g.misses >= pageAfter && !g.busy && !g.ended }

// all begins a listing of so many entries, which the window has paid for.
func (g *pager) all(dir inode.Ino, size int) Page {
	g.misses += (size + PageSize - 1) / PageSize * pageAfter
	return g.next(dir)
}

func (g *pager) next(dir inode.Ino) Page {
	page := Page{Dir: dir, Max: PageSize, First: !g.begun}
	g.misses, g.begun, g.busy = max(g.misses-pageAfter, 0), true, true
	return page
}

func (g *pager) fetched(now int64, more bool) { g.last, g.busy, g.ended = now, false, !more }

// numbered is the last lookups in a directory, while each has found the next name of a series.
type numbered struct {
	name   string // of the last one
	suffix int
	steps  int

	last  string // name that was fetched; "": the cache has had all
	left  int    // fetched names that the program has not reached
	busy  bool
	ended bool
}

// followSeries reports whether a name continues a series, and adds the following names to b if they are due.
func (p *Policy) followSeries(d *dir, name string, missed bool, b *Batch) bool {
	s := &d.series
	if name == s.name {
		return false
	}
	suffix, follows := series.Follows(s.name, name)
	if !follows || s.steps > 0 && suffix != s.suffix || missed && s.ended {
		*s = numbered{name: name}
		return false
	}
	s.name, s.suffix = name, suffix
	if s.steps++; s.steps < seriesFrom || s.last == "" && !missed {
		return false
	}
	size := min(s.steps*seriesGain, PageSize, int(p.windows[Entries].most))
	if s.left--; !s.busy && !s.ended && s.left < size/2 {
		if s.left <= 0 {
			s.last, s.left = name, 0
		}
		s.busy = true
		b.Pages = append(b.Pages, Page{Dir: d.ino, Max: size, After: s.last, Suffix: suffix})
	}
	return true
}

func (s *numbered) fetched(entries []wire.DirEntry, more bool) {
	if !s.busy { // the series has broken off meanwhile
		return
	}
	if s.busy, s.ended = false, !more; len(entries) > 0 {
		s.last, s.left = entries[len(entries)-1].Name, s.left+len(entries)
	}
}
