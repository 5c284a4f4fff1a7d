package stripe

import (
	"encoding/binary"

	"github.com/varvefs/varve/chunk"
)

// Sums is a range of the checksum table that each parity part stores after its parity: the checksum of every block of
// the chunk, as the writer computed it. A part's own checksums only show that it is what was stored. Sums show that
// bytes decoded from several parts are what was written, and otherwise which part is wrong.
type Sums struct {
	first uint32 // block of the chunk
	Bytes []byte // as they are stored
}

const sumSize = 4

// zeroSum is the checksum of a block of zeros. The table stores each checksum XOR zeroSum, so a hole in the chunk is a
// hole in the table.
var zeroSum = chunk.Sum(make([]byte, chunk.Block))

// SumsRange says where a parity part has the Sums for the bytes from..to of the parts: n bytes at at.
func (g Geometry) SumsRange(from, to uint32) (at, n uint32) {
	first, end := g.blocks(from, to)
	return g.PartSize() + first*sumSize, (end - first) * sumSize
}

// blocks gives the blocks of the chunk that are in the rows of the bytes from..to of the parts.
func (g Geometry) blocks(from, to uint32) (first, end uint32) {
	perRow := g.Row() / chunk.Block
	return from / Unit * perRow, min((to+Unit-1)/Unit*perRow, chunk.Blocks)
}

// SumsOf wraps the bytes of SumsRange(from, ...).
func (g Geometry) SumsOf(from uint32, stored []byte) Sums {
	first, _ := g.blocks(from, from)
	return Sums{first: first, Bytes: stored}
}

// NewSums returns the Sums for the bytes from..to of the parts, all of them those of zeros.
func (g Geometry) NewSums(from, to uint32) Sums {
	_, n := g.SumsRange(from, to)
	return g.SumsOf(from, make([]byte, n))
}

// entry is where the checksum of the block at byte off of the chunk is kept.
func (s Sums) entry(off uint32) []byte { return s.Bytes[(off/chunk.Block-s.first)*sumSize:] }

// Set enters the checksum of the whole block at byte off of the chunk. A last block is filled up with zeros.
func (s Sums) Set(off, sum uint32) { binary.LittleEndian.PutUint32(s.entry(off), sum^zeroSum) }

// At returns the checksum of the block at byte off of the chunk; behind its end, that of zeros.
func (s Sums) At(off uint32) uint32 {
	if off >= chunk.Size {
		return zeroSum
	}
	return binary.LittleEndian.Uint32(s.entry(off)) ^ zeroSum
}

// Check reports whether p, whole blocks of a data part from at on, is what was written.
func (g Geometry) Check(s Sums, part int, at uint32, p []byte) bool {
	for ; len(p) > 0; p, at = p[chunk.Block:], at+chunk.Block {
		if chunk.Sum(p[:chunk.Block]) != s.At(g.Origin(part, at)) {
			return false
		}
	}
	return true
}
