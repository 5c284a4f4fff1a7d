package segment

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment/internal/iosched"
)

// scrubParts is how many entries of the largest size the scrubber reads from a hard disk at once. With a quarter of the
// disk's time that makes 37 MB/s, and 20 TB in a week need 33.
const scrubParts = 4

// sweep checks what is alive in a segment in the order of its places, with few large reads however many chunks there are.
// It pins nothing while it waits, so what it finds wrong may only have moved: scrubChunk judges those chunks.
type sweep struct {
	g        *segment
	extents  []swept
	sums     []uint32
	suspects []chunk.ID
}

// swept is the stored bytes of an extent.
type swept struct {
	chunk      chunk.ID
	start, len uint32 // in the segment
	off        uint32 // in the chunk
	sums       uint32 // the first of its in sweep.sums
}

// sweepSegment returns those of some chunks whose bytes in g did not read right, and reports whether it came to its end.
// pace is called before each read, and with 0 before each chunk is looked up.
func (sc *scrubber) sweepSegment(g *segment, ids []chunk.ID, pace func(bytes int) bool) ([]chunk.ID, bool) {
	s := sc.s
	w := sweep{g: g}
	for _, id := range ids {
		if !pace(0) {
			return nil, false
		}
		w.list(s, id)
	}
	slices.SortFunc(w.extents, func(a, b swept) int { return cmp.Compare(a.start, b.start) })
	gap, most := uint32(4*readGap), s.frameMax
	if s.sched.hdd {
		gap, most = s.partMax, scrubParts*s.frameMax
	}
	for rest := w.extents; len(rest) > 0; {
		from, to, n := rest[0].start&^edgeMask, rest[0].start+rest[0].len, 1
		for ; n < len(rest) && rest[n].start <= to+gap && rest[n].start+rest[n].len-from <= most; n++ {
			to = max(to, rest[n].start+rest[n].len)
		}
		if !pace(int(to - from)) {
			return nil, false
		}
		w.check(s, from, to, rest[:n])
		rest = rest[n:]
	}
	slices.Sort(w.suspects)
	return slices.Compact(w.suspects), true
}

// list adds the durable extents that a chunk has in the segment.
func (w *sweep) list(s *Store, id chunk.ID) {
	r := readers.Get().(*reader)
	defer r.recycle()
	for from := uint32(0); from < chunk.Size; r.reset() {
		s.mu.Lock()
		if from = s.scrub.scrubBatch(w.g, id, from, r); s.closing {
			from = chunk.Size
		}
		s.unlock()
		at := uint32(len(w.sums))
		w.sums = append(w.sums, r.sums...)
		for i := range r.list {
			p := &r.list[i]
			w.extents = append(w.extents, swept{id, p.start(), p.stored(), p.off - p.pre(), at})
			at += p.pieces()
		}
		s.letGo(r)
	}
}

// check reads the bytes from..to of the segment, and checks the extents that lie there.
func (w *sweep) check(s *Store, from, to uint32, extents []swept) {
	buf := engine.Alloc(int(to - from))
	defer engine.Free(buf)
	var err error
	s.inTurn(iosched.Scrub, w.g, from, func() { err = s.readAt(w.g, buf, from) })
	for _, e := range extents {
		sums := w.sums[e.sums:][:chunk.Pieces(e.off, e.len)]
		if err != nil || verifyKept(sums, e.off, buf[e.start-from:][:e.len]) >= 0 {
			w.suspects = append(w.suspects, e.chunk)
		} else {
			s.stat.scrubbed.Add(int(e.len))
		}
	}
}
