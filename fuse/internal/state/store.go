package state

import (
	"errors"
	"os"
	"sync/atomic"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/memtable"
)

var format = memtable.Format{Name: "kernel", Version: 3}

// Store is the kernel's view of a mount, in a memfd that outlives the process.
type Store struct {
	*memtable.File
	Mount      *Mount
	Handles    *memtable.Table[Handle]
	LateWrites *memtable.Table[LateWrites]
	Cached     *memtable.Table[Cached]
	Requests   Requests

	owners  *memtable.Table[ownerRecord]
	aliases *memtable.Table[aliasRecord]
	views   *memtable.Table[viewRecord]
	pieces  *memtable.Table[piece]
	oldest  *memtable.Table[oldestRecord]
}

// Mount is what holds for the whole mount.
type Mount struct {
	Init     [128]byte // the kernel's request
	Flags    uint64    // of the answer
	Protocol uint32    // its minor version
	MaxWrite uint32

	Root       atomic.Uint64 // the inode of node 1
	standIns   atomic.Uint64 // the serial number of the last one
	mountpoint memtable.Key  // a text
	handover   memtable.Key  // a text

	Connection     uint32 // the minor number of the device
	MapUid, MapGid uint32
	MapsAll        bool // everybody is mapped to that user, and the kernel checks no permissions
	Absent         bool // the kernel may cache absent names
	ReadOnlyByRule bool // and for no other reason
}

// Handle is an open file or directory. Its key is the kernel's fh.
type Handle struct {
	Ino     inode.Ino
	File    uint64 // client.File.Key
	Request uint64 // that has opened it
	Flags   uint32 // of open(2)
	Dir     bool
	Direct  bool // it goes around the page cache
	Climbs  bool // its listing has .snapshot: see Climbers
}

// LateWrites are the WRITEs of an open inode that were answered before they were carried out.
type LateWrites struct {
	Ino     inode.Ino
	Pending bool
}

// Cached is what the kernel has of an open inode. Without a record it may have anything, but its size is right.
type Cached struct {
	Ino      inode.Ino
	LastPage int64 // the end of a cached page in which an old size may end
	Doubted  bool  // its size may be an old one
	Attrs    bool
	Pages    bool
	Used     bool // it has ever had pages
	Dropping bool // some are outdated
}

// Open takes up the state in a file, which may be empty. With a nil file it is kept for this process only.
func Open(file *os.File) (*Store, error) { return load(memtable.Open(file, format)) }

// Inspect is Open while another process has the state. It changes nothing.
func Inspect(file *os.File) (*Store, error) { return load(memtable.Inspect(file, format)) }

func load(f *memtable.File, err error) (*Store, error) {
	if err != nil {
		return nil, err
	}
	s := &Store{File: f}
	var mounts *memtable.Table[Mount]
	err = errors.Join(table(f, 1, &mounts), table(f, 2, &s.Handles), table(f, 3, &s.LateWrites), table(f, 4, &s.Requests.table),
		table(f, 5, &s.owners), table(f, 6, &s.aliases), table(f, 7, &s.views), table(f, 8, &s.pieces),
		table(f, 9, &s.Cached), table(f, 10, &s.oldest))
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	s.Mount = mounts.Only()
	return s, nil
}

func table[T any](f *memtable.File, id uint32, to **memtable.Table[T]) (err error) {
	*to, err = memtable.NewTable[T](f, id)
	return err
}

// SetMountpoint saves the path of the mount point.
func (s *Store) SetMountpoint(dir string) { s.setText(&s.Mount.mountpoint, dir) }

// Mountpoint returns it.
func (s *Store) Mountpoint() string { return string(s.text(s.Mount.mountpoint)) }

// piece is part of a text of any length, which the key of its first piece names. 0 names the empty text.
type piece struct {
	next   memtable.Key
	length uint8
	bytes  [pieceSize]byte
}

const pieceSize = 47

// setText replaces a text.
func (s *Store) setText(key *memtable.Key, text string) {
	var first memtable.Key
	for text != "" {
		p, from := piece{next: first}, max(len(text)-pieceSize, 0)
		p.length, text = uint8(copy(p.bytes[:], text[from:])), text[:from]
		first, _ = s.pieces.Add(p)
	}
	old := *key
	*key = first
	for p := s.pieces.Get(old); p != nil; p = s.pieces.Get(old) {
		next := p.next
		s.pieces.Remove(old)
		old = next
	}
}

func (s *Store) text(key memtable.Key) (text []byte) {
	for p, most := s.pieces.Get(key), s.pieces.Len(); p != nil && most > 0; p, most = s.pieces.Get(p.next), most-1 {
		text = append(text, p.bytes[:min(p.length, pieceSize)]...)
	}
	return text
}
