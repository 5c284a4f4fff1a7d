package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

// NearlyFull is the part of a disk that is free when it begins to count as nearly full: one
// in so many.
const NearlyFull = 16

// Unreserved is how many bytes all mounts together may have accepted for the disk without a reservation; 0: it is
// nearly full, draining, or has failed. The master shares them out, and the chunkserver keeps reservations off them.
func (d *Disk) Unreserved() uint64 {
	margin := d.Total / NearlyFull
	if d.Failed || d.Draining || d.Free < margin {
		return 0
	}
	return margin/8 + (d.Free-margin)/4
}

// PingReply tells a mount how far it may go with bytes that it accepts from programs
// before a chunkserver has them. It is valid until the next one.
type PingReply struct {
	Unreserved uint64         // bytes that may be accepted without a reservation, less those that are not delivered yet
	Short      []chunk.Server // what goes to one of these is reserved first in any case
	Lacking    Features       // that another master, which may come to lead, does not have

	// Classes has all storage classes with a name. What goes to a class that is not listed is reserved first.
	Classes []ClassRoom

	TLSOnly  bool   // the operator has ended the handshake without TLS
	Sessions uint32 // that the cluster has

	Memory MemoryLevel
}

// MemoryLevel is how close the metadata is to the masters' memory limit.
type MemoryLevel uint8

// The levels. They are on the wire.
const (
	MemoryFree  MemoryLevel = iota
	MemoryShort             // a mount acknowledges nothing that adds metadata before the master has accepted it
	MemoryFull              // it also refuses hard links: the master cannot tell whether a Link was acknowledged
)

// ClassRoom is PingReply.Unreserved for the files of one storage class. It is less where the class has only some disks.
type ClassRoom struct {
	Class      uint8 // as in inode.Attr
	Unreserved uint64
}

func (*PingReply) Kind() Kind { return KindPingReply }
func (m *PingReply) Fields(c *codec.Codec) {
	c.U64(&m.Unreserved)
	codec.List(c, &m.Short, maxItems, 8, func(c *codec.Codec, s *chunk.Server) { codec.Uint(c, s) })
	if has(c, Negotiation) {
		codec.Uint(c, &m.Lacking)
	}
	if has(c, ClassSpace) {
		codec.List(c, &m.Classes, maxItems, 1+8, func(c *codec.Codec, r *ClassRoom) {
			c.U8(&r.Class)
			c.U64(&r.Unreserved)
		})
	}
	if has(c, TLS) {
		c.Bool(&m.TLSOnly)
	}
	if has(c, Release5) {
		c.U32(&m.Sessions)
	}
	if has(c, Release7) {
		codec.Uint(c, &m.Memory)
	}
}

// ReserveSpace asks a chunkserver to keep space free for a chunk that the sender has under
// lease, so that a program can be told at once whether its bytes will find a place. It
// replaces the chunk's earlier reservation, shrinks with every Write, and lapses when
// the chunk is not heard of for a while. Reply: Empty, or an error: NoSpace; Busy while mounts
// may still have bytes that they accepted without a reservation.
type ReserveSpace struct {
	Chunk chunk.ID
	Token []byte // a writer's
	Bytes uint64 // all that the sender has accepted and this server has not

	// Disks and Strict are those of the ChunkLoc.
	Disks  []uint64
	Strict bool
}

func (*ReserveSpace) Kind() Kind { return KindReserveSpace }
func (m *ReserveSpace) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Chunk)
	c.Bytes(&m.Token, maxToken)
	c.U64(&m.Bytes)
	diskList(c, &m.Disks)
	strictDisks(c, &m.Strict)
}

// MakeRoom tells the master that a write finds no space: it gives up some of the trash. Reply: Empty when that
// is done, from when on chunkservers free the space; NoSpace if the trash cannot help.
type MakeRoom struct {
	Bytes uint64 // with all copies
	Class uint8  // of the file, as in inode.Attr
}

func (*MakeRoom) Kind() Kind { return KindMakeRoom }
func (m *MakeRoom) Fields(c *codec.Codec) {
	c.U64(&m.Bytes)
	if has(c, ClassSpace) {
		c.U8(&m.Class)
	}
}

// SpaceFor is the most that n bytes at off may take on a chunkserver's disk: whole blocks
// with their checksums, and what is left of the blocks at both ends when they are cut.
func SpaceFor(off, n uint32) uint64 {
	const block, odds = 4096, 512
	if n == 0 {
		return 0
	}
	blocks := uint64(chunk.Pieces(off, n))
	return blocks*(block+8) + odds
}
