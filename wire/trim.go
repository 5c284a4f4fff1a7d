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
