package segment

import (
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment/internal/iosched"
	"github.com/varvefs/varve/status"
)

// How the cleaner moves what a chunk has in the segments cleaner.from. A moved entry tells only which bytes lie where
// now. It is logged when the index still names the old place, under the same mu, so that no write in between is undone.

// moveChunk moves what a chunk has there. mu is held; it is given up.
func (c *cleaner) moveChunk(id chunk.ID) error {
	r := readers.Get().(*reader)
	defer r.recycle()
	for {
		if more, err := c.moveSome(id, r); !more || err != nil {
			return err
		}
	}
}

// moveSome moves as much as is read at once, and reports whether there was any. mu is held; it is given up.
func (c *cleaner) moveSome(id chunk.ID, r *reader) (bool, error) {
	s, began := c.s, time.Now()
	imp, more, err := c.collect(id, r)
	if err == nil && !more {
		return false, nil
	}
	if r.alone = s.step != nil; err == nil {
		err = c.moveRead(id, imp, r)
	}
	s.unlock()
	s.letGo(r) // not earlier: the bytes may lie in a prefetch, whose buffer would go to others
	if r.reset(); err == nil {
		s.ease(began)
	}
	s.mu.Lock()
	return err == nil, err
}

// moveRead reads the extents that r has collected, and logs them. mu is held; it is given up.
func (c *cleaner) moveRead(id chunk.ID, imp *Import, r *reader) error {
	s := c.s
	c.planMove(r)
	s.unlock()
	err := r.run()
	if err != nil {
		s.damaged(id, err)
	}
	if s.mu.Lock(); err != nil {
		return status.Errorf(status.Corrupt, "chunk %v: %v", id, err)
	}
	err = c.waitSwitch(id)
	for i := 0; i < len(r.list) && err == nil; i++ {
		err = c.moveData(id, imp, &r.list[i])
	}
	return err
}

// planMove lets a hard disk read what is alive in the victims in runs, whichever chunks are moved one after the other.
// No run is read twice. mu is held.
func (c *cleaner) planMove(r *reader) {
	s := c.s
	if !s.sched.hdd {
		return
	}
	for _, p := range s.ahead.shared.attach(r) {
		i := slices.IndexFunc(c.runs, func(o span) bool { return o.g == p.g && o.from <= p.from && p.to <= o.to })
		if i >= 0 && s.ahead.shared.hasRoom(int(c.runs[i].to-c.runs[i].from)) {
			s.prefetch(r, c.runs[i], iosched.Clean)
			c.runs = slices.Delete(c.runs, i, i+1)
		}
	}
	s.planMerge(r)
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

// batchFull reports whether so many bytes of a chunk, in so many extents, are enough to be read at once.
func (c *cleaner) batchFull(bytes uint32, extents int) bool {
	if c.s.sched.hdd && c.only != 0 { // no runs are planned
		return bytes >= runParts*c.s.partMax || extents >= 256
	}
	return bytes >= 1<<20
}

// collect gathers extents of a chunk, or of a copy of it in the making, whose bytes must be moved.
// What takes only an entry it logs at once. mu is held; it is given up.
func (c *cleaner) collect(id chunk.ID, r *reader) (*Import, bool, error) {
	s := c.s
	var imp *Import
	for b := c.bodyIn(id, &imp); b != nil; b = c.bodyIn(id, &imp) {
		total := uint32(0)
		for off := uint32(0); b != nil; b = s.bodyOf(id, imp) {
			l := s.index.all(b)
			i := s.index.search(l, off)
			for ; i < len(l) && !c.batchFull(total, len(r.list)); i++ {
				todo := c.chore(id, &l[i])
				if todo == choreEntry {
					break
				}
				if todo == choreBytes {
					e := s.index.unpack(&l[i])
					r.add(s, &e, e.off, e.end())
					total += e.len
				}
			}
			if i == len(l) || c.batchFull(total, len(r.list)) {
				break
			}
			off = l[i].off()
			if err := c.moveEntry(id, imp, off); err != nil {
				return nil, false, err
			}
		}
		if len(r.list) > 0 {
			return imp, true, nil
		}
	}
	return nil, false, nil
}

// bodyIn returns a body of a chunk that has something to be moved, and the import it belongs to,
// nil if there is none. mu is held.
func (c *cleaner) bodyIn(id chunk.ID, imp **Import) *body {
	s := c.s
	has := func(b *body) bool {
		l := s.index.all(b)
		for i := range l {
			if c.chore(id, &l[i]) != choreNone {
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

// moveEntry logs again what the first extent of a chunk behind off has there, if that takes no bytes: zeros, or where shared
// bytes are. mu is held; it is given up to wait.
func (c *cleaner) moveEntry(id chunk.ID, imp *Import, off uint32) error {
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
			todo = c.chore(id, &l[i])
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
	if c.from.has(cur.seg) {
		part, first, _ := c.rehoused(&cur)
		cur, sums = part, sums[first:][:part.pieces()]
	}
	m.kind = kindShare
	m.name(&cur)
	s.logMoved(f, &m, imp, slices.Clone(sums))
	return nil
}

// moveData logs what is left of an extent that was read. mu is held; it is given up.
func (c *cleaner) moveData(id chunk.ID, imp *Import, p *source) error {
	s, g := c.s, p.g
	for {
		cur, ok := s.index.still(s.bodyOf(id, imp), &p.extent, g.n)
		if !ok {
			return nil
		}
		all := cur
		cur = s.fitting(&all)
		n, pieces := cur.pre()+cur.len+cur.post(), int(cur.pieces())
		f, pos, err := s.reserveClean(cur.off-cur.pre(), n, pieces)
		if err != nil {
			return err
		}
		again, ok := s.index.still(s.bodyOf(id, imp), &p.extent, g.n)
		if r := s.index.find(id); !ok || again != all || r != nil && r.flags&recSwitch != 0 {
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
		c.rehouse(&cur, f.seg, f.off+m.pos, id, imp)
		s.stat.moved.Add(int(n))
		s.copyIn(f, pos, p.buf[skip:][:n], false)
	}
}

// splitLeast is the fewest bytes that the cleaner cuts off an extent to fill a segment.
func (s *Store) splitLeast() uint32 { return max(blockSize, s.partMax/16) }

// fitting returns e, or its first part if that fills the segment of the clean head. mu is held.
func (s *Store) fitting(e *extent) extent {
	h := &s.frames.heads[headClean]
	if h.seg == nil {
		return *e
	}
	used := h.seg.end + h.seg.sealSize() + headerSize + blockSize // see tryReserve
	if h.open != nil {
		used += (h.open.size+edgeMask)&^edgeMask + headerSize // its header goes into the seal, too
	}
	room := s.segSize - min(used, s.segSize)
	if room < s.splitLeast() || e.pre()+e.len+e.post() <= room || e.off&^edgeMask+room >= e.end() {
		return *e
	}
	part, _ := e.cut(e.off, e.off&^edgeMask+room)
	return part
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
	for provided := false; ; {
		if err := s.usable(); err != nil {
			return nil, 0, err
		}
		h := &s.frames.heads[headClean]
		if f, pos, ok := s.tryReserve(h, &part{off: off}, true, n, pieces); ok {
			return f, pos, nil
		}
		switch {
		case s.free.atHand() == 0 && !provided: // the caller is the keeper, for whom others would wait
			s.unlock()
			s.provide()
			s.mu.Lock()
			provided = true
		case s.sched.hdd && s.frames.full(h): // a batch is on its way
			s.await()
		default:
			s.wait()
		}
	}
}

// moveState logs anew what is known of a chunk, or that it is gone, if the entry that
// told it lies in a victim and may be needed. mu is held; it is given up to wait.
func (c *cleaner) moveState(id chunk.ID) error {
	s := c.s
	needed := func() (*record, bool) {
		r := s.index.find(id)
		switch {
		case r == nil:
			return nil, false
		case r.alive():
			return r, c.from.has(r.attest) || c.from.has(r.state)
		}
		return r, c.from.has(r.state) && r.refs > 1 // other segments may have older entries
	}
	if _, ok := needed(); ok {
		defer s.holdStill(id)() // a busy writer would always have something on its way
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
