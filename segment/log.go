package segment

import "sync/atomic"

// frameLog is the writing end of the log. It fills frames (frame.go), sends them to the disk singly or in batches
// (batch.go), moves its heads from segment to segment (segs.go), and writes again what has failed (fault.go). Guarded by
// Store.mu.
type frameLog struct {
	s *Store

	heads   [heads]head
	batches batcher
	faults  int    // failed writes
	retired int    // segments that are never used again
	clock   uint32 // counts the segments that are opened

	gathering atomic.Bool // an open frame may wait for more writes; set with mu held
}

// head is a place where the log grows. Guarded by Store.mu; n is constant.
type head struct {
	n       uint8
	seg     *segment // open segment, nil: none yet
	open    *frame   // frame that is filling, nil: none
	flight  []*frame // closed frames and seals in order
	seq     uint64   // number of the last frame that was closed
	durable mark
	names   []uint32 // chunks of the open frame, else of the last one that was closed
	broken  *segment // a write to it failed; nothing leaves until its frames are written elsewhere
}

// giveNotice gives an error to the callers that wait for a frame. The frames stay: what they hold has been accepted, and
// becomes durable when the host lets it. mu is held.
func (fl *frameLog) giveNotice(err error) {
	for i := range fl.heads {
		h := &fl.heads[i]
		for _, f := range h.flight {
			fl.answer(f, err)
		}
		if h.open != nil {
			fl.answer(h.open, err)
		}
	}
	fl.s.changed.Broadcast()
}
