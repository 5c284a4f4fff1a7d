package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/status"
)

// These messages bring the bytes of a delta. They need the feature Mirrors.

// SignedLoc is a ChunkLoc that the master has signed as a whole, so that a chunkserver can trust its addresses. It lasts
// as long as its tokens. Encoded: u8 3, the location with the feature Stripes, the HMAC of a Token.
type SignedLoc []byte

const (
	signedLocVersion = 3 // no token has it
	maxSignedLoc     = 16 << 10
	signatureSize    = tokenSize - tokenBody
)

// SignLoc encodes a location and signs it.
func (s *Signer) SignLoc(loc *ChunkLoc) SignedLoc {
	b, _ := codec.AppendWith(append(make([]byte, 0, 256), signedLocVersion), loc, uint64(Stripes))
	return s.seal(b)
}

// OpenLoc checks the signature of a location, but not its tokens.
func (s *Signer) OpenLoc(b SignedLoc) (*ChunkLoc, error) {
	if end := len(b) - signatureSize; end < 1 || !s.verify(b[:end], b[end:]) {
		return nil, status.Errorf(status.BadToken, "the master has not signed this location")
	}
	return b.Peek()
}

// Peek decodes the location without a check of its signature.
func (b SignedLoc) Peek() (*ChunkLoc, error) {
	loc, end := new(ChunkLoc), len(b)-signatureSize
	if end < 1 || b[0] != signedLocVersion || codec.DecodeWith(b[1:end], loc, uint64(Stripes)) != nil {
		return nil, status.Errorf(status.BadMessage, "a malformed location")
	}
	return loc, nil
}

func signedLoc(c *codec.Codec, b *SignedLoc) { c.Bytes((*[]byte)(b), maxSignedLoc) }

// MaxLocated bounds LocateChunks.Chunks.
const MaxLocated = 128

// LocateChunks asks where chunks of files in snapshots are. It waits for no chunkserver. Reply: Located.
type LocateChunks struct {
	Chunks []FileChunk
	Named  bool // the reply is to have a Path
}

// FileChunk names a chunk by its place in a file.
type FileChunk struct {
	Ino   inode.Ino
	Index uint32
}

// Kind is KindLocateChunks.
func (*LocateChunks) Kind() Kind { return KindLocateChunks }

// Fields encodes and decodes.
func (m *LocateChunks) Fields(c *codec.Codec) {
	codec.List(c, &m.Chunks, MaxLocated, 12, func(c *codec.Codec, k *FileChunk) {
		codec.Uint(c, &k.Ino)
		c.U32(&k.Index)
	})
	c.Bool(&m.Named)
}

// Located has a location for each chunk; that of a hole is empty.
type Located struct {
	Locs []SignedLoc
	Away bool   // a chunkserver is missing, which may have further replicas
	Path string // of the first file, below the root of its snapshot
}

// Kind is KindLocated.
func (*Located) Kind() Kind { return KindLocated }

// Fields encodes and decodes.
func (m *Located) Fields(c *codec.Codec) {
	codec.List(c, &m.Locs, MaxLocated, 4, signedLoc)
	c.Bool(&m.Away)
	c.Str(&m.Path, maxText)
}

// Bounds of Changes.
const (
	ExtentCost = 64                      // what an extent counts for beside its plain bytes
	MaxChanges = delta.MaxExtent + 4<<10 // of ChangeRange.Cost
	MaxRest    = 96                      // of the length of Changes.Rest
)

// ChangeRange is a range of a chunk, and the most that the extents of one reply count for.
type ChangeRange struct {
	Range
	Cost uint32
}

func changeRange(c *codec.Codec, r *ChangeRange) {
	c.U32(&r.Off)
	c.U32(&r.Len)
	c.U32(&r.Cost)
}

// ReadChanges asks in which extents a range of the chunk New differs from the first Common bytes of Old, followed by a
// hole. Without Old those bytes may be any. The chunkserver reads from others what it does not have. Reply: Changes.
type ReadChanges struct {
	ChangeRange
	New, Old SignedLoc
	Common   uint32
	DryRun   bool // it reads, and sends no extents
}

// Kind is KindReadChanges.
func (*ReadChanges) Kind() Kind { return KindReadChanges }

// Fields encodes and decodes.
func (m *ReadChanges) Fields(c *codec.Codec) {
	changeRange(c, &m.ChangeRange)
	signedLoc(c, &m.New)
	signedLoc(c, &m.Old)
	c.U32(&m.Common)
	c.Bool(&m.DryRun)
}

// Changes has the first extents, in ascending order, without an ID and with offsets in the chunk. Their Bytes are the
// data of the reply, one after the other.
type Changes struct {
	Extents []delta.Extent
	Packed  []uint32 // how many each has there
	// Rest is where there may be more, cut into requests. For a Cost of MaxChanges it begins behind the request's Off.
	Rest     []ChangeRange
	Mismatch bool // New has a part that does not fit to the others: see VerifyStripe

	// With a Code a chunk could be read nowhere: Old if OfOld, else New.
	Code   status.Code
	Detail string
	OfOld  bool
}

// Kind is KindChanges.
func (*Changes) Kind() Kind { return KindChanges }

// Fields encodes and decodes.
func (m *Changes) Fields(c *codec.Codec) {
	codec.List(c, &m.Extents, MaxChanges/ExtentCost, 25, func(c *codec.Codec, e *delta.Extent) { e.Fields(c) })
	c.U32s(&m.Packed, MaxChanges/ExtentCost)
	codec.List(c, &m.Rest, MaxRest, 12, changeRange)
	c.Bool(&m.Mismatch)
	c.U16((*uint16)(&m.Code))
	c.Str(&m.Detail, maxDetail)
	c.Bool(&m.OfOld)
}
