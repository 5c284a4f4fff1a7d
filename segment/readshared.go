package segment

import (
	"slices"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/blockcache"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/segment/internal/iosched"
)

// The readers of a hard disk share what it reads: a prefetch while it is in flight, and the read cache afterwards.
// Neither checks the bytes; each reader checks what it takes. The scrubber uses neither.

// prefetch is a range of a segment on its way into the read cache. Its bytes were durable when it was made, so they are
// those on the disk for the rest of that incarnation. Guarded by Store.mu; buf and op.Err are for its users once loaded
// is closed.
type prefetch struct {
	g      *segment
	key    blockcache.Segment
	off    uint32 // in the segment
	buf    []byte
	op     engine.Op
	loaded chan struct{}

	users int     // readers, and the store until the cache has the bytes
	taken []taken // of which the cache is told then

	offer       bool // the SSD is shown its bytes
	turn        bool // it is a job of the scheduler
	began       time.Time
	cost, ahead iosched.Nanos
}

// taken is what one reader takes of a prefetch.
type taken struct {
	from, to   uint32
	background bool
}

// sharedReads is a hard disk's access to the read cache, and its prefetches. Guarded by Store.mu.
type sharedReads struct {
	cache   *blockcache.Cache // constant, as are the next two; nil: the disk is an SSD
	disk    uint32
	private bool // no other store uses the cache

	ssd, ssdMaps *ssdcache.View // constant: the second level, for data and for extent maps; nil: there is none

	mediumDisk  uint32 // takes the place of disk for ReadMedium, and changes every mediumTicks
	narrowUntil uint64 // tick, see narrowTicks
	reserved    int    // bytes of the cache, for read-ahead; close takes them back under Store.superMu

	flight  map[blockcache.Segment][]*prefetch
	buffers int // bytes that prefetches may have
	bytes   int // that they have
	unread  int // estimate of the bytes that were read ahead and wait for their readers
}

const (
	mediumTicks = 5
	// narrowTicks is how long small reads are not widened after a read error. A disk may take seconds for a bad sector,
	// which the readers of its neighbours would pay each time.
	narrowTicks = 600
)

// open joins a cache, or makes one for read-ahead alone if that is nil.
func (c *sharedReads) open(cache *blockcache.Cache) (err error) {
	if cache == nil {
		if cache, err = blockcache.New(int64(c.buffers) / 4 * 5); err != nil {
			return err
		}
		c.private = true
	}
	c.cache, c.disk, c.mediumDisk = cache, cache.NewDisk(), cache.NewDisk()
	c.flight, c.reserved = make(map[blockcache.Segment][]*prefetch), c.buffers
	cache.Reserve(c.reserved)
	return nil
}

func (c *sharedReads) close() {
	if c.reserved > 0 {
		c.cache.Reserve(-c.reserved)
		c.reserved = 0
	}
	if c.private {
		c.cache.SetLimit(0)
	}
}

func (c *sharedReads) key(g *segment) blockcache.Segment {
	return blockcache.Segment{Disk: c.disk, Number: g.n, Incarnation: g.incarnation}
}

// keyFor is the key under which r finds and puts the bytes of a segment.
func (c *sharedReads) keyFor(r *reader, g *segment) blockcache.Segment {
	key := c.key(g)
	if r.medium {
		key.Disk = c.mediumDisk
	}
	return key
}

// budget is how many bytes the store may read ahead of its readers.
func (c *sharedReads) budget() int {
	if c.cache == nil {
		return 0
	}
	return c.cache.Granted(c.buffers)
}

// hasRoom reports whether n more bytes may be read ahead. With more streams than fit, some get a seek for each read,
// and not all a seek and bytes in vain.
func (c *sharedReads) hasRoom(n int) bool { return max(c.bytes, c.unread)+n <= c.budget() }

// tick writes off read-ahead whose readers have not come, and what ReadMedium has read.
func (c *sharedReads) tick(now uint64) {
	if c.unread /= 2; now%mediumTicks == 0 {
		c.mediumDisk = c.cache.NewDisk()
	}
}

// find reports whether a span needs no further read: the cache has it, or else the prefetch that is returned.
func (c *sharedReads) find(r *reader, at span) (*prefetch, bool) {
	key := c.keyFor(r, at.g)
	if c.cache.Has(key, at.from, at.to) {
		return nil, true
	}
	for _, p := range c.flight[key] {
		if p.off <= at.from && at.to <= p.off+uint32(len(p.buf)) {
			return p, true
		}
	}
	return nil, false
}

// trim takes what the cache has off both ends of a span, but leaves a part of it.
func (c *sharedReads) trim(r *reader, p, leave span) span {
	const step = blockcache.BlockSize
	key := c.keyFor(r, p.g)
	for p.from+step <= leave.from && c.cache.Has(key, p.from, p.from+step) {
		p.from += step
	}
	for p.to >= leave.to+step && c.cache.Has(key, p.to-step, p.to) {
		p.to -= step
	}
	return p
}

// attach lets the sources of r take their bytes from the cache or from prefetches, and returns the spans of those
// that cannot.
func (c *sharedReads) attach(r *reader) (missing []span) {
	background := !r.client() || r.buf == nil // the cleaner and the merger have no buffer
	r.cache = c.cache
	for i := range r.list {
		p := &r.list[i]
		if p.inMemory() {
			continue
		}
		at := p.span()
		from, ok := c.find(r, at)
		if !ok {
			missing = append(missing, at)
			continue
		}
		fresh := at.needed
		if p.from = from; from != nil {
			from.users, from.taken = from.users+1, append(from.taken, taken{at.from, at.to, background})
		} else {
			p.cached, p.key = true, c.keyFor(r, p.g)
			fresh = c.cache.Touch(p.key, at.from, at.to, background)
			p.reused = fresh == 0
		}
		c.unread, r.fresh = max(c.unread-fresh, 0), r.fresh || fresh > 0
	}
	return missing
}

// add makes the prefetch of a span of whole pages for r.
func (c *sharedReads) add(r *reader, at span) *prefetch {
	p := &prefetch{g: at.g, key: c.keyFor(r, at.g), off: at.from, buf: engine.Alloc(int(at.to - at.from)),
		loaded: make(chan struct{}), users: 1}
	c.flight[p.key], c.bytes, c.unread = append(c.flight[p.key], p), c.bytes+len(p.buf), c.unread+at.needed
	return p
}

// release ends a use of p.
func (c *sharedReads) release(p *prefetch) {
	if p.users--; p.users == 0 {
		c.bytes -= len(p.buf)
		engine.Free(p.buf)
		p.buf = nil
	}
}

// drop takes the bytes from..to of a segment out of both levels of the cache.
func (c *sharedReads) drop(key blockcache.Segment, from, to uint32) {
	if c.cache != nil {
		c.cache.Drop(key, from, to)
		c.ssd.Drop(object(key), from, to)
	}
}

// copyCached brings the sources that attach has found in the cache. One that was evicted since is left to the disk.
func (r *reader) copyCached() {
	for i := range r.list {
		p := &r.list[i]
		if !p.cached {
			continue
		}
		if p.lead, p.copied = i, r.buf == nil || p.stored() != p.len; p.copied {
			p.mem = engine.Alloc(int(p.stored()))
			p.buf = p.mem[:p.stored()]
		} else {
			p.buf = r.buf[p.off-r.off:][:p.len]
		}
		if p.cached = r.cache.Get(p.key, p.start(), p.buf); !p.cached {
			engine.Free(p.mem)
			p.mem = nil
		}
	}
}

// begin hands the read of p to the disk. mu is held.
func (p *prefetch) begin(s *Store) {
	p.began, p.ahead = time.Now(), s.sched.pending
	p.op = engine.Op{Kind: engine.Read, Buf: p.buf, Off: p.g.base() + int64(p.off), Done: func(*engine.Op) { s.prefetched(p) }}
	if !s.sched.manual { // else its first reader reads it
		s.sched.submit = append(s.sched.submit, submission{p.g.file, &p.op})
	}
}

// prefetched notes that the disk has read p, or failed to. mu is not held.
func (s *Store) prefetched(p *prefetch) {
	took := time.Since(p.began)
	s.work.did(engine.Read, len(p.buf), p.began, took, p.op.Err)
	s.mu.Lock()
	s.health.ended(p.began, took, p.ahead)
	if s.sched.pending -= p.cost; p.turn {
		s.sched.done()
	}
	if p.op.Err != nil {
		s.ahead.shared.narrowUntil = s.sched.ticks + narrowTicks
	}
	close(p.loaded)
	s.unlock()
	if s.sched.manual || len(p.buf) < smallRead {
		s.cachePrefetch(p)
	} else {
		go s.cachePrefetch(p) // the engine's other completions do not wait for the copy
	}
}

// cachePrefetch hands what p has read over to the cache. mu is not held.
func (s *Store) cachePrefetch(p *prefetch) {
	c := &s.ahead.shared
	if p.op.Err == nil {
		if p.offer {
			c.offer(p)
		}
		c.cache.Put(p.key, p.off, p.buf)
	}
	s.mu.Lock()
	c.flight[p.key] = slices.DeleteFunc(c.flight[p.key], func(o *prefetch) bool { return o == p })
	if len(c.flight[p.key]) == 0 {
		delete(c.flight, p.key)
	}
	c.release(p)
	s.mu.Unlock()
	for _, t := range p.taken {
		c.cache.Touch(p.key, t.from, t.to, t.background)
	}
}
