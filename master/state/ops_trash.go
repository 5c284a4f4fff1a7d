package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// The op codes of the trash. Masters that do not know it cannot read them.
const (
	OpDiscard OpCode = iota + 40
	OpReplace
	OpMirror
	OpRestore
	OpPurge
	OpExpire
)

// MaxPurged bounds the names that one Purge or Expire gives up.
const MaxPurged = 4096

// Discard is Remove, but what has a trash time goes to the trash. Result: as of Remove, Trash, Inos.
type Discard struct{ Remove }

// Code is OpDiscard.
func (*Discard) Code() OpCode { return OpDiscard }

func (o *Discard) String() string { return "TRASH" + o.Remove.String() }

func (o *Discard) apply(s *State, e *Entry, r *Result) {
	o.remove(s, e, r, (&removal{session: e.Session}).discard)
}

// Replace is Rename, but what has a trash time and loses its name goes to the trash. Result: as of Rename, Trash, Inos.
type Replace struct{ Rename }

// Code is OpReplace.
func (*Replace) Code() OpCode { return OpReplace }

func (o *Replace) String() string { return "TRASH" + o.Rename.String() }

func (o *Replace) apply(s *State, e *Entry, r *Result) {
	o.rename(s, e, r, (&removal{session: e.Session, Remover: Remover{Cause: inode.Replaced}}).discard, 0)
}

// Mirror makes the directory in the trash where what is removed from Of will be. Result: Ino.
type Mirror struct{ Of inode.Ino }

// Code is OpMirror.
func (*Mirror) Code() OpCode { return OpMirror }

// Fields encodes and decodes.
func (o *Mirror) Fields(c *codec.Codec) { codec.Uint(c, &o.Of) }

func (o *Mirror) String() string { return fmt.Sprintf("MIRROR(%d)", o.Of) }

// Restore moves what has a name in the trash back to where it was, or into directory To. Directories that are missing
// on the way are made as they were. If its name is taken it gets one with a number. Result: Ino.
type Restore struct {
	Parent inode.Ino
	Name   string
	To     inode.Ino // 0: where it was
}

// Code is OpRestore.
func (*Restore) Code() OpCode { return OpRestore }

// Fields encodes and decodes.
func (o *Restore) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Parent)
	c.Str(&o.Name, maxName)
	codec.Uint(c, &o.To)
}

func (o *Restore) String() string {
	return fmt.Sprintf("RESTORE(%d,%s,%d)", o.Parent, escape(o.Name), o.To)
}

// Purge gives up a name in the trash and what is below it, but no more than Max names. Result: Count, More, Inos.
type Purge struct {
	Parent inode.Ino
	Name   string
	Max    uint32
}

// Code is OpPurge.
func (*Purge) Code() OpCode { return OpPurge }

// Fields encodes and decodes.
func (o *Purge) Fields(c *codec.Codec) {
	codec.Uint(c, &o.Parent)
	c.Str(&o.Name, maxName)
	c.U32(&o.Max)
}

func (o *Purge) String() string {
	return fmt.Sprintf("PURGE(%d,%s,%d)", o.Parent, escape(o.Name), o.Max)
}

// Expire gives up what will have been in the trash for its time at Until, but no more than Max names. Result: Count,
// More, Inos.
type Expire struct {
	Until int64 // ns since 1970; later than now: as many as it takes to make room
	Max   uint32
}

// Code is OpExpire.
func (*Expire) Code() OpCode { return OpExpire }

// Fields encodes and decodes.
func (o *Expire) Fields(c *codec.Codec) {
	c.I64(&o.Until)
	c.U32(&o.Max)
}

func (o *Expire) String() string { return fmt.Sprintf("EXPIRE(%d,%d)", o.Until, o.Max) }
