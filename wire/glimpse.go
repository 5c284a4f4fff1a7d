package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// The messages by which a mount looks at a file on which another one holds W, and revokes nothing. They came with
// Release5.

// Glimpse asks a holder of W for the attributes that its writes have changed. Reply: GlimpseReply.
type Glimpse struct {
	Inos []inode.Ino
	Sync bool // it makes those writes durable first; else it answers at once
}

func (*Glimpse) Kind() Kind { return KindGlimpse }
func (m *Glimpse) Fields(c *codec.Codec) {
	codec.List(c, &m.Inos, maxItems, 8, func(c *codec.Codec, i *inode.Ino) { codec.Uint(c, i) })
	c.Bool(&m.Sync)
}

// Glimpsed is a file as its writer has it.
type Glimpsed struct {
	Ino          inode.Ino
	Size, Blocks uint64
	Mtime, Ctime int64
}

// GlimpseReply leaves out the files that the mount would rather give back: the master then revokes W.
type GlimpseReply struct{ Files []Glimpsed }

func (*GlimpseReply) Kind() Kind { return KindGlimpseReply }
func (m *GlimpseReply) Fields(c *codec.Codec) {
	codec.List(c, &m.Files, maxItems, 40, func(c *codec.Codec, g *Glimpsed) {
		codec.Uint(c, &g.Ino)
		c.U64(&g.Size)
		c.U64(&g.Blocks)
		c.I64(&g.Mtime)
		c.I64(&g.Ctime)
	})
}

const (
	// MaxTail is the most that one ReadTail brings, so that it does not hold up a slow connection.
	MaxTail = 256 << 10
	// TailWindow is how far before the end of a file it may begin.
	TailWindow = 2 << 20
)

// ReadTail reads near the end of a file that another mount writes. The master passes it on to that mount, and the
// answer back. Reply: TailReply.
type ReadTail struct {
	Ino inode.Ino
	Off uint64
	Len uint32
}

func (*ReadTail) Kind() Kind { return KindReadTail }
func (m *ReadTail) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Ino)
	c.U64(&m.Off)
	c.U32(&m.Len)
}

// TailReply has the bytes and their chunk.Sum. Without Served the reader has to acquire R.
type TailReply struct {
	Served bool
	Sum    uint32
	Bytes  []byte
}

func (*TailReply) Kind() Kind { return KindTailReply }
func (m *TailReply) Fields(c *codec.Codec) {
	c.Bool(&m.Served)
	c.U32(&m.Sum)
	c.Bytes(&m.Bytes, MaxTail)
}

// PeekNote is ReadNote for a writer that may come back: the copy goes on taking its writes. Reply: NoteReply.
type PeekNote struct {
	Epoch uint64
	Chunk chunk.ID
}

func (*PeekNote) Kind() Kind { return KindPeekNote }
func (m *PeekNote) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.Uint(c, &m.Chunk)
}
