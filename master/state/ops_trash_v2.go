package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// The op codes of version 2 of the trash. Masters that do not know it cannot read them.
const (
	OpUpgradeTrash OpCode = iota + 140
	OpDiscardBy
	OpReplaceBy
	OpRecover
	OpPurgeEntries
	OpFillLink
)

// UpgradeTrash converts the trash to version 2, whose rules all ops follow from then on. Result: Count of the entries.
type UpgradeTrash struct{}

// Code is OpUpgradeTrash.
func (*UpgradeTrash) Code() OpCode { return OpUpgradeTrash }

// Fields encodes and decodes.
func (*UpgradeTrash) Fields(*codec.Codec) {}

func (*UpgradeTrash) String() string { return "UPGRADETRASH()" }

func (by *Remover) String() string {
	return fmt.Sprintf("BY(%d,%d,%d,%s,%s,%s)", by.Uid, by.Pid, by.Run, escape(by.Command), by.Cause, flags("ka", by.Known, by.Anew))
}

// DiscardBy is Discard that says who removes.
type DiscardBy struct {
	Remove
	By Remover
}

// Code is OpDiscardBy.
func (*DiscardBy) Code() OpCode { return OpDiscardBy }

// Fields encodes and decodes.
func (o *DiscardBy) Fields(c *codec.Codec) {
	o.Remove.Fields(c)
	o.By.fields(c)
}

func (o *DiscardBy) String() string { return "TRASH" + o.Remove.String() + o.By.String() }

func (o *DiscardBy) apply(s *State, e *Entry, r *Result) {
	o.remove(s, e, r, (&removal{o.By, e.Session}).discard)
}

// ReplaceBy is Replace that says who renames. A rename out of the trash restores as Recover does.
type ReplaceBy struct {
	Rename
	By Remover
}

// Code is OpReplaceBy.
func (*ReplaceBy) Code() OpCode { return OpReplaceBy }

// Fields encodes and decodes.
func (o *ReplaceBy) Fields(c *codec.Codec) {
	o.Rename.Fields(c)
	o.By.fields(c)
}

func (o *ReplaceBy) String() string { return "TRASH" + o.Rename.String() + o.By.String() }

func (o *ReplaceBy) apply(s *State, e *Entry, r *Result) {
	by := removal{o.By, e.Session}
	by.Cause = inode.Replaced
	o.rename(s, e, r, by.discard, o.By.Uid)
}

// TrashPlace names an entry of the trash by its directory and its place there. Unlike its name and its inode, these
// stay as long as it is not restored or given up.
type TrashPlace struct {
	Dir   inode.Ino
	Place uint64
}

func (p TrashPlace) String() string { return fmt.Sprintf("%d:%d", p.Dir, p.Place) }

func placeFields(c *codec.Codec, list *[]TrashPlace) {
	codec.List(c, list, MaxPurged, 16, func(c *codec.Codec, p *TrashPlace) {
		codec.Uint(c, &p.Dir)
		c.U64(&p.Place)
	})
}

// Recover moves entries of the trash back to where they were, or into directory To. Directories that are missing on the
// way are made as they were. An entry whose name is taken gets one with a number. While a directory is being filled
// (Trash.Filling) another one is refused as Busy. Result: Codes and Names, one for each entry; Inos.
type Recover struct {
	Entries []TrashPlace
	To      inode.Ino // 0: where they were
	Selection
	Uid uint32 // who restores
}

// Code is OpRecover.
func (*Recover) Code() OpCode { return OpRecover }

// Fields encodes and decodes.
func (o *Recover) Fields(c *codec.Codec) {
	placeFields(c, &o.Entries)
	codec.Uint(c, &o.To)
	c.I64(&o.At)
	c.Bool(&o.All)
	c.U32(&o.Uid)
}

func (o *Recover) String() string {
	return fmt.Sprintf("RECOVER(%s,%d,%d,%s,%d)", list(o.Entries), o.To, o.At, flags("a", o.All), o.Uid)
}

// PurgeEntries gives up entries of the trash. Directories that are not empty and entries that are gone are passed
// over. Result: Count, Inos.
type PurgeEntries struct{ Entries []TrashPlace }

// Code is OpPurgeEntries.
func (*PurgeEntries) Code() OpCode { return OpPurgeEntries }

// Fields encodes and decodes.
func (o *PurgeEntries) Fields(c *codec.Codec) { placeFields(c, &o.Entries) }

func (o *PurgeEntries) String() string { return fmt.Sprintf("PURGEENTRIES(%s)", list(o.Entries)) }

// FillLink has a link in the trash share the chunks of its file, so that it can be read (Trash.Fillable). Result: Ino.
type FillLink struct{ Ino inode.Ino }

// Code is OpFillLink.
func (*FillLink) Code() OpCode { return OpFillLink }

// Fields encodes and decodes.
func (o *FillLink) Fields(c *codec.Codec) { codec.Uint(c, &o.Ino) }

func (o *FillLink) String() string { return fmt.Sprintf("FILLLINK(%d)", o.Ino) }
