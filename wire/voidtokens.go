package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// VoidTokens ends bound tokens before they expire. Each Serial stands for the tokens that were signed up to it: in
// Epoch with no higher Binding.Serial, or in an earlier epoch. A chunkserver adds the order to those that it has had.
// It needs the feature Credentials. Reply: Empty, when it is in force.
type VoidTokens struct {
	Epoch uint64

	// All voids every token up to Serial. It is a leader's first order on a connection, in place of those that the
	// chunkserver may have missed or forgotten.
	All    bool
	Serial uint64

	Leases []VoidLease
	Roots  []VoidRoot
}

// VoidLease says that the tokens for a chunk write no more: their lease has ended.
type VoidLease struct {
	Chunk  chunk.ID
	Serial uint64
	Reads  bool // nor do they read: the next lease may have the same version
}

// VoidRoot says that the tokens with a Binding.Root read no more, but for those of open leases: a file has left it.
type VoidRoot struct {
	Root   inode.Ino
	Serial uint64
}

// MaxVoided bounds each list of VoidTokens.
const MaxVoided = maxItems

// Kind implements Message.
func (*VoidTokens) Kind() Kind { return KindVoidTokens }

// Fields implements Message.
func (m *VoidTokens) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	c.Bool(&m.All)
	c.U64(&m.Serial)
	codec.List(c, &m.Leases, MaxVoided, 8+8+1, func(c *codec.Codec, v *VoidLease) {
		codec.Uint(c, &v.Chunk)
		c.U64(&v.Serial)
		c.Bool(&v.Reads)
	})
	codec.List(c, &m.Roots, MaxVoided, 8+8, func(c *codec.Codec, v *VoidRoot) {
		codec.Uint(c, &v.Root)
		c.U64(&v.Serial)
	})
}
