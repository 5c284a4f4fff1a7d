// Package refresh brings the tree of an image up to date. The changelog says only what has been touched since, and the
// master says what that is now. Package transfer calls it.
//
//	marks.go  what the lines have touched
//	walk.go   the questions about it
//
// A Refresher belongs to one goroutine. Those that it starts only ask, and touch neither it nor the tree.
package refresh

import (
	"context"
	"errors"

	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
)

// ErrGone is the answer about an inode that does not exist, or is out of the mount's reach.
var ErrGone = errors.New("it was moved or removed")

// Master is that of MooseFS. It serves several goroutines.
type Master interface {
	Classes(context.Context) ([]metadata.Class, error)
	// Inode returns the name of the class in place of its number.
	Inode(context.Context, metadata.Ino) (in *metadata.Inode, class string, err error)
	Names(ctx context.Context, dir metadata.Ino) ([]metadata.Name, error)
}

// Depth says how much is asked beyond what the lines have touched.
type Depth uint8

// The depths.
const (
	Touched  Depth = iota
	Listings       // each directory is listed, and an inode that it shows with other attributes is asked for
	All
)

// mark has the last line that has touched an inode.
type mark struct {
	version uint64
	ctime   uint32 // see metadata.Touch
	placed  bool   // by any line
}

// Refresher works on one tree. A version that it stores is that of a line, and 0 stands for none.
type Refresher struct {
	Master Master
	Depth  Depth
	// Base is the manifest of the last pass. If that is newer than the image, it has most of the answers.
	Base   *manifest.Manifest
	Unload func() // is called now and then while Base is read

	// These count the ctimes of the master that were compared with those of the image and its lines, those that are
	// equal, and those that cannot be of the same cluster.
	Tried, Agreed, Contradicted int

	tree    *metadata.Tree
	marked  bool // since the last walk
	inodes  map[metadata.Ino]mark
	below   map[metadata.Ino]uint64
	places  map[metadata.Ino]map[string]uint64
	deepest uint64 // the last line that has touched a whole tree
	anyDir  uint64
	all     uint64

	sources []uint64 // the version as of which each source is
	stamps  []stamp
	listed  []metadata.Class // by the master
	classes map[string]uint8 // by the names that they have in a manifest
	lookups int
}

// source is where the tree has something from: the image, the base, or one of the walks that follow.
type source uint8

const (
	fromImage source = iota
	fromBase
	firstWalk
)

// stamp is about one inode.
type stamp struct {
	own, names source
	visited    source // of a directory: the last walk that has come there
}

func (r *Refresher) begin(t *metadata.Tree) {
	if r.tree == nil {
		r.tree, r.sources = t, []uint64{fromImage: t.Version, fromBase: r.Base.Version}
		r.inodes, r.below, r.places = map[metadata.Ino]mark{}, map[metadata.Ino]uint64{}, map[metadata.Ino]map[string]uint64{}
		r.putClasses()
	}
}

// stamp is good until the next call.
func (r *Refresher) stamp(ino metadata.Ino) *stamp {
	if lack := int(ino) + 1 - len(r.stamps); lack > 0 {
		r.stamps = append(r.stamps, make([]stamp, max(lack, int(r.tree.Highest())+1-len(r.stamps)))...)
	}
	return &r.stamps[ino]
}

// Marked reports whether a line has touched anything since the last walk.
func (r *Refresher) Marked() bool { return r.marked }

// See takes each line behind the image, before the tree observes it.
func (r *Refresher) See(t *metadata.Tree, l metadata.Line) {
	r.begin(t)
	touch := l.Touch()
	if ino, atime, mtime, ctime := l.Times(); ino != 0 && r.seeTimes(l.Version, ino, atime, mtime, ctime) {
		touch.Inodes[0], touch.Ctime = ino, ctime
	}
	if touch.Empty() {
		return
	}
	r.marked = true
	for _, ino := range touch.Inodes {
		if ino != 0 {
			r.inodes[ino] = mark{l.Version, touch.Ctime, ino == touch.Placed || r.inodes[ino].placed}
		}
	}
	switch {
	case touch.All:
		r.all = l.Version
	case touch.AnyDir:
		r.anyDir = l.Version
	case touch.Below != 0:
		r.below[touch.Below], r.deepest = l.Version, l.Version
	case touch.Dir != 0:
		if r.places[touch.Dir] == nil {
			r.places[touch.Dir] = map[string]uint64{}
		}
		r.places[touch.Dir][string(touch.Name)], r.deepest = l.Version, l.Version
	}
	if touch.Placed != 0 && r.deepest != 0 && string(l.Op) == "MOVE" { // it may come from such a tree
		r.below[touch.Placed] = r.deepest
	}
}

// seeTimes reports whether a line is more than a read. The importer's own reads give one for each file that it copies.
func (r *Refresher) seeTimes(version uint64, ino metadata.Ino, atime, mtime, ctime uint32) bool {
	last, a := r.inodes[ino].version, r.tree.Attr(ino)
	if version >= r.Base.Version && (last != 0 || a.Kind == 0 || ctime != 0 && ctime != a.Ctime) && r.adopt(ino, last) {
		a = r.tree.Attr(ino)
	}
	r.tree.SetAtime(ino, atime)
	return ctime != 0 && (a.Mtime != mtime || a.Ctime != ctime)
}

// markAbove returns the last line that may have touched a whole tree that the top directory was in.
func (r *Refresher) markAbove(top metadata.Ino) uint64 {
	for dir := top; dir != metadata.Root; dir = r.tree.Parent(dir) {
		up := r.tree.Parent(dir)
		if up == 0 || r.inodes[dir].placed || r.below[up] != 0 {
			return r.deepest
		}
		if places := r.places[up]; places != nil {
			for name, ino := range r.tree.Children(up) {
				if ino == dir && places[string(name)] != 0 {
					return r.deepest
				}
			}
		}
	}
	return 0
}

// unloadEvery is a number of lookups in the base, each of which may map a huge page while the tree needs the memory.
const unloadEvery = 256

// inBase finds an inode, if the base is of use.
func (r *Refresher) inBase(ino metadata.Ino) (manifest.Index, bool) {
	if !r.Base.Asked || r.Depth == All || r.sources[fromBase] <= r.sources[fromImage] {
		return 0, false
	}
	if r.lookups++; r.lookups%unloadEvery == 0 {
		r.Unload()
	}
	return r.Base.Find(ino)
}

// adopt replaces what the image has of an inode with what the base has, unless a later line has touched it.
func (r *Refresher) adopt(ino metadata.Ino, touched uint64) bool {
	if touched >= r.sources[fromBase] || int(ino) < len(r.stamps) && r.stamps[ino].own != fromImage {
		return false
	}
	i, found := r.inBase(ino)
	if !found {
		return false
	}
	in := r.Base.Inode(i)
	if in.Links = uint16(r.tree.Links(ino)); in.Kind.HasClass() {
		if in.Class, found = r.classes[r.Base.Classes[in.Class].Name]; !found {
			return false
		}
	}
	r.tree.Put(ino, in)
	s := r.stamp(ino)
	if s.own = fromBase; in.Kind == metadata.Dir && s.names == fromImage {
		s.names = fromBase
		r.tree.SetNames(ino, r.Base.Names(i))
	}
	return true
}
