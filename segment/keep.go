package segment

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/checks"
)

// wakeKeeper lets the keeper look for work. It does not block.
func (s *Store) wakeKeeper() {
	select {
	case s.keeper <- struct{}{}:
	default:
	}
}

// wakePreparer lets the preparer look for work. It does not block.
func (s *Store) wakePreparer() {
	select {
	case s.prepare <- struct{}{}:
	default:
	}
}

// keep is the keeper: it makes sure that there are free segments.
func (s *Store) keep() {
	defer s.workers.Done()
	tick := alignedTicker(time.Second)
	defer tick.Stop()
	var seen activity
	for n := 1; ; n++ {
		select {
		case <-s.stop:
			return
		case <-s.keeper:
		case <-tick.C:
			if s.tick(n); s.activity() == seen && !seen.waiting && n%restingTicks != 0 {
				continue // to look for a victim takes milliseconds on a large disk
			}
		}
		seen = s.activity()
		for s.keepOnce() {
		}
	}
}

// restingTicks is how many seconds the keeper of a store in which nothing happens lets pass.
const restingTicks = 300

// activity is what changes when the keeper may have new work.
type activity struct {
	lsn     uint64
	free    int
	waiting bool // for the time to come, or for the host
}

func (s *Store) activity() activity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return activity{s.lsn, s.freeSegments(), len(s.merger.crowded) > 0 || s.merger.tidying.chunk != 0 || s.starved != nil || s.short.on}
}

// tick does what is due every second.
func (s *Store) tick(n int) {
	s.mu.Lock()
	if err := s.containers.err(); err != nil && s.usable() == nil {
		s.fail(err)
	}
	if s.sched.manual && s.age() { // else the watcher does
		s.logRested()
	}
	if s.usable() == nil {
		s.frames.mark()
		if s.index.live <= s.level(fillWarn) {
			s.warned = false
		} else if !s.warned {
			s.warned = true
			s.log.Warn("disk is nearly full; add disks or delete files", "disk", fmt.Sprintf("%016x", s.diskID), "live_bytes", s.index.live,
				"refuses_copies_at", s.level(fillImport), "refuses_writes_at", s.level(fillWrite))
		}
	}
	s.unlock()
	if n%10 == 0 {
		if err := s.measure(); err != nil {
			s.log.Warn("free space", "disk", s.diskID, "error", err)
		}
	}
}

// keepOnce does one piece of the keeper's work and tells whether there may be more.
func (s *Store) keepOnce() bool {
	s.mu.Lock()
	short := s.short.on
	grow := !short && s.free.atHand() < growAhead && len(s.free.spare) == 0 && len(s.segs) < s.maxSegments
	if !grow {
		s.starved = nil // no container is wanted
	}
	lsn := s.lsn >= s.super.lsn-lsnSlack
	ok := s.usable() == nil
	s.unlock()
	if !ok {
		return false
	}
	if lsn {
		if err := s.changeSuper(func(p *super) { p.lsn += lsnStride }); err != nil {
			s.log.Error("superblock", "error", err)
			return false
		}
	}
	if s.takeSpare() || grow && s.grow() == nil {
		return true
	}
	return s.cleaner.clean() || !short && s.merger.merge() || s.step != nil && s.checkpoints.takeIfDue()
}

// growAhead is how many segments the keeper has ready to be opened at any time.
const growAhead = dataFloor + 8

// lowWater is the number of free segments, made or not, below which the keeper cleans. mu
// is held.
func (s *Store) lowWater() int { return dataFloor + max(2, s.maxSegments/100) }

// pressed is the number of free segments up to which it cleans in haste. mu is held.
func (s *Store) pressed() int { return dataFloor + max(2, s.maxSegments/256) }

// cheap is the number of live bytes below which a segment is emptied even if there is
// no need. mu is held.
func (s *Store) cheap() int64 { return int64(s.segSize) / 32 }

// measure finds out how many segments the store may have. mu is not held.
func (s *Store) measure() error {
	limit := s.limit
	if limit == 0 {
		total, free, err := s.disk.Space()
		if err != nil {
			return err
		}
		s.mu.Lock()
		own := uint64(len(s.segs)-s.free.hollow) * uint64(s.segSize)
		s.unlock()
		limit = own
		if keep := total / 100 * 3; free > keep {
			limit += (free - keep) / s.share
		}
	}
	s.mu.Lock()
	defer s.unlock()
	n := min(limit/uint64(s.segSize), math.MaxInt32)
	n -= n % uint64(s.perFile)
	if s.maxSegments = int(n); s.free.hollow == 0 {
		s.maxSegments = max(int(n), len(s.segs))
	}
	if s.maxSegments < minSegments {
		return fmt.Errorf("%d bytes are too few for a store, which needs %d segments of %d bytes; give it more room, or smaller segments",
			limit, minSegments, s.segSize)
	}
	return nil
}

// grow adds a container. A full file system lowers the limit instead.
func (s *Store) grow() error {
	s.mu.Lock()
	n := s.super.containers
	size := int64(s.perFile) * int64(s.segSize)
	s.unlock()
	f, err := s.disk.Create(containerName(n), size)
	if err == nil {
		if err = s.changeSuper(func(p *super) { p.containers = n + 1 }); err != nil {
			err = errors.Join(err, f.Close())
		}
	}
	s.mu.Lock()
	defer s.unlock()
	s.checks.Report(checks.Container, err)
	if noDescriptors(err) { // the disk is not full
		if s.starved == nil {
			s.log.Error("no new container", "disk", s.diskID, "error", err)
		}
		s.starved = err
		s.changed.Broadcast()
		return err
	}
	if s.starved = nil; err != nil {
		s.maxSegments = len(s.segs) // until it is measured again
		s.changed.Broadcast()
		s.log.Error("no new container", "disk", s.diskID, "error", err)
		return err
	}
	s.free.putLast(s.addContainer(s.containers.adopt(f, n)))
	s.changed.Broadcast()
	s.wakePreparer()
	return nil
}

// markFree makes a segment one that was emptied, durably: nothing it holds can count
// any more. One end is written after the other, so that at any moment the other one
// tells what the segment is. endTells says that its last block does: that is a seal, or
// the free mark from before a life that has not begun. Else its first frame tells. mu is
// not held.
func (s *Store) markFree(g *segment, endTells bool) error {
	s.mu.Lock()
	lsn := s.nextLSN()
	for i := range s.frames.heads {
		if d := &s.frames.heads[i].durable; d.seg == g.n { // from here on no frame says that g has it
			d.seg, d.end = noSegment, 0
		}
	}
	s.unlock()
	if endTells {
		return s.markEnds(g, lsn, 0, s.segSize-blockSize)
	}
	return s.markEnds(g, lsn, s.segSize-blockSize, 0)
}

// markEnds writes free marks to the given blocks of a segment, one after the other. mu
// is not held.
func (s *Store) markEnds(g *segment, lsn uint64, ends ...uint32) error {
	b := engine.Alloc(blockSize)
	defer engine.Free(b)
	m := free{disk: s.diskID, seg: g.n, lsn: lsn}
	m.put(b)
	for _, off := range ends {
		if err := s.persist(g.file, b, g.base+int64(off)); err != nil {
			return err
		}
	}
	return nil
}

// prepareLoop is the preparer: it fills new segments with zeros, so that a synced write
// to them costs no change of the file system's books. On ext4 a frame of 8 KiB took 0.22
// ms in a segment that was written before and 0.52 ms in a new one.
func (s *Store) prepareLoop() {
	defer s.workers.Done()
	for {
		for s.prepareOne() {
		}
		select {
		case <-s.stop:
			return
		case <-s.prepare:
		}
	}
}

const (
	preparedAhead = 2  // segments that were written before are kept at hand for small frames
	prepareAfter  = 16 // small frames show that more will come
)

// toPrepare is how many segments that were written before are worth having. Large frames gain less than the zeros
// cost, and a hard disk gets its zeros with the frames, see pad. mu is held.
func (s *Store) toPrepare() int {
	switch {
	case s.sched.hdd || s.pacing.small < 0:
		return 0
	case s.pacing.small < prepareAfter:
		return 1
	}
	return preparedAhead
}

// prepareOne prepares a segment if there are too few and tells whether it did.
func (s *Store) prepareOne() bool {
	s.mu.Lock()
	n := len(s.free.blank)
	if len(s.free.written) >= s.toPrepare() || n == 0 || s.short.on || s.usable() != nil {
		s.unlock()
		return false
	}
	g := s.free.lend(&s.free.blank, n-1)
	s.unlock()
	err := s.zeroFill(g)
	s.checks.Report(checks.Prepare, err)
	s.mu.Lock()
	defer s.unlock()
	s.changed.Broadcast() // in any case: a head that found none but this one waits
	if err != nil {
		if s.usable() == nil {
			s.log.Warn("segment not prepared", "segment", g.n, "error", err)
		}
		s.free.giveBack(g, segBlank, &s.free.blank, len(s.free.blank))
		return false
	}
	s.free.giveBack(g, segFree, &s.free.written, len(s.free.written))
	return true
}

// zeroFill writes zeros over a segment, at half of the speed that the disk has at the
// time: nobody waits for it.
func (s *Store) zeroFill(g *segment) error {
	const step = 1 << 20
	rest := time.NewTimer(0)
	defer rest.Stop()
	for off := int64(0); off < int64(s.segSize); off += step {
		began := time.Now()
		if err := g.file.Zero(g.base+off, min(step, int64(s.segSize)-off)); err != nil {
			return err
		}
		rest.Reset(time.Since(began))
		select {
		case <-s.stop:
			return errors.New("store is closed")
		case <-rest.C:
		}
	}
	if err := s.do(g.file, engine.Sync, nil, 0); err != nil {
		return err
	}
	return s.markFree(g, false)
}
