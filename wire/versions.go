package wire

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// Timeline is what a mount's process has seen of the changelog. A changelog that was set back gives its numbers again,
// so the master mixes Forks into each inode.Version that it sends to this mount.
type Timeline struct {
	Forks uint64     // counts SessionReply.Forked
	Seen  chunk.Mark // the latest AsOf since the last one
}

// AsOf is the part of a reply that says from which entry of the changelog its versions are. With the feature Release6.
type AsOf struct{ Mark chunk.Mark }

// MarkOf implements Versioned.
func (a *AsOf) MarkOf() *chunk.Mark { return &a.Mark }

func (a *AsOf) fields(c *codec.Codec) {
	if has(c, Release6) {
		markFields(c, &a.Mark)
	}
}

// Versioned is a reply that may have versions.
type Versioned interface {
	Message
	MarkOf() *chunk.Mark
}

// MaxVersioned is how many bytes the large files of one reply may have together. Further ones get no version.
const MaxVersioned = 2 << 40

// MaxRevalidate bounds Revalidate.Inos.
const MaxRevalidate = 4096

// Revalidate asks for R on inodes, for D on the directories among them, and for their attributes, by whose versions the
// mount tells which of its caches are still valid. It revokes nothing and waits for no writer. With the feature Release6.
// Reply: RevalidateReply.
type Revalidate struct{ Inos []inode.Ino }

// Kind is KindRevalidate.
func (*Revalidate) Kind() Kind { return KindRevalidate }

// Fields encodes and decodes.
func (m *Revalidate) Fields(c *codec.Codec) {
	codec.List(c, &m.Inos, MaxRevalidate, 8, codec.Uint[inode.Ino])
}

// RevalidateReply has one item for each of Revalidate.Inos, in their order.
type RevalidateReply struct {
	Inodes []Revalidated
	AsOf
}

// Revalidated is what a mount now holds on an inode. It is zero if the inode is gone, out of the session's reach or
// being changed, or if the master has no room for the capability.
type Revalidated struct {
	Rights inode.Rights
	Attr   inode.Attr
	Parent inode.Ino // of a directory
}

// Kind is KindRevalidateReply.
func (*RevalidateReply) Kind() Kind { return KindRevalidateReply }

// Fields encodes and decodes.
func (m *RevalidateReply) Fields(c *codec.Codec) {
	codec.List(c, &m.Inodes, MaxRevalidate, 16+attrSize, func(c *codec.Codec, r *Revalidated) {
		codec.Uint(c, &r.Rights)
		Attr(c, &r.Attr)
		codec.Uint(c, &r.Parent)
	})
	m.fields(c)
}
