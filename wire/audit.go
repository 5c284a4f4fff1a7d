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

	// With the feature Release6:

	// LogLost says that the disk has lost the writes which only the log on its SSD had. The reply has nothing but Suspects:
	// those of Doubted or, if there are none, those of some open leases.
	LogLost bool
	From    uint32 // AuditReply.Next, or 0 for the first leases

	// Writer is the chunkserver that had the disk when it wrote that log; 0: the sender. With the feature Release7.
	Writer chunk.Server
}

// Kind implements Message.
func (*Audit) Kind() Kind { return KindAudit }

// Fields implements Message.
func (m *Audit) Fields(c *codec.Codec) {
	c.U64(&m.Disk)
	c.U32(&m.Stamp)
	codec.List(c, &m.Doubted, maxItems, 8, codec.Uint[chunk.ID])
	if has(c, Release6) {
		c.Bool(&m.LogLost)
		c.U32(&m.From)
	}
	if has(c, Release7) {
		codec.Uint(c, &m.Writer)
	}
}

// AuditReply has the verdicts that the master has come to. The chunkserver asks again for the others.
type AuditReply struct {
	Stamp    uint32 // the highest that the disk has had
	Current  []chunk.ID
	Outdated []chunk.ID // they may lack writes, and are to get version 0

	// With the feature Release6, for Audit.LogLost:
	Suspects []Suspect
	Next     uint32 // where the leases go on; 0: these were the last
}

// Suspect is a chunk of which a disk may have lost acknowledged writes. Its copy there is to get version 0.
type Suspect struct {
	Chunk chunk.ID
	// Min is the version below which a copy is stale anyway, and stays as it is. If it is 0, a chunkserver without a copy
	// makes an empty one: else it would testify that the chunk was never written.
	Min     chunk.Version
	Version chunk.Version // of the chunk
}

// Fields lists them.
func (s *Suspect) Fields(c *codec.Codec) {
	codec.Uint(c, &s.Chunk)
	c.U32((*uint32)(&s.Min))
	c.U32((*uint32)(&s.Version))
}

// Kind implements Message.
func (*AuditReply) Kind() Kind { return KindAuditReply }

// Fields implements Message.
func (m *AuditReply) Fields(c *codec.Codec) {
	c.U32(&m.Stamp)
	codec.List(c, &m.Current, maxItems, 8, codec.Uint[chunk.ID])
	codec.List(c, &m.Outdated, maxItems, 8, codec.Uint[chunk.ID])
	if has(c, Release6) {
		codec.List(c, &m.Suspects, maxItems, 16, func(c *codec.Codec, s *Suspect) { s.Fields(c) })
		c.U32(&m.Next)
	}
}
