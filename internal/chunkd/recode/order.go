package recode

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	ioSize  = 1 << 20 // bytes of one read or write
	runSize = 8 << 20 // bytes of one chunk that are asked for at once: what a hard disk reads with one seek

	// MaxMemory is the most bytes of buffers that an order uses.
	MaxMemory = 128 << 20
)

// copies is the layout of a whole copy: a single data part.
var copies = stripe.Geometry{K: 1}

// shape is the geometries of an order, and how many rows of each are in memory at a time.
type shape struct {
	from, to         stripe.Geometry // from is zero without a stripe
	fromRows, toRows uint32          // fromRows is 0 if the stripe is read straight into the window of the targets
}

// shapeOf checks an order, and chooses the largest windows that fit into memory bytes; 0: MaxMemory.
func shapeOf(m *wire.Recode, memory int64) (shape, error) {
	s := shape{to: copies}
	if from := m.From.Stripe; from != nil {
		s.from = stripe.Of(from.K, len(from.Parts))
	}
	switch m.What {
	case wire.RecodeStripe:
		s.to = stripe.Of(m.K, len(m.To))
	case wire.RecodeParts, wire.RecodeNothing:
		s.to = s.from
	}
	if why := s.flaw(m); why != "" {
		return s, status.Errorf(status.BadMessage, "recoding chunk %v: %s", m.From.Chunk, why)
	}
	if memory <= 0 || memory > MaxMemory {
		memory = MaxMemory
	}
	for run := uint32(runSize / stripe.Unit); ; run /= 2 {
		// A window of the targets holds a run of each source part, too.
		s.toRows = min(ceil(run*uint32(max(s.from.K, s.to.K)), uint32(s.to.K)), rowsOf(s.to))
		if s.from.Coded() && s.from != s.to {
			s.fromRows = min(run, rowsOf(s.from))
		}
		if run == 1 || s.memory() <= memory {
			return s, nil
		}
	}
}

// memory is the most bytes of buffers: both windows, and either a run of the overlay or a row that is corrected.
func (s shape) memory() int64 {
	return (int64(s.fromRows)*int64(s.from.Parts())+int64(s.toRows)*int64(s.to.Parts()))*stripe.Unit + runSize
}

// flaw says what is wrong with an order, or "".
func (s shape) flaw(m *wire.Recode) string {
	switch {
	case m.What > wire.RecodeNothing:
		return "an unknown kind of result"
	case m.What == wire.RecodeParts && m.Salvage:
		return "a part with zeros for what is lost would not fit to the others"
	case !s.from.Valid() && (m.From.Stripe != nil || m.From.Bare || m.What >= wire.RecodeParts):
		return "no valid stripe to read"
	case m.What == wire.RecodeNothing:
		return ""
	case m.What != wire.RecodeCopies && !s.to.Valid(), len(m.To) != s.to.Parts():
		return "the targets do not fit the geometry"
	}
	used := []chunk.ID{m.From.Chunk}
	if m.From.Stripe != nil {
		for _, p := range m.From.Stripe.Parts {
			used = append(used, p.Chunk)
		}
	}
	sources := len(used)
	for _, p := range m.To {
		switch {
		case p.Chunk == 0 && m.What == wire.RecodeParts:
			continue
		case p.Chunk == 0 || len(p.Replicas) == 0 || len(p.Replicas) > 1 && m.What != wire.RecodeCopies:
			return "a target without a number, or without one chunkserver"
		case slices.Contains(used, p.Chunk):
			return "a target has the number of a source or of another target"
		}
		used = append(used, p.Chunk)
	}
	if len(used) == sources {
		return "no target"
	}
	return ""
}

// Memory returns the most bytes of buffers that Run uses for an order if Config.Memory is limit.
func Memory(m *wire.Recode, limit int64) int64 {
	s, err := shapeOf(m, limit)
	if err != nil {
		return 0
	}
	return s.memory()
}
