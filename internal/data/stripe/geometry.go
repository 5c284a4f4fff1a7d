// Package stripe is the arithmetic of erasure coding: how the bytes of a chunk are dealt to parts, how parity is made of
// them, and how a part that is lost is computed from others and checked. FORMAT.md describes the bytes.
//
// The package has no state but its tables, and does no I/O. Mounts use it to read and to code streams, chunkservers to
// convert and rebuild, and the master for sizes.
package stripe

import (
	"fmt"
	"iter"

	"github.com/varvefs/varve/chunk"
)

// A chunk is rows of K units, one in each data part.
const (
	Unit  = 64 << 10
	Units = chunk.Size / Unit
)

// Limits of a Geometry.
const (
	MinK, MaxK = 2, 16
	MinM, MaxM = 1, 4
	MaxParts   = MaxK + MaxM
)

// MinLength is the length from which a chunk is coded. A shorter one gains less than its parts cost in seeks and in the
// master's memory, and stays M+1 copies.
const MinLength = 1 << 20

// Geometry is K data parts and M parity parts. The zero Geometry stands for whole copies.
type Geometry struct{ K, M uint8 }

// Of returns the geometry with the given number of parts, k of them data parts. It is not Valid if the numbers make no
// sense.
func Of(k uint8, parts int) Geometry {
	if parts < int(k) || parts > MaxParts {
		return Geometry{K: k}
	}
	return Geometry{K: k, M: uint8(parts) - k}
}

func (g Geometry) String() string { return fmt.Sprintf("ec(%d,%d)", g.K, g.M) }

// Coded reports whether g is not the zero Geometry.
func (g Geometry) Coded() bool { return g != Geometry{} }

// Valid reports whether g is within the limits.
func (g Geometry) Valid() bool { return g.K >= MinK && g.K <= MaxK && g.M >= MinM && g.M <= MaxM }

// Parts counts the parts. Those below K are the data parts.
func (g Geometry) Parts() int { return int(g.K) + int(g.M) }

// Row is how many bytes of a chunk make a row.
func (g Geometry) Row() uint32 { return uint32(g.K) * Unit }

// PartSize is the length of the longest part of a full chunk, without Sums.
func (g Geometry) PartSize() uint32 { return g.Offset(0, chunk.Size) }

// Cost is about how many bytes the parts of size bytes take.
func (g Geometry) Cost(size uint64) uint64 {
	k, m := uint64(g.K), uint64(g.M)
	return size + size/k*m + size%k*m/k
}

// Locate returns the data part that has byte off of a chunk, and where.
func (g Geometry) Locate(off uint32) (part int, at uint32) {
	return int(off % g.Row() / Unit), off/g.Row()*Unit + off%Unit
}

// Origin is the inverse of Locate. It is chunk.Size or more in the padding of the last row.
func (g Geometry) Origin(part int, at uint32) uint32 {
	return at/Unit*g.Row() + uint32(part)*Unit + at%Unit
}

// Offset counts the bytes of a data part that lie before byte off of the chunk. So the bytes off..end of a chunk are
// Offset(part, off)..Offset(part, end) of each data part, and a parity part is as long as part 0.
func (g Geometry) Offset(part int, off uint32) uint32 {
	in, begins := off%g.Row(), uint32(part)*Unit
	return off/g.Row()*Unit + min(in-min(in, begins), Unit)
}

// Piece is bytes that follow each other both in a chunk and in a data part.
type Piece struct {
	Off uint32 // in the chunk
	At  uint32 // in the part
	Len uint32
}

// Pieces yields what a data part has of the bytes off..end of a chunk.
func (g Geometry) Pieces(part int, off, end uint32) iter.Seq[Piece] {
	return func(yield func(Piece) bool) {
		for at, stop := g.Offset(part, off), g.Offset(part, end); at < stop; {
			n := min(stop-at, Unit-at%Unit)
			if !yield(Piece{Off: g.Origin(part, at), At: at, Len: n}) {
				return
			}
			at += n
		}
	}
}

// Join copies src, the bytes of a data part from at on, to their places in dst, the bytes of the chunk from off on. What
// has no place in dst is left out.
func (g Geometry) Join(dst []byte, off uint32, part int, src []byte, at uint32) {
	for p := range g.overlap(part, off, len(dst), at, len(src)) {
		copy(dst[p.Off-off:][:p.Len], src[p.At-at:])
	}
}

// Split is the inverse of Join: it copies from src, the bytes of the chunk from off on, to dst, those of a data part from
// at on.
func (g Geometry) Split(dst []byte, at uint32, part int, src []byte, off uint32) {
	for p := range g.overlap(part, off, len(src), at, len(dst)) {
		copy(dst[p.At-at:][:p.Len], src[p.Off-off:])
	}
}

// overlap yields the pieces that are both among n bytes of the chunk from off on, and among m of the part from at on.
func (g Geometry) overlap(part int, off uint32, n int, at uint32, m int) iter.Seq[Piece] {
	return g.Pieces(part, max(off, g.Origin(part, at)), min(off+uint32(n), g.Origin(part, at+uint32(m))))
}
