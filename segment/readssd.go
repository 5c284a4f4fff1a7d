package segment

import (
	"github.com/varvefs/varve/internal/chunkd/blockcache"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
)

// What the memory lacks, a hard disk's readers look for on the chunkserver's SSD. Such a read is a prefetch like any
// other, but needs no turn and no read-ahead. If the SSD lets it down, it goes to the hard disk. The scrubber, the
// cleaner and ReadMedium do not use the SSD, and only clients' reads fill it.

func object(key blockcache.Segment) ssdcache.Object {
	return ssdcache.Object{Number: key.Number, Incarnation: key.Incarnation}
}

// useSSD joins the second level of the cache, which may be nil.
func (c *sharedReads) useSSD(ssd *ssdcache.Cache) { c.ssd, c.ssdMaps = ssd.NewView(), ssd.NewView() }

// onSSD reports whether r can have a span from the SSD.
func (c *sharedReads) onSSD(r *reader, at span) bool {
	return !r.medium && c.ssd.Has(object(c.key(at.g)), at.from, at.to)
}

// planSSD makes prefetches of those missing spans that the SSD has, and returns the others. mu is held.
func (s *Store) planSSD(r *reader, missing []span) []span {
	c := &s.ahead.shared
	if c.ssd == nil || len(missing) == 0 {
		return missing
	}
	var found []span
	for _, at := range missing {
		if whole := at.wholeBlocks(); c.onSSD(r, whole) {
			found = append(found, whole)
		} else if c.onSSD(r, at) { // the segment has grown since
			found = append(found, at)
		}
	}
	if r.client() {
		s.stat.lookedUpSSD(len(found) == len(missing))
	}
	if len(found) == 0 {
		return missing
	}
	joined, _ := join(found, 0, 2*readSpan)
	for _, at := range joined {
		r.fromSSD = append(r.fromSSD, c.add(r, at))
	}
	return c.attach(r)
}

// readSSD carries out what planSSD has planned for r. mu is not held.
func (s *Store) readSSD(r *reader) {
	for _, p := range r.fromSSD {
		if s.ahead.shared.ssd.Read(object(p.key), p.off, p.buf, r.client()) {
			close(p.loaded)
			s.cachePrefetch(p)
			continue
		}
		s.mu.Lock()
		s.fromDisk(r, p)
		s.unlock()
	}
	r.fromSSD = nil
}

// offer shows the SSD what p has read from the hard disk, before the memory gets it. A block that is there already was
// only read along, at the edge of another prefetch.
func (c *sharedReads) offer(p *prefetch) {
	const size = blockcache.BlockSize
	for at, n := -p.off%size, uint32(len(p.buf)); at < n; at += size {
		if end := min(at+size, n); !c.cache.Has(p.key, p.off+at, p.off+end) {
			c.ssd.Offer(object(p.key), p.off+at, p.buf[at:end])
		}
	}
}

// keep gives the SSD what r has found in memory, and was not the first to read. mu is not held.
func (c *sharedReads) keep(r *reader) {
	if c.ssd == nil || !r.client() {
		return
	}
	for i := range r.list {
		if p := &r.list[i]; p.cached && p.reused && !p.reread {
			c.ssd.Keep(object(p.key), p.start(), p.start()+p.stored(), func(off uint32, block []byte) bool {
				return c.cache.Get(p.key, off, block)
			})
		}
	}
}
