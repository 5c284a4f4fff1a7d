package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

// AwaitedLog is the write-ahead log for which a disk waits after a crash, because its chunkserver cannot read it. Only a
// chunkserver with the feature Release7 reports one, and takes the orders below.
type AwaitedLog struct {
	ID     uint64
	Writer chunk.Server // that had the disk at the crash
}

// FindWhole asks which of some chunks are whole on the disks that wait for their logs: they have at least the given
// version, and were not being written. Copy.Length is unused. Reply: WholeReply.
type FindWhole struct {
	Epoch  uint64
	Copies []Copy
}

// Kind implements Message.
func (*FindWhole) Kind() Kind { return KindFindWhole }

// Fields implements Message.
func (m *FindWhole) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.List(c, &m.Copies, maxItems, 16, func(c *codec.Codec, k *Copy) { k.Fields(c) })
}

// WholeReply lists them.
type WholeReply struct{ Chunks []chunk.ID }

// Kind implements Message.
func (*WholeReply) Kind() Kind { return KindWholeReply }

// Fields implements Message.
func (m *WholeReply) Fields(c *codec.Codec) {
	codec.List(c, &m.Chunks, maxItems, 8, codec.Uint[chunk.ID])
}

// DiscardLogs lets the disks that wait for some logs go on without them. Reply: Empty, before they have.
type DiscardLogs struct {
	Epoch uint64
	Logs  []uint64 // as in AwaitedLog.ID
}

// Kind implements Message.
func (*DiscardLogs) Kind() Kind { return KindDiscardLogs }

// Fields implements Message.
func (m *DiscardLogs) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.List(c, &m.Logs, maxItems, 8, codec.Uint[uint64])
}
