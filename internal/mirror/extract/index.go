// Package extract lists a delta by paths, and writes its files to a local directory, for 'varve inspect stream'. Both
// read the delta twice, since a record may give a name to what came long before it. One goroutine owns an Index.
package extract

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/delta"
)

const (
	maxMemory = 1 << 30
	nameCost  = 128 // what the tables take for a name, beside its bytes
	maxPath   = 64 << 10

	remedy = "use 'varve receive'; 'varve up' makes a cluster for that on any machine"
)

// place is a name in a directory.
type place struct {
	dir  delta.ID
	name string
}

// records is a Sink that looks only at those.
type records func(delta.Record) error

func (f records) Record(r delta.Record) error   { return f(r) }
func (records) Extent(delta.Extent) error       { return nil }
func (records) Checkpoint(delta.Position) error { return nil }
func (records) End(uint64) error                { return nil }

func (records) Begin(h delta.Header) error {
	if h.Start.Records > 0 {
		return errors.New("this stream continues another one, and lacks the names of that; " + remedy)
	}
	return nil
}

// Index has the names that a reader cannot know when it comes to an inode. It has none of a new file with one link.
type Index struct {
	old    map[delta.ID]place   // in the base
	now    map[delta.ID]place   // of new directories, and of what was moved or linked
	links  map[delta.ID][]place // of new files, but for the one that their records follow
	last   delta.Record
	memory int
}

// NewIndex returns an Index, and the Sink that fills it.
func NewIndex() (*Index, delta.Sink) {
	x := &Index{old: map[delta.ID]place{}, now: map[delta.ID]place{}, links: map[delta.ID][]place{}}
	return x, records(x.add)
}

func (x *Index) spend(bytes int) error {
	if x.memory += bytes; x.memory > maxMemory {
		return errors.New("the directories, hard links and changed files of the stream need more than 1 GiB of memory; " + remedy)
	}
	return nil
}

func (x *Index) add(r delta.Record) error {
	last, at := x.last, place{r.Dir, r.Name}
	switch x.last = r; {
	case r.Op == delta.Bind && x.old[r.ID].name == "":
		x.old[r.ID] = at
	case r.Op == delta.Link, r.Op == delta.Make && r.Kind == inode.Dir:
		x.now[r.ID] = at
	case r.Op == delta.Make:
		x.links[r.ID] = append(x.links[r.ID], at)
	case r.Op > delta.Make && last.Op == delta.Make && last.ID == r.ID && last.Kind != inode.Dir:
		list := x.links[r.ID]
		if x.links[r.ID] = list[:len(list)-1]; len(list) == 1 {
			delete(x.links, r.ID)
		}
		return x.spend(-nameCost - len(last.Name))
	default:
		return nil
	}
	return x.spend(nameCost + len(r.Name))
}

// path returns that of a place in the base or in the snapshot. A place without a name stands for the inode itself.
func (x *Index) path(at place, base bool) (string, error) {
	names := []string{at.name}
	for size := 0; at.dir != delta.Root; size += len(at.name) + 1 {
		id, known := at.dir, false
		if at, known = x.now[id]; base || !known {
			at, known = x.old[id]
		}
		if !known || size > maxPath {
			return "", fmt.Errorf("the stream has no path of up to 64 KiB to its inode %d; %s", id, remedy)
		}
		names = append(names, at.name)
	}
	slices.Reverse(names)
	return path.Join(append(names, ".")...), nil
}

// paths returns those of an inode in the snapshot. made is the last Make.
func (x *Index) paths(id delta.ID, made *delta.Record) (list []string, err error) {
	places, size := []place{{dir: id}}, 0
	if made.ID == id {
		places = append([]place{{made.Dir, made.Name}}, x.links[id]...)
	}
	for _, at := range places {
		p, err := x.path(at, false)
		if err != nil {
			return nil, err
		}
		if list, size = append(list, p), size+len(p); x.memory+size > maxMemory {
			return nil, x.spend(size)
		}
	}
	return list, nil
}
