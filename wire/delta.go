package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
)

// ListDelta asks for some of the records that make one snapshot of a directory into another. The file of a record is
// inode.Ino(ID).In(To), and in the base In(From). Reply: DeltaPage.
type ListDelta struct {
	Root     inode.Ino
	From, To inode.SnapID // From 0: an empty directory
	Again    []uint32     // files that are to be sent whole: the low halves of their numbers
	Cursor   []byte       // of the last page
	Shares   bool         // the target takes delta.Share
}

// Kind is KindListDelta.
func (*ListDelta) Kind() Kind { return KindListDelta }

// Fields encodes and decodes.
func (m *ListDelta) Fields(c *codec.Codec) {
	codec.Uint(c, &m.Root)
	codec.Uint(c, &m.From)
	codec.Uint(c, &m.To)
	c.U32s(&m.Again, delta.MaxLost)
	c.Bytes(&m.Cursor, delta.MaxCursor)
	if has(c, Release5) {
		c.Bool(&m.Shares)
	}
}

// DeltaPage ends anywhere, and may be empty.
type DeltaPage struct {
	Records []byte // one encoded delta.Record after the other
	Cursor  []byte // none: that was the end
}

// Kind is KindDeltaPage.
func (*DeltaPage) Kind() Kind { return KindDeltaPage }

// Fields encodes and decodes.
func (m *DeltaPage) Fields(c *codec.Codec) {
	c.Bytes(&m.Records, MaxBody)
	c.Bytes(&m.Cursor, delta.MaxCursor)
}
