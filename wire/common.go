package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// Empty is the body of replies that say nothing but "done", and of errors.
type Empty struct{}

func (*Empty) Kind() Kind          { return KindEmpty }
func (*Empty) Fields(*codec.Codec) {}

// Detail is the body of a reply whose status is not 0.
type Detail struct{ Text string }

func (*Detail) Kind() Kind              { return KindEmpty }
func (m *Detail) Fields(c *codec.Codec) { c.Str(&m.Text, maxDetail) }

// BytesReply is a symlink's target, an attribute's value or a list of names,
// each ended by a zero byte.
type BytesReply struct {
	Bytes  []byte
	Rights inode.Rights // now held on the inode
	// Xattrs has some of the attributes that a list names. With the feature Release6.
	Xattrs []ListedXattr
}

// ListedXattr is an extended attribute whose value comes with the list of names.
type ListedXattr struct {
	Name  string
	Value []byte
}

// Limits of BytesReply.Xattrs: their number, and the bytes of all values, which a mount caches unasked.
const (
	MaxListedXattrs     = 16
	MaxListedXattrBytes = 1 << 10
)

func (*BytesReply) Kind() Kind { return KindBytesReply }
func (m *BytesReply) Fields(c *codec.Codec) {
	c.Bytes(&m.Bytes, maxXattr)
	codec.Uint(c, &m.Rights)
	if has(c, Release6) {
		codec.List(c, &m.Xattrs, MaxListedXattrs, 8, func(c *codec.Codec, x *ListedXattr) {
			c.Str(&x.Name, maxName)
			c.Bytes(&x.Value, MaxListedXattrBytes)
		})
	}
}

// Attr encodes the attributes of an inode.
func Attr(c *codec.Codec, a *inode.Attr) {
	codec.Uint(c, &a.Ino)
	c.U8((*uint8)(&a.Kind))
	c.U8(&a.Flags)
	attrMode(c, a)
	c.U32(&a.Nlink)
	c.U32(&a.Uid)
	c.U32(&a.Gid)
	c.U32(&a.Rdev)
	c.U8(&a.Goal)
	c.U64(&a.Size)
	c.U64(&a.Blocks)
	c.I64(&a.Atime)
	c.I64(&a.Mtime)
	c.I64(&a.Ctime)
	c.I64(&a.Btime)
	c.U32(&a.Trash)
	c.U64(&a.Gen)
	if has(c, ClassSpace) {
		c.U8(&a.Class)
	}
	if has(c, Release6) {
		codec.Uint(c, &a.Version)
	}
}

// extraShift is where Extra begins among the bits of an encoded mode. Versions that do not know it take the low 12.
const extraShift = 24

// attrMode encodes the mode and, above it, the flags that users have set.
func attrMode(c *codec.Codec, a *inode.Attr) {
	bits := a.Mode&(1<<extraShift-1) | uint32(a.Extra)<<extraShift
	c.U32(&bits)
	if c.Decoding() {
		a.Mode, a.Extra = bits&(1<<extraShift-1), inode.Extra(bits>>extraShift)
	}
}

// attrSize is the least number of bytes of an encoded Attr.
const attrSize = 8 + 1 + 1 + 4*5 + 1 + 8*6 + 4 + 8

// Replica is one place where a copy of a chunk is.
type Replica struct {
	Server chunk.Server
	Addr   string // host:port of the data port
}

func (r *Replica) Fields(c *codec.Codec) {
	codec.Uint(c, &r.Server)
	c.Str(&r.Addr, maxText)
}

// ChunkLoc says where one chunk of a file is and which bytes of it count.
// While a lease is open its copies are at Min (not yet written under the lease)
// or at Version; otherwise Min equals Version.
type ChunkLoc struct {
	Index    uint32 // number of the chunk in the file
	Chunk    chunk.ID
	Version  chunk.Version
	Min      chunk.Version
	Valid    uint32 // bytes from here to the end of the chunk read as zeros
	Fresh    bool   // made under the lease that is open: a write may have to make the copy
	Gone     bool   // it, or one of its parts, has no copy, and no chunkserver is away that could have one
	Replicas []Replica
	Token    []byte // for the data port, see Token

	// Distances has for each replica how far it is from the mount: 0 on its host, 1 in its rack, more in others. It is
	// empty if all are equally far.
	Distances []uint8

	// Disks are those on which the copies of a Fresh chunk should be made. A chunkserver that has none of them with room
	// takes any, unless Strict is set.
	Disks  []uint64
	Strict bool

	// Stripe has the bytes where the replicas have a hole; nil: those are zeros. With Bare there are no replicas to read.
	Stripe *Stripe
	Bare   bool
	// Codable says of a Fresh lease that the mount may code the chunk itself: see NewParts.
	Codable bool
	// Lost says of a chunk that is Gone that waiting for it is of no use: no disk is away either, and every chunkserver has
	// reported its copies since the request arrived.
	Lost bool
}

func (l *ChunkLoc) Fields(c *codec.Codec) {
	c.U32(&l.Index)
	codec.Uint(c, &l.Chunk)
	c.U32((*uint32)(&l.Version))
	c.U32((*uint32)(&l.Min))
	c.U32(&l.Valid)
	c.Bool(&l.Fresh)
	c.Bool(&l.Gone)
	codec.List(c, &l.Replicas, maxReplicas, 12, func(c *codec.Codec, r *Replica) { r.Fields(c) })
	c.Bytes(&l.Token, maxToken)
	if has(c, Topology) {
		c.Bytes(&l.Distances, maxReplicas)
	}
	diskList(c, &l.Disks)
	strictDisks(c, &l.Strict)
	if has(c, Stripes) {
		codec.Optional(c, &l.Stripe)
		c.Bool(&l.Bare)
		c.Bool(&l.Codable)
	}
	if has(c, Release7) {
		c.Bool(&l.Lost)
	}
}

const chunkLocSize = 4 + 8 + 4*3 + 2 + 4 + 4
