package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

// Audit asks the leader whether a disk was set back to an earlier copy of itself. It needs the feature Healing.
// Reply: AuditReply.
type Audit struct {
	Disk  uint64
	Stamp uint32 // that the disk has durably; the changelog records it. 0: an earlier version has had it last
	// Doubted are copies that were being written when the disk was last in use. They are not read until a reply names
	// them.
	Doubted []chunk.ID
}

// Kind implements Message.
func (*Audit) Kind() Kind { return KindAudit }

// Fields implements Message.
func (m *Audit) Fields(c *codec.Codec) {
	c.U64(&m.Disk)
	c.U32(&m.Stamp)
	codec.List(c, &m.Doubted, maxItems, 8, codec.Uint[chunk.ID])
}

// AuditReply has the verdicts that the master has come to. The chunkserver asks again for the others.
type AuditReply struct {
	Stamp    uint32 // the highest that the disk has had
	Current  []chunk.ID
	Outdated []chunk.ID // they may lack writes, and are to get version 0
}

// Kind implements Message.
func (*AuditReply) Kind() Kind { return KindAuditReply }

// Fields implements Message.
func (m *AuditReply) Fields(c *codec.Codec) {
	c.U32(&m.Stamp)
	codec.List(c, &m.Current, maxItems, 8, codec.Uint[chunk.ID])
	codec.List(c, &m.Outdated, maxItems, 8, codec.Uint[chunk.ID])
}
