package segment

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// What a start begins with, and which segments it looks at. It tries the directory, or a legacy checkpoint. If that is
// damaged, or a part of the log is lost, it begins again with the log alone.

// recover makes the index and the table of segments. offline: what it writes stays in memory anyway.
func (s *Store) recover(budget int64, offline bool) error {
	began := time.Now()
	r := s.newRecovery(budget, offline)
	err := r.begin()
	if err == nil {
		err = r.run()
	}
	if errors.Is(err, errIndex) && !noDescriptors(err) {
		if r.lost == 0 {
			s.indexDamaged(err)
		}
		s.log.Warn("the whole log is read, which takes hours on a large disk", "disk", fmt.Sprintf("%016x", s.diskID), "why", err)
		claims := r.claims
		if err = r.end(); err == nil {
			r = s.newRecovery(budget, offline)
			r.claims, s.checkpoints.urgent = claims, true
			if err = r.dropIndex(); err == nil {
				err = r.run()
			}
		}
	}
	if err = errors.Join(err, r.end()); err != nil {
		return err
	}
	s.index.cache.budget = budget
	s.checkpoints.urgent = s.checkpoints.urgent || len(s.segs)-r.believed.len > 2*tailMost
	if len(s.segs) > 0 {
		s.log.Info("segment store recovered", "disk", fmt.Sprintf("%016x", s.diskID), "chunks", s.index.count,
			"segments", len(s.segs), "lost_frames", r.lost, "checkpoint", r.since() > 0, "took", time.Since(began))
	}
	return nil
}

// newRecovery makes the store forget all that an earlier attempt has found.
func (s *Store) newRecovery(budget int64, offline bool) *recovery {
	for _, g := range s.segs {
		*g = segment{container: g.container, n: g.n}
	}
	for i := range s.frames.heads {
		h := &s.frames.heads[i]
		h.seg, h.seq, h.names, h.durable = nil, 0, nil, mark{seg: noSegment}
	}
	s.index, s.checkpoints.dirty = newIndex(s.touched), bitset{}
	s.index.cache.budget = max(budget, s.checkpoints.resident.atStart)
	return &recovery{s: s, inMemory: offline, final: make(map[chunk.ID]verdict), suspects: make(map[uint32]bool),
		shares: make(map[uint32]*shares), imports: make(map[uint64]*savedImport)}
}

// openFiles finds the files of the index, and removes those of the directory that the superblock does not name.
func (r *recovery) openFiles() error {
	s, c := r.s, &r.s.checkpoints
	names, err := s.disk.List()
	if err != nil {
		return err
	}
	c.last = max(c.last, s.super.root.generation)
	s.index.files = blobs.Open(s.disk, s.diskID, names)
	c.maps = blobs.NewWriter(s.index.files, int64(min(s.segSize, 4<<20)), c.do)
	return removeCheckpoints(s.disk, names, s.super.root.generation, s.super.root.generation != 0)
}

// begin reads the checkpoint, as far as that can be done before the log is looked at.
func (r *recovery) begin() (err error) {
	s := r.s
	if of := s.super.root; of.generation != 0 {
		r.base, r.claims = &of.checkpoint, &of.checkpoint
		if err := r.openFiles(); err != nil {
			return err
		}
		return unusable(directoryName(of.generation), r.readDirectory())
	}
	if err := r.dropIndex(); err != nil {
		return err
	}
	if r.legacy, err = s.openLegacy(); r.legacy != nil {
		r.base, r.claims, s.checkpoints.urgent = &r.legacy.checkpoint, &r.legacy.checkpoint, true
	}
	return unusable("checkpoint", err)
}

// unusable makes an errIndex of the error of a file.
func unusable(name string, err error) error {
	if err == nil || errors.Is(err, errIndex) {
		return err
	}
	return fmt.Errorf("%w: %s: %w", errIndex, name, err)
}

// dropIndex removes the directory and the maps.
func (r *recovery) dropIndex() error {
	s := r.s
	if s.super.root.generation != 0 {
		if err := s.changeSuper(func(p *super) { p.root = root{} }); err != nil {
			return err
		}
	}
	if w := s.checkpoints.maps; w != nil {
		_ = w.Close() // its file is removed
	}
	if err := r.openFiles(); err != nil {
		return err
	}
	return s.index.files.Remove(s.index.files.Unused())
}

// end gives back what an attempt has taken.
func (r *recovery) end() error {
	for _, fd := range r.found {
		engine.Free(fd.body)
	}
	l := r.legacy
	if r.found, r.legacy = nil, nil; l == nil {
		return nil
	}
	return l.pages.file.Close()
}

// run recovers, with the checkpoint that was begun with, if any.
func (r *recovery) run() error {
	r.lookAll()
	for _, step := range []func() error{
		r.mark, r.flush, r.cut, r.readWAL, r.useCheckpoint, r.repair, r.judge, r.switchOver, r.replay, r.settle,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// flush makes the frames and seals durable that may lie beyond the marks. If only the process has died, its last batch
// may be in a cache of the host or the drive.
func (r *recovery) flush() error {
	flushed := make(map[*container]bool)
	for _, fd := range r.found {
		tail := len(fd.frames)+len(fd.late) > 0
		if t := fd.sealed; t != nil {
			tail = t.last >= r.marks[t.head].seq
		}
		if !tail || flushed[fd.g.container] {
			continue
		}
		flushed[fd.g.container] = true
		if err := r.s.do(fd.g.file, engine.Sync, nil, 0); err != nil {
			return err
		}
	}
	return nil
}

// useCheckpoint makes the index of the checkpoint fit the log as it is.
func (r *recovery) useCheckpoint() error {
	if r.base == nil {
		return nil
	}
	if r.lost > 0 {
		return fmt.Errorf("%w: a part of the log is lost", errIndex)
	}
	r.findSame()
	if r.legacy != nil {
		return unusable("checkpoint", r.restoreLegacy(r.legacy))
	}
	return unusable(directoryName(r.base.generation), r.restore())
}

// lookers is how many segments are looked at at the same time.
const lookers = 16

// keepMost is how many bytes of seals are kept in memory between the passes over the log; what is beyond is read again.
func (r *recovery) keepMost() int64 { return min(max(r.s.index.cache.budget, 1<<20), 256<<20) }

// lookAll finds out what the segments hold that the checkpoint does not vouch for.
func (r *recovery) lookAll() {
	s := r.s
	r.at = make([]*found, len(s.segs))
	var next atomic.Int64
	work := func() {
		for i := next.Add(1) - 1; i < int64(len(s.segs)); i = next.Add(1) - 1 {
			if r.believed.has(uint32(i)) {
				continue
			}
			fd := r.look(s.segs[i])
			if fd.sealed == nil || fd.body != nil && r.kept.Add(int64(fd.sealed.bodySize)) > r.keepMost() {
				engine.Free(fd.body)
				fd.listed, fd.body = nil, nil
			}
			r.at[i] = fd
		}
	}
	if s.step != nil {
		work()
	} else {
		var wg sync.WaitGroup
		for range min(lookers, len(s.segs)) {
			wg.Go(work)
		}
		wg.Wait()
	}
	r.found = slices.DeleteFunc(slices.Clone(r.at), func(fd *found) bool { return fd == nil })
}

// look looks at a segment. Of one that the checkpoint knows as sealed, the trailer says whether it is what it was.
func (r *recovery) look(g *segment) *found {
	s := r.s
	frames, end := g.frames, g.end
	if g.state != segSealed {
		frames = 0
	}
	if r.legacy != nil && r.legacy.sealed[g.n] != nil {
		frames, end = r.legacy.sealed[g.n].frames, r.legacy.sealed[g.n].end
	}
	if frames > 0 && r.base != nil {
		b := engine.Alloc(blockSize)
		defer engine.Free(b)
		if err := g.file.ReadAt(b, g.base()+int64(s.segSize-blockSize)); err == nil {
			t, err := decodeTrailer(b, s.segSize)
			if err == nil && t.disk == s.diskID && t.seg == g.n && t.frames == frames && t.end == end && t.lsn <= r.base.lsn {
				return &found{g: g, sealed: &t}
			}
		}
	}
	return look(g, s.segSize, s.diskID)
}

// addNeighbours adds the believed segments to those that were found, as far as their frames come close to those of
// segments without a seal: recovery asks them whether frames are missing in between.
func (r *recovery) addNeighbours() {
	if r.believed.len == 0 {
		return
	}
	var lowest [heads]uint64
	for h, m := range r.base.durable {
		lowest[h] = m.seq
	}
	for _, fd := range r.found {
		if h := fd.head(); fd.sealed == nil && h < heads {
			lowest[h] = min(lowest[h], slices.Concat(fd.frames, fd.late)[0].seq)
		} else if t := fd.sealed; t != nil && fd.g.state != segSealed { // not at the checkpoint
			lowest[t.head] = min(lowest[t.head], t.first)
		}
	}
	for n := range r.believed.all() {
		if g := r.s.segs[n]; g.state == segSealed && g.last+2 >= lowest[g.head] {
			r.at[n] = &found{g: g, believed: true, sealed: &trailer{head: g.head, seg: n, end: g.end, incarnation: g.incarnation,
				first: g.first, last: g.last, lsn: g.lsn, frames: g.frames, next: noSegment}}
			r.found = append(r.found, r.at[n])
		}
	}
	slices.SortFunc(r.found, func(a, b *found) int { return cmp.Compare(a.g.n, b.g.n) })
}
