package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// The messages of this file need the feature Stripes. internal/data/stripe/FORMAT.md describes what parts hold.

// PartVersion is the version of every part. A part is written once, under a number that is never used again, and
// counts from the entry of the changelog that puts it into a stripe.
const PartVersion chunk.Version = 1

const (
	maxParts  = 20
	maxHidden = 128
)

// Stripe is the coded bytes of a chunk. They show where the chunk's replicas, its overlay, have a hole. A Stripe is not
// changed once it is in a ChunkLoc.
type Stripe struct {
	K      uint8  // of the parts, so many are data parts
	Valid  uint32 // bytes of the chunk from here on are not taken from the stripe
	Hidden []byte // nor are these units: a stripe.Hidden
	Parts  []Part
}

// Fields implements codec.Fields.
func (s *Stripe) Fields(c *codec.Codec) {
	c.U8(&s.K)
	c.U32(&s.Valid)
	c.Bytes(&s.Hidden, maxHidden)
	partList(c, &s.Parts)
}

// Part is where one part of a stripe is, or is to be made. The fields are those of ChunkLoc.
type Part struct {
	Chunk    chunk.ID
	Replicas []Replica // none: it is lost or away; two while it is moved
	Token    []byte
	Disks    []uint64
	Strict   bool
}

// Loc describes the part as the chunk that it is.
func (p *Part) Loc() ChunkLoc {
	return ChunkLoc{
		Chunk: p.Chunk, Version: PartVersion, Min: PartVersion, Valid: chunk.Size,
		Replicas: p.Replicas, Token: p.Token, Disks: p.Disks, Strict: p.Strict,
	}
}

func partList(c *codec.Codec, parts *[]Part) {
	codec.List(c, parts, maxParts, 8+4+4, func(c *codec.Codec, p *Part) {
		codec.Uint(c, &p.Chunk)
		codec.List(c, &p.Replicas, maxReplicas, 12, func(c *codec.Codec, r *Replica) { r.Fields(c) })
		c.Bytes(&p.Token, maxToken)
		diskList(c, &p.Disks)
		strictDisks(c, &p.Strict)
	})
}

// NewParts asks for parts into which the mount will code a chunk whose lease it holds, with ChunkLoc.Codable. Each has
// one replica and a token for writing. Only the first Write to a part has Create, and all go over one connection. Parts
// that were given for the chunk before are dropped. Reply: PartsReply; status.NoServers at once if there are too few.
type NewParts struct {
	Ino     inode.Ino
	Index   uint32
	Chunk   chunk.ID
	Exclude []chunk.Server // that have failed
}

// Kind implements Message.
func (*NewParts) Kind() Kind { return KindNewParts }

// Fields implements Message.
func (m *NewParts) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Ino)
	c.U32(&m.Index)
	codec.Uint(c, &m.Chunk)
	codec.List(c, &m.Exclude, maxParts, 8, codec.Uint[chunk.Server])
}

// PartsReply has the parts in order.
type PartsReply struct {
	K     uint8
	Parts []Part
}

// Kind implements Message.
func (*PartsReply) Kind() Kind { return KindPartsReply }

// Fields implements Message.
func (m *PartsReply) Fields(c *codec.Codec) {
	c.U8(&m.K)
	partList(c, &m.Parts)
}

// SealStripe says that all Parts of a PartsReply are durable, and have the first Length bytes of the chunk. They become
// its stripe, in place of any that it had, and all of the chunk counts. Nothing must have been sent to the chunk's own
// replicas. The lease goes on, and the size is the next Commit's business, as after any write. Reply: LeaseReply of one
// chunk; status.NoChunk if the parts were dropped, as by a new leader.
type SealStripe struct {
	Once
	Ino    inode.Ino
	Index  uint32
	Chunk  chunk.ID
	Length uint32
	Parts  []chunk.ID
}

// Kind implements Message.
func (*SealStripe) Kind() Kind { return KindSealStripe }

// Fields implements Message.
func (m *SealStripe) Fields(c *codec.Codec) {
	m.fields(c)
	codec.Uint(c, &m.Ino)
	c.U32(&m.Index)
	codec.Uint(c, &m.Chunk)
	c.U32(&m.Length)
	codec.List(c, &m.Parts, maxParts, 8, codec.Uint[chunk.ID])
}

// Hide punches the units From..To of the stripe of a chunk whose lease the mount holds. It must be answered before a
// WriteZero makes a hole in the overlay there, through which older bytes would show. Reply: Empty.
type Hide struct {
	Once
	Ino      inode.Ino
	Index    uint32
	Chunk    chunk.ID
	From, To uint32
}

// Kind implements Message.
func (*Hide) Kind() Kind { return KindHide }

// Fields implements Message.
func (m *Hide) Fields(c *codec.Codec) {
	m.fields(c)
	codec.Uint(c, &m.Ino)
	c.U32(&m.Index)
	codec.Uint(c, &m.Chunk)
	c.U32(&m.From)
	c.U32(&m.To)
}

// VerifyStripe says that a mount has read a part of a chunk that does not fit to the checksums of the stripe. The master
// has a chunkserver read all parts, and goes by what that finds. It needs the feature Healing. Reply: Empty, when the
// order is sent; status.Busy if the master takes no more at present.
type VerifyStripe struct {
	Ino   inode.Ino
	Index uint32
}

// Kind implements Message.
func (*VerifyStripe) Kind() Kind { return KindVerifyStripe }

// Fields implements Message.
func (m *VerifyStripe) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Ino)
	c.U32(&m.Index)
}

// What a Recode makes.
const (
	RecodeStripe  = iota // all parts of a new stripe with K data parts, of the bytes that count
	RecodeCopies         // one chunk on all the Replicas of To[0], of the bytes that count
	RecodeParts          // those parts of From.Stripe anew whose To has a Chunk, whatever counts
	RecodeNothing        // all parts of From.Stripe are read for RecodeReply.Wrong. With the feature Healing
)

// Recode orders a chunkserver to read a chunk, or parts of its stripe, and to write new chunks at PartVersion to itself
// and to others. It signs its own tokens. Reply: RecodeReply.
type Recode struct {
	Epoch uint64
	What  uint8
	From  ChunkLoc
	K     uint8
	To    []Part
	// Salvage has zeros written for the blocks that can be neither read nor computed. Parts without
	// Replicas are lost for good, and so is what a chunkserver calls damaged; any other failure of a part ends the
	// order. Not with RecodeParts.
	Salvage bool
	// Reclaim says that To replaces more than it takes, and may have the chunk.ReclaimRoom of full disks.
	Reclaim bool
}

// NoReclaim is the RecodeReply.Code of a chunkserver that refuses Reclaim for a chunk without a stripe: its copy shares
// bytes with clones, which the master cannot know, or it has none to judge by.
const NoReclaim = status.TooManyLinks

// Kind implements Message.
func (*Recode) Kind() Kind { return KindRecode }

// Fields implements Message.
func (m *Recode) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	c.U8(&m.What)
	m.From.Fields(c)
	c.U8(&m.K)
	partList(c, &m.To)
	c.Bool(&m.Salvage)
	if has(c, Reclaim) {
		c.Bool(&m.Reclaim)
	}
}

// RecodeReply with Code 0 says that all of Recode.To is whole and durable. Otherwise nothing of it may be used.
type RecodeReply struct {
	Code   uint16
	Detail string
	Failed chunk.Server // the target that is to blame; 0: none is
	Length uint32       // bytes of the chunk up to the end of the last data; not for RecodeParts
	Wrong  []chunk.ID   // parts that were read, and do not fit to the checksums of the chunk; also with Code 0
	Zeroed uint32       // bytes that count, and that Recode.Salvage has given up
}

// Kind implements Message.
func (*RecodeReply) Kind() Kind { return KindRecodeReply }

// Fields implements Message.
func (m *RecodeReply) Fields(c *codec.Codec) {
	c.U16(&m.Code)
	c.Str(&m.Detail, maxDetail)
	codec.Uint(c, &m.Failed)
	c.U32(&m.Length)
	codec.List(c, &m.Wrong, maxParts, 8, codec.Uint[chunk.ID])
	c.U32(&m.Zeroed)
}

// Measure asks a chunkserver how many bytes of data its copies of some chunks have. Reply: MeasureReply.
type Measure struct {
	Epoch  uint64
	Chunks []chunk.ID
}

// Kind implements Message.
func (*Measure) Kind() Kind { return KindMeasure }

// Fields implements Message.
func (m *Measure) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.List(c, &m.Chunks, maxItems, 8, codec.Uint[chunk.ID])
}

// MeasureReply has a number for each chunk; 0 for one that is not there.
type MeasureReply struct{ Bytes []uint32 }

// Kind implements Message.
func (*MeasureReply) Kind() Kind { return KindMeasureReply }

// Fields implements Message.
func (m *MeasureReply) Fields(c *codec.Codec) { c.U32s(&m.Bytes, maxItems) }
