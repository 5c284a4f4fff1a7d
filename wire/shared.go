package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// The messages by which the holders of inode.SharedW divide a file. They came with Release5.

// AcquireChunk asks for the sole right to write one chunk, and to keep its pages. The mount has that until it has
// answered a RecallChunk, or loses inode.SharedW. Reply: ChunkReply.
type AcquireChunk struct {
	Ino   inode.Ino
	Index uint32

	// Lease says that the mount has no lease on the chunk, and takes one with the grant. Once is the request ID of that
	// lease. Both with the feature Release7.
	Lease bool
	Once
}

func (*AcquireChunk) Kind() Kind { return KindAcquireChunk }
func (m *AcquireChunk) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Ino)
	c.U32(&m.Index)
	if has(c, Release7) {
		c.Bool(&m.Lease)
		m.Once.fields(c)
	}
}

// ChunkReply grants nothing to a session that has lost inode.SharedW, or is about to.
type ChunkReply struct {
	Granted bool
	Mtime   int64 // of the file; writes to the chunk must have a later one

	// Lease is nil unless the former owner's Commit has passed the chunk on; see CommitFile.Yielded. With the feature
	// Release7.
	Lease *ChunkLoc
}

func (*ChunkReply) Kind() Kind { return KindChunkReply }
func (m *ChunkReply) Fields(c *codec.Codec) {
	c.Bool(&m.Granted)
	c.I64(&m.Mtime)
	if !has(c, Release7) {
		return
	}
	leased := m.Lease != nil
	if c.Bool(&leased); !leased {
		m.Lease = nil
		return
	}
	if m.Lease == nil {
		m.Lease = new(ChunkLoc)
	}
	m.Lease.Fields(c)
}

// RecallChunk takes back what AcquireChunk has granted. The mount answers when it has ended the chunk's lease, and its
// kernel has dropped the pages. Reply: Empty.
type RecallChunk struct {
	Ino   inode.Ino
	Index uint32
	// Patience is how many ns a mount whose program moves on through the chunk may keep it beyond the minimum hold time.
	Patience int64
}

func (*RecallChunk) Kind() Kind { return KindRecallChunk }
func (m *RecallChunk) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Ino)
	c.U32(&m.Index)
	c.I64(&m.Patience)
}
