package dircache

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Step is what a reader of a directory has to do next.
type Step uint8

// The steps.
const (
	Show  Step = iota // show the entry
	End               // no entry follows
	Await             // wait until the master has answered the async operations, and so has given their names cookies
	Ask               // wait as for Await, and then read on at the master
)

// Next returns the entry that follows a cookie, 0 for the first. The name that had the cookie may be gone.
func (d *Dir) Next(cookie uint64) (Entry, Step) {
	if !d.usable() || d.listing == nil {
		return Entry{}, Ask
	}
	e, ok := d.listing.after(position(cookie))
	switch {
	case cookie == 0 && len(d.overlay) > 0, ok && d.Queued(e.Name): // new names come first
		return Entry{}, Await
	case ok:
		return e, Show
	case d.listing.floor == 0:
		return Entry{}, End
	}
	return Entry{}, Ask
}

// Run is Next for several entries: it appends to run the consecutive entries after cookie, up to the end of a block.
// The step is Show if it appended any.
func (d *Dir) Run(run []Entry, cookie uint64) ([]Entry, Step) {
	if _, step := d.Next(cookie); step != Show {
		return run, step
	}
	b, i := d.listing.seek(position(cookie) - 1)
	for _, e := range d.listing.blocks[b][i:] {
		if d.Queued(e.Name) {
			break
		}
		run = append(run, e)
	}
	return run, Show
}

// NoteKind stores the kind of an entry's inode, which never changes, if the listing still has the entry.
func (d *Dir) NoteKind(e Entry, kind inode.Kind) {
	if l := d.listing; l != nil {
		if b, i := l.seek(e.Cookie); b < len(l.blocks) && l.blocks[b][i] == e {
			l.blocks[b][i].Kind = kind
		}
	}
}

// BeginsWith reports whether page, the first page of an earlier listing, is not empty and matches the cached listing.
func (d *Dir) BeginsWith(page []wire.DirEntry) bool {
	cookie := uint64(0)
	for i := range page {
		e, _ := d.Next(cookie)
		if cookie = page[i].Cookie; e.Name != page[i].Name || e.Ino != page[i].Attr.Ino || e.Cookie != cookie {
			return false
		}
	}
	return len(page) > 0
}

// start is the position before the first entry. Cookies go down from there.
const start = math.MaxUint64

func position(cookie uint64) uint64 { return cmp.Or(cookie, start) }

// blockSize is the most entries in a block of a listing, and so the most that an insertion or removal moves.
const blockSize = 128

// listing is a cached prefix of the master's listing of a directory, in descending order of cookies.
type listing struct {
	floor  uint64    // all entries with at least this cookie are present
	blocks [][]Entry // none is empty
	// index has the entries by name, so that a revocation can drop Dir.names and keep the listing. While it is nil,
	// Dir.names has them.
	index map[string]binding
}

func (l *listing) indexed() bool { return l != nil && l.index != nil }

func (l *listing) indexLen() int {
	if l == nil {
		return 0
	}
	return len(l.index)
}

func (l *listing) len() (n int) {
	for _, block := range l.blocks {
		n += len(block)
	}
	return n
}

// seek finds the first entry whose cookie is at most this one. If there is none, block is len(l.blocks).
func (l *listing) seek(cookie uint64) (block, i int) {
	block = sort.Search(len(l.blocks), func(b int) bool { return l.blocks[b][len(l.blocks[b])-1].Cookie <= cookie })
	if block < len(l.blocks) {
		entries := l.blocks[block]
		i = sort.Search(len(entries), func(i int) bool { return entries[i].Cookie <= cookie })
	}
	return block, i
}

func (l *listing) after(cookie uint64) (Entry, bool) {
	if b, i := l.seek(cookie - 1); b < len(l.blocks) {
		return l.blocks[b][i], true
	}
	return Entry{}, false
}

// put adds an entry, or replaces the one with its cookie.
func (l *listing) put(e Entry) {
	switch b, i := l.seek(e.Cookie); {
	case b == len(l.blocks) && (b == 0 || len(l.blocks[b-1]) == blockSize):
		l.blocks = append(l.blocks, []Entry{e})
	case b == len(l.blocks):
		l.blocks[b-1] = append(l.blocks[b-1], e)
	case l.blocks[b][i].Cookie == e.Cookie:
		l.blocks[b][i] = e
	case len(l.blocks[b]) == blockSize:
		full := l.blocks[b]
		l.blocks = slices.Replace(l.blocks, b, b+1, full[:blockSize/2], slices.Clone(full[blockSize/2:]))
		l.put(e)
	default:
		l.blocks[b] = slices.Insert(l.blocks[b], i, e)
	}
}

// remove takes out an entry, unless a rename has passed its cookie on to another name.
func (l *listing) remove(cookie uint64, name string) {
	b, i := l.seek(cookie)
	if b == len(l.blocks) || l.blocks[b][i].Name != name {
		return
	}
	if l.blocks[b] = slices.Delete(l.blocks[b], i, i+1); len(l.blocks[b]) == 0 {
		l.blocks = slices.Delete(l.blocks, b, b+1)
	} else if len(l.blocks[b]) < cap(l.blocks[b])/4 { // the few names that stay in a spool must not keep whole blocks
		l.blocks[b] = slices.Clone(l.blocks[b])
	}
}
