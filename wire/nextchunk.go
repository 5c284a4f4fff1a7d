package wire

import (
	"math"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// NextChunk asks where a hole ends: for the first chunk of a file that exists, from index From on. Like Layout it is
// never queued behind a revocation. Masters of earlier versions refuse it as Unsupported. Reply: NextChunkReply.
type NextChunk struct {
	Ino  inode.Ino
	From uint32
}

func (*NextChunk) Kind() Kind { return KindNextChunk }
func (m *NextChunk) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Ino)
	c.U32(&m.From)
}

// NoChunk is an index behind the end of every file.
const NoChunk = math.MaxUint32

// NextChunkReply has the index of the chunk, or NoChunk.
type NextChunkReply struct{ Index uint32 }

func (*NextChunkReply) Kind() Kind              { return KindNextChunkReply }
func (m *NextChunkReply) Fields(c *codec.Codec) { c.U32(&m.Index) }
