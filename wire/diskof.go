package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

// DiskOf asks a chunkserver which of its disks has a chunk. A mount plans its read-ahead by the answer.
// Chunkservers of earlier versions refuse it as Unsupported. Reply: DiskOfReply.
type DiskOf struct {
	Chunk   chunk.ID
	Min     chunk.Version
	Version chunk.Version
	Token   []byte
}

func (*DiskOf) Kind() Kind { return KindDiskOf }
func (m *DiskOf) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Chunk)
	c.U32((*uint32)(&m.Min))
	c.U32((*uint32)(&m.Version))
	c.Bytes(&m.Token, maxToken)
}

// DiskOfReply describes the disk.
type DiskOfReply struct {
	Disk       uint64 // its identity
	Rotational bool   // it is a hard disk
	Incomplete bool   // for Replicate.Heal: the new copy has lost blocks. With the feature Healing.
}

func (*DiskOfReply) Kind() Kind { return KindDiskOfReply }
func (m *DiskOfReply) Fields(c *codec.Codec) {
	c.U64(&m.Disk)
	c.Bool(&m.Rotational)
	if has(c, Healing) {
		c.Bool(&m.Incomplete)
	}
}
