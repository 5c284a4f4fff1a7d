package extract

import (
	"fmt"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
)

// indexer is the first pass over one delta.
type indexer struct {
	*Index
	*step
	number   int
	removed  map[place]*node // Bind still finds them
	given    map[place]bool  // the names that it has made behind a gap, in which their removal may lie
	orphans  []*node         // that have been without a name
	previous delta.Record
}

func (in *indexer) Extent(delta.Extent) error { return nil }

func (in *indexer) Gap(error) { in.damaged, in.previous = true, delta.Record{} }

func (in *indexer) Record(r delta.Record) error {
	if r.Op > delta.Make {
		if n := in.ids[r.ID]; in.written != nil && n != nil && n.base.dir != nil && r.Op != delta.Set && r.Op != delta.Xattr {
			in.written[r.ID] = true
		}
		in.changed(r.ID)
		in.previous = r
		return nil
	}
	switch at := (place{in.node(r.Dir), r.Name}); r.Op {
	case delta.Bind:
		if n := in.ids[r.ID]; n == nil || n.base.dir == nil {
			n = in.inBase(at)
			in.ids[r.ID], n.base = n, at
		}
		return in.spend(0)
	case delta.Remove:
		in.remove(at, in.inBase(at))
	default:
		if in.ids[r.ID] == nil {
			in.ids[r.ID] = &node{}
		}
		n := in.ids[r.ID]
		if old := in.names[at]; old != nil && old != n { // its removal lies in a gap
			in.remove(at, old)
		}
		if n.named = true; in.damaged {
			in.given[at] = true
		}
		in.name(at, n)
	}
	in.previous = r
	return in.spend(0)
}

// node returns a directory, whose Make or Bind may lie in a gap.
func (in *indexer) node(id delta.ID) *node {
	if in.ids[id] == nil {
		in.ids[id] = &node{}
		in.orphans = append(in.orphans, in.ids[id])
	}
	return in.ids[id]
}

func (in *indexer) name(at place, n *node) {
	in.names[at], n.places = n, append(n.places, at)
	in.memory += nameCost + len(at.name)
}

func (in *indexer) remove(at place, n *node) {
	in.removed[at], in.orphans = n, append(in.orphans, n)
	delete(in.names, at)
}

// inBase returns what a place has named before this delta.
func (in *indexer) inBase(at place) *node {
	if n := in.removed[at]; n != nil {
		return n
	}
	n := &node{}
	switch {
	case in.given[at]:
		in.removed[at] = n
	case in.names[at] == nil:
		in.name(at, n)
	default:
		return in.names[at]
	}
	if in.number > 0 && in.mentioned[at] == nil {
		in.mentioned[at] = n
	}
	return n
}

// changed notes a record with bytes or attributes. In the first delta it forgets the name that these follow, which the
// second pass will see just before them.
func (in *indexer) changed(id delta.ID) {
	n, made := in.ids[id], &in.previous
	if n == nil {
		return
	}
	if n.last = in.number; in.number > 0 || made.Op != delta.Make || made.ID != id || made.Kind == inode.Dir {
		return
	}
	at := place{in.ids[made.Dir], made.Name}
	delete(in.names, at)
	delete(in.given, at)
	in.memory -= nameCost + len(made.Name)
	if len(n.places) == 1 {
		delete(in.ids, id)
	}
}

// adoptOrphans gives a name to each directory that never got one, and to all that was removed: its Link may be lost.
func (in *indexer) adoptOrphans() {
	dir := in.names[place{in.root, LostFound}]
	if dir == nil {
		dir = &node{}
		in.name(place{in.root, LostFound}, dir)
	}
	for i, n := range in.orphans {
		if _, named := in.placeOf(n); !named {
			name := fmt.Sprint(in.number+1, "-", i+1)
			if len(n.places) > 0 {
				name += fmt.Sprintf("-%.50s", n.places[len(n.places)-1].name)
			}
			in.name(place{dir, name}, n)
		}
	}
}
