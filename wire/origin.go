package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// The messages of this file need the feature Origins.

// Origin says which chunk a stored one has replaced, so that a master whose changelog is older can adopt it. A master
// makes it when a chunk gets a new number: when it is coded, folded or made into copies again, and when it is cloned for
// a writer. Chunkservers keep it beside the copy as it is encoded here, and do not read it.
type Origin struct {
	// The place of the file that had the chunk, and when, in nanoseconds since 1970. The bytes are that file's, of that
	// moment or later.
	Ino   inode.Ino
	Index uint32
	Time  int64

	// Replaces are the chunks whose first Valid bytes it has, as long as it is at PartVersion. The latest is first.
	Replaces []Replaced
	Valid    uint32

	// Of a part: its stripe. The last m+2 parts have the Origin.
	K      uint8
	Length uint32
	Parts  []chunk.ID

	// Of an overlay: the first part of the stripe below it.
	Over chunk.ID
}

// Replaced is a chunk at a version.
type Replaced struct {
	Chunk   chunk.ID
	Version chunk.Version
	Whole   bool // it had no stripe: a copy of it has all the bytes
}

const (
	// MaxReplaced is the most chunks that an Origin names.
	MaxReplaced = 16
	// MaxOrigin is the most bytes that one has, with room for fields to come.
	MaxOrigin = 1024
)

// Fields implements codec.Fields. They are stored: append only.
func (o *Origin) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Ino)
	c.U32(&o.Index)
	c.I64(&o.Time)
	codec.List(c, &o.Replaces, MaxReplaced, 13, func(c *codec.Codec, r *Replaced) {
		codec.Uint(c, &r.Chunk)
		c.U32((*uint32)(&r.Version))
		c.Bool(&r.Whole)
	})
	c.U32(&o.Valid)
	c.U8(&o.K)
	c.U32(&o.Length)
	codec.List(c, &o.Parts, maxParts, 8, codec.Uint[chunk.ID])
	codec.Uint(c, &o.Over)
}

// Encode returns the stored form.
func (o *Origin) Encode() string { return string(codec.Append(nil, o)) }

// DecodeOrigin reads the stored form. It passes over fields that later versions have added.
func DecodeOrigin(stored string) (o Origin, err error) {
	_, err = codec.DecodePrefix([]byte(stored), &o)
	return o, err
}

// AskOrigins asks a chunkserver for the origins of its copies of some chunks. A master sends it as an order; the target
// of a copy sends it to the source's data port, without an epoch. Reply: OriginsReply.
type AskOrigins struct {
	Epoch  uint64
	Chunks []chunk.ID
}

// Kind implements Message.
func (*AskOrigins) Kind() Kind { return KindAskOrigins }

// Fields implements Message.
func (m *AskOrigins) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.List(c, &m.Chunks, maxItems, 8, codec.Uint[chunk.ID])
}

// OriginsReply lists those of the copies that have an origin which can be read.
type OriginsReply struct{ Copies []CopyOrigin }

// CopyOrigin is a copy with its origin.
type CopyOrigin struct {
	Chunk   chunk.ID
	Version chunk.Version
	Writes  uint64 // taken at Version
	Origin  string // encoded
}

// Kind implements Message.
func (*OriginsReply) Kind() Kind { return KindOriginsReply }

// Fields implements Message.
func (m *OriginsReply) Fields(c *codec.Codec) {
	codec.List(c, &m.Copies, maxItems, 24, func(c *codec.Codec, k *CopyOrigin) {
		codec.Uint(c, &k.Chunk)
		c.U32((*uint32)(&k.Version))
		c.U64(&k.Writes)
		c.Str(&k.Origin, MaxOrigin)
	})
}
