// Package manifest stores the tree that one pass of an import sends, so that the pass can be resumed and the next one
// can find what has changed. Packages diff, refresh and transfer call it. It is pure, and a Manifest never changes.
//
// A manifest is read in place, from a mapped file. Integers are little-endian.
//
//	entries   one for each name, breadth first, and by name within a directory; the first is the top directory
//	offsets   u64 for each entry
//	inodes    u32 for each inode number: its first entry + 1, or 0
//	shared    u64 for each Key that several places have, in order
//	header    JSON
//	trailer   u64 offsets of the four parts above, u32 CRC32C of all before it, "VMF1"
//
// An entry has u32 parent and inode, u64 size, u32 user, group, atime, mtime, ctime and device, u16 mode and trash
// hours, u8 kind, class and flags, and the lengths of the four fields that follow: u8 of the name, and u32 of the target,
// the extended attributes and the u64 chunks. Only the first entry of an inode has the last two.
package manifest

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"net/netip"
	"slices"
	"sort"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/moosefs/metadata"
)

const (
	magic        = "VMF1"
	entryBytes   = 60
	trailerBytes = 4*8 + 4 + len(magic)
)

var (
	le         = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// Header is what a manifest has beside its tree. Write fills in all from Cluster on.
type Header struct {
	Snap   delta.Snap `json:"snapshot"` // that the pass ends with
	Writes Writes     `json:"writes"`
	// Session is that of the mount whose cache of chunks was checked, and LastSession the highest that MooseFS had.
	Session     uint32 `json:"session,omitempty"`
	LastSession uint32 `json:"last_session,omitempty"`
	// Clients are the hosts that had a session at this pass or an earlier one. Before the last pass they all unmount.
	Clients []netip.Addr `json:"clients,omitempty"`
	// Uncompared are the chunks that MooseFS could not read for a comparison. The pass tries them again.
	Uncompared []metadata.ChunkID `json:"uncompared,omitempty"`
	// Asked says that the entries are what the master has shown. Version 0.5.0 derived them from the changelog.
	Asked bool `json:"asked,omitempty"`
	// Tracked says that each write since the bytes were copied or compared had its line in the changelog.
	Tracked bool `json:"tracked,omitempty"`

	Cluster  uint64                          `json:"cluster"`
	Version  uint64                          `json:"version"`
	Time     uint32                          `json:"time"`
	Replayed bool                            `json:"replayed"`
	Classes  map[uint8]Class                 `json:"classes"`
	Quotas   map[metadata.Ino]metadata.Quota `json:"quotas"`
	Locked   []metadata.ChunkID              `json:"locked"` // were being written, in order
	Highest  metadata.ChunkID                `json:"highest_chunk"`
}

// Writes is what the changelog has said of changes in place since the previous manifest. The lists are in order.
type Writes struct {
	Chunks []metadata.ChunkID `json:"chunks"`
	Files  []metadata.Ino     `json:"files"` // that were repaired, or were Small and edited
	// Gap says that lines are missing, so a file with another ctime may have changed anywhere.
	Gap bool `json:"gap,omitempty"`
	// Blind says that those of the last minute are among them. A ctime follows its write by some seconds, so the next
	// pass must go by the ctime, too.
	Blind bool `json:"blind,omitempty"`
}

// Class is a storage class, under the name that it has in Varve.
type Class struct {
	Name       string `json:"name"`
	Definition string `json:"definition,omitempty"` // see metadata.Class; none for a goal
}

// Index is the place of an entry in its manifest. 0 is the top directory.
type Index uint32

// Entry is a name with its inode. Its slices are parts of the manifest.
type Entry struct {
	metadata.Attr // with the mode that a mount shows
	Parent        Index
	Ino           metadata.Ino
	Rdev          uint32
	Name, Target  []byte
	Xattrs        []byte // see metadata.ParseXattrs
	chunks        []byte
}

// Chunks is the number of chunks, behind which the file is a hole.
func (e *Entry) Chunks() uint32 { return uint32(len(e.chunks) / 8) }

// Chunk returns 0 for a hole.
func (e *Entry) Chunk(index uint32) metadata.ChunkID {
	if index >= e.Chunks() {
		return 0
	}
	return metadata.ChunkID(le.Uint64(e.chunks[8*uint64(index):]))
}

// Within is how many bytes of a file lie in one of its chunks.
func Within(size uint64, index uint32) uint32 {
	start := uint64(index) * metadata.ChunkSize
	return uint32(min(max(size, start)-start, metadata.ChunkSize))
}

// Key is a chunk with the length that a file has of it. Places with the same key can share a chunk of Varve.
type Key uint64

const lengthBits = 26

// KeyOf is for a chunk that is no hole. It fails for IDs from 2^38 on, whose chunks are copied for each file.
func KeyOf(id metadata.ChunkID, length uint32) (Key, bool) {
	return Key(id<<lengthBits) | Key(length-1), id < 1<<(64-lengthBits)
}

// Length is the reverse of KeyOf.
func (k Key) Length() uint64 { return uint64(k%(1<<lengthBits)) + 1 }

const maxSmall = 1 << 20

// Small reports whether a file is copied whole after any edit, and when its number appears with the flag that
// mfsmakesnapshot sets. So a pass may read another chunk there than the manifest has, without knowing it: should the
// file get its own back from a snapshot, the next pass still copies it.
func (e *Entry) Small() bool {
	return e.Kind == metadata.File && e.Size <= maxSmall && e.Flags&inode.Snapshot == 0
}

// Manifest is one that has been opened. The zero value has no entries.
type Manifest struct {
	Header
	entries, offsets, inodes, shared []byte
}

// ErrDamaged is the only error of Open.
var ErrDamaged = errors.New("the manifest is damaged, or of another version")

// Open checks what Write has written, and goes on referring to it.
func Open(b []byte) (*Manifest, error) {
	if len(b) < trailerBytes || !bytes.HasSuffix(b, []byte(magic)) || crc32.Checksum(b[:len(b)-8], castagnoli) != le.Uint32(b[len(b)-8:]) {
		return nil, ErrDamaged
	}
	end := len(b) - trailerBytes
	at := func(part int) uint64 { return le.Uint64(b[end+8*part:]) }
	m := &Manifest{entries: b[:at(0)], offsets: b[at(0):at(1)], inodes: b[at(1):at(2)], shared: b[at(2):at(3)]}
	if json.Unmarshal(b[at(3):end], &m.Header) != nil {
		return nil, ErrDamaged
	}
	return m, nil
}

// Len is the number of entries.
func (m *Manifest) Len() Index { return Index(len(m.offsets) / 8) }

// Entry returns one below Len.
func (m *Manifest) Entry(i Index) Entry {
	b := m.entries[le.Uint64(m.offsets[8*uint64(i):]):]
	rest := b[entryBytes:]
	field := func(n uint32) (f []byte) {
		f, rest = rest[:n:n], rest[n:]
		return f
	}
	return Entry{
		Parent: Index(le.Uint32(b)), Ino: metadata.Ino(le.Uint32(b[4:])), Rdev: le.Uint32(b[36:]),
		Attr: metadata.Attr{
			Size: le.Uint64(b[8:]), Uid: le.Uint32(b[16:]), Gid: le.Uint32(b[20:]), Atime: le.Uint32(b[24:]),
			Mtime: le.Uint32(b[28:]), Ctime: le.Uint32(b[32:]), Mode: le.Uint16(b[40:]), TrashHours: le.Uint16(b[42:]),
			Kind: metadata.Kind(b[44]), Class: b[45], Flags: inode.Extra(b[46]),
		},
		Name: field(uint32(b[47])), Target: field(le.Uint32(b[48:])), Xattrs: field(le.Uint32(b[52:])), chunks: field(le.Uint32(b[56:])),
	}
}

// Find returns the first entry of an inode.
func (m *Manifest) Find(ino metadata.Ino) (Index, bool) {
	if 4*uint64(ino) >= uint64(len(m.inodes)) {
		return 0, false
	}
	n := le.Uint32(m.inodes[4*uint64(ino):])
	return Index(n - 1), n != 0
}

// Lookup returns the inode that a name has, or 0.
func (m *Manifest) Lookup(dir Index, name []byte) metadata.Ino {
	i, found := sort.Find(int(m.Len()), func(i int) int {
		e := m.Entry(Index(i))
		return cmp.Or(cmp.Compare(dir, e.Parent), bytes.Compare(name, e.Name))
	})
	if !found {
		return 0
	}
	return m.Entry(Index(i)).Ino
}

// Inode returns one by its first entry. It lacks the count of links.
func (m *Manifest) Inode(i Index) *metadata.Inode {
	e := m.Entry(i)
	in := &metadata.Inode{
		Attr: e.Attr, Rdev: e.Rdev, Target: string(e.Target), Xattrs: metadata.ParseXattrs(string(e.Xattrs)), Quota: m.Quotas[e.Ino],
	}
	for index := range e.Chunks() {
		in.Chunks = append(in.Chunks, e.Chunk(index))
	}
	return in
}

// Names lists a directory, without what it shows of the inodes.
func (m *Manifest) Names(dir Index) (names []metadata.Name) {
	first := sort.Search(int(m.Len()), func(i int) bool { return i > 0 && m.Entry(Index(i)).Parent >= dir })
	for i := Index(first); i < m.Len() && m.Entry(i).Parent == dir; i++ {
		e := m.Entry(i)
		names = append(names, metadata.Name{Name: e.Name, Ino: e.Ino})
	}
	return names
}

// Path returns the names that lead from the top directory to an entry.
func (m *Manifest) Path(i Index) (names []string) {
	for i != 0 {
		e := m.Entry(i)
		names, i = append(names, string(e.Name)), e.Parent
	}
	slices.Reverse(names)
	return names
}

// SharedLen is the number of keys that several places have.
func (m *Manifest) SharedLen() int { return len(m.shared) / 8 }

// Shared numbers those keys. It reports whether the chunk of a file has one of them.
func (m *Manifest) Shared(e *Entry, index uint32) (int, bool) {
	key, valid := KeyOf(e.Chunk(index), Within(e.Size, index))
	if !valid || e.Chunk(index) == 0 {
		return 0, false
	}
	return sort.Find(m.SharedLen(), func(i int) int { return cmp.Compare(key, Key(le.Uint64(m.shared[8*i:]))) })
}
