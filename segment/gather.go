package segment

import (
	"cmp"
	"errors"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment/internal/iosched"
	"github.com/varvefs/varve/status"
)

// Streams that are written at the same time would alternate in the log, and each would be read back at a seek for each
// megabyte. So the store of a hard disk accepts the large writes of a chunk and keeps them, until they make a run, until
// memory is short, until the stream rests, or until anything else is done with the chunk. Then it logs them one behind the
// other. Nothing else of the chunk is logged before them: reserve sees to that, so a crash still leaves a prefix.

const (
	gatherRest = 2  // ticks without a write after which a stream is logged
	gatherAge  = 10 // ticks after which it is in any case
)

// streamKey names the writes of a chunk, or those of a copy of it in the making.
type streamKey struct {
	chunk chunk.ID
	imp   *Import
}

// stream is accepted writes that are not logged yet.
type stream struct {
	streamKey
	writes      []Write // each with a Room, and of one entry
	bytes       int
	from, to    uint32 // what they touch lies between these bytes of the chunk
	info        Info   // of the chunk when they are logged
	first, last uint64 // ticks of the first and the last one
	ticket      *frame // stands for their frames, see Ticket.logged
}

// gatherer holds the streams. Guarded by Store.mu.
type gatherer struct {
	streams map[streamKey]*stream
	bytes   int
	budget  int     // bytes; 0: nothing is gathered
	logging *stream // one at a time, or they would alternate after all
	resting bool    // logRested runs
}

// of returns the stream of a chunk, nil if it has none.
func (g *gatherer) of(id chunk.ID) *stream {
	if len(g.streams) == 0 {
		return nil
	}
	return g.streams[streamKey{chunk: id}]
}

// within returns the stream of a chunk if it touches n bytes from off on.
func (g *gatherer) within(id chunk.ID, off, n uint32) *stream {
	if st := g.of(id); st != nil && st.from < off+n && off < st.to {
		return st
	}
	return nil
}

// pick returns the first of the streams that match, in the order of their chunks if better does not decide.
func (g *gatherer) pick(match func(*stream) bool, better func(a, b *stream) bool) (best *stream) {
	for _, st := range g.streams {
		if match(st) && (best == nil || better(st, best) || !better(best, st) && st.before(best)) {
			best = st
		}
	}
	return best
}

func (st *stream) before(o *stream) bool {
	return st.chunk < o.chunk || st.chunk == o.chunk && o.imp != nil && (st.imp == nil || st.imp.number < o.imp.number)
}

func larger(a, b *stream) bool { return a.bytes > b.bytes }

// largest returns the stream with the most bytes, nil if there is none.
func (g *gatherer) largest() *stream { return g.pick(func(*stream) bool { return true }, larger) }

// rested returns a stream that has waited long enough, nil if there is none.
func (g *gatherer) rested(now uint64) *stream {
	return g.pick(func(st *stream) bool { return now >= st.last+gatherRest || now >= st.first+gatherAge }, larger)
}

// gatherable reports whether a write has the size of a stream's.
func (s *Store) gatherable(w *Write) bool {
	return s.sched.hdd && w.What == WriteData && w.Beside.Chunk == 0 &&
		w.Len >= min(bulkSize, s.partMax) && w.Len <= s.partMax-w.Off%blockSize
}

// ownRoom copies the data of a write that has no Room into one.
func ownRoom(w *Write) {
	room, done := engine.Alloc(HeadRoom + len(w.Data))[:HeadRoom+len(w.Data)], w.Done
	copy(room[HeadRoom:], w.Data)
	w.Room, w.Data = room, room[HeadRoom:]
	w.Done = func() {
		if engine.Free(room); done != nil {
			done()
		}
	}
}

// mayGather reports whether a write may be kept back, as far as the store is concerned. mu is held.
func (s *Store) mayGather(w *Write) bool {
	g := &s.gathered
	return g.budget > 0 && !w.gathered && s.gatherable(w) && w.Done != nil && g.bytes <= g.budget+g.budget/4 &&
		s.still[w.Chunk] == 0 && !s.short.on &&
		s.freeSegments()+s.pacing.promised > dataFloor+3+g.bytes/int(s.segSize) // what is accepted must find room
}

// createAhead logs that a chunk exists, without any write, if a stream begins it beside others. Only the writes of a
// chunk that exists are gathered, and the first one would lie apart from the rest. mu is held; it is given up.
func (s *Store) createAhead(w *Write) error {
	if w.Len != s.partMax || len(s.gathered.streams) == 0 || !s.mayGather(w) || s.index.find(w.Chunk) != nil {
		return nil
	}
	f, _, err := s.reserve(&part{chunk: w.Chunk, bulk: true}, false, 0, 0)
	if err != nil {
		return err
	}
	if s.index.find(w.Chunk) != nil {
		f.undo(0, 0, 0)
		return s.fits(s.index.find(w.Chunk), w)
	}
	s.log1(f, &entry{kind: kindState, chunk: w.Chunk, lsn: s.nextLSN(), version: w.Version, writes: writesAfter(nil, w, 1) & writeFlags}, nil)
	return nil
}

// gatherWrite takes an admitted write into its stream and returns what stands for its frame; nil: it is to be logged at
// once. imp is nil, or the copy that it belongs to. mu is held; it is given up to log a stream.
func (s *Store) gatherWrite(w *Write, imp *Import) *frame {
	g, key := &s.gathered, streamKey{w.Chunk, imp}
	if !s.mayGather(w) {
		return nil
	}
	st, r := g.streams[key], s.index.find(w.Chunk)
	if st != nil && st == g.logging || imp == nil && (r == nil || !r.alive() || r.version != w.Version ||
		w.Open && r.writes&flagOpen == 0) {
		return nil
	}
	if st == nil {
		st = &stream{streamKey: key, from: w.Off, first: s.sched.ticks, ticket: &frame{store: s, gathered: w.Chunk}}
		if imp == nil {
			st.info = r.info()
		}
		if g.streams == nil {
			g.streams = make(map[streamKey]*stream)
		}
		g.streams[key] = st
	}
	end, run := w.Off+w.Len, runParts*s.partMax
	st.writes = append(st.writes, *w)
	st.writes[len(st.writes)-1].Sums = slices.Clone(w.Sums)
	st.from, st.to, st.last = min(st.from, w.Off), max(st.to, end), s.sched.ticks
	st.info.Writes, st.info.Length = st.info.Writes+1, max(st.info.Length, end)
	st.bytes, g.bytes = st.bytes+int(w.Len), g.bytes+int(w.Len)
	least := int(run)
	if len(g.streams) > 1 { // the fewer chunks share a segment, the less is copied when one of them is deleted
		least *= 3
	}
	// A stream that cannot be logged stays, and the next call that needs it gets the error.
	switch {
	case st.bytes >= least && end%run < w.Len, st.bytes >= least+int(run), end == chunk.Size: // runs end where readers' begin
		_ = s.logStream(st)
	case g.bytes > g.budget:
		_ = s.logStream(g.largest())
	}
	return st.ticket
}

// logStream logs the writes of a stream, unless that has happened. mu is held; it is given up.
func (s *Store) logStream(st *stream) error {
	g := &s.gathered
	for g.logging != nil && len(st.writes) > 0 {
		s.await()
	}
	if len(st.writes) == 0 {
		return nil
	}
	g.logging = st
	defer func() {
		g.logging = nil
		s.changed.Broadcast()
	}()
	var failed error
	for len(st.writes) > 0 {
		w := &st.writes[0]
		kept, err := s.logGathered(w, st.imp)
		gone := errors.Is(err, status.Corrupt) || st.imp != nil && st.imp.ended // the copy is replaced, or given up
		if err != nil && !gone {
			return err
		}
		s.takeFirst(st, !kept)
		failed = cmp.Or(failed, err)
	}
	if st.imp != nil {
		s.sched.queue.Charge(iosched.Repair, s.sched.model.Cost(int(st.to-st.from)), s.sched.now())
	}
	return failed
}

// logGathered logs one write of a stream, all of it or nothing; kept: a frame has its Room. mu is held; it is given up.
func (s *Store) logGathered(w *Write, imp *Import) (kept bool, err error) {
	if w.gathered = true; imp == nil {
		_, kept, err = s.write(w)
		return kept, err
	}
	p := s.partOf(w)
	err = imp.log(&p)
	return p.kept, err
}

// takeFirst takes the first write out of a stream, and gives its Room back if giveBack is set. mu is held.
func (s *Store) takeFirst(st *stream, giveBack bool) {
	g, w := &s.gathered, &st.writes[0]
	if giveBack {
		s.lent = &frame{done: w.Done, next: s.lent}
	}
	st.bytes, g.bytes = st.bytes-int(w.Len), g.bytes-int(w.Len)
	if *w, st.writes = (Write{}), st.writes[1:]; len(st.writes) == 0 {
		delete(g.streams, st.streamKey)
	}
}

// dropStream forgets the writes of a chunk or a copy that is gone, unless they are being logged. mu is held.
func (s *Store) dropStream(key streamKey) {
	if st := s.gathered.streams[key]; st != nil && st != s.gathered.logging {
		for len(st.writes) > 0 {
			s.takeFirst(st, true)
		}
	}
}

// streamBefore returns a stream that must be logged before p, nil if there is none. mu is held.
func (s *Store) streamBefore(p *part) *stream {
	g := &s.gathered
	if len(g.streams) == 0 || p.gathered {
		return nil
	}
	if st := g.streams[streamKey{p.chunk, p.imp}]; st != nil && (!p.deletes || st == g.logging) {
		return st
	}
	return g.of(p.beside.Chunk)
}

// logChunk logs what is gathered of a chunk. mu is held; it is given up.
func (s *Store) logChunk(id chunk.ID) error {
	if st := s.gathered.of(id); st != nil {
		return s.logStream(st)
	}
	return nil
}

// logRested logs the streams that have waited long enough. mu is held; it is given up.
func (s *Store) logRested() {
	for st := s.gathered.rested(s.sched.ticks); st != nil && s.logStream(st) == nil; {
		st = s.gathered.rested(s.sched.ticks)
	}
}

// stopGathering logs all streams, and lets no other begin. mu is held; it is given up.
func (s *Store) stopGathering() error {
	s.gathered.budget = 0
	for st := s.gathered.largest(); st != nil; st = s.gathered.largest() {
		if err := s.logStream(st); err != nil {
			return err
		}
	}
	return nil
}

// second is what the watcher does for the scheduler. It must not wait for the disk. mu is held.
func (s *Store) second() {
	g := &s.gathered
	if s.age() && !g.resting && s.usable() == nil {
		g.resting = true
		s.workers.Go(func() {
			s.mu.Lock()
			defer s.unlock()
			s.logRested()
			g.resting = false
		})
	}
}

// logged returns the ticket of the frame that has the write of t, which is logged now if it was not.
func (t Ticket) logged() (Ticket, error) {
	if t.f == nil || t.f.head != nil {
		return t, nil
	}
	s, id := t.f.store, t.f.gathered
	s.mu.Lock()
	defer s.unlock()
	if err := s.logChunk(id); err != nil {
		return Ticket{}, err
	}
	if r := s.index.find(id); r != nil && s.failed == nil {
		return Ticket{s.frames.frameOf(r)}, nil
	}
	return Ticket{}, s.failed
}
