package segment

import (
	"errors"
	"sync"
	"time"

	"github.com/varvefs/varve/engine"
)

// A segment that was emptied gets a free mark at each end. One is written after the other, so that at any moment one end
// tells what the segment is. Several segments get their first marks together, and then their second ones.

// marking is the two marks of a segment.
type marking struct {
	g    *segment
	lsn  uint64
	ends []uint32 // in the order in which they are written
	err  error
}

// beginMarking draws the LSN of the marks. endTells says that the last block tells what the segment is: that is a seal,
// or the free mark from before a life that has not begun. Else its first frame tells. mu is held.
func (s *Store) beginMarking(g *segment, endTells bool) *marking {
	for i := range s.frames.heads {
		if d := &s.frames.heads[i].durable; d.seg == g.n { // from here on no frame says that g has it
			d.seg, d.end = noSegment, 0
		}
	}
	if endTells {
		return &marking{g: g, lsn: s.nextLSN(), ends: []uint32{0, s.segSize - blockSize}}
	}
	return &marking{g: g, lsn: s.nextLSN(), ends: []uint32{s.segSize - blockSize, 0}}
}

// markFree makes a segment one that was emptied, durably: nothing it holds can count any more. mu is not held.
func (s *Store) markFree(g *segment, endTells bool) error {
	s.mu.Lock()
	m := s.beginMarking(g, endTells)
	s.unlock()
	return s.markEnds(g, m.lsn, m.ends...)
}

// markEnds writes free marks to the given blocks of a segment, one after the other. mu is not held.
func (s *Store) markEnds(g *segment, lsn uint64, ends ...uint32) error {
	m := marking{g: g, lsn: lsn, ends: ends}
	for i := range ends {
		s.writeMarks([]*marking{&m}, i)
	}
	return m.err
}

// markAllFree is markFree for the victims of a pass, with the result of each. mu is not held.
func (s *Store) markAllFree(victims []*segment) (errs []error) {
	var list []*marking
	s.mu.Lock()
	for _, g := range victims {
		list = append(list, s.beginMarking(g, !g.unsealed || !g.begun))
	}
	s.unlock()
	s.writeMarks(list, 0)
	s.writeMarks(list, 1)
	for _, m := range list {
		errs = append(errs, m.err)
	}
	return errs
}

// writeMarks writes one end of all segments that have not failed, durably. mu is not held.
func (s *Store) writeMarks(list []*marking, end int) {
	all := engine.Alloc(len(list) * blockSize)
	defer engine.Free(all)
	var wg sync.WaitGroup
	ops, began, left := make([]engine.Op, len(list)), time.Now(), 0
	done := func(op *engine.Op) {
		if s.work.did(op.Kind, len(op.Buf), began, time.Since(began), op.Err); s.step != nil {
			left--
		}
		wg.Done()
	}
	for i, m := range list {
		if m.err != nil {
			continue
		}
		b := all[i*blockSize:][:blockSize]
		(&free{disk: s.diskID, seg: m.g.n, lsn: m.lsn}).put(b)
		ops[i] = engine.Op{Kind: engine.WriteSync, Buf: b, Off: m.g.base() + int64(m.ends[end]), Done: done}
		wg.Add(1)
		left++
		m.g.file.Submit(&ops[i])
	}
	for s.step != nil && left > 0 {
		if !s.step() {
			panic("BUG: an operation of the disk does not end")
		}
	}
	wg.Wait()
	for i, m := range list {
		if op := &ops[i]; op.Err != nil {
			m.err = s.persist(m.g.file, op.Buf, op.Off, op.Err)
		}
	}
}

// trimOne tells an idle SSD that a free segment holds nothing, and reports whether there was one. It takes only spare
// ones, which are not written soon, and which none but the keeper brings to hand. The marks stay. mu is not held.
func (s *Store) trimOne() bool {
	s.mu.Lock()
	defer s.unlock()
	p := &s.free
	if s.sched.hdd || p.noTrim || !s.sched.idle() || s.short.on || s.usable() != nil {
		return false
	}
	if c := &s.checkpoints; len(p.written) > 4*c.resident.segments && !c.taking {
		c.urgent = true // it makes spare ones of them
	}
	for ; p.trimmedTo < len(p.spare); p.trimmedTo++ {
		g := p.spare[p.trimmedTo]
		if g.state != segFree || g.trimmed || g.hollow {
			continue
		}
		err := errors.ErrUnsupported
		if t, ok := g.file.(engine.Trimmer); ok {
			s.unlock()
			err = t.Trim(g.base()+blockSize, int64(s.segSize)-2*blockSize)
			s.mu.Lock()
		}
		if g.trimmed = err == nil; g.trimmed {
			s.checkpoints.dirty.add(g.n)
			s.stat.trimmed.Inc()
			return true
		}
		if p.noTrim = !noDescriptors(err); !errors.Is(err, errors.ErrUnsupported) {
			s.log.Warn("free segments are not trimmed", "disk", s.diskID, "segment", g.n, "error", err)
		}
		if noRoom(err) && !g.hollow { // another program has taken the space in between
			g.hollow, p.hollow = true, p.hollow+1
		}
		break
	}
	return false
}
