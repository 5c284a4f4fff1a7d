package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// Remover is the process that takes a name away. The trash brings a directory back with what one process has removed
// from it in one run.
type Remover struct {
	Uid     uint32
	Pid     uint32 // 0: the mount cannot see the process
	Run     uint32 // tells apart processes with the same number, and removals of one process that lie far apart
	Command string // at most MaxCommand bytes
	Cause   inode.Cause
	Anew    bool   // the process has made a name in the directory since it last removed one there
	Gid     uint32 // only for the whiteout of a Rename. With the feature Release6
}

// MaxCommand bounds Remover.Command.
const MaxCommand = 64

// Fields implements codec.Fields.
func (by *Remover) Fields(c *codec.Codec) {
	c.U32(&by.Uid)
	c.U32(&by.Pid)
	c.U32(&by.Run)
	c.Str(&by.Command, MaxCommand)
	c.U8((*uint8)(&by.Cause))
	c.Bool(&by.Anew)
	if has(c, Release6) {
		c.U32(&by.Gid)
	}
}

// HasRoom asks whether the trash would yield so many bytes to writes. Nothing is given up. Reply: Empty, or NoSpace.
type HasRoom struct{ Bytes uint64 } // with all copies

func (*HasRoom) Kind() Kind              { return KindHasRoom }
func (m *HasRoom) Fields(c *codec.Codec) { c.U64(&m.Bytes) }
