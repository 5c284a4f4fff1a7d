// Package saved is what a client leaves to its successor, in a memfd that outlives the process. FORMAT.md has the
// records, and the order of stores that keeps them true after a kill.
//
// Packages client and client/session call it. Each record has one owner there, which changes it in place. Names.mu is
// taken before the locks of package memtable.
package saved

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"

	"github.com/varvefs/varve/client/internal/statefile"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/lockset"
	"github.com/varvefs/varve/internal/mount/memtable"
	"github.com/varvefs/varve/internal/security/auth"
)

var format = memtable.Format{Name: "client", Version: 1}

// State is all that is saved.
type State struct {
	*memtable.File
	Session *Session
	Inodes  *memtable.Table[Inode]
	Files   *memtable.Table[File]
	Locks   *memtable.Table[lockset.Lock] // that are held
	Asked   *memtable.Table[lockset.Lock] // requests without an answer
	Names   Names

	origin *originRecord
}

// Session is the client's standing with the masters. Times are those of clock.Boot.
type Session struct {
	ID        atomic.Uint64 // 0: there is nothing to go on with
	Epoch     atomic.Uint64
	Root      atomic.Uint64
	Lease     atomic.Int64  // when it ends
	Replay    atomic.Uint64 // the first request ID for intents without one; 0: no replay has begun
	Writable  atomic.Bool   // it was remounted for writing
	Suspended atomic.Bool   // the process has left nothing half done
}

// Inode is one on which the client has a capability, or which has a flag.
type Inode struct {
	Ino   inode.Ino
	Until int64 // the kernel may rely on Rights until then
	Mode  uint32
	Flags InodeFlags

	Rights uint8 // inode.Rights
}

// InodeFlags say what a successor must not pass over.
type InodeFlags uint8

// The flags of an Inode.
const (
	Dirty      InodeFlags = 1 << iota // a write may have been answered that is not durable
	Failed                            // its next fsync fails
	Unlogged                          // the log has yet to name it
	FailsReads                        // writes were given up, and no program has heard of it
	Earlier                           // it has Failed only in an earlier mount on the same directory
	Held                              // it has no name, and the master keeps it for the kernel
)

// File is an open file.
type File struct {
	Ino    inode.Ino
	Open   uint32 // the flags of open(2)
	Thread uint32 // that has opened it
	Error  uint32 // the status.Code of a failed write that it has not reported
	Flags  FileFlags
	Kind   uint8 // inode.Kind
}

// FileFlags are the states of a File.
type FileFlags uint8

// The flags of a File.
const (
	Fenced     FileFlags = 1 << iota // all I/O fails
	LostWrites                       // for this reason, and not for a lost lock
	Locker                           // a lock was taken through it
	Removed                          // it was opened without a name
	Reported                         // it has returned a failure, which its program may not have heard
	Warned                           // a write has returned Error
)

// Open takes up the state in a file, which may be empty.
func Open(file *os.File) (*State, error) { return load(memtable.Open(file, format)) }

// Inspect is Open while another process has the state. It changes nothing.
func Inspect(file *os.File) (*State, error) { return load(memtable.Inspect(file, format)) }

func load(f *memtable.File, err error) (*State, error) {
	if err != nil {
		return nil, err
	}
	s := &State{File: f}
	var sessions *memtable.Table[Session]
	var origins *memtable.Table[originRecord]
	err = errors.Join(table(f, 1, &sessions), table(f, 2, &origins), table(f, 3, &s.Inodes), table(f, 4, &s.Files),
		table(f, 5, &s.Locks), table(f, 6, &s.Asked), table(f, 7, &s.Names.table))
	if err == nil {
		s.Session, s.origin = sessions.Only(), origins.Only()
		_, err = s.origin.read()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	s.Names.load()
	return s, nil
}

func table[T any](f *memtable.File, id uint32, to **memtable.Table[T]) (err error) {
	*to, err = memtable.NewTable[T](f, id)
	return err
}

// Inherited reports whether there is a session to go on with. s may be nil.
func (s *State) Inherited() bool { return s != nil && s.Session.ID.Load() != 0 }

// Origin is what a successor needs to reach the session.
type Origin struct {
	Cluster string
	Masters []string // the leader first
	Hosts   string   // their addresses, as of resolve.Known
	Intents string   // the path of the intent log; "": there is none

	// The shared memory of the intent log and of the Marks; "": there is none, or the last process was of 0.6.0.
	IntentsMemory, MarksMemory statefile.Handle

	// Of a client under the exports.
	Seed []byte
	Pin  auth.PublicKey
}

const originSize = 16 << 10

// hostsMark tells Origin.Hosts from the bytes of an earlier origin, which 0.4.0 leaves in that place.
const hostsMark = "\x00hosts\n"

// memoryMark begins a line before the hosts, which has the handles. 0.6.0 takes it for a host without an address, and
// drops it when it reaches a master: from then on they would be outdated.
const memoryMark = "memory="

// Fields implements codec.Fields.
func (o *Origin) Fields(c *codec.Codec) {
	c.Str(&o.Cluster, originSize)
	codec.List(c, &o.Masters, originSize, 4, func(c *codec.Codec, addr *string) { c.Str(addr, originSize) })
	c.Str(&o.Intents, originSize)
	c.Bytes(&o.Seed, originSize)
	o.Pin.Fields(c)
}

// originRecord has two copies, so that one is always whole.
type originRecord struct {
	writes atomic.Uint64
	copies [2][originSize]byte
}

func (r *originRecord) read() (o Origin, err error) {
	text := r.copies[r.writes.Load()%2]
	rest, err := codec.DecodePrefix(text[:], &o)
	if err != nil {
		return Origin{}, fmt.Errorf("%w: %w", memtable.ErrDamaged, err)
	}
	if hosts, ok := strings.CutPrefix(string(rest), hostsMark); ok {
		o.Hosts, _, _ = strings.Cut(hosts, "\x00")
	}
	if handles, ok := strings.CutPrefix(o.Hosts, memoryMark); ok {
		handles, o.Hosts, _ = strings.Cut(handles, "\n")
		intents, marks, _ := strings.Cut(handles, ",")
		o.IntentsMemory, o.MarksMemory = statefile.Handle(intents), statefile.Handle(marks)
	}
	return o, nil
}

// Origin returns what SetOrigin has stored.
func (s *State) Origin() Origin {
	o, _ := s.origin.read() // load has checked it
	return o
}

// SetOrigin replaces the Origin. It must not be called concurrently.
func (s *State) SetOrigin(o Origin) {
	handles := fmt.Sprintf("%s%s%s,%s\n", hostsMark, memoryMark, o.IntentsMemory, o.MarksMemory)
	text := append(codec.Append(nil, &o), handles...)
	for len(text) >= originSize && len(o.Masters) > 0 {
		o.Masters = o.Masters[:len(o.Masters)-1]
		text = append(codec.Append(nil, &o), handles...)
	}
	if len(text)+len(o.Hosts) < originSize {
		text = append(text, o.Hosts...)
	}
	text = append(text, 0)
	copy(s.origin.copies[(s.origin.writes.Load()+1)%2][:], text)
	s.origin.writes.Add(1)
}
