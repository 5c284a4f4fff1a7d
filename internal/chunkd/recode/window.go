package recode

import (
	"bytes"
	"iter"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
)

var (
	zeroBlock [chunk.Block]byte
	zeroSum   = chunk.Sum(zeroBlock[:])
)

// blocks is whole blocks in memory, with the checksum of each.
type blocks struct {
	data []byte
	sums []uint32
}

// blocksOf wraps data. The checksums are not set.
func blocksOf(data []byte) blocks { return blocks{data, make([]uint32, len(data)/chunk.Block)} }

func (b blocks) size() uint32 { return uint32(len(b.data)) }

// cut returns the bytes from..to, both multiples of a block.
func (b blocks) cut(from, to uint32) blocks {
	return blocks{b.data[from:to:to], b.sums[from/chunk.Block : to/chunk.Block]}
}

func (b blocks) clear() {
	clear(b.data)
	for i := range b.sums {
		b.sums[i] = zeroSum
	}
}

// sum computes the checksums.
func (b blocks) sum() { chunk.AppendSums(b.sums[:0], 0, b.data) }

// clearFrom clears the bytes from off on.
func (b blocks) clearFrom(off uint32) {
	whole := ceil(off, chunk.Block) * chunk.Block
	b.cut(whole, b.size()).clear()
	if off < whole {
		clear(b.data[off:whole])
		b.cut(whole-chunk.Block, whole).sum()
	}
}

// take copies the bytes from..to of src to the same place in b. Only blocks that are not copied whole are summed anew.
func (b blocks) take(src blocks, from, to uint32) {
	copy(b.data[from:to], src.data[from:to])
	for at := from / chunk.Block * chunk.Block; at < to; at += chunk.Block {
		if at < from || at+chunk.Block > to {
			b.cut(at, at+chunk.Block).sum()
		} else {
			b.sums[at/chunk.Block] = src.sums[at/chunk.Block]
		}
	}
}

// hasData reports whether block i has a byte that is not zero.
func (b blocks) hasData(i uint32) bool {
	return b.sums[i] != zeroSum || !bytes.Equal(b.data[i*chunk.Block:][:chunk.Block], zeroBlock[:])
}

// length counts the bytes up to the last one that is not zero.
func (b blocks) length() uint32 {
	for i := uint32(len(b.sums)); i > 0; i-- {
		if b.hasData(i - 1) {
			return uint32(len(bytes.TrimRight(b.data[:i*chunk.Block], "\x00")))
		}
	}
	return 0
}

// runsOf yields the beginning and the end of each run of numbers in from..to for which has is true. A run is cut after
// most numbers.
func runsOf(from, to, most uint32, has func(uint32) bool) iter.Seq2[uint32, uint32] {
	return func(yield func(uint32, uint32) bool) {
		for first := from; first < to; {
			end := first
			for end < to && end-first < most && has(end) {
				end++
			}
			if end > first && !yield(first, end) {
				return
			}
			first = max(end, first+1)
		}
	}
}

// longest returns the length of the longest run.
func longest(runs iter.Seq2[uint32, uint32]) (n uint32) {
	for first, end := range runs {
		n = max(n, end-first)
	}
	return n
}

// window is the rows first..end of all parts of a geometry.
type window struct {
	g          stripe.Geometry
	first, end uint32
	parts      []blocks
}

// newWindow returns a window with room for the given number of rows.
func newWindow(c Cluster, g stripe.Geometry, rows uint32) *window {
	w := &window{g: g, parts: make([]blocks, g.Parts())}
	for i := range w.parts {
		w.parts[i] = blocksOf(c.Alloc(int(rows * stripe.Unit)))
	}
	return w
}

func (w *window) free(c Cluster) {
	for _, p := range w.parts {
		c.Free(p.data)
	}
}

// rows returns the rows first..end of a part.
func (w *window) rows(part int, first, end uint32) blocks {
	return w.parts[part].cut((first-w.first)*stripe.Unit, (end-w.first)*stripe.Unit)
}

// part returns all that the window has of a part.
func (w *window) part(part int) blocks { return w.rows(part, w.first, w.end) }

// at returns the unit that a part has in a row.
func (w *window) at(part int, row uint32) blocks { return w.rows(part, row, row+1) }

// units returns which units of the chunk the window has. The last row may reach beyond stripe.Units.
func (w *window) units() (first, end uint32) { return w.first * uint32(w.g.K), w.end * uint32(w.g.K) }

// unit returns a unit of the chunk.
func (w *window) unit(u uint32) blocks { return w.at(int(u%uint32(w.g.K)), u/uint32(w.g.K)) }

// length counts the bytes of the chunk up to the last one in the window that is not zero.
func (w *window) length() (n uint32) {
	for part := range int(w.g.K) {
		if in := w.part(part).length(); in > 0 {
			n = max(n, w.g.Origin(part, w.first*stripe.Unit+in-1)+1)
		}
	}
	return n
}

// encode computes the parity, but not its checksums.
func (w *window) encode() {
	shards := make([][]byte, len(w.parts))
	for i := range shards {
		shards[i] = w.part(i).data
	}
	w.g.Encode(shards)
}

// decode computes a row's missing data units and their checksums from the K or more parts in from. It returns the
// number of units computed.
func (w *window) decode(row uint32, from partSet) int {
	units := make([]blocks, len(w.parts))
	for i := range units {
		units[i] = w.at(i, row)
	}
	return decode(w.g, units, from)
}

// decode computes the data parts that are not in from, with their checksums, and returns their number. All of parts lie
// at the same offset. The parity is left as it is.
func decode(g stripe.Geometry, parts []blocks, from partSet) int {
	missing := firstParts(int(g.K)) &^ from
	if missing == 0 {
		return 0
	}
	shards := make([][]byte, len(parts))
	for part := range from.all() {
		shards[part] = parts[part].data
	}
	for part := range missing.all() {
		shards[part] = parts[part].data[:0]
	}
	if err := g.Decode(shards); err != nil {
		panic("BUG: " + err.Error())
	}
	for part := range missing.all() {
		parts[part].sum()
	}
	return missing.count()
}

// matching returns the data parts whose checksums in a row are those of a table.
func (w *window) matching(row uint32, table stripe.Sums) partSet {
	set := firstParts(int(w.g.K))
	for part := range int(w.g.K) {
		off := w.g.Origin(part, row*stripe.Unit)
		for i, sum := range w.at(part, row).sums {
			if sum != table.At(off+uint32(i)*chunk.Block) {
				set &^= 1 << part
			}
		}
	}
	return set
}

// enter puts the checksums of the data into a table.
func (w *window) enter(table stripe.Sums) {
	first, end := w.units()
	for u := first; u < min(end, stripe.Units); u++ {
		for i, sum := range w.unit(u).sums {
			table.Set(u*stripe.Unit+uint32(i)*chunk.Block, sum)
		}
	}
}
