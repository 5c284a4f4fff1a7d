package class

import (
	"math/bits"

	"github.com/varvefs/varve/internal/data/stripe"
)

// Price says what the bytes of files take on disks. Bytes in short chunks, which are never erasure-coded, take full
// copies; the others may take less. The zero Price costs nothing.
type Price struct {
	copies uint8
	// Bytes in chunks that are not short take parts/data times their size.
	data, parts uint8
}

// Price returns what bytes cost under the class.
func (c Class) Price() Price {
	if code := c.Code(); code.Coded() {
		return Price{copies: c.copies, data: code.K, parts: code.K + code.M}
	}
	return Price{copies: c.copies, data: 1, parts: c.copies}
}

// Dearer returns the lowest Price that is at least p and q, both for short chunks and for others.
func (p Price) Dearer(q Price) Price {
	copies := max(p.copies, q.copies)
	if p.data == 0 || int(p.parts)*int(q.data) < int(q.parts)*int(p.data) {
		p = q
	}
	p.copies = copies
	return p
}

// Of returns the bytes on disks that size bytes of files take, of which short are in short chunks.
func (p Price) Of(size, short uint64) uint64 {
	if p.data == 0 {
		return 0
	}
	long, data, parts := size-short, uint64(p.data), uint64(p.parts)
	return short*uint64(p.copies) + long/data*parts + long%data*parts/data
}

// Fit returns how many bytes of long files fit into space bytes on disks. The zero Price counts as one copy.
func (p Price) Fit(space uint64) uint64 {
	if p.parts == 0 {
		return space
	}
	high, low := bits.Mul64(space, uint64(p.data))
	fit, _ := bits.Div64(high, low, uint64(p.parts))
	return fit
}

// Short reports whether a chunk of length bytes is too short to be erasure-coded, and so stays in copies.
func Short(length uint64) bool { return length < stripe.MinLength }
