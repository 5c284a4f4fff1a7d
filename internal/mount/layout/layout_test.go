package layout

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

type writes map[uint32]Write

func (w writes) Writing(index uint32) Write { return w[index] }

// want checks a Lookup. Version 0 stands for a hole, -1 for an unknown location.
func want(t *testing.T, c *Cache, index uint32, version int) {
	t.Helper()
	loc, known, exists := c.Lookup(index)
	if known != (version >= 0) || exists != (version > 0) || exists && int(loc.Version) != version {
		t.Errorf("chunk %d: version %d, known %t, exists %t; want %d", index, loc.Version, known, exists, version)
	}
}

func TestLearnAndInvalidate(t *testing.T) {
	var c Cache
	want(t, &c, 0, -1)
	c.Learn(wire.ChunkLoc{Index: 0})
	want(t, &c, 0, 0)
	old := c.Learn(wire.ChunkLoc{Index: 1, Chunk: 7, Version: 1})
	newer := c.Learn(wire.ChunkLoc{Index: 1, Chunk: 7, Version: 2})
	c.Invalidate(old)
	want(t, &c, 1, 2)
	c.Invalidate(newer)
	want(t, &c, 1, -1)
	c.Clear()
	want(t, &c, 0, -1)
}

func TestTruncateDropsTheCutChunk(t *testing.T) {
	var c Cache
	for i := range uint32(3) {
		c.Put(wire.ChunkLoc{Index: i, Chunk: 7, Version: 1})
	}
	c.Truncate(2 * chunk.Size)
	want(t, &c, 1, 1)
	want(t, &c, 2, -1)
	c.Truncate(2*chunk.Size - 1)
	want(t, &c, 0, 1)
	want(t, &c, 1, -1)
}

func TestLeaseTakesPrecedence(t *testing.T) {
	var c Cache
	w := writes{0: {Loc: wire.ChunkLoc{Chunk: 7, Version: 3}, Leased: true, Valid: true}, 1: {Valid: true, Empty: true}}
	c.SetWriter(w)
	c.Learn(wire.ChunkLoc{Chunk: 7, Version: 2})
	want(t, &c, 0, 3)
	want(t, &c, 1, 0)
	delete(w, 0)
	want(t, &c, 0, -1) // the master's answer was older than the lease
}

func TestFloorExcludesOlderReplicas(t *testing.T) {
	var c Cache
	c.SetWriter(writes{0: {Loc: wire.ChunkLoc{Chunk: 7}, Floor: 3}})
	for _, k := range []struct {
		id           chunk.ID
		version, min chunk.Version
	}{{7, 4, 3}, {7, 2, 1}, {8, 4, 1}} {
		got := c.Learn(wire.ChunkLoc{Chunk: k.id, Min: 1, Version: k.version})
		if cached, _, _ := c.Lookup(0); got.Min != k.min || cached.Min != k.min {
			t.Errorf("%+v: Min is %v, cached %v", k, got.Min, cached.Min)
		}
	}
}
