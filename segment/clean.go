package segment

import (
	"errors"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/checks"
	"github.com/varvefs/varve/segment/internal/blobs"
	"github.com/varvefs/varve/status"
)

// The cleaner makes free segments out of sealed ones: what is alive in the victim is
// logged again through the clean head, with the sums it was stored with, and the victim
// is marked free when that, and everything that made the rest of it dead, is durable.
// A moved entry tells only which bytes lie where now. It is logged when the index still
// names the old place, under the same mu, so that no write in between is undone.

// cleaner is the state of the keeper's cleaning. Guarded by Store.mu.
type cleaner struct {
	s *Store

	plan  []*segment // to be emptied next, for want of room
	dead  []*segment // with next to nothing alive, as the last search found them
	moves []move     // of shared bytes out of the segment that is being emptied

	stuck     bool  // it found nothing that gives room
	futile    int   // segments emptied since there was progress
	mostFree  int   // free segments when there was
	leastLive int64 // live bytes when there was
}

// clean empties one segment if that is worth while, and tells whether it did.
func (c *cleaner) clean() bool {
	s := c.s
	s.mu.Lock()
	defer s.unlock()
	g := c.victim()
	if g == nil || c.announce(g) != nil {
		return false
	}
	g.state = segCleaning
	s.emptying(g)
	defer s.rested()
	ids, err := s.chunksOf(g)
	if err == nil {
		err = c.empty(g, ids)
	}
	if errors.Is(err, status.Busy) || noDescriptors(err) {
		g.state = segSealed // it is tried again
		return false
	}
	if err == nil {
		s.unlock()
		err = s.markFree(g, !g.unsealed || !g.begun)
		s.mu.Lock()
		if err != nil && !g.retired {
			g.retired = true
			s.frames.retired++
		}
		if err != nil && g.list.Size != 0 { // the mark may be there, and then the list cannot be made again
			g.chunks, g.dirty = ids, true
			s.relist(g, blobs.Place{})
		}
	}
	s.checks.Report(checks.Clean, err)
	if err != nil {
		g.state = segBad
		if s.usable() == nil {
			s.log.Error("segment cannot be emptied", "disk", s.diskID, "segment", g.n, "error", err)
		}
		return s.usable() == nil
	}
	c.emptied(g, ids)
	s.stat.cleaned.Inc()
	if g.retired {
		g.state = segBad
		return true
	}
	g.state = segFree
	s.free.put(g)
	if c.futile++; s.freeSegments() > c.mostFree || s.index.live < c.leastLive {
		c.progress()
	}
	s.changed.Broadcast()
	return true
}

// announce lists the segment that is to be emptied in the superblock, with those that are likely to follow. mu is held;
// it is given up.
func (c *cleaner) announce(victim *segment) error {
	if victim.announced {
		return nil
	}
	var list []*segment
	for _, g := range slices.Concat([]*segment{victim}, c.plan, c.dead) {
		if !g.announced && g.emptiable() {
			g.announced, list = true, append(list, g)
		}
	}
	err := c.s.announceSegments(list)
	for _, g := range list {
		g.announced = err == nil
	}
	return err
}

// emptied takes a segment that was marked free out of the books. A deletion that it told
// of may still be named: it was not moved because no other segment had entries of the
// chunk, and then, while the mark was on its way, the chunk began another life. What it
// hid is gone with the segment. mu is held.
func (c *cleaner) emptied(g *segment, ids []chunk.ID) {
	s := c.s
	for _, id := range ids {
		if r := s.index.find(id); r != nil && r.state == g.n {
			s.index.modify(r)
			s.index.point(&r.state, noSegment)
			r.hide, r.base = 0, 0
		}
		s.unmention(g, id)
	}
	s.forgetLive(g)
	s.relist(g, blobs.Place{})
	g.chunks, g.unsealed, g.evict, g.announced = nil, false, false, false
}

// progress notes that cleaning is not in vain. mu is held.
func (c *cleaner) progress() {
	s := c.s
	c.futile, c.mostFree, c.leastLive = 0, s.freeSegments(), s.index.live
}

// emptiable tells whether the cleaner may take a segment: one that is sealed and all
// durable, or one that damage kept from being emptied, when nothing in it is alive.
func (g *segment) emptiable() bool {
	full := g.state == segSealed || g.state == segBad && !g.retired && g.live == 0 && g.inLog()
	return full && g.pending == 0 && len(g.flight) == 0
}

// follows tells whether g has frames that were written again, or follow the last frame,
// of a segment that is not sealed on disk: without them recovery would take that one's
// end for a loss.
func (g *segment) follows(unsealed []*segment) bool {
	for _, o := range unsealed {
		if o != g && o.head == g.head && g.first <= o.last+1 && g.last >= o.first {
			return true
		}
	}
	return false
}

// empty takes all that is alive out of g, which has entries of the given chunks, and returns when g holds nothing any more that
// a crash could need. mu is held; it is given up for I/O and to wait.
func (c *cleaner) empty(g *segment, ids []chunk.ID) error {
	s := c.s
	c.forgetMoves(g)
	for {
		left, err := c.moveAll(g, ids)
		if err != nil {
			return err
		}
		if !left && s.index.inexact {
			delete(s.index.shares, g.n) // a map that was lost is still counted
		}
		if s.index.shares[g.n] == nil {
			break
		}
		if err := s.frames.settle(); err != nil { // then others may be told where bytes are that they share
			return err
		}
	}
	// What is dead in g may be so by entries that are not durable yet.
	if err := s.frames.settle(); err != nil {
		return err
	}
	for g.pins > 0 {
		s.wait()
	}
	return s.testify()
}

// moveAll moves what all chunks have in g, and tells whether some wait for shared bytes that others have taken along.
// mu is held; it is given up.
func (c *cleaner) moveAll(g *segment, ids []chunk.ID) (left bool, err error) {
	s := c.s
	var errs []error
	for _, id := range append(s.index.sharers(g.n), ids...) {
		err := s.pin(id)
		if err == nil {
			err = c.moveChunk(g, id)
			left = left || s.index.inexact && c.holdsIn(g, id)
			s.index.unpin(id)
		}
		if err != nil {
			if errs = append(errs, err); s.usable() != nil {
				break
			}
		}
	}
	return left, errors.Join(errs...)
}

// holdsIn tells whether a chunk, or a copy of it in the making, has an extent in g. mu is held.
func (c *cleaner) holdsIn(g *segment, id chunk.ID) bool {
	s := c.s
	in := func(b *body) bool {
		return b != nil && slices.ContainsFunc(s.index.all(b), func(p packed) bool { return p.seg == g.n })
	}
	for _, imp := range s.imports {
		if imp.id == id && in(&imp.body) {
			return true
		}
	}
	return in(s.bodyOf(id, nil))
}

// testify makes sure that a frame outside of the victim says how far all heads are
// durable now. Else recovery could count on frames of the victim to know that those
// behind them are no torn tail. mu is held; it is given up to wait.
func (s *Store) testify() error {
	for {
		if err := s.usable(); err != nil {
			return err
		}
		for i := range s.frames.heads {
			h := &s.frames.heads[(headClean+i)%heads]
			if h.broken != nil || s.frames.full(h) {
				continue
			}
			if h.open == nil && (h.seg == nil || s.frames.room(h.seg) < headerSize) {
				continue
			}
			f := h.open
			if f == nil {
				f = s.frames.newFrame(h, engine.Alloc(headerSize))
				f.lsn = s.nextLSN()
			}
			s.frames.close(h)
			for !f.finished {
				s.wait()
			}
			return f.err
		}
		if !s.frames.roll(&s.frames.heads[headClean], 0) {
			s.wait()
		}
	}
}

// moveChunk moves what a chunk has in g. mu is held; it is given up.
func (c *cleaner) moveChunk(g *segment, id chunk.ID) error {
	s := c.s
	r := readers.Get().(*reader)
	defer r.recycle()
	r.alone = s.step != nil
	for {
		began := time.Now()
		imp, more, err := c.collect(g, id, r)
		if err != nil {
			return err
		}
		if !more {
			return c.moveState(g, id)
		}
		s.planMove(r)
		s.unlock()
		err = r.run()
		s.letGo(r)
		if err != nil {
			s.damaged(id, err)
		}
		s.mu.Lock()
		if err != nil {
			return status.Errorf(status.Corrupt, "chunk %v: %v", id, err)
		}
		if err := c.waitSwitch(id); err != nil {
			return err
		}
		for i := range r.list {
			if err := c.moveData(g, id, imp, &r.list[i]); err != nil {
				return err
			}
		}
		r.reset()
		s.unlock()
		s.ease(began)
		s.mu.Lock()
	}
}

// waitSwitch waits until a chunk that was replaced by an import is so durably: a moved
// part of the new content must not end up in the old one. mu is held; it is given up.
func (c *cleaner) waitSwitch(id chunk.ID) error {
	s := c.s
	for {
		r := s.index.find(id)
		if r == nil || r.flags&recSwitch == 0 {
			return nil
		}
		if err := s.usable(); err != nil {
			return err
		}
		s.wait()
	}
}

// moveBatch is how many bytes of a chunk are read at once to be moved.
const moveBatch = 1 << 20

// collect gathers extents of a chunk, or of a copy of it in the making, whose bytes must be moved out
// of g. What takes only an entry it logs at once. mu is held; it is given up.
func (c *cleaner) collect(g *segment, id chunk.ID, r *reader) (*Import, bool, error) {
	s := c.s
	var imp *Import
	for b := c.bodyIn(g, id, &imp); b != nil; b = c.bodyIn(g, id, &imp) {
		total := uint32(0)
		for off := uint32(0); b != nil && total < moveBatch; b = s.bodyOf(id, imp) {
			l := s.index.all(b)
			i := s.index.search(l, off)
			for ; i < len(l) && total < moveBatch; i++ {
				todo := c.chore(g, &l[i])
				if todo == choreEntry {
					break
				}
				if todo == choreBytes {
					e := s.index.unpack(&l[i])
					r.add(s, &e, e.off, e.end())
					total += e.len
				}
			}
			if i == len(l) || total >= moveBatch {
				break
			}
			off = l[i].off()
			if err := c.moveEntry(g, id, imp, off); err != nil {
				return nil, false, err
			}
		}
		if len(r.list) > 0 {
			return imp, true, nil
		}
	}
	return nil, false, nil
}

// bodyIn returns a body of a chunk that has something to be moved out of g, and the import it belongs to,
// nil if there is none. mu is held.
func (c *cleaner) bodyIn(g *segment, id chunk.ID, imp **Import) *body {
	s := c.s
	has := func(b *body) bool {
		l := s.index.all(b)
		for i := range l {
			if c.chore(g, &l[i]) != choreNone {
				return true
			}
		}
		return false
	}
	*imp = nil
	if r := s.index.find(id); r != nil && has(r.extents()) {
		return &r.body
	}
	for _, i := range s.imports {
		if i.id == id && has(&i.body) {
			*imp = i
			return &i.body
		}
	}
	return nil
}

// moveEntry logs again what the first extent of a chunk behind off has in g, if that takes no bytes: zeros, or where shared
// bytes are. mu is held; it is given up to wait.
func (c *cleaner) moveEntry(g *segment, id chunk.ID, imp *Import, off uint32) error {
	s := c.s
	if err := c.waitSwitch(id); err != nil {
		return err
	}
	f, _, err := s.reserveClean(0, 0, 0)
	if err != nil {
		return err
	}
	var cur extent
	todo := choreNone
	if b := s.bodyOf(id, imp); b != nil {
		l := s.index.all(b)
		if i := s.index.search(l, off); i < len(l) {
			cur = s.index.unpack(&l[i])
			todo = c.chore(g, &l[i])
		}
	}
	if r := s.index.find(id); todo != choreEntry || r != nil && r.flags&recSwitch != 0 {
		f.undo(0, 0, 0)
		return nil
	}
	m := entry{kind: kindZero, flags: flagMoved, chunk: id, lsn: s.nextLSN(), off: cur.off, len: cur.len}
	if cur.zero() {
		s.logMoved(f, &m, imp, nil)
		return nil
	}
	sums := s.index.sumsOf(&cur)
	if cur.seg == g.n {
		part, first, _ := c.rehoused(g, &cur)
		cur, sums = part, sums[first:][:part.pieces()]
	}
	m.kind = kindShare
	m.name(&cur)
	s.logMoved(f, &m, imp, slices.Clone(sums))
	return nil
}

// moveData logs what is left of an extent that was read. mu is held; it is given up.
func (c *cleaner) moveData(g *segment, id chunk.ID, imp *Import, p *source) error {
	s := c.s
	for {
		cur, ok := s.index.still(s.bodyOf(id, imp), &p.extent, g.n)
		if !ok {
			return nil
		}
		n, pieces := cur.pre()+cur.len+cur.post(), int(cur.pieces())
		f, pos, err := s.reserveClean(cur.off-cur.pre(), n, pieces)
		if err != nil {
			return err
		}
		again, ok := s.index.still(s.bodyOf(id, imp), &p.extent, g.n)
		if r := s.index.find(id); !ok || again != cur || r != nil && r.flags&recSwitch != 0 {
			f.undo(pos, n, pieces)
			if err := c.waitSwitch(id); err != nil {
				return err
			}
			continue
		}
		skip := (cur.pos - cur.pre()) - (p.pos - p.pre())
		first := (cur.off-cur.pre())/blockSize - (p.off-p.pre())/blockSize
		m := entry{kind: kindData, flags: flagMoved, chunk: id, lsn: s.nextLSN(), off: cur.off, len: cur.len,
			pos: pos + cur.pre(), pre: uint16(cur.pre()), post: uint16(cur.post())}
		f.seg.inherit(g, n)
		s.earn(n)
		s.logMoved(f, &m, imp, p.sums[first:][:pieces])
		c.rehouse(g, &cur, f.seg, f.off+m.pos, id, imp)
		s.stat.moved.Add(int(n))
		s.copyIn(f, pos, p.buf[skip:][:n], false)
	}
}

// still finds the first extent of b that is what is left of e in segment seg. Extents of
// one segment that overlap in the chunk and lie at the same distance come from one entry.
func (x *index) still(b *body, e *extent, seg uint32) (extent, bool) {
	if b == nil {
		return extent{}, false
	}
	l := x.all(b)
	for i := x.search(l, e.off); i < len(l) && l[i].off() < e.end(); i++ {
		if l[i].seg != seg {
			continue
		}
		if c := x.unpack(&l[i]); c.zero() == e.zero() && (c.zero() || c.pos-c.off == e.pos-e.off) {
			return c, true
		}
	}
	return extent{}, false
}

// bodyOf is the body of a chunk, or that of an import. mu is held.
func (s *Store) bodyOf(id chunk.ID, imp *Import) *body {
	if imp != nil && !imp.ended {
		return &imp.body
	}
	if r := s.index.find(id); r != nil {
		return r.extents()
	}
	return nil
}

// logMoved logs an entry of the cleaner; its payload must be copied before the frame can
// leave. mu is held.
func (s *Store) logMoved(f *frame, e *entry, imp *Import, sums []uint32) {
	if imp != nil && !imp.ended {
		e.imp, e.version = imp.number, imp.version
	} else if r := s.index.find(e.chunk); r != nil {
		e.version, e.writes = r.version, r.writes
	}
	s.log1(f, e, sums)
}

// reserveClean finds a place in the clean head. mu is held; it is given up to wait.
func (s *Store) reserveClean(off, n uint32, pieces int) (*frame, uint32, error) {
	for {
		if err := s.usable(); err != nil {
			return nil, 0, err
		}
		if f, pos, ok := s.tryReserve(&s.frames.heads[headClean], &part{off: off}, true, n, pieces); ok {
			return f, pos, nil
		}
		s.wait()
	}
}

// moveState logs anew what is known of a chunk, or that it is gone, if the entry that
// told it lies in g and may be needed. mu is held; it is given up to wait.
func (c *cleaner) moveState(g *segment, id chunk.ID) error {
	s := c.s
	needed := func() (*record, bool) {
		r := s.index.find(id)
		switch {
		case r == nil:
			return nil, false
		case r.alive():
			return r, r.attest == g.n || r.state == g.n
		}
		return r, r.state == g.n && r.refs > 1 // other segments may have older entries
	}
	for {
		r, ok := needed()
		if !ok {
			return nil
		}
		if r.seq > s.frames.heads[r.head].durable.seq { // stays behind what is on its way
			if err := s.usable(); err != nil {
				return err
			}
			s.frames.want(s.frames.frameOf(r))
			s.wait()
			continue
		}
		f, _, err := s.reserveClean(0, 0, 0)
		if err != nil {
			return err
		}
		if r, ok = needed(); !ok || r.seq > s.frames.heads[r.head].durable.seq {
			f.undo(0, 0, 0)
			continue
		}
		e := entry{kind: kindState, chunk: id, lsn: s.nextLSN(), version: r.version, writes: r.writes, hide: r.hide, base: r.base}
		if !r.alive() {
			e = entry{kind: kindDelete, chunk: id, lsn: e.lsn}
		}
		s.log1(f, &e, nil)
		return nil
	}
}
