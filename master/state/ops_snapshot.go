package state

import (
	"fmt"
	"strings"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// Snapshot begins to copy a file or a directory with all below it, as it is now. The copy has no name, and nobody sees it,
// until SnapshotEnd gives it one. Until then there can be no other, and no image of the state.
// Source may be in a read-only snapshot. If that is removed meanwhile, a SnapshotStep fails with status.Stale.
type Snapshot struct {
	Source inode.Ino
	Parent inode.Ino // of the copy
	Name   string
	How    uint8  // CopyPlain ...
	Umask  uint32 // with CopyPlain
	Uid    uint32 // who wants it
	Gid    uint32
	Groups []uint32
	Time   int64  // ns since 1970: the copy was born then, by which who asked for it knows it again
	Most   uint32 // as in SnapshotStep
}

// How a Snapshot copies.
const (
	CopyPlain   = 1 << iota // as if the copy were made by creat(2): owner, mode, times, goal and trash time are not copied
	CopyLinks               // what has several names in the source has them in the copy
	CopyReplace             // files that are in the way are replaced
	CopyDiscard             // those go to the trash, if they have a trash time
	CopyMirrors             // a mirror that is receiving is copied as its readers see it
	CopyInherit             // what is merged inherits not from Parent, but from where it lands, as that was at the start
)

// maxGroups is how many groups a process can have on Linux.
const maxGroups = 65536

// Code is OpSnapshot.
func (*Snapshot) Code() OpCode { return OpSnapshot }

// Fields encodes and decodes.
func (o *Snapshot) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Source)
	codec.Uint(c, &o.Parent)
	c.Str(&o.Name, maxName)
	c.U8(&o.How)
	c.U32(&o.Umask)
	c.U32(&o.Uid)
	c.U32(&o.Gid)
	c.U32s(&o.Groups, maxGroups)
	c.I64(&o.Time)
	c.U32(&o.Most)
}

func (o *Snapshot) String() string {
	return fmt.Sprintf("SNAPSHOT(%d,%d,%s,%s,%04o,%d,%d,%s,%d,%d)", o.Source, o.Parent, escape(o.Name),
		flags("plrtmi", o.How&CopyPlain != 0, o.How&CopyLinks != 0, o.How&CopyReplace != 0, o.How&CopyDiscard != 0,
			o.How&CopyMirrors != 0, o.How&CopyInherit != 0),
		o.Umask, o.Uid, o.Gid, list(o.Groups), o.Time, o.Most)
}

// SnapshotStep goes on with the copy, or with removing what there is of one that was given up, by Most inodes and chunks.
// Result: Count, what is left to do is in Copying.
type SnapshotStep struct{ Most uint32 }

// Code is OpSnapshotStep.
func (*SnapshotStep) Code() OpCode { return OpSnapshotStep }

// Fields encodes and decodes.
func (o *SnapshotStep) Fields(c *codec.Codec) { c.U32(&o.Most) }

func (o *SnapshotStep) String() string { return fmt.Sprintf("SNAPSTEP(%d)", o.Most) }

// SnapshotEnd gives a copy its name. With Drop, or when that cannot be, the copy is given up. Result: Ino, Inos.
type SnapshotEnd struct {
	Drop bool
	Open []Opened // of the files that are replaced
}

// Opened is a session that has an inode open.
type Opened struct {
	Ino     inode.Ino
	Session uint64
}

// Code is OpSnapshotEnd.
func (*SnapshotEnd) Code() OpCode { return OpSnapshotEnd }

// Fields encodes and decodes.
func (o *SnapshotEnd) Fields(c *codec.Codec) {
	c.Bool(&o.Drop)
	openedFields(c, &o.Open)
}

func openedFields(c *codec.Codec, list *[]Opened) {
	codec.List(c, list, maxItems, 16, func(c *codec.Codec, h *Opened) {
		codec.Uint(c, &h.Ino)
		c.U64(&h.Session)
	})
}

func (o *SnapshotEnd) String() string {
	return fmt.Sprintf("SNAPEND(%s,%s)", flags("d", o.Drop), list(o.Open))
}

// Keep makes it possible to clone a chunk that a file shares. If a copy that is being made has not come to the chunk, it is put aside
// for that, and so it is for a read-only snapshot. An alias from before a Leap gets another number. Result: Ino.
type Keep struct {
	Ino   inode.Ino
	Index uint32
}

// Code is OpKeep.
func (*Keep) Code() OpCode { return OpKeep }

// Fields encodes and decodes.
func (o *Keep) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Ino)
	c.U32(&o.Index)
}

func (o *Keep) String() string { return fmt.Sprintf("KEEP(%d,%d)", o.Ino, o.Index) }

// DropCopied is Remove for what a snapshot has made and nobody has changed since; anything else is refused with Perm.
type DropCopied struct{ Remove }

// Code is OpDropCopied.
func (*DropCopied) Code() OpCode { return OpDropCopied }

func (o *DropCopied) String() string {
	return "DROPCOPY" + strings.TrimLeft(o.Remove.String(), "ABCDEFGHIJKLMNOPQRSTUVWXYZ")
}
