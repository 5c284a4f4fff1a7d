// Package metadata reads the image of a MooseFS 3 master, and replays its changelog. FORMAT.md describes both. Package
// source calls it. It is pure: a Tree belongs to its caller, and has no lock.
//
//	tree.go       inodes and what hangs on them
//	names.go      directories
//	tables.go     storage that the garbage collector need not scan
//	acl.go        access control lists and extended attributes
//	class.go      storage classes
//	image.go      the reader of images
//	line.go       the syntax of the changelog
//	replay*.go    its operations
//	dump.go       a Tree as text
package metadata

import (
	"iter"
	"slices"

	"github.com/varvefs/varve/inode"
)

// Ino is an inode number of MooseFS. It may be used again after a day.
type Ino uint32

// Root is the top directory.
const Root Ino = 1

// ChunkID names a chunk, and is never used again. 0 is a hole. A chunk that only one file has is overwritten in place.
type ChunkID uint64

// Kind is the type of an inode, with the numbers of the image.
type Kind uint8

// The kinds.
const (
	File Kind = iota + 1
	Dir
	Symlink
	Fifo
	BlockDev
	CharDev
	Socket
	Trashed   // a removed file that can come back
	Sustained // a removed file that is still open
)

func (k Kind) hasChunks() bool { return k == File || k >= Trashed }

// HasClass reports whether a storage class and a trash time mean anything to this kind.
func (k Kind) HasClass() bool { return k == Dir || k.hasChunks() }

// Attr is what an image has of every inode. Times are seconds since 1970.
type Attr struct {
	Size                uint64 // of a file
	Uid, Gid            uint32
	Atime, Mtime, Ctime uint32
	Mode                uint16 // see Tree.Mode
	TrashHours          uint16
	Kind                Kind // 0: there is no such inode
	Class               uint8
	Flags               inode.Extra
	WinAttr             uint8
}

type node struct {
	Attr
	// A file has count chunks from ext on in Tree.chunks. A directory has its newest edge in ext, and its own in count.
	// Of a symbolic link ext is the text of the target, and of a device its number.
	ext, count uint32
	xattrs     text
	acls       [2]text // see aclType
	links      uint16
	roomy      bool // of a file: its chunks have room up to the next power of two
	indexed    bool // of a directory: its edges are in Tree.buckets
}

// Quota is that of a directory. Soft and Hard are in the order inodes, length, size, realsize.
type Quota struct {
	Grace      uint32 // seconds; 0: the master's default
	Flags      uint8  // the low four bits say which of Soft count, the high ones which of Hard
	Soft, Hard [4]uint64
}

// Session is a mount.
type Session struct {
	IP         uint32
	MountPoint string
	ReadOnly   bool
}

// Mounts are the sessions, and their open files.
type Mounts struct {
	Sessions map[uint32]Session
	open     map[Ino][]uint32
}

// freed is an inode number that may not be used again yet.
type freed struct {
	ino  Ino
	time uint32
}

const trashBuckets = 4096

// Tree is the metadata of a cluster at one version.
type Tree struct {
	Cluster  uint64
	Version  uint64 // of the next line of the changelog
	Time     uint32 // of the last line, or the latest ctime of an image
	Replayed bool   // Time is that of a line

	Classes  map[uint8]Class
	Quotas   map[Ino]Quota
	Locked   map[ChunkID]uint32 // chunks that a mount is writing, and when their locks expire
	Archived uint64             // chunks that have the archive bit in the image

	Mounts

	nodes   table[node]
	highest Ino
	chunks  arena[ChunkID]
	texts   texts
	names

	removed [trashBuckets]map[Ino]string // trashed and sustained files, with the paths that they had
	free    []freed                      // the oldest first
	taken   table[uint64]                // a bit for each number that is in use or in free
	lowest  Ino                          // no number below is available
}

func newTree() *Tree {
	t := &Tree{
		Classes: map[uint8]Class{}, Quotas: map[Ino]Quota{}, Locked: map[ChunkID]uint32{},
		Mounts: Mounts{map[uint32]Session{}, map[Ino][]uint32{}},
	}
	t.edges.add(edge{}) // 0 is none
	t.take(0)
	return t
}

// Highest bounds the inode numbers.
func (t *Tree) Highest() Ino { return t.highest }

func (t *Tree) node(ino Ino) *node { return t.nodes.at(uint32(ino)) }

// Attr returns the zero value for a number that is not in use.
func (t *Tree) Attr(ino Ino) Attr { return t.nodes.get(uint32(ino)).Attr }

// Links counts the names of an inode.
func (t *Tree) Links(ino Ino) int { return int(t.node(ino).links) }

// Target is that of a symbolic link, and empty for other kinds.
func (t *Tree) Target(ino Ino) string {
	if n := t.node(ino); n.Kind == Symlink {
		return t.texts.get(text(n.ext))
	}
	return ""
}

// Rdev is the number of a device in Linux's form, and 0 for other kinds.
func (t *Tree) Rdev(ino Ino) uint32 {
	if n := t.node(ino); n.Kind == BlockDev || n.Kind == CharDev {
		return n.ext
	}
	return 0
}

// AppendChunks appends the chunks of a file, up to the last one that is no hole and begins before its end.
func (t *Tree) AppendChunks(to []ChunkID, ino Ino) []ChunkID {
	n := t.node(ino)
	if !n.Kind.hasChunks() {
		return to
	}
	count := uint32(min(uint64(n.count), chunksIn(n.Size)))
	for count > 0 && t.chunkAt(n, count-1) == 0 {
		count--
	}
	for i := range count {
		to = append(to, t.chunkAt(n, i))
	}
	return to
}

// ChunkSize is the most that a chunk holds.
const ChunkSize = 64 << 20

func chunksIn(size uint64) uint64 { return size/ChunkSize + min(size%ChunkSize, 1) }

func (t *Tree) chunkAt(n *node, index uint32) ChunkID {
	if index >= n.count {
		return 0
	}
	return t.chunks.get(n.ext + index)
}

// setChunk moves a list that lacks room, and leaves its old place unused.
func (t *Tree) setChunk(n *node, index uint32, id ChunkID) {
	if index >= n.count && id == 0 {
		return
	}
	if index >= n.count && (!n.roomy || index >= roomFor(n.count)) {
		ext := t.chunks.reserve(roomFor(index + 1))
		for i := range n.count {
			*t.chunks.at(ext + i) = t.chunkAt(n, i)
		}
		n.ext, n.roomy = ext, true
	}
	for ; n.count <= index; n.count++ {
		*t.chunks.at(n.ext + n.count) = 0
	}
	*t.chunks.at(n.ext + index) = id
}

// resize keeps the chunks of a file that grows: a mount may have begun one behind the length that it reports.
func (t *Tree) resize(n *node, size uint64) {
	if size < n.Size || size == 0 {
		n.count = uint32(min(uint64(n.count), chunksIn(size)))
	}
	n.Size = size
}

// Removed lists the files that are in the trash or sustained, in no order, with the paths that they had.
func (t *Tree) Removed() iter.Seq2[Ino, string] {
	return func(yield func(Ino, string) bool) {
		for _, bucket := range t.removed {
			for ino, path := range bucket {
				if !yield(ino, path) {
					return
				}
			}
		}
	}
}

func (t *Tree) setRemoved(ino Ino, path string) {
	if t.removed[ino%trashBuckets] == nil {
		t.removed[ino%trashBuckets] = map[Ino]string{}
	}
	t.removed[ino%trashBuckets][ino] = path
}

// OpenBy lists the sessions that have a file open, or had it open until a moment ago.
func (t Mounts) OpenBy(ino Ino) []uint32 { return slices.Sorted(slices.Values(t.open[ino])) }

func (t Mounts) acquire(session uint32, ino Ino) {
	if !slices.Contains(t.open[ino], session) {
		t.open[ino] = append(t.open[ino], session)
	}
}

func (t Mounts) release(session uint32, ino Ino) {
	if t.open[ino] = slices.DeleteFunc(t.open[ino], func(s uint32) bool { return s == session }); len(t.open[ino]) == 0 {
		delete(t.open, ino)
	}
}

func (t Mounts) endSession(session uint32) {
	delete(t.Sessions, session)
	for ino := range t.open {
		t.release(session, ino)
	}
}

func (t *Tree) take(ino Ino) {
	*t.taken.at(uint32(ino / 64)) |= 1 << (ino % 64)
	t.highest = max(t.highest, ino)
}

func (t *Tree) giveBack(ino Ino) {
	*t.taken.at(uint32(ino / 64)) &^= 1 << (ino % 64)
	t.lowest = min(t.lowest, ino)
}

// available returns the number that the master gives to the next inode: the lowest one.
func (t *Tree) available() Ino {
	for {
		switch word := t.taken.get(uint32(t.lowest / 64)); {
		case word == 1<<64-1:
			t.lowest = t.lowest&^63 + 64
		case word&(1<<(t.lowest%64)) != 0:
			t.lowest++
		default:
			return t.lowest
		}
	}
}

// drop frees an inode that has no name.
func (t *Tree) drop(ino Ino) {
	*t.node(ino) = node{}
	delete(t.Quotas, ino)
	delete(t.removed[ino%trashBuckets], ino)
	t.free = append(t.free, freed{ino, t.Time})
}

// Sizes bounds the names, and the chunks of all files.
func (t *Tree) Sizes() (names, chunks int) { return int(t.edges.used), int(t.chunks.used) }
