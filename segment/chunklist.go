package segment

import (
	"encoding/binary"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// chunkList is how the table knows the chunks that a sealed segment has entries of. A disk has a million segments, most
// of them with a few chunks. Those are packed into the list itself, as differences of varying length. More wait in
// segment.many until a checkpoint has saved them, and then the list has their place. The first byte says which it is.
type chunkList [16]byte

const (
	listNone = iota
	listMany
	listSaved
	listPacked // plus the number of chunks
)

// packList packs rising IDs, and reports whether they fit.
func packList(ids []chunk.ID) (l chunkList, ok bool) {
	b, last := append(l[:0], byte(listPacked+len(ids))), chunk.ID(0)
	for _, id := range ids {
		if b, last = binary.AppendUvarint(b, uint64(id-last)), id; len(b) > len(l) {
			return chunkList{}, false
		}
	}
	return l, true
}

// place is where the chunks of a segment are saved; zero: nowhere.
func (g *segment) place() blobs.Place {
	if g.list[0] != listSaved {
		return blobs.Place{}
	}
	return blobs.Place{File: le.Uint32(g.list[4:]), Off: le.Uint32(g.list[8:]), Size: le.Uint32(g.list[12:])}
}

// chunks returns the chunks of a sealed segment in order, nil unless they are in memory: see Store.chunksOf.
func (g *segment) chunks() []chunk.ID {
	switch g.list[0] {
	case listNone, listSaved:
		return nil
	case listMany:
		return g.many
	}
	ids, b, last := make([]chunk.ID, g.list[0]-listPacked), g.list[1:], chunk.ID(0)
	for i := range ids {
		step, n := binary.Uvarint(b)
		last, b = last+chunk.ID(step), b[n:]
		ids[i] = last
	}
	return ids
}

// setList gives a segment the place of its chunks, or else the chunks; neither: it has no list.
func (g *segment) setList(p blobs.Place, ids []chunk.ID) {
	if g.list = (chunkList{}); g.writing != nil {
		g.many = nil
	}
	switch packed, ok := packList(ids); {
	case p.Size != 0:
		g.list[0] = listSaved
		le.PutUint32(g.list[4:], p.File)
		le.PutUint32(g.list[8:], p.Off)
		le.PutUint32(g.list[12:], p.Size)
	case ids == nil:
	case ok:
		g.list = packed
	default:
		g.list[0], g.wake().many = listMany, ids
	}
}

// relist is setList with the count of what is live in the files of maps. mu is held.
func (s *Store) relist(g *segment, p blobs.Place, ids []chunk.ID) {
	s.index.files.Keep(p)
	s.index.files.Release(g.place())
	g.setList(p, ids)
}
