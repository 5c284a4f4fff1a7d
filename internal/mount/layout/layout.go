// Package layout is a mount's cache of where the chunks of one file are.
//
// Package client fills it from the master's answers and reads from it for package reader. Package writeback updates
// it when leases begin and end, and is its [Writer]: a chunk under a write lease is where the lease says, whatever the
// master answers meanwhile. Only the parts of its stripe are taken from the master again (parts.go).
//
// A Cache is pure and has no lock: the lock of the file's node guards it. It is valid while capability R is held.
package layout

import (
	"maps"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// GoneFor is how long readers keep trying a chunk that has no replica (wire.ChunkLoc.Gone) but is not readplan.Lost, in
// nanoseconds: its disk may come back.
const GoneFor = 30e9

// Writer is the write-back state of the file whose chunks a Cache locates.
type Writer interface {
	// Writing returns the writer's view of a chunk, or the zero Write if this mount does not write the chunk.
	Writing(index uint32) Write
}

// Write is what the writer of a chunk knows of its location.
type Write struct {
	Loc    wire.ChunkLoc // of the last lease
	Leased bool          // the lease is held
	Valid  bool          // Loc is better than the master's answer: the lease is held, or is being renewed
	Empty  bool          // the chunk, or its overlay, is new, and no replica has accepted a write yet
	Floor  chunk.Version // replicas below this version lack durable writes of this mount
}

// Cache holds the locations of one file's chunks. The zero Cache is empty and has no Writer.
type Cache struct {
	writer Writer
	chunks map[uint32]wire.ChunkLoc // by index; Chunk 0: a hole
	parts  map[uint32]leasedParts   // by index
}

// SetWriter makes the leases of w take precedence over cached locations.
func (c *Cache) SetWriter(w Writer) { c.writer = w }

func (c *Cache) writing(index uint32) Write {
	if c.writer == nil {
		return Write{}
	}
	return c.writer.Writing(index)
}

// Lookup returns where a chunk can be read. Unless known is set the master has to be asked. A known chunk that does
// not exist is a hole.
func (c *Cache) Lookup(index uint32) (loc wire.ChunkLoc, known, exists bool) {
	if w := c.writing(index); w.Valid {
		if w.Loc.Stripe == nil {
			return w.Loc, true, !w.Empty
		}
		loc = c.withNewestParts(index, w.Loc)
		loc.Index, loc.Bare = index, w.Empty
		return loc, true, true
	}
	loc, known = c.chunks[index]
	return loc, known, known && loc.Chunk != 0
}

// Learn caches a location that the master has sent, unless the chunk is leased. It returns the location with the
// oldest version that may be read: a new leader does not know which replicas have what this mount wrote under a lease
// that has not ended.
func (c *Cache) Learn(loc wire.ChunkLoc) wire.ChunkLoc {
	w := c.writing(loc.Index)
	if w.Loc.Chunk == loc.Chunk && w.Floor <= loc.Version {
		loc.Min = max(loc.Min, w.Floor)
	}
	if !w.Leased {
		c.put(loc)
	}
	return loc
}

// Put caches the location of a lease that has ended, and under which the chunk's replicas were written.
func (c *Cache) Put(loc wire.ChunkLoc) {
	loc.Bare = false
	c.put(c.withNewestParts(loc.Index, loc))
	delete(c.parts, loc.Index)
}

func (c *Cache) put(loc wire.ChunkLoc) {
	if c.chunks == nil {
		c.chunks = make(map[uint32]wire.ChunkLoc)
	}
	c.chunks[loc.Index] = loc
}

// Only reports whether the cache has nothing but the location of the first chunk, and returns that, or nil if it is empty.
func (c *Cache) Only() (first *wire.ChunkLoc, only bool) {
	if loc, known := c.chunks[0]; known && len(c.chunks) == 1 && len(c.parts) == 0 {
		return &loc, true
	}
	return nil, len(c.chunks)+len(c.parts) == 0
}

// Invalidate drops a location at which a read has failed, unless another one has replaced it.
func (c *Cache) Invalidate(loc wire.ChunkLoc) {
	if w := c.writing(loc.Index); w.Valid && w.Loc.Stripe != nil {
		c.invalidateParts(&loc, &w.Loc)
	}
	if have, ok := c.chunks[loc.Index]; ok && have.Chunk == loc.Chunk && have.Version == loc.Version &&
		ticketOf(loc.Index, have.Stripe) == ticketOf(loc.Index, loc.Stripe) {
		delete(c.chunks, loc.Index)
	}
}

// Drop drops the location of one chunk.
func (c *Cache) Drop(index uint32) {
	delete(c.chunks, index)
	delete(c.parts, index)
}

// Truncate drops the locations of the chunks that do not lie wholly below size.
func (c *Cache) Truncate(size uint64) {
	maps.DeleteFunc(c.chunks, func(index uint32, _ wire.ChunkLoc) bool { return uint64(index+1)*chunk.Size > size })
}

// Clear drops all locations.
func (c *Cache) Clear() {
	clear(c.chunks)
	clear(c.parts)
}
