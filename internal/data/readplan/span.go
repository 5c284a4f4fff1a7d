package readplan

import "github.com/varvefs/varve/chunk"

// span is the bytes from..to of a chunk or a part.
type span struct{ from, to uint32 }

func (s span) empty() bool { return s.to <= s.from }
func (s span) len() uint32 { return s.to - s.from }

// within is what s and o have in common.
func (s span) within(o span) span { return span{max(s.from, o.from), min(s.to, o.to)} }

// hull is the least span that has both.
func (s span) hull(o span) span {
	switch {
	case o.empty():
		return s
	case s.empty():
		return o
	}
	return span{min(s.from, o.from), max(s.to, o.to)}
}

// blocks widens s to whole blocks, since only those can be checked against stripe.Sums.
func (s span) blocks() span {
	if s.empty() {
		return span{}
	}
	return span{s.from / chunk.Block * chunk.Block, (s.to + chunk.Block - 1) / chunk.Block * chunk.Block}
}

// segment is bytes of a part or of the overlay from at on.
type segment struct {
	at   uint32
	data []byte
}

func (s segment) span() span { return span{s.at, s.at + uint32(len(s.data))} }
