package wire

import (
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
)

// ListCached asks a mount for the capabilities that SessionOpen.Cached has stood for. With From 0 the mount lists anew
// what it holds. Reply: CachedPage.
type ListCached struct {
	From uint32 // how many inodes the earlier pages have had
}

func (*ListCached) Kind() Kind              { return KindListCached }
func (m *ListCached) Fields(c *codec.Codec) { c.U32(&m.From) }

// MaxCachedPage is the most inodes of a CachedPage. A page with fewer is the last.
const MaxCachedPage = 4096

// CachedPage names inodes on which a mount may hold R or D.
type CachedPage struct{ Inos []inode.Ino }

func (*CachedPage) Kind() Kind { return KindCachedPage }
func (m *CachedPage) Fields(c *codec.Codec) {
	codec.List(c, &m.Inos, MaxCachedPage, 8, codec.Uint[inode.Ino])
}

// Shed asks a mount to give R and D back by Release, since the master has too many capabilities. The mount chooses which,
// and spares what is open or written. Reply: Empty, behind the last Release.
type Shed struct {
	Count uint32 // of inodes, at most
	// Uses spares the inodes that programs have asked for in more than so many different seconds. A listing does not
	// count for its entries.
	Uses uint8
}

func (*Shed) Kind() Kind { return KindShed }
func (m *Shed) Fields(c *codec.Codec) {
	c.U32(&m.Count)
	c.U8(&m.Uses)
}
