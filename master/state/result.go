package state

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
)

// Result is what an entry did. An op with a Code other than OK changed nothing.
type Result struct {
	Code    status.Code
	Ino     inode.Ino     // made, moved, removed or changed
	Gone    inode.Ino     // Rename: the inode that lost its name, or that took the other name (RenameExchange)
	Orphan  bool          // Remove, Rename: the inode without a name is kept for those who have it open
	Last    inode.Attr    // Remove, Rename: attributes of the inode that lost the name, after the op
	Session uint64        // SessionOpen: its number
	Count   uint32        // SetMany: inodes changed; Expire, Purge: names given up
	Inos    []inode.Ino   // Reserve: the numbers; else inodes in the trash that have changed or are gone besides
	Trash   inode.Ino     // directory in the trash that has what was removed
	Names   []NamePlace   // Recover: the new name of each entry
	More    bool          // Expire, Purge: there is more to do
	Chunks  []ChunkSlot   // Make, Lease, LeaseFail: the leased chunks; the ops of stripes: what they have made
	Codes   []status.Code // Commit: one a file when any of them failed, else nil
	Stop    error         // Receive, SweepMirror: why it has not gone on
	Repeat  bool          // the request had been executed before; only what Replied knows is filled in
	Effects Effects
}

// Effects is what placement and mounts must be told.
type Effects struct {
	Freed []ChunkRef // no longer part of any file or stripe; never a Bare chunk
	Goal  []chunk.ID // their goal or their rule has changed; of a Coded chunk: or its stripe, or the rule of the parts

	Unused []chunk.ID // numbers of aliases that are gone: clones with them were made in vain
	Cut    []chunk.ID // fewer of their bytes count, in one file at least
	Coded  []chunk.ID // numbers that have got a stripe or lost it, also by being given up

	Restated []inode.Ino // files whose chunks may have another goal or rule, because the files are in another state
	Rules    bool        // any chunk may, because a class has changed

	Trashed []inode.Ino // mirrors and links whose attributes have followed those of a living inode

	// FreedData estimates the data that files have given up. It is too much where a file that shares its chunks is truncated.
	FreedData []ClassBytes
}

// ClassBytes is an amount of the data of files in one storage class, without replicas or parity.
type ClassBytes struct {
	Class uint8
	Bytes uint64
}

func (e *Effects) freeData(class uint8, bytes uint64) {
	if last := len(e.FreedData) - 1; last >= 0 && e.FreedData[last].Class == class {
		e.FreedData[last].Bytes += bytes
	} else if bytes > 0 {
		e.FreedData = append(e.FreedData, ClassBytes{class, bytes})
	}
}

// ChunkRef names a chunk that was freed; no copy is above Version.
type ChunkRef struct {
	ID      chunk.ID
	Version chunk.Version
}

// ChunkSlot is one chunk of a file. While it is leased its copies are at Min or
// at Version; otherwise Min equals Version.
type ChunkSlot struct {
	Index   uint32 // number of the chunk in its file
	ID      chunk.ID
	Version chunk.Version
	Min     chunk.Version
	Valid   uint32 // bytes from here to the end of the chunk read as zeros
	Fresh   bool   // made under the lease that is open: there may be no copy yet
	Lease   uint64 // session that may write, 0: none
	Shared  bool   // others have it, too: Unshare comes before a lease. Only FileChunks counts snapshots that have no alias yet
	Coded   bool   // it has a stripe, over which its copies lie: see Stripes.At
	Bare    bool   // it is Coded and has no lease, and no chunkserver has copies under its number
}

// ChunkInfo is one chunk and whose it is.
type ChunkInfo struct {
	ChunkSlot
	Ino   inode.Ino
	Goal  uint8       // copies that it should have now
	Rule  *class.Rule // where; nil, unless its class is a named one
	Class uint8       // the number of that class; of a shared chunk, the one that prevails

	// Part: it is a part of a stripe, with Goal 1 and the Rule for one part. Ino, Index and Class are those of a chunk that
	// has the stripe.
	Part bool
	// Reserved: it is a number from ReserveParts, with Goal 1, that is in no stripe or file yet.
	Reserved bool
}

// Policy is Goal and Rule.
func (c *ChunkInfo) Policy() class.Class {
	if c.Rule != nil {
		return class.Under(c.Rule)
	}
	return class.Of(c.Goal)
}

// SessionInfo is one mount that the changelog knows.
type SessionInfo struct {
	ID       uint64
	Opened   int64 // nanoseconds since 1970
	Host     string
	Mount    string
	Path     string
	ReadOnly bool

	Credential string    // its name; "": the mount has the cluster key
	Root       inode.Ino // of a mount with a credential
}

// ServerInfo is one chunkserver that the changelog knows.
type ServerInfo struct {
	ID     chunk.Server
	Addr   string
	Labels string
	Seen   int64 // nanoseconds since 1970, when it was first seen with this address
}

// Counters of a directory: all that is below it, itself not included.
type Counters struct {
	Inodes   uint64
	Dirs     uint64
	Files    uint64
	Symlinks uint64
	Others   uint64 // fifos, sockets, devices
	Chunks   uint64
	Length   uint64 // sum of the sizes of files, bytes
	Size     uint64 // bytes in chunks: a chunk counts up to the end of the file
	Real     uint64 // Size times goal
	// By goal, which for a named class is its copies in the state keep; index 0 is unused.
	GoalFiles [inode.GoalMax + 1]uint64
	GoalDirs  [inode.GoalMax + 1]uint64
}

// Totals of the whole file system. Orphans are included in all counts.
type Totals struct {
	Inodes   uint64
	Files    uint64
	Dirs     uint64
	Symlinks uint64
	Others   uint64
	Orphans  uint64
	Chunks   uint64
	Leases   uint64
	Length   uint64 // sum of the sizes of files, bytes
	Sessions int
	Servers  int
}
