package segment

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/status"
)

// What a Write does. The numbers are those of package wire.
const (
	WriteData = iota // store Data at Off
	WriteZero        // bytes Off..Off+Len read as zeros
	WriteTrim        // bytes from Off to the end of the chunk read as zeros
)

const (
	bulkSize = 256 << 10 // bytes of a Write that goes to the bulk head
	copyHeld = 32 << 10  // bytes that are copied with mu held; more is copied without
)

// Write is one change of the bytes of one chunk.
type Write struct {
	Chunk   chunk.ID
	Version chunk.Version // of the chunk from now on; not lower than it is
	What    uint8
	Create  bool // make the chunk if it does not exist
	Open    bool // the chunk is Info.Open from now on
	Off     uint32
	Len     uint32 // bytes; for WriteData len(Data), for WriteTrim not used
	Data    []byte
	Sums    []uint32 // chunk.AppendSums of Data, checked; nil: computed here
	Beside  Beside   // with Data only

	// Reclaim says that the data replaces more than it takes. It may fill the store beyond Space.Total, by
	// chunk.ReclaimRoom.
	Reclaim bool

	// Background counts the write as repair. The caller calls Repair.Yield first, if it can wait.
	Background bool

	// Direct keeps the write out of the write-ahead log: it is durable when the store's own disk has it.
	Direct bool

	// More says that other writes follow at once: the frame waits for them, until it is full, a write
	// without More has joined it, somebody has to wait for the store, Push is called, or a second has passed.
	More bool

	// Room, if it is set, is a buffer aligned as engine.Alloc's are that holds HeadRoom
	// bytes and then Data. The store may write to the former and keep all of it, so that
	// a large write goes to the disk from where it is. Done is called once, by whom ever
	// and perhaps before Write returns, when the store does not need the buffer any
	// more; never, if the disk fails with what is in it. Done must be short and must not
	// call the store.
	Room []byte
	Done func()

	gathered bool // it was accepted before, and comes out of its stream
}

// Beside is a small chunk that is written from its start in the same frame as the end of a Write: after a
// crash either both are there or none. It exists from then on, at the version of the Write.
type Beside struct {
	Chunk chunk.ID // 0: none
	Data  []byte   // at most 64 bytes; copied
}

const besideMax = 64

// HeadRoom is what a Room has in front of the data, in bytes.
const HeadRoom = headerSize

// Write accepts a change: when it returns, the change has its place in the order of
// the chunk's changes, Read sees it, and Data has been taken over. It is durable when
// the Ticket says so. With a Room the data is only on loan until Done. Write waits while
// the log has no room or too much is in flight.
//
// Errors: status.NoChunk without Create, status.StaleVersion if the chunk has a higher
// version, status.Corrupt if Sums do not match Data, status.Invalid outside of the
// chunk, status.NoSpace, status.DiskFailed, status.Closed. Zeros and trims are not
// refused for lack of space.
func (s *Store) Write(w Write) (Ticket, error) {
	t, kept, err := s.take(&w)
	if w.Done != nil && !kept {
		w.Done()
	}
	return t, err
}

// Push lets the frames leave that wait for more writes. On a hard disk they stay until a caller waits for them, for two
// seconds at most.
func (s *Store) Push() {
	if s.frames.gathering.Load() {
		s.mu.Lock()
		s.frames.push()
		s.unlock()
	}
}

// push is Push with mu held.
func (fl *frameLog) push() {
	if !fl.gathering.Swap(false) {
		return
	}
	for _, n := range [...]int{headSmall, headBulk} {
		if f := fl.heads[n].open; f != nil {
			fl.want(f)
		}
	}
}

// take is Write but for Done; kept: a frame will call it.
func (s *Store) take(w *Write) (t Ticket, kept bool, err error) {
	switch w.What {
	case WriteData:
		w.Len = uint32(len(w.Data))
	case WriteTrim:
		if w.Off < chunk.Size {
			w.Len = chunk.Size - w.Off
		}
	case WriteZero:
	default:
		return t, false, status.Errorf(status.Invalid, "chunk %v: kind of write %d", w.Chunk, w.What)
	}
	if len(w.Data) > chunk.Size || uint64(w.Off)+uint64(w.Len) > chunk.Size || w.Len == 0 && w.What != WriteTrim {
		return t, false, status.Errorf(status.Invalid, "chunk %v: write of %d bytes at %d", w.Chunk, w.Len, w.Off)
	}
	if len(w.Beside.Data) > besideMax || w.Beside.Chunk != 0 && (len(w.Beside.Data) == 0 || w.What != WriteData) {
		return t, false, status.Errorf(status.Invalid, "chunk %v: %d bytes beside it", w.Chunk, len(w.Beside.Data))
	}
	if w.What == WriteData {
		sums, ok := sumsFor(w.Off, w.Data, w.Sums)
		if !ok {
			return t, false, status.Errorf(status.Corrupt, "chunk %v: data of the write at %d", w.Chunk, w.Off)
		}
		w.Sums = sums
	}
	if w.Room == nil && s.gatherable(w) {
		ownRoom(w)
	}
	s.mu.Lock()
	if w.Background {
		s.sched.chargeRepair(s.sched.model.Transfer(len(w.Data)))
	} else if s.sched.hdd {
		s.sched.queue.Request(s.sched.now(), false)
	}
	t.f, kept, err = s.write(w)
	s.unlock()
	return t, kept, err
}

// write does the work of Write. mu is held; it is given up for large copies.
func (s *Store) write(w *Write) (f *frame, kept bool, err error) {
	if err := s.pin(w.Chunk); err != nil {
		return nil, false, err
	}
	defer s.index.unpin(w.Chunk)
	if id := w.Beside.Chunk; id != 0 {
		if err := s.pin(id); err != nil {
			return nil, false, err
		}
		defer s.index.unpin(id)
	}
	if err := s.admit(w); err != nil {
		return nil, false, err
	}
	if w.What != WriteData {
		f, err = s.writeZero(w)
		return f, false, err
	}
	if err := s.createAhead(w); err != nil {
		return nil, false, err
	}
	if f := s.gatherWrite(w, nil); f != nil {
		return f, true, nil
	}
	p := s.partOf(w)
	count := uint32(1)
	f, err = s.writeParts(&p, func(e entry) (entry, error) {
		r := s.index.find(w.Chunk) // looked up for each part: mu may have been given up
		if err := s.fits(r, w); err != nil {
			return e, err
		}
		e.version, e.writes, count = w.Version, writesAfter(s.index.make(w.Chunk), w, count), 0
		return e, nil
	})
	return f, p.kept, err
}

// partOf is all of a data write.
func (s *Store) partOf(w *Write) part {
	p := part{chunk: w.Chunk, off: w.Off, data: w.Data, sums: w.Sums, beside: w.Beside, more: w.More, gathered: w.gathered,
		direct: w.Direct, bulk: w.Len >= min(bulkSize, s.partMax)}
	if p.bulk && w.Len <= s.partMax && (w.Off|w.Len)&edgeMask == 0 && len(w.Room) == HeadRoom+len(w.Data) && engine.Aligned(w.Room) {
		p.room, p.done = w.Room, w.Done
	}
	return p
}

// part is what is left of a data write.
type part struct {
	chunk chunk.ID
	imp   *Import
	off   uint32
	data  []byte
	sums  []uint32
	bulk  bool
	more  bool // see Write.More

	direct   bool // see Write.Direct
	gathered bool // it comes out of a stream
	deletes  bool // it ends the chunk, whose stream need not be logged

	beside Beside // of the last part

	room []byte // not nil: the buffer for a frame of its own...
	done func() // ...and who has lent it
	kept bool   // a frame has it
}

// spare is what a frame's header must have room for beside an entry with the next n bytes.
func (p *part) spare(n uint32) uint32 {
	if p.beside.Chunk == 0 || n < uint32(len(p.data)) {
		return 0
	}
	return entrySize + 4 + uint32(len(p.beside.Data))
}

// writeParts logs p in entries of at most partMax bytes. fill completes each entry when
// its place is known, by value so that none goes to the heap; if it fails, the rest is not written. It returns the last frame.
// mu is held; it is given up for large copies.
func (s *Store) writeParts(p *part, fill func(entry) (entry, error)) (*frame, error) {
	var last *frame
	for len(p.data) > 0 {
		n := min(s.partMax-p.off%blockSize, uint32(len(p.data)))
		pieces := chunk.Pieces(p.off, n)
		f, pos, err := s.reserve(p, false, n, pieces)
		if err != nil {
			return last, err
		}
		e := entry{kind: kindData, chunk: p.chunk, lsn: s.nextLSN(), off: p.off, len: n, pos: pos}
		if p.imp != nil {
			e.imp = p.imp.number
		}
		if e, err = fill(e); err != nil {
			f.undo(pos, n, pieces)
			return last, err
		}
		s.log1(f, &e, p.sums[:pieces])
		f.direct = f.direct || p.direct || p.bulk
		if p.spare(n) > 0 {
			s.logBeside(f, &p.beside, e.version)
		}
		switch {
		case s.sched.hdd && p.kept: // it leaves when a caller waits, or with others
		case s.sched.hdd:
			f.lastChunk, f.lastWrite = p.chunk, s.sched.now()
			s.copyIn(f, pos, p.data[:n], false)
		case p.kept:
			s.frames.want(f)
		default:
			s.copyIn(f, pos, p.data[:n], !p.more)
			if p.more {
				s.frames.gathering.Store(true)
			}
		}
		last = f
		p.off, p.data, p.sums = p.off+n, p.data[n:], p.sums[pieces:]
	}
	return last, nil
}

// logBeside writes what goes with the last part of a Write. reserve has found room for it. mu is held.
func (s *Store) logBeside(f *frame, b *Beside, v chunk.Version) {
	n := uint32(len(b.Data))
	pos, ok := f.place(0, n, 1, false, 0)
	if !ok {
		panic("BUG: no room beside a write")
	}
	copy(f.buf[pos:], b.Data)
	s.besideSum[0] = chunk.Sum(b.Data)
	s.log1(f, &entry{kind: kindData, chunk: b.Chunk, lsn: s.nextLSN(), len: n, pos: pos, version: v, writes: 1}, s.besideSum[:])
}

// copyIn copies payload into the place that was reserved for it and lets the frame
// leave, if somebody waits for it, when it should. mu is held; it is given up for a
// large copy.
func (s *Store) copyIn(f *frame, pos uint32, data []byte, wanted bool) {
	large := len(data) > copyHeld
	if large {
		f.filling++
	} else {
		copy(f.buf[pos:], data)
	}
	if wanted {
		s.frames.want(f)
	}
	if large {
		s.unlock()
		copy(f.buf[pos:], data)
		s.mu.Lock()
		s.frames.filled(f)
	}
}

// writeZero logs zeros. mu is held.
func (s *Store) writeZero(w *Write) (*frame, error) {
	f, _, err := s.reserve(&part{chunk: w.Chunk}, true, 0, 0)
	if err != nil {
		return nil, err
	}
	if err := s.fits(s.index.find(w.Chunk), w); err != nil {
		f.undo(0, 0, 0)
		return nil, err
	}
	r := s.index.make(w.Chunk)
	e := entry{kind: kindZero, chunk: w.Chunk, lsn: s.nextLSN(), off: w.Off, len: w.Len, version: w.Version}
	if w.Len == 0 { // a trim at the very end
		e.off, e.len = chunk.Size-1, 1
		e.kind = kindState
		e.hide, e.base = r.hide, r.base
	}
	e.writes = writesAfter(r, w, 1)
	s.log1(f, &e, nil)
	f.direct = f.direct || w.Direct || w.What == WriteTrim // a lost trim would uncover bytes of a chunk that is not open
	s.frames.want(f)
	return f, nil
}

// fits refuses a write that the chunk as it is does not take. mu is held.
func (s *Store) fits(r *record, w *Write) error {
	if r == nil || !r.alive() {
		if !w.Create {
			return status.Errorf(status.NoChunk, "chunk %v", w.Chunk)
		}
		return nil
	}
	if r.version > w.Version {
		return status.Errorf(status.StaleVersion, "chunk %v has version %d, the write is for %d", w.Chunk, r.version, w.Version)
	}
	return nil
}

// admit refuses what cannot be taken whatever happens next. mu is held.
func (s *Store) admit(w *Write) error {
	if err := s.usable(); err != nil {
		return err
	}
	if err := s.fits(s.index.find(w.Chunk), w); err != nil {
		return err
	}
	if w.What != WriteData || w.gathered {
		return nil
	}
	limit := s.capacity()
	if w.Reclaim {
		limit = reclaimLevel(limit)
	}
	err := s.spaceFor(w.Off, w.Len, 0, limit)
	if err != nil {
		// Who sends a write again, because another server has refused it, must not be refused for
		// the space that it has taken here the first time.
		err = s.spaceFor(w.Off, w.Len, s.index.within(w.Chunk, w.Off, w.Off+w.Len), limit)
	}
	return err
}

// usable says why the store takes no changes, if it does not. mu is held.
func (s *Store) usable() error {
	if s.closing {
		return status.Errorf(status.Closed, "segment store")
	}
	if s.readOnly && s.failed == nil {
		return errReadOnly
	}
	return s.failed
}

// spaceFor refuses data that would fill the disk beyond a limit. gone is the cost of
// what it replaces. mu is held.
func (s *Store) spaceFor(off, n uint32, gone, limit int64) error {
	if s.short.refuses() {
		return s.noSpaceBelow()
	}
	e := extent{off: off, len: n}
	if more := e.cost() - gone; more > 0 && s.index.live+int64(s.gathered.bytes)+more > limit {
		return status.Errorf(status.NoSpace, "disk %016x: %d bytes in use", s.diskID, s.index.live)
	}
	return nil
}

// reserve finds a place for an entry with the next n bytes of p in the frame that is open
// or in a new one, which has the buffer that is on loan if there is one. Entries of a chunk stay
// in one head while the last of them is not durable. urgent entries may use the
// reserve. The place must be used by log1 or given back by undo before mu is given up.
// mu is held; reserve gives it up to wait for room.
func (s *Store) reserve(p *part, urgent bool, n uint32, pieces int) (*frame, uint32, error) {
	h := &s.frames.heads[headSmall]
	if p.bulk {
		h = &s.frames.heads[headBulk]
	}
	for {
		if err := s.usable(); err != nil {
			return nil, 0, err
		}
		if st := s.streamBefore(p); st != nil {
			if err := s.logStream(st); err != nil {
				return nil, 0, err
			}
			continue
		}
		full, held := false, !urgent && !s.mayEnter()
		if urgent || !held && (p.gathered || !s.short.on && s.still[p.chunk]+s.still[p.beside.Chunk] == 0) {
			if h := s.frames.headFor(p, h); h != nil {
				if f, pos, ok := s.tryReserve(h, p, urgent, n, pieces); ok {
					s.enter(n)
					return f, pos, nil
				}
				full = s.frames.full(h)
				held = !full && s.pacing.cleaning
			}
		}
		if s.short.refuses() && (!urgent || s.short.hopeless) {
			return nil, 0, s.noSpaceBelow()
		}
		if s.containers.starved() {
			return nil, 0, errStarved
		}
		idle := !s.frames.full(h) && h.broken == nil
		if s.starved != nil && idle && s.free.atHand() <= s.floor(h, urgent) {
			return nil, 0, status.Errorf(status.Busy, "disk %016x: %v; raise the chunkserver's limit of open files", s.diskID, s.starved)
		}
		if s.picker.stuck && (!urgent || idle && s.freeSegments() <= metaFloor) {
			return nil, 0, status.Errorf(status.NoSpace, "disk %016x: nothing left to clean", s.diskID)
		}
		if s.pacing.held = s.pacing.held || held; s.sched.hdd && (full || held) { // a batch is on its way, or the cleaner
			s.await()
		} else {
			s.wait()
		}
	}
}

// holdStill makes data for a chunk wait until release is called. mu is held for both.
func (s *Store) holdStill(id chunk.ID) (release func()) {
	s.still[id]++
	return func() {
		if s.still[id]--; s.still[id] == 0 {
			delete(s.still, id)
			s.changed.Broadcast()
		}
	}
}

// headOf returns the head where an entry of a chunk must go, h if it is free to choose.
// mu is held.
func (fl *frameLog) headOf(id chunk.ID, h *head) *head {
	if r := fl.s.index.find(id); r != nil && r.seq > fl.heads[r.head].durable.seq {
		return &fl.heads[r.head]
	}
	return h
}

// headFor returns the head where the next part must go with what is beside it; nil: the last
// entries of the two are on their way in different heads, or the part waits for the small head. mu is held.
func (fl *frameLog) headFor(p *part, h *head) *head {
	if h = fl.headOf(p.chunk, h); fl.s.wal.holdsBack(p, h) {
		return nil
	}
	if p.beside.Chunk == 0 {
		return h
	}
	if b := fl.headOf(p.beside.Chunk, h); fl.headOf(p.chunk, b) == b {
		return b
	}
	return nil
}

// tryReserve is reserve without waiting, for a given head. mu is held.
func (s *Store) tryReserve(h *head, p *part, urgent bool, n uint32, pieces int) (*frame, uint32, bool) {
	// What was gathered is in memory anyway, and must be readable while the host takes no frames.
	full := func() bool { return h.broken != nil || s.frames.full(h) && !(p.gathered && s.short.on) }
	for {
		if h.seg != nil && h.seg.reserve && !urgent && h.n != headClean {
			if s.free.atHand() < dataFloor {
				s.wakeKeeper()
				return nil, 0, false
			}
			h.seg.reserve = false
		}
		if f := h.open; f != nil {
			if p.room == nil || p.kept {
				if pos, ok := f.place(p.off, n, pieces, len(h.flight) == 0, p.spare(n)); ok {
					return f, pos, true
				}
			}
			if full() {
				return nil, 0, false
			}
			s.frames.close(h)
			continue
		}
		if full() {
			return nil, 0, false
		}
		need := headerSize + n + blockSize
		if n <= inlineFew {
			need = headerSize
		}
		if h.seg == nil || s.frames.room(h.seg) < need {
			if !s.frames.roll(h, s.floor(h, urgent)) {
				return nil, 0, false
			}
			continue
		}
		if p.room == nil {
			// Always of one size, which is at hand: the end of a segment would ask for each smaller one in turn.
			s.frames.newFrame(h, engine.Alloc(int(s.frameMax))[:s.frames.room(h.seg)])
			continue
		}
		f := s.frames.newFrame(h, p.room)
		f.done, p.kept = p.done, true
	}
}

// undo gives back the header room of a reservation; the payload's place stays as a gap.
func (f *frame) undo(pos, n uint32, pieces int) {
	if f.done == nil {
		clear(f.buf[pos : pos+n])
	}
	f.used -= uint32(entrySize + 4*pieces)
	if f.count == 0 { // an open frame is never empty
		s := f.store
		f.head.open = nil
		hd := header{repeated: f.repeated}
		f.head.names = hd.names(f.buf)
		f.finished = true
		f.seg.landed(f)
		f.release()
		s.changed.Broadcast()
	}
}

// log1 writes an entry into the place that was reserved for it and changes the index
// accordingly. mu is held.
func (s *Store) log1(f *frame, e *entry, sums []uint32) {
	f.add(e, sums[:e.pieces()]) // those of shared bytes are where these were logged
	f.direct = f.direct || !replayable(e)
	r := s.index.make(e.chunk)
	if e.flags&flagMoved == 0 {
		r.head, r.seq = f.head.n, f.head.seq+1
	}
	overwrites := e.off < r.length
	s.apply(r, e, f.seg, f.off+e.pos, sums)
	if e.kind == kindData && e.flags&flagMoved == 0 {
		s.pacing.wear.taken += uint64(e.len)
		s.defrag.written(r, e, overwrites)
	}
	if e.kind == kindData {
		s.merger.fragmented(r, e.len)
	}
}

// apply changes the index as an entry of segment g says, whose payload starts at byte
// pos of g. mu is held.
func (s *Store) apply(r *record, e *entry, g *segment, pos uint32, sums []uint32) {
	x := s.index
	s.mention(g, r)
	switch {
	case e.imp != 0 && e.imp != r.base:
		if imp := s.imports[e.imp]; imp != nil { // else it was never committed, or given up
			x.lay(&imp.body, e, g.n, pos, sums)
		}
	case e.kind == kindState:
		x.modify(r)
		if r.hide, r.base = e.hide, e.base; r.hide != 0 || r.base != 0 {
			x.point(&r.state, g.n)
		}
	case e.kind == kindDelete:
		x.dropMap(r)
		s.setAlive(r, false)
		s.opened.follow(r, 0)
		x.point(&r.attest, noSegment)
		x.point(&r.state, g.n)
		r.hide, r.base, r.version, r.writes, r.length, r.flags = e.lsn, 0, 0, 0, 0, r.flags&^recOfChunk|recDead
		return
	default:
		b := x.modifyMap(r)
		x.lay(b, e, g.n, pos, sums)
		r.length = x.length(b)
	}
	if e.imp == 0 && e.flags&flagMoved == 0 {
		s.setAlive(r, true)
		s.opened.follow(r, e.writes)
		r.version, r.writes = e.version, e.writes
		s.index.point(&r.attest, g.n)
	}
}

// setAlive makes a chunk exist or not. mu is held.
func (s *Store) setAlive(r *record, alive bool) {
	switch {
	case alive && !r.alive():
		s.index.count++
		r.flags = r.flags&^recDead | recAlive
	case !alive && r.alive():
		s.index.count--
		r.flags &^= recAlive
	}
}
