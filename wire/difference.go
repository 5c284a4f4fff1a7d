package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// These parts of Lookup, ReadDir and their replies keep a mount's listing of a shared directory up to date. They travel
// with the feature Release7. The master answers them only in a reply that has D, and only if no other session's change
// of the directory is in progress.

// MaxDifference bounds Difference.Names.
const MaxDifference = maxItems

// Since asks for the Difference between an outdated listing and the directory.
type Since struct {
	Version inode.Version // of the directory when the listing was right; 0: no Difference is wanted
	Most    uint32        // changes; after more of them the mount would rather list again
}

func (s *Since) fields(c *codec.Codec) {
	codec.Uint(c, &s.Version)
	c.U32(&s.Most)
}

// NameEntry is a name, its inode and its cookie. Both are 0 if the name does not exist.
type NameEntry struct {
	Name   string
	Ino    inode.Ino
	Cookie uint64
}

func nameEntries(c *codec.Codec, list *[]NameEntry) {
	codec.List(c, list, MaxDifference, 4+8+8, func(c *codec.Codec, b *NameEntry) {
		c.Str(&b.Name, maxName)
		codec.Uint(c, &b.Ino)
		c.U64(&b.Cookie)
	})
}

// Difference has the present NameEntry of each name that has changed since a version, by whichever mount.
type Difference struct {
	Lost  bool // the master cannot tell the changes, or may not
	Names []NameEntry
}

// Fields encodes and decodes.
func (d *Difference) Fields(c *codec.Codec) {
	c.Bool(&d.Lost)
	nameEntries(c, &d.Names)
}

// Fill asks for a NamePage in case that a Lookup finds nothing. The master sends one to the owner of a time slice, whose
// creates need no lookup once it has all names.
type Fill struct {
	Cookie uint64 // behind which the page begins, as in ReadDir
	Room   uint32 // the most names that the directory may have; 0: no page is wanted
}

func (f *Fill) fields(c *codec.Codec) {
	c.U64(&f.Cookie)
	c.U32(&f.Room)
}

// NamePage is a page of a listing without attributes.
type NamePage struct {
	End   bool // nothing follows
	Names []NameEntry
}

// Fields encodes and decodes.
func (p *NamePage) Fields(c *codec.Codec) {
	c.Bool(&p.End)
	nameEntries(c, &p.Names)
}
