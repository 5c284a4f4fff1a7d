package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// GetAttr asks for attributes and right R. Reply: AttrReply.
type GetAttr struct {
	Ino inode.Ino
	// Open: the mount is about to open the file, and would do so without R beside a writer. With the feature Release5.
	Open bool
	// Sync: other mounts first make durable what they have written, and nothing is granted. With the feature Release5.
	Sync bool
}

func (*GetAttr) Kind() Kind { return KindGetAttr }
func (m *GetAttr) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Ino)
	if has(c, Release5) {
		c.Bool(&m.Open)
		c.Bool(&m.Sync)
	}
}

// AttrReply: Rights are now held on the inode. Target is a symlink's.
type AttrReply struct {
	Attr   inode.Attr
	Rights inode.Rights
	Target []byte
	// Opened answers GetAttr.Open: the master keeps the file until Release. With the feature Release5.
	Opened bool
	// Unchanged answers Acquire: no mount has changed the file since this one lost inode.SharedW. With Release5, too.
	Unchanged bool
	// Overtaken answers Acquire.Changed: another mount has changed the inode while this one was cut off. Written: also its
	// bytes. With Release7.
	Overtaken, Written bool
	AsOf
}

func (*AttrReply) Kind() Kind { return KindAttrReply }
func (m *AttrReply) Fields(c *codec.Codec) {
	Attr(c, &m.Attr)
	codec.Uint(c, &m.Rights)
	c.Bytes(&m.Target, maxText)
	if has(c, Release5) {
		c.Bool(&m.Opened)
		c.Bool(&m.Unchanged)
	}
	m.fields(c)
	if has(c, Release7) {
		c.Bool(&m.Overtaken)
		c.Bool(&m.Written)
	}
}

// What a SetAttr sets: see package inode. SetSubtree goes with SetGoal and SetTrash: everything below, too.
const (
	SetMode     = inode.SetMode
	SetUid      = inode.SetUid
	SetGid      = inode.SetGid
	SetSize     = inode.SetSize
	SetAtime    = inode.SetAtime
	SetMtime    = inode.SetMtime
	SetAtimeNow = inode.SetAtimeNow
	SetMtimeNow = inode.SetMtimeNow
	SetCtime    = inode.SetCtime
	SetKill     = inode.SetKill
	SetGoal     = inode.SetGoal
	SetTrash    = inode.SetTrash
	SetSubtree  = SetTrash << 1
)

// SetAttr changes attributes. SetSize truncates or extends: the master frees
// whole chunks and notes how much of the last chunk counts (ChunkLoc.Valid), so
// that it is one atomic change without a word to a chunkserver. The mount must
// have flushed or dropped its unwritten data first. Reply: AttrReply.
type SetAttr struct {
	Once
	Ino   inode.Ino
	Valid uint32
	Mode  uint32
	Uid   uint32
	Gid   uint32
	Size  uint64
	Atime int64
	Mtime int64
	Goal  uint8
	Trash uint32
	Early
	// ClearIDs goes with SetMode: the inode only loses suid and sgid, whatever its mode is by then. Mode is what the sender
	// expects to remain. With the feature Release6.
	ClearIDs bool
}

// ClearingIDs returns the request that takes suid and sgid from a file which was last seen with this mode.
func ClearingIDs(mode uint32) SetAttr {
	m := SetAttr{Valid: SetMode, ClearIDs: true}
	m.Mode = m.ModeAfter(mode)
	return m
}

// ModeAfter returns the mode that SetMode gives to an inode with this one.
func (m *SetAttr) ModeAfter(mode uint32) uint32 {
	if m.ClearIDs {
		return mode &^ 0o6000
	}
	return m.Mode
}

func (*SetAttr) Kind() Kind { return KindSetAttr }
func (m *SetAttr) Fields(c *codec.Codec) {
	m.Once.fields(c)
	codec.Uint(c, &m.Ino)
	c.U32(&m.Valid)
	c.U32(&m.Mode)
	c.U32(&m.Uid)
	c.U32(&m.Gid)
	c.U64(&m.Size)
	c.I64(&m.Atime)
	c.I64(&m.Mtime)
	c.U8(&m.Goal)
	c.U32(&m.Trash)
	m.Early.fields(c)
	if has(c, Release6) {
		c.Bool(&m.ClearIDs)
	}
}

// GetXattr asks for one extended attribute. Reply: BytesReply or NoAttr.
type GetXattr struct {
	Ino  inode.Ino
	Name string
}

func (*GetXattr) Kind() Kind { return KindGetXattr }
func (m *GetXattr) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Ino)
	c.Str(&m.Name, maxName)
}

// Flags of SetXattr, as in setxattr(2).
const (
	XattrCreate  = inode.XattrCreate
	XattrReplace = inode.XattrReplace
)

// SetXattr sets one extended attribute. system.posix_acl_access also changes
// the mode's group bits, as acl(5) says. Reply: AttrReply.
type SetXattr struct {
	Once
	Ino   inode.Ino
	Name  string
	Value []byte
	Flags uint32
	Kill  bool // clear sgid (FUSE_SETXATTR_ACL_KILL_SGID)

	Queued int64 // when it was made as an async operation, by the mount's clock; 0: a program waits for it
}

func (*SetXattr) Kind() Kind { return KindSetXattr }
func (m *SetXattr) Fields(c *codec.Codec) {
	m.Once.fields(c)
	codec.Uint(c, &m.Ino)
	c.Str(&m.Name, maxName)
	c.Bytes(&m.Value, maxXattr)
	c.U32(&m.Flags)
	c.Bool(&m.Kill)
	if has(c, LongSessions) {
		c.I64(&m.Queued)
	}
}

// RemoveXattr removes one extended attribute. Reply: AttrReply.
type RemoveXattr struct {
	Once
	Ino  inode.Ino
	Name string

	Queued int64 // as in SetXattr
}

func (*RemoveXattr) Kind() Kind { return KindRemoveXattr }
func (m *RemoveXattr) Fields(c *codec.Codec) {
	m.Once.fields(c)
	codec.Uint(c, &m.Ino)
	c.Str(&m.Name, maxName)
	if has(c, LongSessions) {
		c.I64(&m.Queued)
	}
}

// ListXattr asks for the names of the extended attributes, and their values if they are small. Reply: BytesReply.
type ListXattr struct{ Ino inode.Ino }

func (*ListXattr) Kind() Kind              { return KindListXattr }
func (m *ListXattr) Fields(c *codec.Codec) { codec.Uint(c, &m.Ino) }

// Acquire asks for rights, recalling those of others. The reply (AttrReply) may
// grant less when the mount's own request raced with a recall: ask again. D and W
// together are for a directory: W comes as after a change of a name in it, when no other
// mount is interested.
type Acquire struct {
	Ino    inode.Ino
	Rights inode.Rights
	// Attempt is set by the receiver of a mirror, which gets W only while that attempt lasts. With the feature Mirrors.
	Attempt uint64
	// IfFree asks for W on a file only if no other mount holds or awaits a capability on it. With the feature Release6.
	IfFree bool
	// Changed is when the mount has last changed the file before it lost W, or 0. With the feature Release7.
	Changed int64
	// Ended is the session in which it did so, if that has ended. With the feature Release7.
	Ended uint64
}

func (*Acquire) Kind() Kind { return KindAcquire }
func (m *Acquire) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Ino)
	codec.Uint(c, &m.Rights)
	if has(c, Mirrors) {
		c.U64(&m.Attempt)
	}
	if has(c, Release6) {
		c.Bool(&m.IfFree)
	}
	if has(c, Release7) {
		c.I64(&m.Changed)
		c.U64(&m.Ended)
	}
}

// Hold has the master keep an inode without a name outside the trash for this session until Release, as if it had been
// open here when it lost its last name. It needs Release5. Reply: AttrReply.
type Hold struct{ Ino inode.Ino }

func (*Hold) Kind() Kind              { return KindHold }
func (m *Hold) Fields(c *codec.Codec) { codec.Uint(c, &m.Ino) }

// Release gives up rights, and the hold on orphans that are no longer open here. Reply: Empty.
type Release struct {
	Rights []Held // Rights: what is given up; Open true: no longer open here
}

func (*Release) Kind() Kind { return KindRelease }
func (m *Release) Fields(c *codec.Codec) {
	codec.List(c, &m.Rights, maxItems, 17, func(c *codec.Codec, h *Held) {
		codec.Uint(c, &h.Ino)
		codec.Uint(c, &h.Rights)
		c.Bool(&h.Open)
	})
}

// Lease asks for write leases on the chunks First..First+Count-1 of a file on
// which the session holds W; missing chunks are made. Reply: LeaseReply.
type Lease struct {
	Once
	Ino   inode.Ino
	First uint32
	Count uint32

	// Refused is a bound token for the lease on chunk First that a chunkserver has not taken, or empty. A new leader
	// learns from it where the mount writes.
	Refused string
	// Last is the mount's last lease on chunk First, or nil. With the feature Release6.
	Last *WriteSet
	// Refusable says that a write waits for the lease, and has not been acknowledged. With the feature Release7.
	Refusable bool
}

func (*Lease) Kind() Kind { return KindLease }
func (m *Lease) Fields(c *codec.Codec) {
	m.Once.fields(c)
	codec.Uint(c, &m.Ino)
	c.U32(&m.First)
	c.U32(&m.Count)
	if has(c, Credentials) {
		c.Str(&m.Refused, maxToken)
	}
	writeSet(c, &m.Last)
	if has(c, Release7) {
		c.Bool(&m.Refusable)
	}
}

// LeaseReply: one location a chunk, at the new version. When Valid is less than
// chunk.Size, the mount's first order under the lease must be a WriteTrim to Valid.
// Blocks are the file's now (inode.Attr), with what was made in its holes.
type LeaseReply struct {
	Chunks []ChunkLoc
	Blocks uint64
}

func (*LeaseReply) Kind() Kind { return KindLeaseReply }
func (m *LeaseReply) Fields(c *codec.Codec) {
	codec.List(c, &m.Chunks, maxItems, chunkLocSize, func(c *codec.Codec, l *ChunkLoc) { l.Fields(c) })
	c.U64(&m.Blocks)
}

// LeaseFail names the copies that did not take a write. The master drops them,
// raises the version on the others and answers with the new set (LeaseReply of
// one chunk); the mount sends again what was not acknowledged durable. With nobody in
// Failed the new version is for keeping out old writes that may still be on their way.
type LeaseFail struct {
	Once
	Ino     inode.Ino
	Index   uint32
	Chunk   chunk.ID
	Version chunk.Version
	Failed  []chunk.Server
	// Refill: the mount still has every byte that was ever written to the chunk, and sends them all again. So a member
	// that has no copy yet stays in the set, and another chunkserver takes the place of one that has failed.
	Refill bool
	// Durable: the replicas had bytes that the mount cannot send again, so no chunkserver without a copy can take their
	// place. With the feature Healing.
	Durable bool
	// Last describes the lease, or is nil. With the feature Release6.
	Last *WriteSet
}

func (*LeaseFail) Kind() Kind { return KindLeaseFail }
func (m *LeaseFail) Fields(c *codec.Codec) {
	m.Once.fields(c)
	codec.Uint(c, &m.Ino)
	c.U32(&m.Index)
	codec.Uint(c, &m.Chunk)
	c.U32((*uint32)(&m.Version))
	codec.List(c, &m.Failed, maxReplicas, 8, func(c *codec.Codec, s *chunk.Server) { codec.Uint(c, s) })
	if has(c, Negotiation) {
		c.Bool(&m.Refill)
	}
	if has(c, Healing) {
		c.Bool(&m.Durable)
	}
	writeSet(c, &m.Last)
}

// Commit tells the master what a mount did under W, for many files at once.
// Reply: CommitReply with one result for each.
type Commit struct {
	Once
	Files []CommitFile
	// Shared: the mount holds inode.SharedW on all of them, so sizes and times only grow. With the feature Release5.
	Shared bool
}

// CommitFile: new size and mtime of one file, the chunks whose trim to Valid was
// carried out, and the leases that end. The master takes Size as it is (it is
// also how a buffered extension becomes known).
type CommitFile struct {
	Ino     inode.Ino
	Size    uint64
	Mtime   int64
	Trimmed []uint32 // indexes
	Ended   []LeaseEnd
	Kill    bool // as SetKill
	DropW   bool // right W goes down to R

	// Of attributes changed under W. They are final: what a change of owner takes
	// from the mode is taken.
	Sets  uint32 // SetMode, SetUid, SetGid, SetAtime: those that count
	Mode  uint32
	Uid   uint32
	Gid   uint32
	Atime int64
	Ctime int64 // never goes back

	Filled []PageCount // of several for one chunk the last counts

	// Yielded has the indexes of those of Ended for which the Commit answers a RecallChunk in advance: the kernel has dropped
	// the pages, and the mount writes there no more. With the feature Release7.
	Yielded []uint32
}

// LeaseEnd: the lease on a chunk is given back. All replicas hold the same
// bytes, durably when Written; otherwise nothing was sent under the lease.
type LeaseEnd struct {
	Index   uint32
	Chunk   chunk.ID
	Version chunk.Version
	Written bool
}

// PageCount is how many pages of 4 KiB of a sparse chunk have bytes.
type PageCount struct {
	Index uint32 // of the chunk in its file
	Pages uint32
}

func (*Commit) Kind() Kind { return KindCommit }
func (m *Commit) Fields(c *codec.Codec) {
	m.Once.fields(c)
	codec.List(c, &m.Files, maxItems, 66, func(c *codec.Codec, f *CommitFile) { f.Fields(c) })
	if has(c, Release5) {
		c.Bool(&m.Shared)
	}
}

func (f *CommitFile) Fields(c *codec.Codec) {
	codec.Uint(c, &f.Ino)
	c.U64(&f.Size)
	c.I64(&f.Mtime)
	c.U32s(&f.Trimmed, maxItems)
	codec.List(c, &f.Ended, maxItems, 17, func(c *codec.Codec, e *LeaseEnd) {
		c.U32(&e.Index)
		codec.Uint(c, &e.Chunk)
		c.U32((*uint32)(&e.Version))
		c.Bool(&e.Written)
	})
	c.Bool(&f.Kill)
	c.Bool(&f.DropW)
	c.U32(&f.Sets)
	c.U32(&f.Mode)
	c.U32(&f.Uid)
	c.U32(&f.Gid)
	c.I64(&f.Atime)
	c.I64(&f.Ctime)
	if has(c, Negotiation) {
		codec.List(c, &f.Filled, maxItems, 8, func(c *codec.Codec, p *PageCount) {
			c.U32(&p.Index)
			c.U32(&p.Pages)
		})
	}
	if has(c, Release7) {
		c.U32s(&f.Yielded, maxItems)
	}
}

// CommitReply: status codes in the order of Commit.Files, and the attributes after it.
type CommitReply struct {
	Codes []uint32
	Attrs []inode.Attr
	AsOf
}

func (*CommitReply) Kind() Kind { return KindCommitReply }
func (m *CommitReply) Fields(c *codec.Codec) {
	c.U32s(&m.Codes, maxItems)
	codec.List(c, &m.Attrs, maxItems, attrSize, Attr)
	m.fields(c)
}

// WasRead tells when inodes were read, for their access times. Nothing is recalled for it, and
// the answer does not wait for the log. Without Strict only those count that relatime wants
// (inode.Attr.AtimeDue). Reply: Empty.
type WasRead struct {
	Strict bool
	Inodes []ReadAt
}

// ReadAt: the inode was read at this time, nanoseconds since 1970.
type ReadAt struct {
	Ino  inode.Ino
	Time int64
}

func (*WasRead) Kind() Kind { return KindWasRead }
func (m *WasRead) Fields(c *codec.Codec) {
	c.Bool(&m.Strict)
	codec.List(c, &m.Inodes, maxItems, 16, func(c *codec.Codec, r *ReadAt) {
		codec.Uint(c, &r.Ino)
		c.I64(&r.Time)
	})
}

// Layout asks where chunks are, for reading. It is never queued behind a
// recall. Reply: LayoutReply; chunks that do not exist are left out.
type Layout struct {
	Ino   inode.Ino
	First uint32
	Count uint32
}

func (*Layout) Kind() Kind { return KindLayout }
func (m *Layout) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Ino)
	c.U32(&m.First)
	c.U32(&m.Count)
}

// MaxFirstChunks bounds FirstChunks.Files.
const MaxFirstChunks = 256

// FirstChunks asks where files begin on which the mount holds R. It waits for nothing. With the feature Release6.
// Reply: LayoutReply with one location for each file, which is empty if the mount has to ask by Layout.
type FirstChunks struct{ Files []inode.Ino }

// Kind is KindFirstChunks.
func (*FirstChunks) Kind() Kind { return KindFirstChunks }

// Fields encodes and decodes.
func (m *FirstChunks) Fields(c *codec.Codec) {
	codec.List(c, &m.Files, MaxFirstChunks, 8, func(c *codec.Codec, ino *inode.Ino) { codec.Uint(c, ino) })
}

// LayoutReply lists the chunks that exist in the range.
type LayoutReply struct{ Chunks []ChunkLoc }

func (*LayoutReply) Kind() Kind { return KindLayoutReply }
func (m *LayoutReply) Fields(c *codec.Codec) {
	codec.List(c, &m.Chunks, maxItems, chunkLocSize, func(c *codec.Codec, l *ChunkLoc) { l.Fields(c) })
}
