package placement

import "github.com/varvefs/varve/chunk"

// MissingFrom calls fn for the chunks without a valid copy among n places from at on, until it returns false, and
// tells where to go on; 0: that was the end. Between two calls chunks may come and go. Parts of stripes are
// left to Stripes.LostFrom.
func (p *Placement) MissingFrom(at, n uint64, fn func(chunk.ID) bool) (next uint64) {
	missing := func(s *slot) bool { return s.flags&(slotCounted|slotOrphan) == slotCounted && s.valid() == 0 }
	return p.table.walk(at, n, missing, fn)
}

// walk is MissingFrom for the slots that match.
func (t *table) walk(at, n uint64, match func(*slot) bool, fn func(chunk.ID) bool) (next uint64) {
	own := uint64(t.used)
	end := own + uint64(len(t.strays))
	stop := end
	if n < end-min(at, end) {
		stop = at + n
		next = stop
	}
	for ; at < stop; at++ {
		ref := uint32(at)
		if at >= own {
			ref = strayBase + uint32(at-own)
		}
		s := t.at(ref)
		if s.live() && match(s) && !fn(t.id(ref)) {
			if at+1 == end {
				return 0
			}
			return at + 1
		}
	}
	return next
}
