package placement

import "github.com/varvefs/varve/chunk"

// MissingFrom calls fn for the chunks without a whole valid copy among n places from at on, until it returns false, and
// tells where to go on; 0: that was the end. Between two calls chunks may come and go. Parts of stripes are
// left to Stripes.LostFrom. It does not wait for the sweep.
func (p *Placement) MissingFrom(at, n uint64, fn func(chunk.ID) bool) (next uint64) {
	incomplete := make(map[*slot]bool, len(p.incomplete))
	for id := range p.incomplete {
		if ref, ok := p.table.find(id); ok {
			incomplete[p.table.at(ref)] = true
		}
	}
	missing := func(s *slot) bool {
		return s.flags&(slotCounted|slotOrphan) == slotCounted && (!p.hasValid(s) || len(incomplete) > 0 && incomplete[s])
	}
	return p.table.walk(at, n, missing, fn)
}

// hasValid reports whether a slot has a valid copy now, whatever it has counted.
func (p *Placement) hasValid(s *slot) bool {
	if !p.overcounted {
		return s.valid() > 0
	}
	for i := range int(s.n) {
		if p.counts(s, *p.table.copyAt(s, i)) {
			return true
		}
	}
	return false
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
