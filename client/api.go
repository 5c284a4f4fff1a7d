package client

import (
	"log/slog"
	"os"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/client/limits"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/optim"
)

// Config says which cluster to join and how much memory to use for it.
// Masters or Credential must be set; everything else has a default. A client without Key, KeyFile and Credential
// comes in under the exports of the cluster, and believes the first master that it reaches.
type Config struct {
	Masters  []string // host:port of each master's client port
	Key      []byte   // the cluster key
	Path     string   // directory of the file system that becomes Root; "" is "/"
	Host     string   // name of this host, for status
	Mount    string   // mount point, for status
	Version  string   // of the program, for status
	Mode     string   // the slower modes of the mount, for status
	ReadOnly bool     // refuse every change here, before it is sent

	// KeyFile names the file of the cluster key, in place of Key. With it the client follows a change of the key.
	KeyFile string

	// Credential names a file of 'varve client add', in place of Key. It is read again for each connection to a master.
	// Masters default to those of the file, and Path, which must not lie outside it, to the credential's directory.
	Credential string
	// CredentialText is what such a file has, in its place.
	CredentialText string

	// For the exports: a password or its MD5 in hexadecimal, and whether the client wants only the removed files.
	Password, PasswordMD5 string
	Meta                  bool

	Atime      AtimeMode // when reading moves access times; a ReadOnly client moves none
	NoDirAtime bool      // not those of directories

	Notify  Notifier // nil: nobody keeps copies of what this client answers
	Log     *slog.Logger
	Metrics *metrics.Set

	// Intents is the file in which changes are noted that were answered before a
	// master has logged them, so that the next process finishes them when this one
	// is killed. While another process has the file, one with the suffix .1, .2 ... is used.
	// Empty: every change waits for the master.
	Intents string

	// Background has large writes leave a busy hard disk to others, as repair does, and allows for far chunkservers.
	Background bool

	// State is a memfd in which the client keeps its session, open Files and locks. If an earlier process has left
	// any there, Connect goes on with them; that process must be dead. It stays mapped until the process ends. See
	// Suspend, CanResume and Inherited. nil: the client has no successor.
	State *os.File
	// StateDir is where a client with State marks the files that have unsynced writes. If it ends without a successor,
	// their next Sync fails in the next client with the same Mount. "": that one knows nothing of them.
	StateDir string

	// NoShort reads from chunkservers of the same host over the network, too, and not from
	// their disks.
	NoShort bool

	// EncryptData encrypts all connections to chunkservers, also if they do not ask for it.
	EncryptData bool
	// ZeroCopy sends large writes to chunkservers without a copy, unless they are encrypted.
	ZeroCopy bool

	// Machine is what there is for this process. What follows from it is in package limits.
	Machine Machine

	WriteBuffer int64         // bytes of unwritten and not yet durable data; 0: as Machine has it, 512 MiB or more
	ReadAhead   int64         // bytes read ahead of one sequential reader; 0: as Machine has it, 16 MiB or more
	CacheBytes  int64         // bytes of file data kept; 0: as Machine has it, 256 MiB or more
	Inodes      int           // inodes whose attributes are kept; 0: as Machine has it, 262144 or more
	MaxDirty    time.Duration // age at which unwritten data is sent; default 1 s
	Timeout     time.Duration // of one call; 0 waits for ever

	disabled optim.Set // for tests; the environment adds to it
}

// Machine describes what there is for a client's process.
type Machine = limits.Machine

// Notifier is told when something that was answered with a TTL is no longer
// true, so that the kernel forgets it. Its methods are called from goroutines
// of the client that hold no lock. What they say must have taken effect when they
// return; they may block for a moment, but not until a request of the same kernel is
// answered.
type Notifier interface {
	Entry(parent inode.Ino, name string) // the name means something else now
	Attr(ino inode.Ino)                  // attributes have changed
	Data(ino inode.Ino)                  // attributes and bytes have changed
}

// Node is an inode as it was at one moment. The TTLs are more than zero only
// while a right backs them, and end with the session's lease.
type Node struct {
	Attr     inode.Attr
	EntryTTL time.Duration // how long the name may be taken for this inode
	AttrTTL  time.Duration
}

// DirEntry is one name in a directory. Reading goes on behind it with Cookie.
type DirEntry struct {
	Name   string
	Cookie uint64
	Node   Node
}

// WriteFlags modify one WriteAt.
type WriteFlags struct {
	Append bool   // write at the end of the file; the offset is ignored
	Kill   bool   // clear suid and sgid (FUSE_WRITE_KILL_SUIDGID); file capabilities go with every write
	Mapped bool   // pages that were changed through a mapping: all of these stay, and so does the size
	Sync   bool   // return when it is durable, as after Sync(datasync)
	More   bool   // the next WriteAt may be the rest of this one: other clients wait for it, for a second at most
	Where  *int64 // when not nil, receives the offset that was written at

	// PartOf is the system call of an Append, of which more parts may follow. Other clients wait for its end, for some
	// seconds at most.
	PartOf Syscall
	// Epoch, unless 0, makes the write fail with ErrEpoch if it is not File.Epoch any more.
	Epoch uint32
	// Buffer, unless nil, points to the bytes that are written, which are from buffer.Get. If they are a whole block of
	// the file, WriteAt keeps them instead of a copy, and sets *Buffer to nil. The caller must not touch them then.
	Buffer *[]byte
}

// Modes of Allocate, as in fallocate(2).
const (
	AllocKeepSize  = 0x01
	AllocPunchHole = 0x02
	AllocZeroRange = 0x10
)

// Whence of Seek, as in lseek(2).
const (
	SeekData = 3
	SeekHole = 4
)
