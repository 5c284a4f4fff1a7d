package segment

import (
	"slices"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment/internal/iosched"
)

const (
	cacheSpare = 2  // ticks for which what a stream has read ahead is not evicted
	cacheAge   = 30 // ticks without a reader after which a prefetch is dropped
)

// prefetch is a range of a segment that is in memory, or on its way there. Its bytes were durable when it was made, so
// they are those on the disk until the segment begins another life. They are not checked: each reader checks what it
// takes. Guarded by Store.mu; buf and op.Err are for its users once loaded is closed.
type prefetch struct {
	g           *segment
	incarnation uint64 // of g
	off         uint32 // in the segment
	buf         []byte
	op          engine.Op
	loaded      chan struct{}

	users      int    // readers, and the disk until it has read it
	unread     int    // bytes that it was made for and that no reader has taken
	once       bool   // it holds little else, and is dropped when those are taken
	neighbours bool   // it was made for a small file, and no other has needed it yet
	dropped    bool   // it is not in the cache any more
	used       uint64 // tick of the last use

	turn        bool // it is a job of the scheduler
	began       time.Time
	cost, ahead iosched.Nanos
}

// readCache holds the prefetches of a hard disk. Guarded by Store.mu.
type readCache struct {
	budget    int // bytes
	bytes     int
	all       []*prefetch // least recently used first
	bySegment map[*segment][]*prefetch
}

// find returns a prefetch that has the bytes from..to of a segment, nil if there is none.
func (c *readCache) find(g *segment, from, to uint32) *prefetch {
	for _, p := range c.bySegment[g] {
		if p.off <= from && to <= p.off+uint32(len(p.buf)) && p.incarnation == g.incarnation {
			return p
		}
	}
	return nil
}

func (c *readCache) add(p *prefetch) {
	if c.bySegment == nil {
		c.bySegment = make(map[*segment][]*prefetch)
	}
	c.all, c.bySegment[p.g] = append(c.all, p), append(c.bySegment[p.g], p)
	c.bytes += len(p.buf)
}

// use counts one more user of p.
func (c *readCache) use(p *prefetch, now uint64) {
	p.users, p.used = p.users+1, now
	if last := len(c.all) - 1; c.all[last] != p {
		c.all = append(without(c.all, p), p)
	}
}

// release ends a use of p.
func (c *readCache) release(p *prefetch) {
	if p.users--; p.users == 0 && (p.dropped || p.op.Err != nil || p.once && p.unread <= 0 || c.bytes > c.budget) {
		c.drop(p)
	}
}

// drop takes p out of the cache. Its buffer goes with its last user.
func (c *readCache) drop(p *prefetch) {
	if !p.dropped {
		p.dropped, c.bytes, c.all = true, c.bytes-len(p.buf), without(c.all, p)
		if c.bySegment[p.g] = without(c.bySegment[p.g], p); len(c.bySegment[p.g]) == 0 {
			delete(c.bySegment, p.g)
		}
	}
	if p.users == 0 {
		engine.Free(p.buf)
		p.buf = nil
	}
}

func without(list []*prefetch, p *prefetch) []*prefetch {
	i := slices.Index(list, p)
	return slices.Delete(list, i, i+1)
}

// cacheEntries bounds the prefetches, so that the lists stay short.
const cacheEntries = 1024

// makeRoom evicts until n more bytes fit, and reports whether they do. What a stream is about to take stays: with more
// streams than fit, some get a seek for each read, and not all a seek and bytes in vain.
func (c *readCache) makeRoom(n int, now uint64) bool {
	evictable := func(p *prefetch) bool { return p.users == 0 && (!p.once || now >= p.used+cacheSpare) }
	kept := 0
	for _, p := range c.all {
		if !evictable(p) {
			kept += len(p.buf)
		}
	}
	if kept+n > c.budget {
		return false
	}
	for c.bytes+n > c.budget || len(c.all) >= cacheEntries {
		i := slices.IndexFunc(c.all, evictable)
		if i < 0 {
			return false
		}
		c.drop(c.all[i])
	}
	return true
}

// expire drops what has not been used for long, and what belongs to an earlier life of its segment.
func (c *readCache) expire(now uint64) {
	for i := len(c.all) - 1; i >= 0; i-- {
		if p := c.all[i]; p.users == 0 && now >= p.used+cacheAge || p.incarnation != p.g.incarnation {
			c.drop(p)
		}
	}
}

// forget drops what it has of a segment.
func (c *readCache) forget(g *segment) {
	for len(c.bySegment[g]) > 0 {
		c.drop(c.bySegment[g][0])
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
	close(p.loaded)
	s.ahead.cache.release(p)
	s.unlock()
}
