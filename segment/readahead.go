package segment

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/blockcache"
	"github.com/varvefs/varve/segment/internal/iosched"
)

// What a read costs a hard disk is its seeks. So a large read is sorted by place and reads over gaps; a reader that goes
// through a chunk in order gets the rest of its run with the same seek; and a small file brings its neighbours in the log
// along, which were written with it. Other small reads fill their blocks of the read cache, through which all of this goes.

const (
	smallRead   = 256 << 10 // bytes below which a read does not wait for its turn
	aheadFactor = 8         // times what a stream has read is read ahead at most
	aheadSeeks  = 16        // that read-ahead may cost; a chunk in more pieces gets less of it
	readStreams = 64        // sequential readers that are told apart
	nearLeast   = 128 << 10 // bytes of neighbours while no reader needs them...
	nearMost    = 2 << 20   // ...and while readers do
	nearPieces  = 4         // pieces of a small file whose neighbours are read, at most
)

// readPlanner is what is known of the readers of a hard disk. Guarded by Store.mu.
type readPlanner struct {
	shared  sharedReads
	readers [readStreams]readStream // most recent first
	runs    [readStreams]readRun    // most recent first
	doubt   int                     // rises with each run that large reads begin, and falls when they go on there
	near    uint32                  // bytes of neighbours to read
	nearHit bool                    // a reader has needed some since the last were read
}

// readStream is a reader that may go through a chunk in order.
type readStream struct {
	chunk chunk.ID
	next  uint32 // the end of what it has read
	bytes uint32 // so far
}

// follow notes a read, and returns its stream as it was before; one without bytes if the read continues none. The
// requests of a stream overtake each other, and it may take every other run from another replica.
func (a *readPlanner) follow(id chunk.ID, off, n, run uint32) (before readStream) {
	i := slices.IndexFunc(a.readers[:], func(st readStream) bool {
		slack := min(st.bytes/2, run/2, 4*n)
		return st.chunk == id && (off <= st.next+slack && off+slack >= st.next || off > st.next && off%run == 0 && st.bytes >= run/2)
	})
	if i >= 0 {
		before = a.readers[i]
	} else {
		i = len(a.readers) - 1
	}
	copy(a.readers[1:], a.readers[:i])
	a.readers[0] = readStream{id, max(before.next, off+n), min(before.bytes+n, chunk.Size)}
	return before
}

// readRun is a run of a chunk that large reads have touched.
type readRun struct {
	chunk chunk.ID
	index uint32
	parts uint8 // a bit for each that was read
}

const (
	doubtTrust = 4 // below it the first read of a run gets all of it
	doubtMost  = 8
)

// touch notes a read of some parts of one run, and returns the others that are to be read along, a bit for each. A
// mount asks for all parts of a run at once, and its requests arrive in any order. So the first one gets the whole run,
// unless the others have lately not followed: then the second one does.
func (a *readPlanner) touch(id chunk.ID, first, last uint32) (others uint8) {
	count := int(last - first + 1)
	r, read := readRun{chunk: id, index: first / runParts}, uint8(uint(1)<<count-1)<<(first%runParts)
	i := slices.IndexFunc(a.runs[:], func(o readRun) bool {
		return o.chunk == id && o.index == r.index && o.parts&read == 0
	})
	again := i >= 0
	if again {
		r = a.runs[i]
	} else {
		i = len(a.runs) - 1
	}
	copy(a.runs[1:], a.runs[:i])
	r.parts |= read
	a.runs[0] = r
	trusted, half := a.doubt < doubtTrust, bits.OnesCount8(r.parts) >= runParts/2
	switch {
	case !again:
		a.doubt = min(a.doubt+1, doubtMost)
	case half:
		a.doubt = max(a.doubt-count, -doubtMost)
	}
	if trusted || again && (i < runParts || half) {
		return ^r.parts
	}
	return 0
}

// span is bytes of a segment, of which so many are needed.
type span struct {
	g        *segment
	from, to uint32
	needed   int
}

func (p *source) span() span { return span{p.g, p.start(), p.start() + p.stored(), int(p.stored())} }

// widen adds bytes on both sides of p, as far as they are on the disk. mu is held.
func (p span) widen(before, after uint32) span {
	p.from, p.to = p.from-min(p.from, before), max(p.to, min(p.to+after, p.g.durableEnd()))
	return p
}

// wholeBlocks widens p to whole blocks of the cache. mu is held.
func (p span) wholeBlocks() span {
	return p.widen(p.from%blockcache.BlockSize, -p.to%blockcache.BlockSize)
}

// join sorts spans by place, and makes whole blocks of them, as few as gaps of so many bytes allow and none longer than most.
func join(spans []span, gap, most uint32) (joined []span, bytes int) {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Or(cmp.Compare(a.g.n, b.g.n), cmp.Compare(a.from, b.from)) })
	for i, p := range spans {
		if i > 0 && p == spans[i-1] { // clones share extents, which are needed once
			continue
		}
		p.from, p.to = p.from&^edgeMask, (p.to+edgeMask)&^edgeMask
		if n := len(joined) - 1; n >= 0 && joined[n].g == p.g && p.from <= joined[n].to+gap && p.to-joined[n].from <= most {
			joined[n].to = max(joined[n].to, p.to)
			joined[n].needed = min(joined[n].needed+p.needed, int(joined[n].to-joined[n].from))
		} else {
			joined = append(joined, p)
		}
	}
	for _, p := range joined {
		bytes += int(p.to - p.from)
	}
	return joined, bytes
}

// planRead decides how a hard disk brings what a client reads of a chunk. mu is held.
func (s *Store) planRead(id chunk.ID, r *reader) {
	n, run := uint32(len(r.buf)), runParts*s.partMax
	stream := s.ahead.follow(id, r.off, n, run)
	end, others := r.off+n, uint8(0)
	// A part counts as read when a request has all of it, or a stream has come to its end.
	if n > 0 && end%s.partMax == 0 && r.off%s.partMax <= stream.bytes && r.off/run == (end-1)/run {
		others = s.ahead.touch(id, r.off/s.partMax, (end-1)/s.partMax)
	}
	missing := s.ahead.shared.attach(r)
	rec := s.index.find(id)
	small := n < min(smallRead, s.partMax) && stream.bytes == 0
	smallFile := r.off == 0 && rec != nil && rec.length < s.partMax
	r.repeated = len(missing) == 0 && !r.fresh && len(r.list) > 0 && r.list[0].cached
	if r.client() {
		s.stat.lookedUp(len(missing) == 0)
	}
	if missing = s.planSSD(r, missing); len(missing) == 0 && len(r.fromSSD) > 0 {
		r.repeated = true
		return
	}
	if r.class == iosched.Read && !r.repeated {
		s.sched.queue.Request(s.sched.now(), small && len(missing) > 0)
	}
	switch {
	case len(missing) == 0 || rec == nil || !rec.cached():
		s.ahead.nearHit = s.ahead.nearHit || smallFile && r.fresh
		return
	case smallFile && len(missing) <= nearPieces && s.readNeighbours(r, missing):
	case small:
		s.readSmall(r, missing)
	case others != 0 && s.readParts(r, rec.extents(), others, missing):
	case s.readOn(r, rec.extents(), stream, missing):
	case s.readSpans(r, missing, len(missing), r.class):
	default: // as little as may be, beyond the budget until it is taken
		joined, _ := join(missing, readGap, run)
		for _, p := range joined {
			s.prefetch(r, p, r.class)
		}
	}
	s.ahead.shared.attach(r)
}

// readSmall reads spans at once. A few are widened to whole blocks of the cache, which take no more memory there.
// mu is held.
func (s *Store) readSmall(r *reader, spans []span) {
	if len(spans) <= nearPieces && s.sched.ticks >= s.ahead.shared.narrowUntil {
		for i, p := range spans {
			spans[i] = p.wholeBlocks()
		}
	}
	joined, _ := join(spans, readGap, readSpan)
	for _, p := range joined {
		s.newPrefetch(r, p, false)
	}
}

// readParts reads spans together with some parts of the run that r is in, and reports whether it could. mu is held.
func (s *Store) readParts(r *reader, b *body, parts uint8, spans []span) bool {
	spans = slices.Clone(spans)
	first := r.off - r.off%(runParts*s.partMax)
	if s.sched.queue.Interactive(s.sched.now()) { // small reads wait for this job: it ends with r's half of the run
		parts &= (1<<(runParts/2) - 1) << ((r.off - first) / s.partMax &^ (runParts/2 - 1))
	}
	for i := range uint32(runParts) {
		if parts&(1<<i) != 0 {
			spans = s.uncached(r, b, first+i*s.partMax, first+(i+1)*s.partMax, spans)
		}
	}
	return s.readSpans(r, spans, aheadSeeks, r.class)
}

// readOn reads spans together with as much of what follows r as its stream has earned and the cache takes, and reports
// whether there was any. It stops at the end of the run: the reader may ask another replica for the next. mu is held.
func (s *Store) readOn(r *reader, b *body, stream readStream, spans []span) bool {
	end, run := r.off+uint32(len(r.buf)), runParts*s.partMax
	earned := aheadFactor * stream.bytes
	// A later request for a whole part could not use half of it. The readers of a stripe begin with such pieces.
	if uint32(len(r.buf)) >= s.partMax/4 && (earned > 0 || r.off == 0) {
		earned += (s.partMax - (end+earned)%s.partMax) % s.partMax
	}
	for n := min(earned, (run-end%run)%run); n >= blockSize; n /= 2 {
		if s.readSpans(r, s.uncached(r, b, end, end+n, slices.Clone(spans)), aheadSeeks, r.class) {
			return true
		}
	}
	return false
}

// uncached appends the spans of the bytes from..to of b that only the disk has. mu is held.
func (s *Store) uncached(r *reader, b *body, from, to uint32, spans []span) []span {
	l := s.index.all(b)
	for i := s.index.search(l, from); from < to && i < len(l) && l[i].off() < to; i++ {
		e := s.index.unpack(&l[i])
		if e.zero() {
			continue
		}
		e, _ = e.cut(max(from, e.off), min(to, e.end()))
		p := (&source{extent: e, g: s.segs[e.seg]}).span()
		if _, ok := s.ahead.shared.find(r, p); !ok && p.g.frameAt(e.pos) == nil && !s.ahead.shared.onSSD(r, p) {
			spans = append(spans, p)
		}
	}
	return spans
}

// readSpans reads spans over the gaps between them, unless that takes more seeks than so many, or more room than the
// cache has. mu is held.
func (s *Store) readSpans(r *reader, spans []span, seeks int, class iosched.Class) bool {
	joined, bytes := join(spans, s.frameMax+headerSize, (runParts+1)*s.partMax)
	if len(joined) > seeks || !s.ahead.shared.hasRoom(bytes) {
		return false
	}
	for _, p := range joined {
		s.prefetch(r, p, class)
	}
	return true
}

// readNeighbours reads the pieces of a small file with what lies around them, and reports whether the cache had room.
// It reads more while other files are found there, and less while they are not. mu is held.
func (s *Store) readNeighbours(r *reader, spans []span) bool {
	a := &s.ahead
	if a.nearHit {
		a.near, a.nearHit = min(2*a.near, nearMost), false
	}
	a.near = max(a.near-a.near/8, nearLeast)
	spans = slices.Clone(spans)
	for i, p := range spans {
		spans[i] = a.shared.trim(r, p.widen(a.near/4, a.near), p)
	}
	joined, bytes := join(spans, 0, s.segSize)
	if !a.shared.hasRoom(bytes) {
		return false
	}
	for _, p := range joined {
		s.newPrefetch(r, p, false)
	}
	return true
}

// planMerge sorts the reads of a merge or a move, which finds the next ones in the same gaps. mu is held.
func (s *Store) planMerge(r *reader) {
	if !s.sched.hdd {
		return
	}
	if missing := s.ahead.shared.attach(r); s.readSpans(r, missing, len(missing), iosched.Clean) {
		s.ahead.shared.attach(r)
	}
}

// durableEnd is the byte of g up to which its frames are on the disk.
func (g *segment) durableEnd() uint32 {
	if flying := g.flying(); len(flying) > 0 {
		return flying[0].off
	}
	return g.end
}

// prefetch puts a span of whole blocks into the cache. A large one is read when it is its turn. mu is held.
func (s *Store) prefetch(r *reader, at span, class iosched.Class) {
	turn := at.to-at.from >= smallRead && !s.sched.manual
	p := s.newPrefetch(r, at, turn)
	if turn {
		s.queueRead(p, class, at.g, at.from)
	}
}

// newPrefetch puts a span of whole blocks into the cache, and has it read unless it waits for its turn. mu is held.
func (s *Store) newPrefetch(r *reader, at span, turn bool) *prefetch {
	c := &s.ahead.shared
	offer := c.ssd != nil && r.client() && r.buf != nil
	if offer && s.sched.ticks >= c.narrowUntil {
		at = at.wholeBlocks()
	}
	p := c.add(r, at)
	p.turn, p.offer = turn, offer
	s.fromDisk(r, p)
	return p
}

// fromDisk has the hard disk read p, unless that waits for its turn. mu is held.
func (s *Store) fromDisk(r *reader, p *prefetch) {
	p.cost = s.sched.model.Cost(len(p.buf))
	s.sched.pending += p.cost
	if s.sched.manual {
		r.own = append(r.own, p)
	}
	if !p.turn {
		if r.class == iosched.Repair {
			s.sched.chargeRepair(p.cost)
		}
		p.begin(s)
	}
}
