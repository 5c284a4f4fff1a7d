package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
)

// MaxReceive bounds the records of a Receive.
const MaxReceive = 1024

// Receive applies records to a mirror. It revokes the capabilities on the files that they change, also the sender's.
// Reply: Received.
type Receive struct {
	Root     inode.Ino
	Attempt  uint64         // see MirrorClaimArgs
	Records  []byte         // one encoded delta.Record after the other
	Position delta.Position // is stored after the last record, if it has a Delta
}

// Kind is KindReceive.
func (*Receive) Kind() Kind { return KindReceive }

// Fields encodes and decodes.
func (m *Receive) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Root)
	c.U64(&m.Attempt)
	c.Bytes(&m.Records, MaxBody)
	m.Position.Fields(c)
}

// Received has a number for each record that was applied; the others are to be sent again. For a delta.Chunk it is the
// file, or 0 if the bytes are not wanted.
type Received struct {
	Inos  []inode.Ino
	Files []LeasedFile // some of those files
}

// LeasedFile is an empty file on which the receiver has got R, W and the lease of the first chunk.
type LeasedFile struct {
	Attr  inode.Attr
	Chunk ChunkLoc
}

// Kind is KindReceived.
func (*Received) Kind() Kind { return KindReceived }

// Fields encodes and decodes.
func (m *Received) Fields(c *codec.Codec) {
	codec.List(c, &m.Inos, MaxReceive, 8, func(c *codec.Codec, ino *inode.Ino) { codec.Uint(c, ino) })
	codec.List(c, &m.Files, MaxReceive, chunkLocSize, func(c *codec.Codec, f *LeasedFile) {
		Attr(c, &f.Attr)
		f.Chunk.Fields(c)
	})
}
