package state

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
)

// The ops of stripes.
const (
	OpReserveParts OpCode = 200 + iota
	OpDropParts
	OpSetStripe
	OpSealStripe
	OpReplaceParts
	OpUnstripe
	OpHide
	OpDropOverlay
)

func partList(c *codec.Codec, ids *[]chunk.ID) {
	codec.List(c, ids, maxItems, 8, codec.Uint[chunk.ID])
}

// ReserveParts makes Count chunks at version 1 that belong to nothing yet. Result: Chunks.
type ReserveParts struct{ Count uint32 }

// Code is OpReserveParts.
func (*ReserveParts) Code() OpCode { return OpReserveParts }

// Fields encodes and decodes.
func (o *ReserveParts) Fields(c *codec.Codec) { c.U32(&o.Count) }

func (o *ReserveParts) String() string { return fmt.Sprintf("RESERVEPARTS(%d)", o.Count) }

// DropParts frees those of Parts that are still reserved.
type DropParts struct{ Parts []chunk.ID }

// Code is OpDropParts.
func (*DropParts) Code() OpCode { return OpDropParts }

// Fields encodes and decodes.
func (o *DropParts) Fields(c *codec.Codec) { partList(c, &o.Parts) }

func (o *DropParts) String() string { return fmt.Sprintf("DROPPARTS(%v)", o.Parts) }

// NewStripe is reserved parts that have the first Length bytes of a chunk.
type NewStripe struct {
	K      uint8
	Length uint32
	Parts  []chunk.ID
}

func (n *NewStripe) geometry() stripe.Geometry { return stripe.Of(n.K, len(n.Parts)) }

func (n *NewStripe) fields(c *codec.Codec) {
	c.U8(&n.K)
	c.U32(&n.Length)
	partList(c, &n.Parts)
}

func (n *NewStripe) text() string { return fmt.Sprintf("%v,%d,%v", n.geometry(), n.Length, n.Parts) }

// SetStripe gives a chunk that has Version and no lease a stripe, in place of its copies and of any stripe that it had.
// Its number is freed, and it is Bare under a new one. Result: Ino, Chunks.
type SetStripe struct {
	Chunk   chunk.ID
	Version chunk.Version
	NewStripe
}

// Code is OpSetStripe.
func (*SetStripe) Code() OpCode { return OpSetStripe }

// Fields encodes and decodes.
func (o *SetStripe) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Chunk)
	c.U32((*uint32)(&o.Version))
	o.fields(c)
}

func (o *SetStripe) String() string {
	return fmt.Sprintf("STRIPE(%s,%d,%s)", o.Chunk, o.Version, o.text())
}

// SealStripe gives a chunk that is Fresh under the session's lease a stripe, in place of any that it had, and makes all
// of the chunk count. It must be no shorter than what counts of the old one. Number and lease stay.
// Result: Ino, Chunks.
type SealStripe struct {
	Ino   inode.Ino
	Index uint32
	Chunk chunk.ID
	NewStripe
}

// Code is OpSealStripe.
func (*SealStripe) Code() OpCode { return OpSealStripe }

// Fields encodes and decodes.
func (o *SealStripe) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Ino)
	c.U32(&o.Index)
	codec.Uint(c, &o.Chunk)
	o.fields(c)
}

func (o *SealStripe) String() string {
	return fmt.Sprintf("SEAL(%d,%d,%s,%s)", o.Ino, o.Index, o.Chunk, o.text())
}

// ReplaceParts puts reserved parts in the place of as many parts of one stripe, which are freed.
type ReplaceParts struct{ Old, New []chunk.ID }

// Code is OpReplaceParts.
func (*ReplaceParts) Code() OpCode { return OpReplaceParts }

// Fields encodes and decodes.
func (o *ReplaceParts) Fields(c *codec.Codec) {
	partList(c, &o.Old)
	partList(c, &o.New)
}

func (o *ReplaceParts) String() string { return fmt.Sprintf("REPLACEPARTS(%v,%v)", o.Old, o.New) }

// Unstripe puts the reserved chunk Whole in the place of a Coded one that has Version and no lease, in all files that
// have it. That one is freed. Result: Ino, Chunks.
type Unstripe struct {
	Chunk   chunk.ID
	Version chunk.Version
	Whole   chunk.ID
}

// Code is OpUnstripe.
func (*Unstripe) Code() OpCode { return OpUnstripe }

// Fields encodes and decodes.
func (o *Unstripe) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Chunk)
	c.U32((*uint32)(&o.Version))
	codec.Uint(c, &o.Whole)
}

func (o *Unstripe) String() string {
	return fmt.Sprintf("UNSTRIPE(%s,%d,%s)", o.Chunk, o.Version, o.Whole)
}

// Hide makes the units From..To of the stripe of a chunk under the session's lease read as zeros. Result: Ino.
type Hide struct {
	Ino      inode.Ino
	Index    uint32
	Chunk    chunk.ID
	From, To uint32
}

// Code is OpHide.
func (*Hide) Code() OpCode { return OpHide }

// Fields encodes and decodes.
func (o *Hide) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Ino)
	c.U32(&o.Index)
	codec.Uint(c, &o.Chunk)
	c.U32(&o.From)
	c.U32(&o.To)
}

func (o *Hide) String() string {
	return fmt.Sprintf("HIDE(%d,%d,%s,%d,%d)", o.Ino, o.Index, o.Chunk, o.From, o.To)
}

// DropOverlay gives up the copies of a Coded chunk that has Version and no lease, because they are lost: it has the
// bytes of its stripe again, in all files that have it. Its number is freed, and it is Bare under a new one.
// Result: Ino, Chunks.
type DropOverlay struct {
	Chunk   chunk.ID
	Version chunk.Version
}

// Code is OpDropOverlay.
func (*DropOverlay) Code() OpCode { return OpDropOverlay }

// Fields encodes and decodes.
func (o *DropOverlay) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Chunk)
	c.U32((*uint32)(&o.Version))
}

func (o *DropOverlay) String() string { return fmt.Sprintf("DROPOVERLAY(%s,%d)", o.Chunk, o.Version) }
