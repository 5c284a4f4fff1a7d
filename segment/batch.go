package segment

import (
	"errors"
	"slices"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment/internal/iosched"
)

// On a hard disk each flush costs two seeks, one to the file system's journal and one back. So a closed frame is queued
// until a caller waits for it, until its head has half of what it may have in flight, or for a second or two. Then the
// queued frames of the head are written as a batch, without DSYNC, and one flush makes them durable. A few small frames
// that a caller waits for go to the disk directly, as on an SSD.

const (
	directMost  = 256 << 10 // bytes of frames that do not wait for their turn
	sliceFrames = 4         // of a batch while small requests wait behind it
	markAfter   = 5         // ticks without a frame after which a head gets its mark: the pauses of a stream are not worth the seeks
	padBelow    = 64 << 10  // bytes of a frame that zeros are written behind
)

// promptMost is how soon after a write a program syncs it.
const promptMost = iosched.Nanos(10 * time.Millisecond)

var errDoubtful = errors.New("another write to the file failed before the flush")

// batcher is the state of the batches. Guarded by Store.mu.
type batcher struct {
	frames int // that the bulk head may have in flight; constant
	of     [heads]flushBatch

	lastTick [heads]uint64 // of each head's last frame
	failedIn engine.File   // where a write failed last

	padded    *frame // is being written with zeros behind it
	zeroedIn  uint64 // incarnation of the small head's segment...
	zeroedEnd uint32 // ...and how far it has been written
}

// flushBatch is the frames of a head that share a flush.
type flushBatch struct {
	head    *head // nil: it neither waits for its turn nor has it
	frames  []*frame
	errs    []error // of each frame's write, or of its flush
	written int     // frames whose write has ended
	flushes int     // under way
	faults  int     // of the store when it began
}

// flightMost is how many frames a head may have in flight.
// They span four segments at most, but for the smallest: a failed flush costs each of them.
func (fl *frameLog) flightMost(h *head) int {
	s := fl.s
	frames := fl.batches.frames
	switch h.n {
	case headSmall:
		frames /= 3
	case headClean:
		frames -= frames / 3
	}
	most := int(s.segSize / s.partMax)
	if s.segSize >= largeSegment {
		most *= 3
	}
	return max(maxFlight, min(frames, most))
}

// full reports whether a head takes no further frame now. mu is held.
func (fl *frameLog) full(h *head) bool { return len(h.flight) >= fl.flightMost(h) }

// backlog is what a head has in flight.
type backlog struct {
	launched int // frames that the engine has
	waiting  int // other frames
	queued   int // those of them that may leave...
	bytes    uint32
	wanted   bool // ...and a caller waits for one of these
}

func (h *head) backlog() (b backlog) {
	hurry := h.open != nil && h.open.hurry
	for _, f := range slices.Backward(h.flight) {
		hurry = hurry || f.hurry
		if f.launched {
			b.launched++
			continue
		}
		if b.waiting++; f.queued {
			b.queued, b.bytes, b.wanted = b.queued+1, b.bytes+f.size, b.wanted || hurry
		}
	}
	return b
}

// offerFrames sends the queued frames of a head to the disk, or asks for its turn, if there is a reason to. mu is held.
func (fl *frameLog) offerFrames(h *head) {
	b := &fl.batches.of[h.n]
	if b.head != nil || h.broken != nil || h.n == headSmall && fl.batches.padded != nil {
		return
	}
	if f := h.open; f != nil && f.hurry && h.backlog().launched < eagerSmall {
		fl.close(h)
	}
	switch l := h.backlog(); {
	case l.queued == 0:
	case l.wanted && l.queued <= eagerSmall && l.bytes <= directMost:
		fl.sendDirectly(h)
	case l.wanted || l.waiting >= fl.flightMost(h)/2 || fl.full(h):
		class := iosched.Write
		if b.head = h; h.n == headClean {
			class = iosched.Clean
		}
		fl.s.sched.queue.AddWrite(b, class)
	}
}

// sendDirectly writes each queued frame of a head with DSYNC. mu is held.
func (fl *frameLog) sendDirectly(h *head) {
	s := fl.s
	for _, f := range h.flight {
		if !f.queued {
			continue
		}
		fl.carry(f, engine.WriteSync)
		s.sched.submit = append(s.sched.submit, submission{f.seg.file, &f.io.op})
		if f.data && f.prompt && h.n != headClean {
			s.sched.queue.Request(s.sched.now(), true)
			fl.pad(f)
		}
	}
}

// pad writes zeros behind a small frame, with the same operation, where more of its kind are to be expected. A frame
// that lands on them changes nothing in the file system's journal, which saves two seeks; the zeros cost less than one.
// The head's next frame waits until they are written. mu is held.
func (fl *frameLog) pad(f *frame) {
	s := fl.s
	b, g, end := &fl.batches, f.seg, f.off+f.size
	if f.head.n != headSmall || f.size > padBelow || f.done != nil || g != f.head.seg || end != g.end || s.short.on ||
		b.zeroedIn == g.incarnation && end <= b.zeroedEnd || !s.sched.queue.Interactive(s.sched.now()) {
		return
	}
	n := min(uint32(len(f.buf)), f.size+fl.room(g)) // the buffer was cut for another place if the frame is written again
	clear(f.buf[f.size:n])
	f.io.op.Buf = f.buf[:n]
	b.padded, b.zeroedIn, b.zeroedEnd = f, g.incarnation, f.off+n
}

// begin writes the first frame of the batch. The others follow when the disk has that one, so that it meets them in order.
func (b *flushBatch) begin(s *Store) {
	h, most := b.head, len(b.head.flight)+1
	if s.sched.queue.Interactive(s.sched.now()) {
		most = sliceFrames
	}
	if f := h.open; f != nil && f.hurry && h.broken == nil && len(h.flight) < most {
		s.frames.close(h)
	}
	for _, f := range h.flight {
		if f.queued && h.broken == nil && len(b.frames) < most {
			s.frames.carry(f, engine.Write)
			f.hurry = true // if it has to be written again
			b.frames, b.errs = append(b.frames, f), append(b.errs, nil)
		}
	}
	if b.faults = s.frames.faults; len(b.frames) == 0 {
		b.end(s)
		return
	}
	b.submit(s, b.frames[:1])
}

func (b *flushBatch) submit(s *Store, frames []*frame) {
	for _, f := range frames {
		s.sched.submit = append(s.sched.submit, submission{f.seg.file, &f.io.op})
	}
}

// wrote notes that the write of a frame has ended, and flushes each file behind the last. mu is held.
func (b *flushBatch) wrote(s *Store, f *frame, err error) {
	b.errs[slices.Index(b.frames, f)] = err
	if b.written++; b.written == 1 {
		b.submit(s, b.frames[1:])
	}
	if b.written < len(b.frames) {
		return
	}
	var files []engine.File
	for _, f := range b.frames {
		if file := f.seg.file; !slices.Contains(files, file) {
			files = append(files, file)
			b.flush(s, file)
		}
	}
}

// flush makes the batch's frames in a file durable. mu is held.
func (b *flushBatch) flush(s *Store, file engine.File) {
	began := time.Now()
	b.flushes++
	s.sched.submit = append(s.sched.submit, submission{file, &engine.Op{Kind: engine.Sync, Done: func(op *engine.Op) {
		s.work.did(engine.Sync, 0, began, time.Since(began), op.Err)
		s.mu.Lock()
		s.health.ended(began, time.Since(began), b.frames[0].ahead)
		for i, f := range b.frames {
			if f.seg.file == file && op.Err != nil && (b.errs[i] == nil || noRoom(b.errs[i])) {
				b.errs[i] = op.Err
			}
		}
		if b.flushes--; b.flushes == 0 {
			b.end(s)
		}
		s.unlock()
	}}})
}

// end gives each frame its result. All failures of a batch count as one fault of the disk. mu is held.
func (b *flushBatch) end(s *Store) {
	doubtful, faults := s.frames.faults != b.faults, s.frames.faults
	if slices.ContainsFunc(b.errs, func(err error) bool { return err != nil && !noRoom(err) }) {
		faults++
	}
	failedIn := s.frames.batches.failedIn
	for i, f := range b.frames {
		err := b.errs[i]
		if err == nil && doubtful && f.seg.file == failedIn {
			// The kernel reports a failed write-back once, and the write that failed meanwhile may have got that report.
			err = errDoubtful
		}
		s.frames.faults = faults - 1 // writeFailed counts it
		s.frames.ended(f, err)
	}
	s.frames.faults = faults
	clear(b.frames)
	*b = flushBatch{frames: b.frames[:0], errs: b.errs[:0]}
	s.sched.done()
	s.changed.Broadcast()
}

// hurryAll lets all frames leave that wait for company. mu is held.
func (fl *frameLog) hurryAll() {
	for i := range fl.heads {
		if h := &fl.heads[i]; h.open != nil {
			fl.want(h.open)
		} else if len(h.flight) > 0 {
			fl.want(h.flight[len(h.flight)-1])
		}
	}
}

// hurryOld does so for the heads with a frame that has waited for a whole tick. mu is held.
func (fl *frameLog) hurryOld() {
	old := func(f *frame) bool { return f != nil && !f.launched && f.tick+1 < fl.s.sched.ticks }
	for i := range fl.heads {
		switch h := &fl.heads[i]; {
		case !old(h.open) && !slices.ContainsFunc(h.flight, old):
		case h.open != nil:
			fl.want(h.open)
		default:
			fl.want(h.flight[len(h.flight)-1])
		}
	}
}
