package writeback

import (
	"github.com/varvefs/varve/internal/mount/layout"
	"github.com/varvefs/varve/wire"
)

// SetLayout connects the file with its cache of chunk locations: the file updates the cache when leases begin and
// end, and the cache consults the leases. The File must not be copied afterwards.
func (f *File) SetLayout(c *layout.Cache) {
	f.layout = c
	c.SetWriter((*layoutWriter)(f))
}

// locations returns the cache of SetLayout. A File without one gets its own, for the deprecated methods.
func (f *File) locations() *layout.Cache {
	if f.layout == nil {
		f.SetLayout(new(layout.Cache))
	}
	return f.layout
}

// layoutWriter is a File as a layout.Writer.
type layoutWriter File

func (f *layoutWriter) Writing(index uint32) layout.Write {
	w := (*File)(f).Chunk(index)
	if w == nil {
		return layout.Write{}
	}
	return layout.Write{
		Loc: w.loc, Leased: w.Holds(), Valid: w.Holds() || w.lease == renewing,
		Empty: w.fresh && w.use < landed, Floor: w.floor,
	}
}

// Where returns where a chunk can be read, whether that is known, and whether the chunk is no hole.
//
// Deprecated: package client keeps the locations of chunks in a cache of their own.
func (f *File) Where(index uint32) (loc wire.ChunkLoc, known, exists bool) {
	return f.locations().Lookup(index)
}

// Place caches a location that the master has sent, and returns it with the oldest version that may be read.
//
// Deprecated: see Where.
func (f *File) Place(loc wire.ChunkLoc) wire.ChunkLoc { return f.locations().Learn(loc) }

// Misplaced drops a location at which a read has failed.
//
// Deprecated: see Where.
func (f *File) Misplaced(loc wire.ChunkLoc) { f.locations().Invalidate(loc) }

// ForgetLayout drops all cached locations.
//
// Deprecated: see Where.
func (f *File) ForgetLayout() { f.locations().Clear() }
