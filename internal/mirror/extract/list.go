package extract

import (
	"cmp"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/delta"
)

// What an Entry says. A rename is Removed and Linked.
const (
	Added   = "added"
	Changed = "changed"
	Removed = "removed" // with all below it that is not Linked
	Linked  = "linked"
	Lost    = "lost" // the sender could not read it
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

// List returns a Sink that lists the delta of the index.
func (x *Index) List(each func(Entry) error) delta.Sink {
	var made, lost delta.Record
	return records(func(r delta.Record) error {
		switch r.Op {
		case delta.Make:
			made = r
		case delta.Lose:
			lost = r
		case delta.Remove:
			p, err := x.path(place{r.Dir, r.Name}, true)
			if err != nil {
				return err
			}
			return each(Entry{What: Removed, Path: p})
		case delta.Link:
			to, err1 := x.path(place{r.Dir, r.Name}, false)
			from, err2 := x.path(place{dir: r.ID}, true)
			if err := cmp.Or(err1, err2); err != nil {
				return err
			}
			return each(Entry{What: Linked, Path: to, From: from})
		case delta.Set:
			e := Entry{What: Changed, Size: r.Size, Mtime: r.Attr.Mtime}
			switch r.ID {
			case delta.Root:
				return nil
			case lost.ID:
				e.What = Lost
			case made.ID:
				e.What, e.Dir = Added, made.Kind == inode.Dir
			}
			paths, err := x.paths(r.ID, &made)
			for i := 0; i < len(paths) && err == nil; i++ {
				e.Path = paths[i]
				err = each(e)
			}
			return err
		}
		return nil
	})
}
