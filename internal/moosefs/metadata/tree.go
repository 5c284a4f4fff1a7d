// Package metadata reads the image of a MooseFS master, and says what the lines of its changelog have touched. It does
// not replay them: package refresh asks the master what those inodes are now. FORMAT.md describes the formats. The
// package is pure: a Tree belongs to its caller, and has no lock.
//
//	tree.go      inodes and what hangs on them
//	names.go     directories
//	tables.go    storage that the garbage collector need not scan
//	acl.go       access control lists and extended attributes
//	class.go     storage classes, and those of MooseFS 3
//	class4.go    those of MooseFS 4
//	image.go     the reader of images
//	line.go      the syntax of the changelog
//	touch.go     what its lines touch
//	estimate.go  names and lengths from those lines, for a plan without a mount
//	dump.go      a Tree as text
package metadata

import (
	"net/netip"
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
	Root       Ino // the directory that it has mounted
	MountPoint string
	ReadOnly   bool
}

// Addr is the address of the mount's host.
func (s Session) Addr() netip.Addr {
	return netip.AddrFrom4([4]byte{byte(s.IP >> 24), byte(s.IP >> 16), byte(s.IP >> 8), byte(s.IP)})
}

// Mounts are the sessions, and their open files.
type Mounts struct {
	Sessions map[uint32]Session
	open     map[Ino][]uint32
}

// Hosts returns the addresses of the sessions and the earlier ones, in order and each once.
func (m Mounts) Hosts(earlier []netip.Addr) []netip.Addr {
	hosts := slices.Clone(earlier)
	for _, s := range m.Sessions {
		hosts = append(hosts, s.Addr())
	}
	slices.SortFunc(hosts, netip.Addr.Compare)
	return slices.Compact(hosts)
}

// Pattern is a rule of MooseFS 4 that gives settings to new files, by their names and owners.
type Pattern struct {
	Glob     string
	Uid, Gid uint32
}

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
	Trash    map[Ino]string     // the files that it has in the trash, with the paths that they had
	Patterns map[Pattern]bool

	Mounts

	nodes   table[node]
	highest Ino
	chunks  arena[ChunkID]
	texts   texts
	names
}

func newTree() *Tree {
	t := &Tree{
		Classes: map[uint8]Class{}, Quotas: map[Ino]Quota{}, Locked: map[ChunkID]uint32{},
		Trash: map[Ino]string{}, Patterns: map[Pattern]bool{}, Mounts: Mounts{map[uint32]Session{}, map[Ino][]uint32{}},
	}
	t.edges.add(edge{}) // 0 is none
	return t
}

// Highest bounds the inode numbers.
func (t *Tree) Highest() Ino { return t.highest }

func (t *Tree) node(ino Ino) *node { return t.nodes.at(uint32(ino)) }

// Attr returns the zero value for a number that is not in use.
func (t *Tree) Attr(ino Ino) Attr { return t.nodes.get(uint32(ino)).Attr }

// Links counts the names of an inode.
func (t *Tree) Links(ino Ino) int { return int(t.nodes.get(uint32(ino)).links) }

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

// Inode is all that a Tree has of one, but for the names in a directory.
type Inode struct {
	Attr   // with the mode that a mount shows
	Links  uint16
	Rdev   uint32
	Target string
	Chunks []ChunkID
	Xattrs []Xattr // as Tree.Xattrs lists them
	Quota  Quota
}

// Put makes or replaces an inode. A directory that stays one keeps its names.
func (t *Tree) Put(ino Ino, in *Inode) {
	n := t.node(ino)
	switch {
	case n.Kind == Dir && in.Kind == Dir:
	case n.Kind.hasChunks() && in.Kind.hasChunks():
		n.count = min(n.count, uint32(len(in.Chunks)))
	default:
		t.SetNames(ino, nil)
		*n = node{}
	}
	n.Attr, n.acls, n.xattrs = in.Attr, [2]text{}, t.texts.put(AppendXattrs(nil, in.Xattrs))
	t.SetLinks(ino, in.Links)
	t.highest = max(t.highest, ino)
	switch in.Kind {
	case File:
		for index, id := range slices.Backward(in.Chunks) {
			t.setChunk(n, uint32(index), id)
		}
	case Symlink:
		n.ext = uint32(t.texts.put([]byte(in.Target)))
	case BlockDev, CharDev:
		n.ext = in.Rdev
	}
	if delete(t.Trash, ino); in.Quota.Flags == 0 {
		delete(t.Quotas, ino)
	} else {
		t.Quotas[ino] = in.Quota
	}
}

// SetLinks takes the count that the master shows, which means something else for a directory.
func (t *Tree) SetLinks(ino Ino, links uint16) {
	if n := t.node(ino); n.Kind != Dir {
		n.links = links
	}
}

// SetAtime is for a read, which changes nothing else.
func (t *Tree) SetAtime(ino Ino, atime uint32) {
	if t.Attr(ino).Kind != 0 {
		t.node(ino).Atime = atime
	}
}

// OpenBy lists the sessions that have a file open, or had it open until a moment ago.
func (t Mounts) OpenBy(ino Ino) []uint32 { return slices.Sorted(slices.Values(t.open[ino])) }

// OpenIn lists the files that OpenBy has a session for, in order.
func (t Mounts) OpenIn(session uint32) (files []Ino) {
	for ino, sessions := range t.open {
		if slices.Contains(sessions, session) {
			files = append(files, ino)
		}
	}
	slices.Sort(files)
	return files
}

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

// Sizes bounds the names, and the chunks of all files.
func (t *Tree) Sizes() (names, chunks int) { return int(t.edges.used), int(t.chunks.used) }

// Full reports whether there were more than 2^32 names or chunks, so that the tree is wrong.
func (t *Tree) Full() bool { return t.edges.full() || t.chunks.full() }

// Globs lists those of the patterns, in order.
func (t *Tree) Globs() (globs []string) {
	for p := range t.Patterns {
		globs = append(globs, p.Glob)
	}
	slices.Sort(globs)
	return globs
}
