package metadata

import (
	"bytes"
	"hash/maphash"
	"iter"
	"slices"
	"strings"
)

const namePage = 1 << 18

// edge is a name. Once it is removed its child is 0, and it stays in its lists.
type edge struct {
	parent, child Ino
	older         uint32 // the next edge of the directory
	chain         uint32 // and of the bucket
	name          uint64 // its offset in names.pages << 8 | its length
}

// names has the edges. Only the directories in which a name was looked up are in the hash table.
type names struct {
	edges   arena[edge]
	pages   [][]byte
	buckets []uint32
	hashed  int
}

var nameSeed = maphash.MakeSeed()

func (s *names) nameOf(e *edge) []byte {
	off := e.name >> 8
	return s.pages[off/namePage][off%namePage:][:e.name&0xff]
}

func (s *names) newEdge(parent, child Ino, name []byte) uint32 {
	if n := len(s.pages); n == 0 || len(s.pages[n-1])+len(name) > namePage {
		s.pages = append(s.pages, make([]byte, 0, namePage))
	}
	last := len(s.pages) - 1
	off := uint64(last)*namePage + uint64(len(s.pages[last]))
	s.pages[last] = append(s.pages[last], name...)
	return s.edges.add(edge{parent: parent, child: child, name: off<<8 | uint64(len(name))})
}

func (s *names) bucket(dir Ino, name []byte) *uint32 {
	return &s.buckets[(maphash.Bytes(nameSeed, name)+uint64(dir)*0x9e3779b97f4a7c15)%uint64(len(s.buckets))]
}

func (s *names) hash(i uint32) {
	if s.hashed >= len(s.buckets) {
		old := s.buckets
		s.buckets, s.hashed = make([]uint32, max(1024, 2*len(old))), 0
		for _, j := range old {
			for j != 0 {
				next := s.edges.at(j).chain
				s.hash(j)
				j = next
			}
		}
	}
	if e := s.edges.at(i); e.child != 0 {
		head := s.bucket(e.parent, s.nameOf(e))
		e.chain, *head = *head, i
		s.hashed++
	}
}

// ValidName reports whether Linux can have a name.
func ValidName(name []byte) bool {
	return len(name) > 0 && len(name) <= 255 && string(name) != "." && string(name) != ".." &&
		bytes.IndexByte(name, '/') < 0 && bytes.IndexByte(name, 0) < 0
}

// edgesOf lists the names of a directory, the newest first, as the master does.
func (t *Tree) edgesOf(dir Ino) iter.Seq2[uint32, *edge] {
	return func(yield func(uint32, *edge) bool) {
		if n := t.node(dir); n.Kind == Dir {
			for i := n.ext; i != 0; i = t.edges.at(i).older {
				if e := t.edges.at(i); e.child != 0 && !yield(i, e) {
					return
				}
			}
		}
	}
}

// Children lists a directory. The caller must not change the names.
func (t *Tree) Children(dir Ino) iter.Seq2[[]byte, Ino] {
	return func(yield func([]byte, Ino) bool) {
		for _, e := range t.edgesOf(dir) {
			if !yield(t.nameOf(e), e.child) {
				return
			}
		}
	}
}

// find returns nil if there is no such name.
func (t *Tree) find(dir Ino, name []byte) *edge {
	if n := t.node(dir); !n.indexed && n.Kind == Dir {
		n.indexed = true
		for i := range t.edgesOf(dir) {
			t.hash(i)
		}
	}
	if len(t.buckets) == 0 {
		return nil
	}
	for at := t.bucket(dir, name); *at != 0; {
		switch e := t.edges.at(*at); {
		case e.child == 0: // a lock file may have been made and removed a million times
			*at = e.chain
			t.hashed--
		case e.parent == dir && bytes.Equal(t.nameOf(e), name):
			return e
		default:
			at = &e.chain
		}
	}
	return nil
}

// Resolve returns the inode of a path from the top directory, or 0.
func (t *Tree) Resolve(path string) Ino {
	ino := Root
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		e := t.find(ino, []byte(name))
		if e == nil {
			return 0
		}
		ino = e.child
	}
	return ino
}

// Parent returns the directory that a directory is in, or 0. It holds until the first SetNames.
func (t *Tree) Parent(dir Ino) Ino {
	if t.Attr(dir).Kind != Dir {
		return 0
	}
	return t.edges.get(t.node(dir).count).parent
}

// Name is one in a directory, with what a listing shows of its inode: all of Attr but the class, the trash time and
// the flags.
type Name struct {
	Name  []byte
	Ino   Ino
	Shown Attr
	Links uint16
}

// SetNames replaces the names of a directory. The caller must put their inodes, or take the names away again.
func (t *Tree) SetNames(dir Ino, names []Name) {
	same := 0
	for _, e := range t.edgesOf(dir) {
		if same < 0 || same == len(names) || names[same].Ino != e.child || !bytes.Equal(names[same].Name, t.nameOf(e)) {
			same = -1
			break
		}
		same++
	}
	if same == len(names) {
		return
	}
	for _, e := range t.edgesOf(dir) {
		e.child = 0
	}
	up := t.node(dir)
	up.ext, up.indexed = 0, false
	for _, n := range slices.Backward(names) {
		i := t.newEdge(dir, n.Ino, n.Name)
		t.edges.at(i).older, up.ext = up.ext, i
	}
}

// DropName takes a name away, if it is there.
func (t *Tree) DropName(dir Ino, name []byte) {
	if e := t.find(dir, name); e != nil {
		e.child = 0
	}
}

// attach gives an inode a name, and changes no time.
func (t *Tree) attach(dir, child Ino, name []byte) {
	i, up, n := t.newEdge(dir, child, name), t.node(dir), t.node(child)
	t.edges.at(i).older, up.ext = up.ext, i
	if n.links++; n.Kind == Dir {
		n.count = i
	}
	if up.indexed {
		t.hash(i)
	}
}
