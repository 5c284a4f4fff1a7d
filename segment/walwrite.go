package segment

import (
	"errors"
	"fmt"
	"slices"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/wal"
)

// A hard disk with a write-ahead log on an SSD acknowledges the entries of its small head from there. Their frames stay in
// memory, fill up, and go to the hard disk in a batch, like those that no caller waits for. For the rest of the store they
// are not durable until then. So what the hard disk holds is at any moment a state that a crash could leave without a
// log, and the log only adds to it: see walreplay.go.

const (
	walRecordMost = 2 << 20 // bytes of a record; more is worth a flush of the hard disk
	walLate       = 2       // ticks after which callers stop waiting for a record
	walHung       = 10      // ticks after which the SSD is given up
)

// walWriter copies entries of the small head to the log when a caller waits for them. Guarded by Store.mu.
type walWriter struct {
	s      *Store
	device *wal.Device // constant; may be nil
	log    *wal.Log    // nil: there is none

	// These belong to the one goroutine that attaches and detaches logs: see walattach.go.
	wanted bool // the store is open for writing, on a hard disk
	named  bool // a copy of the superblock may name a log that was attached

	recovered []walEntry // that recovery has read, until they are replayed

	copied position // the log has the entries before it, unless the hard disk has them
	next   frame    // stands for the next record: only its callers are used
	sent   frame    // the same for the record that is being written

	op    *engine.Op // of that record; nil: there is none
	began uint64     // tick at which it was submitted
}

// position is a place among the entries of the small head.
type position struct {
	seq  uint64 // of a frame
	used uint32 // bytes of its header
}

// usable reports whether a record would be written soon.
func (w *walWriter) usable() bool {
	s := w.s
	return w.log != nil && w.log.Err() == nil && s.usable() == nil && !s.short.on &&
		(w.op == nil || s.sched.ticks < w.began+walLate)
}

// serves reports whether callers wait for the log in place of a frame.
func (w *walWriter) serves(f *frame) bool { return f.head.n == headSmall && w.usable() }

// holdsBack reports whether a small write waits until its chunk may leave the head h. Synced writes that overlap in time
// would otherwise stay there, and so off the log, for good.
func (w *walWriter) holdsBack(p *part, h *head) bool {
	if h.n == headSmall || p.bulk || len(p.data) == 0 || !w.usable() {
		return false
	}
	f := w.s.frames.frameOf(w.s.index.find(p.chunk))
	return f != nil && f.prompt
}

// nextRecord returns what such a caller waits for.
func (w *walWriter) nextRecord() *frame {
	w.s.sched.stale = true
	return &w.next
}

// durable is the number of the last record on the SSD, 0 without a log.
func (w *walWriter) durable() uint64 {
	if w.log == nil {
		return 0
	}
	return w.log.Durable()
}

// pump writes the next record if that is due, and leaves the callers that the log cannot serve to the hard disk.
func (w *walWriter) pump() {
	if w.log != nil {
		w.log.Release(w.s.frames.heads[headSmall].durable.seq)
	}
	if !w.usable() {
		w.divert(&w.sent)
		w.divert(&w.next)
	} else if w.op == nil && w.next.awaited() && !w.send() {
		w.divert(&w.next)
	}
}

// send begins the next record, or waits for a frame to be filled. It reports whether the log can take the entries.
func (w *walWriter) send() bool {
	s := w.s
	size, end, filling := 0, w.copied, false
	err := w.eachNew(func(f *frame, at position, e *entry, _ []byte) error {
		size, end, filling = size+walEntrySize(e), at, filling || f.filling > 0
		if f.direct || size > walRecordMost {
			return errNotForWAL
		}
		return nil
	})
	switch {
	case err != nil:
		return false
	case filling:
		return true
	case size == 0:
		s.frames.answer(&w.next, nil)
		return true
	}
	op, ok := w.log.Begin(end.seq, walPrefixSize+size, func(b []byte) {
		b = appendWALPrefix(b[:0], &s.frames.heads)
		_ = w.eachNew(func(f *frame, at position, e *entry, sums []byte) error {
			b = appendWALEntry(b, at.seq, e, sums, f.buf)
			return nil
		})
	})
	if !ok {
		return false
	}
	log := w.log
	op.Done = func(op *engine.Op) { w.written(log, op) }
	w.op, w.began, w.copied = op, s.sched.ticks, end
	w.next.handOver(&w.sent)
	s.sched.submit = append(s.sched.submit, submission{log.File(), op})
	return true
}

var errNotForWAL = errors.New("the entries must go to the hard disk")

// eachNew calls fn for the entries that neither the log nor the hard disk has, each with the position after it and with its
// sums as they are stored.
func (w *walWriter) eachNew(fn func(f *frame, after position, e *entry, sums []byte) error) error {
	h := &w.s.frames.heads[headSmall]
	var e entry
	each := func(f *frame, seq uint64) error {
		if f == nil || f.seal || seq < w.copied.seq {
			return nil
		}
		from, hd := uint32(fixedSize), header{lsn: f.lsn, inline: f.inline, size: f.size}
		if seq == w.copied.seq {
			from = w.copied.used
		}
		for rest := f.buf[from:f.used]; len(rest) > 0; {
			sums, n, err := e.parse(rest, &hd)
			if err != nil {
				panic(fmt.Sprintf("BUG: own frame: %v", err))
			}
			rest = sums[4*n:]
			if err := fn(f, position{seq, f.used - uint32(len(rest))}, &e, sums[:4*n]); err != nil {
				return err
			}
		}
		return nil
	}
	for _, f := range h.flight {
		if err := each(f, f.seq); err != nil {
			return err
		}
	}
	return each(h.open, h.seq+1)
}

// written runs in the SSD's engine when a record's I/O is done.
func (w *walWriter) written(log *wal.Log, op *engine.Op) {
	s := w.s
	s.mu.Lock()
	if err := log.End(op); op == w.op { // else the log was detached, and the callers are those of a later one
		if w.op = nil; err == nil {
			s.frames.answer(&w.sent, nil)
		}
	}
	s.sched.stale = true
	s.changed.Broadcast()
	s.unlock()
}

// divert lets the callers of a record wait for the last frame of the small head instead.
func (w *walWriter) divert(record *frame) {
	if !record.awaited() {
		return
	}
	fl := &w.s.frames
	last := fl.heads[headSmall].open
	for _, f := range slices.Backward(fl.heads[headSmall].flight) {
		if last == nil && !f.seal {
			last = f
		}
	}
	if last == nil {
		fl.answer(record, w.s.failed)
		return
	}
	record.handOver(last)
	last.prompt = true
	fl.want(last)
}

// tick gives up an SSD that hangs.
func (w *walWriter) tick() {
	if w.log == nil {
		return
	}
	if w.op != nil && w.s.sched.ticks >= w.began+walHung {
		w.log.Fail(fmt.Errorf("a write has not ended for %d s; the SSD or its driver hangs", walHung))
	}
	w.s.sched.stale = true
}
