package segment

import (
	"time"

	"github.com/varvefs/varve/chunk"
)

// Merging bounds what small writes cost later. A file that is written a hundred bytes at
// a time, each time synced, leaves hundreds of extents in 64 KiB. The keeper reads such a
// stretch, checks it, and logs it again as one entry. Blocks are left alone while they
// are written: to merge those that random writes have scattered would cost more than it
// saves. A chunk of very many extents that has come to rest is merged all the same: it costs
// one write of the chunk, and gives memory back for good. There is no hurry with that, and the
// reads are as scattered as the writes were, so it gets a small part of the disk's time.

const (
	mergeWindow = 64 << 10 // bytes of a chunk that are looked at together, at most
	mergeLeast  = 32       // extents in a run that is worth merging
	mergeEvery  = 64       // a chunk is looked at when it has so many more extents

	crowdedMost  = 2048        // extents of a chunk that may stay
	crowdedRest  = time.Minute // without a write until it is merged
	crowdedLeast = 4           // extents in a run that is worth merging then
)

// merger knows the chunks that are worth merging. Guarded by Store.mu.
type merger struct {
	s *Store

	mergeable map[chunk.ID]struct{}  // chunks that small writes have cut into many extents
	crowded   map[chunk.ID]time.Time // chunks of very many extents, and when one came last
	tidying   tidying                // of one of them
}

// tidying is how far the merging of a chunk at rest has come. It is guarded by Store.mu.
type tidying struct {
	chunk chunk.ID // 0: none
	from  uint32
	after time.Time // the end of the pause
}

// fragmented notes that a small write has made one more extent. mu is held.
func (mg *merger) fragmented(r *record, n uint32) {
	if r.body.n > crowdedMost {
		mg.crowded[r.id] = time.Now()
	}
	if n < blockSize/2 && r.body.n%mergeEvery == 0 && r.body.n > 0 {
		mg.mergeable[r.id] = struct{}{}
		mg.s.wakeKeeper()
	}
}

// merge merges the small extents of one chunk that has many, and tells whether there
// was one to look at.
func (mg *merger) merge() bool {
	s := mg.s
	s.mu.Lock()
	defer s.unlock()
	for id := range mg.mergeable {
		delete(mg.mergeable, id)
		return mg.mergeChunk(id)
	}
	return mg.tidy()
}

// mergeChunk merges all runs of tiny extents of a chunk, and tells whether it could. mu is held; it is given up.
func (mg *merger) mergeChunk(id chunk.ID) bool {
	s := mg.s
	for from := uint32(0); from < chunk.Size; {
		if s.usable() != nil || s.freeSegments() <= dataFloor {
			return false
		}
		run, next := mg.mergeRun(id, from, min(mergeWindow, s.partMax), mergeLeast)
		if run != nil {
			mg.mergeExtents(id, run)
		}
		from = next
	}
	return true
}

// tidy merges the next run of a chunk that has come to rest, and tells whether there was one to look
// at. The keeper is free for other work during the pause. mu is held; it is given up.
func (mg *merger) tidy() bool {
	s := mg.s
	t, began := &mg.tidying, time.Now()
	if began.Before(t.after) || s.usable() != nil || s.freeSegments() < s.lowWater() {
		return false
	}
	if t.chunk == 0 {
		if t.chunk, t.from = mg.takeRested(), 0; t.chunk == 0 {
			return false
		}
	}
	run, next := mg.mergeRun(t.chunk, t.from, s.partMax, crowdedLeast)
	if run == nil {
		t.chunk = 0
		return true
	}
	t.from = next
	mg.mergeExtents(t.chunk, run)
	if s.step == nil && !(s.sched.hdd && s.sched.idle()) {
		pause := restMost * time.Since(began)
		t.after = time.Now().Add(pause)
		time.AfterFunc(pause, s.wakeKeeper)
	}
	return true
}

// takeRested takes a chunk from the crowded ones that is not written any more; 0: there is none. mu is held.
func (mg *merger) takeRested() chunk.ID {
	for id, last := range mg.crowded {
		if time.Since(last) >= crowdedRest {
			delete(mg.crowded, id)
			return id
		}
	}
	return 0
}

// mergeRun finds the next run of neighbouring extents of a chunk that is worth merging:
// all durable, all in one window. It returns where to look next. mu is held.
func (mg *merger) mergeRun(id chunk.ID, from, window uint32, least int) (run []extent, next uint32) {
	s := mg.s
	if s.load(id) != nil {
		return nil, chunk.Size
	}
	r := s.index.find(id)
	if r == nil || !r.alive() || r.flags&(recDamaged|recSwitch) != 0 || r.writes&flagIncomplete != 0 {
		return nil, chunk.Size
	}
	l := s.index.all(r.extents())
	for i := s.index.search(l, from); i < len(l); {
		k := i
		for ; k < len(l); k++ {
			e := s.index.unpack(&l[k])
			if e.zero() || e.off/window != (e.end()-1)/window || e.off/window != l[i].off()/window ||
				k > i && e.off != run[k-i-1].end() || s.segs[e.seg].frameAt(e.pos) != nil || s.index.several(&e) {
				break
			}
			run = append(run, e)
		}
		if len(run) >= least {
			return run, run[len(run)-1].end()
		}
		i, run = max(k, i+1), run[:0]
	}
	return nil, chunk.Size
}

// mergeExtents logs a run of extents as one entry, if it is still what it was once it is
// read. mu is held; it is given up.
func (mg *merger) mergeExtents(id chunk.ID, run []extent) {
	s := mg.s
	r := readers.Get().(*reader)
	defer r.recycle()
	off := run[0].off
	data := make([]byte, run[len(run)-1].end()-off)
	r.off, r.buf, r.alone = off, data, s.step != nil
	s.index.cache.pins[id]++ // mergeRun has loaded it
	defer s.index.unpin(id)
	rec := s.index.find(id)
	s.gather(rec.extents(), off, off+uint32(len(data)), r)
	s.planMerge(r)
	s.unlock()
	err := r.run()
	s.letGo(r)
	var sums []uint32
	if err == nil {
		sums = r.appendSums(nil)
	} else {
		s.damaged(id, err)
	}
	s.mu.Lock()
	if err != nil {
		return
	}
	n, pieces := uint32(len(data)), len(sums)
	f, pos, err := s.reserveClean(off, n, pieces)
	if err != nil {
		return
	}
	if !mg.unchanged(id, run) {
		f.undo(pos, n, pieces)
		return
	}
	m := entry{kind: kindData, flags: flagMoved, chunk: id, lsn: s.nextLSN(), off: off, len: n, pos: pos}
	s.logMoved(f, &m, nil, sums)
	s.stat.merged.Add(len(run))
	s.copyIn(f, pos, data, true)
}

// unchanged tells whether the extents of a chunk in the range of run are those of run.
// mu is held.
func (mg *merger) unchanged(id chunk.ID, run []extent) bool {
	s := mg.s
	r := s.index.find(id)
	if r == nil || !r.alive() || r.flags&recSwitch != 0 {
		return false
	}
	l := s.index.all(r.extents())
	i := s.index.search(l, run[0].off)
	if i+len(run) > len(l) {
		return false
	}
	for k := range run {
		a, b := s.index.unpack(&l[i+k]), &run[k]
		if a.off != b.off || a.len != b.len || a.seg != b.seg || a.pos != b.pos || a.edge != b.edge {
			return false
		}
	}
	return true
}
