// Package extract lists a delta by paths, and writes the files of a chain of deltas to a local directory, for 'varve
// inspect stream'. Both read everything twice: the first pass fills an Index with the final names, so that the second
// writes each file in its final place. Deltas may have gaps. One goroutine owns an Index.
package extract

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
)

const (
	maxMemory = 4 << 30
	nameCost  = 320 // what the tables take for a name, beside its bytes
	maxPath   = 64 << 10

	// Remedy is the way for streams that this package cannot take.
	Remedy = "use 'varve receive'; 'varve up' makes a cluster for that on any machine"
	// LostFound is the directory for what has lost its name in a gap.
	LostFound = "lost+found"
)

// place is a name in a directory.
type place struct {
	dir  *node
	name string
}

// node is an inode, through all deltas.
type node struct {
	places []place // that it has had; Index.names says which of them still hold
	base   place   // where a Bind has found it
	last   int     // the last delta that changes it
	named  bool    // by a Make or a Link, so it is missed if it cannot be written
	out    *local
}

// step is what the Index keeps of one delta.
type step struct {
	ids       map[delta.ID]*node
	written   map[delta.ID]bool // the files of its base whose bytes it changes; nil unless it follows a damaged delta
	damaged   bool
	unchecked bool // that its base is the delta before
}

// Index has the tree at the end of a chain. Most of that is files which the first delta makes with one name, and which no
// other mentions. They have no node, so that memory goes by the directories, the hard links and the changes.
type Index struct {
	root      *node
	names     map[place]*node
	mentioned map[place]*node // the files without a node that later deltas mention, by their first places
	steps     []*step
	memory    int
}

// NewIndex returns that of an empty chain.
func NewIndex() *Index {
	return &Index{root: &node{}, names: map[place]*node{}, mentioned: map[place]*node{}}
}

// Reader gives one delta to a sink, the same each time.
type Reader func(Sink) error

// Sink is a stream.Salvager.
type Sink interface {
	Record(delta.Record) error
	Extent(delta.Extent) error
	Gap(why error)
}

// Add appends a delta to the chain. checked says that the one before is known to be its base.
func (x *Index) Add(read Reader, checked bool) error {
	s := &step{ids: map[delta.ID]*node{delta.Root: x.root}, unchecked: !checked}
	in := &indexer{Index: x, step: s, number: len(x.steps), removed: map[place]*node{}, given: map[place]bool{}}
	if damaged(x.steps) {
		s.written = map[delta.ID]bool{}
	}
	x.steps = append(x.steps, s)
	err := read(in)
	if s.damaged {
		in.adoptOrphans()
	}
	return err
}

func (x *Index) spend(bytes int) error {
	if x.memory += bytes; x.memory > maxMemory {
		return errors.New("the directories, hard links and changed files need more than 4 GiB of memory; " + Remedy)
	}
	return nil
}

// placeOf returns the newest name of a node, if it has one left.
func (x *Index) placeOf(n *node) (place, bool) {
	for _, at := range slices.Backward(n.places) {
		if x.names[at] == n {
			return at, true
		}
	}
	return place{}, false
}

func placeInBase(n *node) (place, bool) { return n.base, n.base.dir != nil }

// path returns that of a place, or "" if a directory above it has no name.
func (x *Index) path(at place, placeOf func(*node) (place, bool)) (string, error) {
	names := []string{at.name}
	var named bool
	for size := 0; at.dir != x.root; size += len(at.name) + 1 {
		if at.dir == nil || size > maxPath {
			return "", fmt.Errorf("the stream has no path of up to 64 KiB to %q; %s", names[0], Remedy)
		} else if at, named = placeOf(at.dir); !named {
			return "", nil
		}
		names = append(names, at.name)
	}
	slices.Reverse(names)
	return path.Join(append(names, ".")...), nil
}

// inodeNames is what the Index knows of an inode in the second pass. The first pass cannot tell that a mentioned file
// has further hard links, so there may be two nodes.
type inodeNames struct {
	nodes []*node
	plain []place // the name that has no node
}

// find returns the names of an inode of a delta. made is the last Make.
func (x *Index) find(number int, id delta.ID, made *delta.Record) (found inodeNames) {
	ids := x.steps[number].ids
	if n := ids[id]; n != nil {
		found.nodes = []*node{n}
	}
	if number == 0 && made.Op == delta.Make && made.ID == id && made.Kind != inode.Dir {
		if at := (place{ids[made.Dir], made.Name}); x.mentioned[at] != nil {
			found.nodes = append(found.nodes, x.mentioned[at])
		} else if x.names[at] == nil {
			found.plain = []place{at}
		}
	}
	return found
}

// paths returns those that an inode has at the end of the chain, sorted.
func (x *Index) paths(of inodeNames) (list []string, _ error) {
	places, size := of.plain, 0
	for _, n := range of.nodes {
		if n == x.root {
			return []string{"."}, nil
		}
		for _, at := range n.places {
			if x.names[at] == n {
				places = append(places, at)
			}
		}
	}
	for _, at := range places {
		p, err := x.path(at, x.placeOf)
		if size += len(p); err != nil {
			return nil, err
		} else if x.memory+size > maxMemory {
			return nil, x.spend(size)
		} else if p != "" {
			list = append(list, p)
		}
	}
	slices.Sort(list)
	return slices.Compact(list), nil
}
