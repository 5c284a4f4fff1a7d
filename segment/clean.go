package segment

import (
	"cmp"
	"errors"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/segment/internal/blobs"
	"github.com/varvefs/varve/status"
)

// The cleaner makes free segments out of sealed ones. A pass takes several victims, which share its flushes. What is
// alive in them is logged again through the clean head, chunk after chunk and with the sums it was stored with
// (move.go). So the pieces of a chunk come together, and later die together. The victims are marked free when that, and
// everything that made the rest of them dead, is durable.

// cleaner is the state of the keeper's cleaning. Guarded by Store.mu.
type cleaner struct {
	s *Store

	from  bitset   // the segments that bytes are moved out of
	only  chunk.ID // not 0: they are not emptied, and only the bytes of this chunk are moved
	moves []move   // of shared bytes
	runs  []span   // what a hard disk has yet to read of them
	claim int      // free segments that others must leave for this pass, beyond the usual
}

// victim is a segment of a pass.
type victim struct {
	g   *segment
	ids []chunk.ID // that it has entries of
}

// yieldEvery is after how many chunks a pass lets others have Store.mu.
const yieldEvery = 256

// clean makes a pass if that is worth while, and tells whether it did.
func (c *cleaner) clean() bool {
	s := c.s
	s.mu.Lock()
	defer s.unlock()
	picked := s.picker.pick()
	if len(picked) == 0 {
		return false
	}
	defer func() {
		c.runs, c.claim = nil, 0
		s.rested()
	}()
	pass, err := c.prepare(picked)
	from := victimSegments(pass)
	if c.announce(from) != nil {
		return false
	}
	for _, g := range from {
		g.state = segCleaning
	}
	if err == nil {
		err = c.empty(pass)
	}
	if err != nil {
		return c.failed(from, err)
	}
	s.unlock()
	errs := s.markAllFree(from)
	s.mu.Lock()
	s.checks.Report(checks.Clean, errors.Join(errs...))
	// The highest first, so that a head takes neighbours in their order.
	for _, i := range highestFirst(from) {
		c.release(pass[i], errs[i])
		s.unlock()
		s.mu.Lock()
	}
	return s.usable() == nil
}

func victimSegments(pass []victim) (list []*segment) {
	for _, v := range pass {
		list = append(list, v.g)
	}
	return list
}

// highestFirst returns the indexes of segments by their falling numbers.
func highestFirst(list []*segment) []int {
	order := make([]int, len(list))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(list[b].n, list[a].n) })
	return order
}

// prepare returns as many of the picked segments as there is room and memory for. An error is that of the only one.
// mu is held; it is given up.
func (c *cleaner) prepare(picked []*segment) (pass []victim, err error) {
	s := c.s
	live, cached := int64(0), 0
	for _, g := range picked {
		live += g.live
	}
	s.emptying(len(picked), live)
	live = 0
	cost := int64(0)
	for _, g := range picked {
		ids, err := s.chunksOf(g)
		if err != nil && len(pass) == 0 {
			return []victim{{g: g}}, err
		}
		if c.outlives(g, ids, pass) {
			break
		}
		runs, bytes := c.runsOf(g, ids)
		cost += s.moveCost(g)
		claim := int(max(cost-1, 0) / s.payload())
		if len(pass) > 0 && (err != nil || cached+bytes > s.ahead.shared.budget()/8*7 ||
			claim > c.claim && s.free.atHand() < dataFloor+claim) {
			break
		}
		c.claim = claim
		pass, c.runs = append(pass, victim{g, ids}), append(c.runs, runs...)
		live, cached = live+g.live, cached+bytes
	}
	s.emptying(len(pass), live)
	return pass, nil
}

// outlives reports whether g has the deletion of a chunk that only the last victim has other entries of. The next pass
// can drop that; this one would have to move it. mu is held.
func (c *cleaner) outlives(g *segment, ids []chunk.ID, pass []victim) bool {
	if len(pass) == 0 || g.head != headSmall {
		return false
	}
	return slices.ContainsFunc(ids, func(id chunk.ID) bool {
		r := c.s.index.find(id)
		_, there := slices.BinarySearch(pass[len(pass)-1].ids, id)
		return there && r != nil && !r.alive() && r.state == g.n && r.refs == 2
	})
}

// runsOf returns the reads with which a hard disk gets what is alive in a segment. mu is held; it is given up.
func (c *cleaner) runsOf(g *segment, ids []chunk.ID) (runs []span, bytes int) {
	s := c.s
	if !s.sched.hdd || g.live == 0 {
		return nil, 0
	}
	for i, id := range append(s.index.sharers(g.n), ids...) {
		if i%yieldEvery == yieldEvery-1 {
			s.unlock()
			s.mu.Lock()
		}
		if s.load(id) != nil || s.index.find(id) == nil { // moveAll meets the error again
			continue
		}
		l := s.index.all(s.index.find(id).extents())
		for k := range l {
			if l[k].seg != g.n {
				continue
			}
			if e := s.index.unpack(&l[k]); !e.zero() {
				runs = append(runs, (&source{extent: e, g: g}).span())
			}
		}
	}
	return join(runs, s.frameMax+headerSize, min((runParts+1)*s.partMax, uint32(s.ahead.shared.budget()/3)))
}

// announce lists the segments that are to be emptied in the superblock. mu is held; it is given up.
func (c *cleaner) announce(victims []*segment) error {
	list := slices.DeleteFunc(slices.Clone(victims), func(g *segment) bool { return g.announced })
	if len(list) == 0 {
		return nil
	}
	for _, g := range list {
		g.announced = true
	}
	err := c.s.announceSegments(list)
	for _, g := range list {
		g.announced = err == nil
	}
	return err
}

// failed ends a pass whose victims could not be emptied, and tells whether the keeper may go on. mu is held.
func (c *cleaner) failed(victims []*segment, err error) bool {
	s := c.s
	again := errors.Is(err, status.Busy) || noDescriptors(err)
	if !again && len(victims) == 1 {
		s.checks.Report(checks.Clean, err)
		c.spoil(victims[0], err)
		return s.usable() == nil
	}
	for _, g := range victims {
		g.state = segSealed
		if s.picker.note(g); !again {
			s.picker.evict(g) // that shows which of them is to blame
		}
	}
	return !again && s.usable() == nil
}

// spoil sets a segment aside that could not be emptied. mu is held.
func (c *cleaner) spoil(g *segment, err error) {
	s := c.s
	if g.state = segBad; s.usable() == nil {
		s.log.Error("segment cannot be emptied", "disk", s.diskID, "segment", g.n, "error", err)
	}
}

// release makes an empty victim a free segment, unless the writing of its marks has failed with err. mu is held.
func (c *cleaner) release(v victim, err error) {
	s, g := c.s, v.g
	if err != nil {
		if !g.retired {
			g.retired = true
			s.frames.retired++
		}
		if g.list[0] == listSaved { // the mark may be there, and then the list cannot be made again
			s.checkpoints.dirty.add(g.n)
			s.relist(g, blobs.Place{}, v.ids)
		}
		c.spoil(g, err)
		return
	}
	c.emptied(g, v.ids)
	s.stat.cleaned.Inc()
	if g.retired {
		g.state = segBad
		return
	}
	g.state, s.pacing.promised = segFree, max(0, s.pacing.promised-1)
	s.free.put(g)
	s.picker.freed(g)
	s.changed.Broadcast()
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
	s.relist(g, blobs.Place{}, nil)
	s.ahead.shared.drop(s.ahead.shared.key(g), 0, g.end)
	g.writing, g.unsealed, g.evict, g.announced = nil, false, false, false
}

// empty takes all that is alive out of the victims, and returns when they hold nothing any more that a crash could need.
// mu is held; it is given up for I/O and to wait.
func (c *cleaner) empty(pass []victim) error {
	s, from := c.s, victimSegments(pass)
	c.begin(from, 0)
	for {
		left, err := c.moveAll(c.chunksIn(pass))
		if err != nil {
			return err
		}
		if !left && s.index.inexact {
			for _, g := range from {
				delete(s.index.shares, g.n) // a map that was lost is still counted
			}
		}
		if !slices.ContainsFunc(from, func(g *segment) bool { return s.index.shares[g.n] != nil }) {
			break
		}
		if err := s.frames.settle(); err != nil { // then others may be told where bytes are that they share
			return err
		}
	}
	// What is dead in them may be so by entries that are not durable yet.
	if err := s.frames.settle(); err != nil {
		return err
	}
	for _, g := range from {
		for g.pins > 0 {
			s.wait()
		}
	}
	return s.testify()
}

// chunksIn returns the chunks that may have something in the victims, in the order in which they are moved. Of those that
// share bytes the youngest takes them along: it is the one that programs read. mu is held; it is given up.
func (c *cleaner) chunksIn(pass []victim) []chunk.ID {
	var sharers, ids []chunk.ID
	for _, v := range pass {
		sharers, ids = append(sharers, c.s.index.sharers(v.g.n)...), append(ids, v.ids...)
	}
	c.s.unlock()
	defer c.s.mu.Lock()
	youngestFirst := func(a, b chunk.ID) int { return cmp.Compare(b, a) }
	slices.SortFunc(sharers, youngestFirst)
	sharers = slices.Compact(sharers)
	slices.Sort(ids)
	return append(sharers, slices.DeleteFunc(slices.Compact(ids), func(id chunk.ID) bool {
		_, there := slices.BinarySearchFunc(sharers, id, youngestFirst)
		return there
	})...)
}

// moveAll moves what some chunks have in the victims, and tells whether some wait for shared bytes that others have
// taken along. mu is held; it is given up.
func (c *cleaner) moveAll(ids []chunk.ID) (left bool, err error) {
	s := c.s
	var errs []error
	for i, id := range ids {
		if i%yieldEvery == yieldEvery-1 {
			s.unlock()
			s.mu.Lock()
		}
		err := s.pin(id)
		if err == nil {
			if err = c.moveChunk(id); err == nil && c.only == 0 {
				err = c.moveState(id)
			}
			left = left || s.index.inexact && c.holdsIn(id)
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

// holdsIn tells whether a chunk, or a copy of it in the making, has an extent in the victims. mu is held.
func (c *cleaner) holdsIn(id chunk.ID) bool {
	s := c.s
	in := func(b *body) bool {
		return b != nil && slices.ContainsFunc(s.index.all(b), func(p packed) bool { return c.from.has(p.seg) })
	}
	for _, imp := range s.imports {
		if imp.id == id && in(&imp.body) {
			return true
		}
	}
	return in(s.bodyOf(id, nil))
}

// testify makes sure that a frame outside of the victims says how far all heads are
// durable now. Else recovery could count on frames of theirs to know that those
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
			for s.frames.want(f); !f.finished; {
				s.await()
			}
			return f.err
		}
		if !s.frames.roll(&s.frames.heads[headClean], 0) {
			s.wait()
		}
	}
}
