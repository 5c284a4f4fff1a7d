package segment

import "math/bits"

// Cleaning is what it costs a store to reuse its space.
type Cleaning struct {
	Taken   uint64 // bytes of data that callers have written since the store was opened
	Written uint64 // bytes of the frames that this and all moving have made

	// Amplification is Written for a byte of Taken, over the last gigabytes; 0: too little was written to tell.
	Amplification float64

	Holding bool // in many seconds of the last minute a write has waited for the cleaner
}

const (
	wearLeast   = 16 << 20 // bytes that are enough to tell
	wearSpan    = 8 << 30  // bytes taken after which those before count half
	holdingFrom = 16       // of the last 64 ticks
)

// wear counts bytes.
type wear struct {
	taken, written       uint64
	oldTaken, oldWritten uint64 // what of them does not count as recent
	heldLately           uint64 // a bit for each of the last ticks
}

// tick lets a second pass.
func (p *pacing) tick() {
	w := &p.wear
	if w.heldLately <<= 1; p.held {
		w.heldLately, p.held = w.heldLately|1, false
	}
	if w.taken-w.oldTaken > wearSpan {
		w.oldTaken += (w.taken - w.oldTaken) / 2
		w.oldWritten += (w.written - w.oldWritten) / 2
	}
}

// Cleaning tells what it costs the store to reuse its space.
func (s *Store) Cleaning() Cleaning {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &s.pacing.wear
	c := Cleaning{Taken: w.taken, Written: w.written, Holding: bits.OnesCount64(w.heldLately) >= holdingFrom}
	if taken := w.taken - w.oldTaken; taken >= wearLeast {
		c.Amplification = max(1, float64(w.written-w.oldWritten)/float64(taken))
	}
	return c
}
