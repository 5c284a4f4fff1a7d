package extract

import (
	"cmp"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
)

// What an Entry says. A rename is Removed and Linked.
const (
	Added   = "added"
	Changed = "changed"
	Removed = "removed" // with all below it that is not Linked
	Linked  = "linked"
	Lost    = "lost" // the sender could not read it, or it is damaged
)

// Entry is a line of a listing.
type Entry struct {
	What  string `json:"what"`
	Path  string `json:"path"`           // in the snapshot, unless it is Removed
	From  string `json:"from,omitempty"` // the path in the base of what is Linked
	Dir   bool   `json:"dir,omitempty"`  // known only of what is Added
	Size  uint64 `json:"size,omitempty"`
	Mtime int64  `json:"mtime,omitempty"` // nanoseconds since 1970
}

// List reads the only delta of the index again.
func (x *Index) List(read Reader, each func(Entry) error, gap func(why error)) error {
	return read(&lister{index: x, each: each, gap: gap})
}

type lister struct {
	index      *Index
	each       func(Entry) error
	gap        func(error)
	made, lost delta.Record
	open       delta.Record // the last one of an inode that has had no Set yet
}

func (l *lister) Extent(delta.Extent) error { return nil }

func (l *lister) Gap(why error) {
	if l.open.Op != 0 {
		l.lost = l.open
		_ = l.changed(&l.open) // the listing fails anyway
	}
	l.made, l.open = delta.Record{}, delta.Record{}
	l.gap(why)
}

func (l *lister) Record(r delta.Record) error {
	x, ids := l.index, l.index.steps[0].ids
	switch at := (place{ids[r.Dir], r.Name}); r.Op {
	case delta.Make:
		l.made = r
	case delta.Truncate, delta.Chunk:
		l.open = r
	case delta.Lose:
		l.lost = r
	case delta.Remove:
		p, err := x.path(at, placeInBase)
		if p == "" {
			return err
		}
		return l.each(Entry{What: Removed, Path: p})
	case delta.Link:
		to, err1 := x.path(at, x.placeOf)
		from, err2 := x.path(place{dir: ids[r.ID]}, placeInBase)
		if err := cmp.Or(err1, err2); err != nil {
			return err
		}
		return l.each(Entry{What: Linked, Path: to, From: from})
	case delta.Set:
		l.open = delta.Record{}
		return l.changed(&r)
	}
	return nil
}

func (l *lister) changed(r *delta.Record) error {
	e := Entry{What: Changed, Size: r.Size, Mtime: r.Attr.Mtime}
	switch r.ID {
	case delta.Root:
		return nil
	case l.lost.ID:
		e.What = Lost
	case l.made.ID:
		e.What, e.Dir = Added, l.made.Kind == inode.Dir
	}
	paths, err := l.index.paths(l.index.find(0, r.ID, &l.made))
	for i := 0; i < len(paths) && err == nil; i++ {
		e.Path = paths[i]
		err = l.each(e)
	}
	return err
}
