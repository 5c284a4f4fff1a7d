package stripe

import "iter"

// Hidden is the units of a stripe that were punched, and read as zeros: bit u%8 of byte u/8 for unit u. It has
// HiddenSize bytes, or none. A Hidden is never changed.
type Hidden []byte

// HiddenSize is the length of a Hidden that has units.
const HiddenSize = Units / 8

// Has reports whether a unit is hidden.
func (h Hidden) Has(unit uint32) bool { return int(unit/8) < len(h) && h[unit/8]>>(unit%8)&1 != 0 }

// With returns a copy of h in which the units from..to are hidden, too.
func (h Hidden) With(from, to uint32) Hidden {
	more := make(Hidden, HiddenSize)
	copy(more, h)
	for u := from; u < min(to, Units); u++ {
		more[u/8] |= 1 << (u % 8)
	}
	return more
}

// Visible yields the beginning and the end of each run of the bytes off..end of a chunk that is not hidden.
func (h Hidden) Visible(off, end uint32) iter.Seq2[uint32, uint32] {
	return func(yield func(uint32, uint32) bool) {
		for from := off; from < end; {
			hidden, to := h.Has(from/Unit), from
			for to < end && h.Has(to/Unit) == hidden {
				to = min(to-to%Unit+Unit, end)
			}
			if !hidden && !yield(from, to) {
				return
			}
			from = to
		}
	}
}
