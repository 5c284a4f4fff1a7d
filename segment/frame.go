package segment

import (
	"slices"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment/internal/iosched"
)

const (
	maxFlight  = 8    // frames of one head that are in flight on an SSD
	eagerSmall = 2    // a frame that is not full leaves when fewer are in flight
	inlineMax  = 3072 // payload that may lie in the header when it is alone in its frame
	inlineFew  = 256  // payload that always may
)

// frame is one I/O: being filled, in flight, or durable and kept for its waiters. The
// seal of a segment travels as a frame too. Guarded by Store.mu, but for buf: its
// payload is written by those who reserved it while filling is not 0, and read only
// from then on.
type frame struct {
	store *Store
	head  *head
	seg   *segment
	buf   []byte // from engine.Alloc, or on loan; nil when it is durable and nobody reads it
	done  func() // whose loan it is; nil: nobody's
	off   uint32 // bytes from the start of the segment
	limit uint32 // bytes that the frame may have at most

	used   uint32 // header bytes in use
	inline uint32 // first byte of inline payload
	size   uint32 // bytes in use, without padding; after closing with it
	count  uint32 // entries
	lsn    uint64 // of the first entry
	seq    uint64
	sum    uint32 // of the header

	repeated uint16 // names of chunks of the frame before, at the end of the header

	filling  int  // reservations that are not yet copied
	readers  int  // reads that copy out of buf
	seal     bool // seal of a segment, no entries
	data     bool // an entry has payload
	direct   bool // an entry must not go to the write-ahead log, and so none after it can
	loose    bool // seal of a retired segment: nobody waits for it, and it may fail
	hurry    bool // somebody waits for it: it leaves as soon as it may
	closed   bool // takes no more entries
	queued   bool // it may leave, and waits for others to share a flush with
	launched bool // the engine has it, or is about to
	written  bool // its I/O is done
	bad      bool // its I/O failed: it is written again elsewhere
	finished bool // durable in order, or failed

	err   error   // valid when finished
	waits *waiter // those in Ticket.Wait
	then  []func(error)

	gathered chunk.ID // without a head: it stands for the writes of this chunk that are not logged yet

	// On a hard disk. A caller that waits for a write as soon as it has made it is a program; a mount syncs later.
	lastChunk chunk.ID
	lastWrite iosched.Nanos
	prompt    bool

	tick  uint64        // of the scheduler when it was begun
	cost  iosched.Nanos // its part of what is pending
	ahead iosched.Nanos // what was pending when the engine got it
	began time.Time     // when the engine got it
	next  *frame        // in Store.ready, or in Store.lent
	io    *carrier      // from launch until the I/O is done
}

// carrier is the operation of a frame that is launched. Carriers and waiters are used again
// and again: a write that waits costs no garbage but its frame, which all writes in it share.
type carrier struct {
	f   *frame
	op  engine.Op
	ops [1]*engine.Op // the op, as Submit wants it
}

var carriers = sync.Pool{New: func() any {
	c := new(carrier)
	c.ops[0] = &c.op
	return c
}}

// waiter is one Wait under way.
type waiter struct {
	next *waiter

	done     sync.WaitGroup // a channel could not pass from one bubble of testing/synctest to the next
	answered bool           // set with err, under Store.mu
	err      error
}

var waiters = sync.Pool{New: func() any { return new(waiter) }}

// answer is what those who gave functions to Ticket.Then are to be told.
type answer struct {
	then []func(error)
	err  error
}

// newFrame starts a frame in buf at the end of the head's segment. mu is held.
func (fl *frameLog) newFrame(h *head, buf []byte) *frame {
	s := fl.s
	f := &frame{store: s, head: h, seg: h.seg, buf: buf, off: h.seg.end, limit: uint32(len(buf)), used: fixedSize, size: headerSize, repeated: uint16(len(h.names))}
	f.inline, f.tick = headerSize-4*uint32(len(h.names)), s.sched.ticks
	putNames(f.buf, h.names)
	h.names = h.names[:0]
	h.seg.flight = append(h.seg.flight, f)
	h.open, fl.batches.lastTick[h.n] = f, f.tick
	return f
}

// place finds room for an entry with n stored bytes, whose first byte lies at start in
// its chunk, and reserves it. It returns the position of the first byte in the frame. spare
// bytes of the header must be left.
func (f *frame) place(start, n uint32, pieces int, alone bool, spare uint32) (pos uint32, ok bool) {
	need := uint32(entrySize + 4*pieces)
	if f.used+need+spare > f.inline {
		return 0, false
	}
	switch {
	case n == 0:
	case f.used+need+spare+n <= f.inline && (n <= inlineFew || alone && n <= inlineMax && f.count == 0):
		f.inline -= n
		pos = f.inline
	default:
		pos = (f.size + 7) &^ 7
		if n >= blockSize {
			pos = f.size + (start-f.size)%blockSize
		}
		if pos > f.limit || n > f.limit-pos {
			return 0, false
		}
		clear(f.buf[f.size:pos])
		f.size = pos + n
	}
	f.used += need
	return pos, true
}

// add writes an entry for which place has found room.
func (f *frame) add(e *entry, sums []uint32) {
	if f.count == 0 {
		f.lsn = e.lsn
	}
	at := f.used - uint32(entrySize+4*len(sums))
	e.append(f.buf[at:at:f.used], f.lsn, sums)
	f.count, f.data = f.count+1, f.data || e.kind == kindData
	name := nameOf(e.chunk)
	if names := f.head.names; len(names) == 0 || names[len(names)-1] != name {
		f.head.names = append(names, name)
	}
}

// close ends a frame and writes its header. mu is held.
func (fl *frameLog) close(h *head) {
	s := fl.s
	f := h.open
	h.open = nil
	size := (f.size + blockSize - 1) &^ (blockSize - 1)
	clear(f.buf[f.size:size])
	clear(f.buf[f.used:f.inline])
	f.size, f.closed = size, true
	h.seq++
	f.seq = h.seq
	g := f.seg
	hd := header{head: h.n, used: f.used, inline: f.inline, size: size, entries: f.count, disk: s.diskID, seg: g.n, off: f.off,
		incarnation: g.incarnation, seq: f.seq, lsn: f.lsn, previous: g.previous, repeated: f.repeated, time: time.Now().UnixNano(),
		walRecord: s.wal.durable()}
	for i := range fl.heads {
		hd.durable[i] = fl.heads[i].durable
	}
	f.sum = hd.put(f.buf)
	g.note(&hd, f.buf[:f.used])
	if f.cost = s.sched.model.Transfer(int(size)); len(h.flight) == 0 || !s.sched.hdd {
		f.cost += s.sched.model.Access
	}
	if s.sched.pending += f.cost; h.n != headClean {
		s.sched.demand += f.cost
	}
	s.pacing.wear.written += uint64(size)
	h.flight = append(h.flight, f)
	s.stat.frames.Inc()
	s.stat.entries.Add(int(f.count))
	s.stat.written.Add(int(size))
	if f.filling == 0 && h.broken != g {
		fl.launch(f)
	}
}

// launch queues a frame for the engine; unlock hands it over. Nothing else is written
// to a segment before its first frame is durable: so that what is found behind a first
// block that is torn is never from a life of the segment that did not begin. mu is held.
func (fl *frameLog) launch(f *frame) {
	s := fl.s
	g := f.seg
	s.sched.stale = s.sched.hdd
	if len(g.flight) > 0 && g.flight[0].off == 0 && g.flight[0] != f {
		g.held, f.queued = append(g.held, f), false
		return
	}
	f.written, f.bad = false, false
	if s.sched.hdd && !f.loose {
		f.queued = true
		return
	}
	fl.carry(f, engine.WriteSync)
	f.next = s.ready
	s.ready = f
}

// carry makes the operation that writes a frame. mu is held.
func (fl *frameLog) carry(f *frame, kind engine.Kind) {
	if f.io = carriers.Get().(*carrier); f.io.op.Done == nil {
		f.io.op.Done = f.io.completed
	}
	f.io.f, f.io.op.Kind, f.io.op.Buf, f.io.op.Off = f, kind, f.buf[:f.size], f.seg.base()+int64(f.off)
	f.queued, f.launched, f.began, f.ahead = false, true, time.Now(), fl.s.sched.pending
}

// filled tells that one reservation is copied. mu is held.
func (fl *frameLog) filled(f *frame) {
	f.filling--
	if f.filling > 0 {
		return
	}
	fl.s.sched.stale = fl.s.sched.hdd // a record of the write-ahead log may have waited for it
	switch {
	case f.finished: // the disk failed meanwhile
		f.release()
	case f.seg == f.head.broken:
		fl.retire(f.head)
	case f.closed:
		fl.launch(f)
	}
	fl.s.changed.Broadcast()
}

// pump lets the open frame of h leave if there is a reason to. Natural group commit: a
// frame leaves at once when little is in flight, else it waits and collects until a
// frame before it is done. What only the cleaner has filled waits until it is full. For a
// hard disk dispatch decides. mu is held.
func (fl *frameLog) pump(h *head) {
	s := fl.s
	if s.sched.hdd {
		s.sched.stale = true
	} else if f := h.open; f != nil && f.hurry && f.count > 0 && len(h.flight) < eagerSmall && h.broken == nil {
		fl.close(h)
	}
}

// want tells that somebody waits for a frame. mu is held.
func (fl *frameLog) want(f *frame) {
	if !f.closed || fl.s.sched.hdd && !f.hurry {
		f.hurry = true
		fl.pump(f.head)
	}
}

// mark writes a frame without entries to each head whose last frame has some and
// nothing behind it. The mark says that the frame was durable and what it was about: if
// it decays, that is seen. mu is held.
func (fl *frameLog) mark() {
	s := fl.s
	for i := range fl.heads {
		h := &fl.heads[i]
		if len(h.names) == 0 || h.open != nil || len(h.flight) > 0 || h.seg == nil || h.broken != nil || fl.room(h.seg) < headerSize {
			continue
		}
		if s.sched.hdd && !s.closing && s.sched.ticks < fl.batches.lastTick[i]+markAfter {
			continue
		}
		f := fl.newFrame(h, engine.Alloc(headerSize))
		f.lsn, f.hurry = s.nextLSN(), true
		fl.close(h)
	}
}

// completed runs in the engine when the frame's I/O is done.
func (c *carrier) completed(op *engine.Op) {
	f, err := c.f, op.Err
	s := f.store
	took := time.Since(f.began)
	s.work.did(op.Kind, len(op.Buf), f.began, took, err)
	s.mu.Lock()
	f.io, c.f, op.Buf, op.Err = nil, nil, nil, nil
	carriers.Put(c)
	s.health.ended(f.began, took, f.ahead)
	if b := &s.frames.batches.of[f.head.n]; slices.Contains(b.frames, f) {
		b.wrote(s, f, err)
	} else {
		s.frames.ended(f, err)
	}
	s.unlock()
}

// ended takes the result of a frame's I/O: without an error the frame is on the medium. mu is held.
func (fl *frameLog) ended(f *frame, err error) {
	s := fl.s
	if f.written = true; f == fl.batches.padded {
		fl.batches.padded = nil
	}
	s.sched.stale = s.sched.hdd
	switch {
	case f.loose:
		f.seg.landed(f)
		f.seg.unsealed = err != nil
		fl.finish(f, err)
	case f.finished:
		f.release()
	case err != nil:
		fl.writeFailed(f, err)
	default:
		s.timed(f)
		fl.advance(f.head)
		fl.retire(f.head)
		s.short.since, s.short.hopeless = time.Time{}, false
	}
}

// advance takes the frames that are durable in order off the head's queue. mu is held.
func (fl *frameLog) advance(h *head) {
	n := 0
	for n < len(h.flight) && h.flight[n].written && !h.flight[n].bad {
		f := h.flight[n]
		if !f.seal {
			h.durable = mark{f.seq, f.seg.n, f.off + f.size}
		}
		f.seg.landed(f)
		fl.finish(f, nil)
		n++
	}
	if n > 0 {
		h.flight = append(h.flight[:0], h.flight[n:]...)
		fl.s.changed.Broadcast()
	}
	fl.pump(h)
}

// finish tells all waiters of a frame how it ended and lets go of its buffer. mu is held.
func (fl *frameLog) finish(f *frame, err error) {
	s := fl.s
	f.finished, f.err = true, err
	s.sched.pending, f.cost = s.sched.pending-f.cost, 0
	fl.answer(f, err)
	if f.seal && err == nil {
		s.picker.note(f.seg)
		s.wakeKeeper()
	}
	f.release()
}

// answer tells all who wait for a frame. mu is held.
func (fl *frameLog) answer(f *frame, err error) {
	s := fl.s
	for w := f.waits; w != nil; {
		next := w.next // w is another's when it is told
		w.answered, w.err = true, err
		w.done.Done()
		w = next
	}
	f.waits = nil
	if len(f.then) > 0 {
		s.acked = append(s.acked, answer{f.then, err})
		f.then = nil
	}
}

// awaited reports whether callers wait for a frame. mu is held.
func (f *frame) awaited() bool { return f.waits != nil || len(f.then) > 0 }

// handOver lets the callers that wait for a frame wait for another one. mu is held.
func (f *frame) handOver(to *frame) {
	for f.waits != nil {
		w := f.waits
		f.waits, w.next, to.waits = w.next, to.waits, w
	}
	f.then, to.then = nil, append(to.then, f.then...)
}

// release gives the buffer back once the frame has ended and neither the engine nor
// anybody else uses it. That of a frame that never became durable stays: it is all there
// is of what it holds. mu is held.
func (f *frame) release() {
	if f.finished && f.err == nil && f.readers == 0 && f.filling == 0 && f.written == f.launched && f.buf != nil {
		if f.done == nil {
			engine.Free(f.buf)
		} else {
			f.next, f.store.lent = f.store.lent, f
		}
		f.buf = nil
	}
}

// Ticket stands for writes that are accepted and on their way to the disk. The zero
// Ticket is one that has arrived.
type Ticket struct{ f *frame }

// Wait returns when the write is durable, or the error that keeps it from becoming so.
func (t Ticket) Wait() error { return t.wait(promptly | orInWAL) }

// waitFlags say how a caller waits for a frame.
type waitFlags uint8

const (
	promptly waitFlags = 1 << iota // see frame.prompt
	orInWAL                        // the write-ahead log will do
)

func (t Ticket) wait(how waitFlags) error {
	t, err := t.logged()
	if t.f == nil {
		return err
	}
	s := t.f.store
	s.mu.Lock()
	if t.f.finished {
		err := t.f.err
		s.unlock()
		return err
	}
	w := waiters.Get().(*waiter)
	w.done.Add(1)
	f, idle := t.f, s.wait
	if how&orInWAL != 0 && s.wal.serves(f) {
		f, idle = s.wal.nextRecord(), s.await
	} else {
		f.prompt = f.prompt || how&promptly != 0
		s.frames.want(f)
	}
	w.next, f.waits = f.waits, w
	s.unlock()
	if s.step != nil {
		s.mu.Lock()
		for !w.answered {
			idle()
		}
		s.unlock()
	}
	w.done.Wait()
	err, w.next, w.answered, w.err = w.err, nil, false, nil
	waiters.Put(w)
	return err
}

// Then calls fn when the write is durable or has failed: now, if that is already known,
// else on a goroutine of the engine, for one write of a head after the other. fn must
// be short, must not block and must not call the store. Then may wait as Write does.
func (t Ticket) Then(fn func(error)) { t.then(fn, false) }

// ThenAfterPush is Then for a write with More, whose frame goes on waiting for the others. Push must follow.
func (t Ticket) ThenAfterPush(fn func(error)) { t.then(fn, true) }

func (t Ticket) then(fn func(error), more bool) {
	t, err := t.logged()
	if t.f == nil {
		fn(err)
		return
	}
	s := t.f.store
	s.mu.Lock()
	if t.f.finished {
		err = t.f.err
		s.unlock()
		fn(err)
		return
	}
	defer s.unlock()
	if s.wal.serves(t.f) {
		record := s.wal.nextRecord()
		record.then = append(record.then, fn)
		return
	}
	t.f.then, t.f.prompt = append(t.f.then, fn), true
	if more && !s.sched.hdd {
		s.frames.gathering.Store(true)
	} else {
		s.frames.want(t.f)
	}
}

// unlock gives up mu and does what was queued under it.
func (s *Store) unlock() {
	if s.sched.stale {
		s.dispatch()
	}
	ready, lent, submit := s.ready, s.lent, s.sched.submit
	s.ready, s.lent, s.sched.submit = nil, nil, nil
	run := len(s.acked) > 0 && !s.acking
	if run {
		s.acking = true
	}
	s.mu.Unlock()
	for ready != nil {
		f := ready
		ready, f.next = f.next, nil
		f.seg.file.Submit(f.io.ops[:]...)
	}
	for _, o := range submit {
		o.file.Submit(o.op)
	}
	for lent != nil {
		f := lent
		lent, f.next = f.next, nil
		f.done()
	}
	if run {
		s.acknowledge()
	}
}

// acknowledge calls back those who wait for finished frames, in order, one goroutine at
// a time.
func (s *Store) acknowledge() {
	for {
		s.mu.Lock()
		answers := s.acked
		s.acked = nil
		if len(answers) == 0 {
			s.acking = false
			s.unlock()
			return
		}
		s.unlock()
		for _, a := range answers {
			for _, fn := range a.then {
				fn(a.err)
			}
		}
	}
}

// wait gives up mu until something has changed. The caller looks again at what it
// waits for.
func (s *Store) wait() {
	if s.frames.push(); s.sched.hdd {
		s.frames.hurryAll()
	}
	s.await()
}

// await is wait for a caller that needs no frame which waits for company.
func (s *Store) await() {
	if s.dispatch(); s.ready != nil || s.sched.submit != nil || s.lent != nil || len(s.acked) > 0 && !s.acking {
		s.unlock()
		s.mu.Lock()
		return
	}
	if s.step == nil {
		s.changed.Wait()
		return
	}
	s.unlock()
	s.stepOn()
	s.mu.Lock()
}

// stepOn makes something happen when nobody else does.
func (s *Store) stepOn() {
	if s.step() {
		return
	}
	if s.relieve() {
		return
	}
	if s.inKeep {
		panic("BUG: the keeper waits for something that nobody does")
	}
	s.inKeep = true
	defer func() { s.inKeep = false }()
	if !s.keepOnce() && !s.picker.stuck && s.usable() == nil {
		panic("BUG: somebody waits for something that nobody does")
	}
}

// do carries out one operation and waits for it.
func do(f engine.File, kind engine.Kind, buf []byte, off int64, step func() bool) error {
	if step == nil {
		return engine.Do(f, kind, buf, off)
	}
	done := false
	op := engine.Op{Kind: kind, Buf: buf, Off: off, Done: func(*engine.Op) { done = true }}
	f.Submit(&op)
	for !done {
		if !step() {
			panic("BUG: an operation of the disk does not end")
		}
	}
	return op.Err
}

// mention notes that a segment has an entry of a chunk. mu is held.
func (s *Store) mention(g *segment, r *record) {
	if _, ok := g.set[r.id]; !ok {
		g.set[r.id] = struct{}{}
		s.index.modify(r)
		r.refs++
	}
}

// sumsFor returns the sums of data at off: those given if they match, else an error.
func sumsFor(off uint32, data []byte, sums []uint32) ([]uint32, bool) {
	if sums == nil {
		return chunk.AppendSums(nil, off, data), true
	}
	return sums, !verifyWrites || chunk.Verify(sums, off, data) < 0
}
