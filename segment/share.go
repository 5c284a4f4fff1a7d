package segment

import (
	"maps"
	"math"
	"slices"
	"sort"

	"github.com/varvefs/varve/chunk"
)

// Shared bytes. A chunk that was cloned and its clone have the same bytes in the same places.
// One of them, at most, has the entry that the bytes came with; the extents of the others are shared:
// an entry elsewhere tells that they have them. All are equal otherwise: who reads knows no
// difference, and clones of clones name the same places.
//
// Bytes that several extents have take room once, and are free when the last one is gone. So
// the index counts the extents that have them, in runs of bytes of a segment, from when they are shared
// for the first time on. It does so for those bytes only. Checkpoints save the counts, and recovery counts again
// for the chunks that have changed since.

// shares is what of one segment is shared, or was.
type shares struct {
	runs   []run                 // in order
	held   uint64                // bytes of runs that somebody has
	chunks map[chunk.ID]struct{} // that have shared extents here, or had
}

// run is a row of bytes that the same extents have.
type run struct {
	pos, end uint32 // bytes of the segment
	refs     uint32 // extents that have them
	moved    uint32 // number of the move that has put them elsewhere, from 1; 0: none
}

func newShares(runs []run, chunks []chunk.ID) *shares {
	h := &shares{runs: runs, chunks: make(map[chunk.ID]struct{}, len(chunks))}
	for _, id := range chunks {
		h.chunks[id] = struct{}{}
	}
	for _, r := range runs {
		if r.refs > 0 {
			h.held += uint64(r.end - r.pos)
		}
	}
	return h
}

// weight is what bytes take in a segment with their sums, such that a run weighs what its parts do.
func weight(pos, end uint32) int64 { return int64(end-pos) + 2*4*int64(end/blockSize-pos/blockSize) }

// over returns the runs that have some of the bytes [pos, end).
func (h *shares) over(pos, end uint32) []run {
	i := sort.Search(len(h.runs), func(i int) bool { return h.runs[i].end > pos })
	j := sort.Search(len(h.runs), func(i int) bool { return h.runs[i].pos >= end })
	return h.runs[i:max(i, j)]
}

// cut makes a run end or begin at a byte, if one goes across it, and returns the first that lies behind.
func (h *shares) cut(at uint32) int {
	i := sort.Search(len(h.runs), func(i int) bool { return h.runs[i].end > at })
	if i == len(h.runs) || h.runs[i].pos >= at {
		return i
	}
	head := h.runs[i]
	head.end = at
	h.runs[i].pos = at
	h.runs = slices.Insert(h.runs, i, head)
	return i + 1
}

// within cuts the runs of [pos, end) out of their neighbours and returns them. They are good until the next call.
func (h *shares) within(pos, end uint32) []run {
	i := h.cut(pos)
	j := h.cut(end)
	return h.runs[i:j]
}

// fill is within, after making runs of what has none. refs is how many extents have that.
func (h *shares) fill(pos, end, refs uint32) []run {
	i := h.cut(pos)
	j := h.cut(end)
	var whole []run
	next := pos
	gap := func(to uint32) {
		if next < to {
			whole = append(whole, run{pos: next, end: to, refs: refs})
			if refs > 0 {
				h.held += uint64(to - next)
			}
		}
	}
	for _, r := range h.runs[i:j] {
		gap(r.pos)
		whole = append(whole, r)
		next = r.end
	}
	gap(end)
	if len(whole) > j-i {
		h.runs = slices.Replace(h.runs, i, j, whole...)
	}
	return h.runs[i:][:len(whole)]
}

// join counts one more extent for runs of segment seg.
func (x *index) join(h *shares, seg uint32, runs []run) {
	for i := range runs {
		r := &runs[i]
		if r.refs++; r.refs == 1 {
			h.held += uint64(r.end - r.pos)
		} else {
			x.account(seg, -weight(r.pos, r.end))
		}
	}
}

// share counts an extent of a chunk that has bytes which another extent has already.
func (x *index) share(id chunk.ID, e *extent) {
	if x.shares == nil {
		return // recovery counts when it has all extents
	}
	h := x.sharesOf(e.seg)
	h.chunks[id] = struct{}{}
	x.join(h, e.seg, h.fill(e.pos, e.pos+e.len, 1))
}

// sharesOf returns the counts of a segment, to be changed.
func (x *index) sharesOf(seg uint32) *shares {
	x.touched(seg, 0)
	h := x.shares[seg]
	if h == nil {
		h = &shares{chunks: make(map[chunk.ID]struct{})}
		x.shares[seg] = h
	}
	return h
}

// leave takes it into account that an extent does not have the bytes [from, to) of its chunk any more.
func (x *index) leave(p *packed, from, to uint32) {
	if len(x.shares) == 0 || x.shares[p.seg] == nil {
		return
	}
	e := x.unpack(p)
	if e.zero() {
		return
	}
	from, to = max(from, e.off), min(to, e.end())
	h := x.sharesOf(e.seg)
	runs := h.within(e.pos+from-e.off, e.pos+to-e.off)
	for i := range runs {
		r := &runs[i]
		switch r.refs--; r.refs {
		case 0:
			h.held -= uint64(r.end - r.pos)
		case math.MaxUint32:
			panic("BUG: bytes that nobody has are given up")
		default:
			x.account(e.seg, weight(r.pos, r.end))
		}
	}
	if h.held == 0 {
		delete(x.shares, e.seg)
	}
}

// several tells whether other extents have some of the bytes of e, too.
func (x *index) several(e *extent) bool {
	if len(x.shares) == 0 || e.zero() || x.shares[e.seg] == nil {
		return false
	}
	return slices.ContainsFunc(x.shares[e.seg].over(e.pos, e.pos+e.len), func(r run) bool { return r.refs > 1 })
}

// sharers lists the chunks that have shared extents in a segment, or had, in order.
func (x *index) sharers(seg uint32) []chunk.ID {
	h := x.shares[seg]
	if h == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(h.chunks))
}

// lend makes the content of to, which is empty and belongs to a chunk, that of b: its data, in the same
// places. No entry tells so yet.
func (x *index) lend(id chunk.ID, to, b *body) {
	list := slices.DeleteFunc(x.unpacked(b), func(e extent) bool { return e.zero() })
	if len(list) == 0 {
		return
	}
	to.n = uint32(len(list))
	to.ref, to.room = x.extents.alloc(to.n)
	for i := range list {
		e := list[i]
		e.edge, e.told = e.edge|extentShared, noSegment
		x.all(to)[i] = x.hold(&e, x.sumsOf(&list[i]))
	}
	byPlace(list) // else runs would be put between others again and again
	for i := range list {
		x.share(id, &list[i])
	}
}

// byPlace sorts extents by where their bytes lie.
func byPlace(list []extent) {
	sort.Slice(list, func(i, j int) bool { return list[i].before(&list[j]) })
}

// before tells whether the bytes of e lie before those of o.
func (e *extent) before(o *extent) bool { return e.seg < o.seg || e.seg == o.seg && e.pos < o.pos }
