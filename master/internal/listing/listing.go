// Package listing computes the long lists that an operator asks for: open files, locks, missing chunks, and
// the chunks on a disk.
//
// A list needs a look at millions of things, so it is a Job that does a bounded share of the work in each turn of the
// master's loop, and one reply is a page of it. The loop owns a job and all that the job reads, which may change
// between two steps.
package listing

import (
	"cmp"
	"slices"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
)

const (
	pageSize     = 1000 // entries of one reply, plus those of the same inode as the last
	pathsPerStep = 100  // files whose paths one step finds
	maxPaths     = 16   // of one file
	maxSharers   = 5000 // entries of one chunk: a reply must fit into a message
)

// Job does one step of its work. It returns the reply when that is complete, and nil before.
type Job[Reply any] func() *Reply

// appendPaths adds the paths of an inode, up to maxPaths in all.
func appendPaths(paths []string, st *state.State, ino inode.Ino) []string {
	st.Names(ino, func(parent inode.Ino, name string) {
		if len(paths) >= maxPaths {
			return
		}
		if path := st.PathOf(parent); path != "" {
			paths = append(paths, strings.TrimSuffix(path, "/")+"/"+name)
		}
	})
	return paths
}

// chunkFiles lists the files that have the chunks which a scan finds: an entry for each place in a file. The entries of
// one chunk follow each other, in one page.
type chunkFiles[T any] struct {
	st    *state.State
	scan  func(at uint64, found func(chunk.ID, T) bool) (next uint64)
	about func(entry *T) fileFields

	list  []T
	named int    // entries that have their paths
	next  uint64 // where the scan goes on
	ended bool
}

// fileFields points into an entry of such a list.
type fileFields struct {
	ino, more *uint64
	index     *uint32
	paths     *[]string
}

// add lists the files that have a chunk, up to a number.
func (c *chunkFiles[T]) add(id chunk.ID, entry T, most int) {
	first, fields := len(c.list), c.about(&entry)
	for ino, k := range state.FilesWith(c.st, id) {
		if len(c.list)-first == most {
			*c.about(&c.list[len(c.list)-1]).more++
			continue
		}
		*fields.ino, *fields.index = uint64(ino), k.Index
		c.list = append(c.list, entry)
	}
}

// step does a bounded share of the work, and reports whether the page is complete.
func (c *chunkFiles[T]) step() bool {
	if c.named == len(c.list) {
		limit := min(len(c.list)+pathsPerStep, pageSize)
		c.next = c.scan(c.next, func(id chunk.ID, entry T) bool {
			c.add(id, entry, maxSharers)
			return len(c.list) < limit
		})
		c.ended = c.next == 0 || len(c.list) >= pageSize
	}
	for end := min(c.named+pathsPerStep, len(c.list)); c.named < end; c.named++ {
		c.name(c.about(&c.list[c.named]))
	}
	return c.ended && c.named == len(c.list)
}

// name gives an entry its paths. A place that only snapshots have gets those in each of them, the newest first.
func (c *chunkFiles[T]) name(entry fileFields) {
	files := []inode.Ino{inode.Ino(*entry.ino)}
	if snaps := state.SnapsOf(c.st); snaps.IsVersion(files[0]) {
		if files = snaps.Readers(files[0], *entry.index); len(files) > 0 {
			*entry.ino = uint64(files[0])
		}
	}
	*entry.paths = []string{}
	for _, ino := range files[:min(len(files), maxPaths)] {
		*entry.paths = appendPaths(*entry.paths, c.st, ino)
	}
}

// page selects, of entries that come in any order, those with the lowest inode numbers from one on. The entries of one
// inode stay together: the next page begins with another inode.
type page[T any] struct {
	from, end inode.Ino // end: nothing from here on is kept; 0: all is
	ino       func(*T) inode.Ino
	list      []T
	limit     int // length at which to cut again
}

func (p *page[T]) add(e T) {
	if ino := p.ino(&e); ino < p.from || p.end != 0 && ino >= p.end {
		return
	}
	if p.list = append(p.list, e); len(p.list) >= max(p.limit, 4*pageSize) {
		p.cut()
		p.limit = 2 * len(p.list)
	}
}

// cut sorts the entries and drops those that belong to later pages.
func (p *page[T]) cut() {
	slices.SortStableFunc(p.list, func(a, b T) int { return cmp.Compare(p.ino(&a), p.ino(&b)) })
	if len(p.list) <= pageSize {
		return
	}
	last := p.ino(&p.list[pageSize-1])
	n := pageSize
	for n < len(p.list) && p.ino(&p.list[n]) == last {
		n++
	}
	if n < len(p.list) {
		p.list, p.end = p.list[:n], last+1
	}
}

// result returns the entries, and where the next page begins; 0: there is none.
func (p *page[T]) result() ([]T, uint64) {
	p.cut()
	return p.list, uint64(p.end)
}
