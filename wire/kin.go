package wire

import (
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

// These messages need the feature Families. A family is chunks that share stored bytes, as a clone does with its original.

// FindKin asks a chunkserver with which chunks its copies of some chunks share bytes. Reply: KinReply.
type FindKin struct {
	Epoch  uint64
	Chunks []chunk.ID
}

// FindKinFor is how long a chunkserver searches. Copies wait for its answer.
const FindKinFor = 2 * time.Second

// Kind implements Message.
func (*FindKin) Kind() Kind { return KindFindKin }

// Fields implements Message.
func (m *FindKin) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.List(c, &m.Chunks, maxItems, 8, codec.Uint[chunk.ID])
}

// KinReply has the families of those chunks that have one. Of a large family it may have only a part.
type KinReply struct {
	Families [][]Relative
	Left     uint32 // chunks at the end of FindKin.Chunks that the chunkserver has not come to
}

// Relative is a chunk of a family.
type Relative struct {
	Chunk chunk.ID
	Bytes uint32 // its data, where a byte that n chunks have counts 1/n
}

// Kind implements Message.
func (*KinReply) Kind() Kind { return KindKinReply }

// Fields implements Message.
func (m *KinReply) Fields(c *codec.Codec) {
	codec.List(c, &m.Families, maxItems, 4, func(c *codec.Codec, family *[]Relative) {
		codec.List(c, family, maxItems, 12, func(c *codec.Codec, k *Relative) {
			codec.Uint(c, &k.Chunk)
			c.U32(&k.Bytes)
		})
	})
	c.U32(&m.Left)
}

// Common asks a chunkserver which bytes of a copy lie in the same place as those of others. It passes over those that
// it does not have at their Version. It needs the cluster key. Reply: CommonReply.
type Common struct {
	Of   Copy
	With []Copy
}

// Kind implements Message.
func (*Common) Kind() Kind { return KindCommon }

// Fields implements Message.
func (m *Common) Fields(c *codec.Codec) {
	m.Of.Fields(c)
	copyList(c, &m.With)
}

func copyList(c *codec.Codec, list *[]Copy) {
	codec.List(c, list, maxItems, 16, func(c *codec.Codec, k *Copy) { k.Fields(c) })
}

// MaxCommon bounds CommonReply.Runs. The rest is left out.
const MaxCommon = 1 << 15

// CommonReply names each such byte once.
type CommonReply struct{ Runs []CommonRun }

// CommonRun is bytes that the copy has in common with the one at an index of Common.With.
type CommonRun struct {
	Range
	With uint32
}

// Kind implements Message.
func (*CommonReply) Kind() Kind { return KindCommonReply }

// Fields implements Message.
func (m *CommonReply) Fields(c *codec.Codec) {
	codec.List(c, &m.Runs, MaxCommon, 12, func(c *codec.Codec, r *CommonRun) {
		c.U32(&r.Off)
		c.U32(&r.Len)
		c.U32(&r.With)
	})
}
