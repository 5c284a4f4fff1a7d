package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

// Trim orders that the bytes from Off on are dropped from a copy at Version, which has no lease: they do not count, and
// a mount with a credential is about to get a token for them. It needs the feature Credentials. Reply: Empty, when it is
// durable.
type Trim struct {
	Epoch   uint64
	Chunk   chunk.ID
	Version chunk.Version
	Off     uint32
}

// Kind implements Message.
func (*Trim) Kind() Kind { return KindTrim }

// Fields implements Message.
func (m *Trim) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.Uint(c, &m.Chunk)
	c.U32((*uint32)(&m.Version))
	c.U32(&m.Off)
}

// TrimMany is Trim for copies whose bytes no file counts, to free their space. The chunkserver passes over those that it
// does not have at that version, and keeps no writer waiting. It needs the feature Trims. Reply: ReplicateManyReply
// without Disks, with an error for each copy that is to be tried again, as one that is doubted.
type TrimMany struct {
	Epoch  uint64
	Copies []Cut
}

// Cut is a copy of which the bytes from Off on do not count.
type Cut struct {
	Chunk   chunk.ID
	Version chunk.Version
	Off     uint32
}

// Kind implements Message.
func (*TrimMany) Kind() Kind { return KindTrimMany }

// Fields implements Message.
func (m *TrimMany) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.List(c, &m.Copies, maxItems, 16, func(c *codec.Codec, k *Cut) {
		codec.Uint(c, &k.Chunk)
		c.U32((*uint32)(&k.Version))
		c.U32(&k.Off)
	})
}
