package segment

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/daemon/checks"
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
				continue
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
	idle    bool
	waiting bool // for the time to come, or for the host
}

func (s *Store) activity() activity {
	s.mu.Lock()
	defer s.mu.Unlock()
	waiting := len(s.merger.crowded) > 0 || s.merger.tidying.chunk != 0 || len(s.defrag.noted) > 0 || s.picker.dead.len > 0
	return activity{s.lsn, s.freeSegments(), s.sched.idle(), waiting || s.starved != nil || s.short.on}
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
	if s.picker.due = s.picker.dead.len > 0; s.usable() == nil {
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
	return s.provide() || s.wal.followByHand() || s.cleaner.clean() || !short && (s.merger.merge() || s.defrag.step() || s.trimOne()) ||
		s.step != nil && s.checkpoints.takeIfDue()
}

// provide brings spare or new segments to hand if there are too few, and tells whether it did. mu is not held.
func (s *Store) provide() bool {
	s.mu.Lock()
	grow := !s.short.on && s.free.atHand() < s.growAhead() && len(s.free.spare) == 0 && len(s.segs) < s.maxSegments
	if !grow {
		s.starved = nil // no container is wanted
	}
	s.unlock()
	return s.takeSpare() || grow && s.grow() == nil
}

// growAhead is how many segments the keeper has ready to be opened at any time: enough while it makes a container.
func (s *Store) growAhead() int { return dataFloor + max(8, min(int(s.perFile)*3/4, 24)) }

// highWater is the number of free segments, made or not, that an idle hard disk cleans for: a burst of a twentieth of
// the disk then needs no cleaning. mu is held.
func (s *Store) highWater() int { return s.lowWater() + s.maxSegments/18 }

// lowWater is the number of free segments below which the keeper cleans. mu is held.
func (s *Store) lowWater() int { return dataFloor + max(2, min(s.maxSegments/64, 256)) }

// pressed is the number of free segments up to which it cleans in haste. mu is held.
func (s *Store) pressed() int { return dataFloor + max(2, min(s.maxSegments/100, 64)) }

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
		limit = s.owned(total - min(free, total))
		s.unlock()
		if keep := s.leftToHost(total); free > keep {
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

// owned is the bytes that the segments have of a file system in which so many are used. Where that reserves nothing, as
// ZFS, a free segment may be a hole, whose space counts as free already. Segments with data count in full, although it may
// compress them. mu is held.
func (s *Store) owned(used uint64) uint64 {
	bytes := func(segments int) uint64 { return uint64(segments) * uint64(s.segSize) }
	return min(bytes(len(s.segs)-s.free.hollow), max(used, bytes(len(s.segs)-s.free.len())))
}

// leftToHost is the bytes of a file system that containers do not take: the files of the index need some, most of all
// where small blocks are written at random, and that is on SSDs.
func (s *Store) leftToHost(total uint64) uint64 {
	if s.sched.hdd {
		return max(total/100*2, min(total/100*3, 256<<20))
	}
	return total / 100 * 3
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
	state := s.free.blank[n-1].state
	g := s.free.lend(&s.free.blank, n-1)
	s.unlock()
	err := s.zeroFill(g, state == segFree)
	s.checks.Report(checks.Prepare, err)
	s.mu.Lock()
	defer s.unlock()
	s.changed.Broadcast() // in any case: a head that found none but this one waits
	if err != nil {
		if s.usable() == nil {
			s.log.Warn("segment not prepared", "segment", g.n, "error", err)
		}
		s.free.giveBack(g, state, &s.free.blank, len(s.free.blank))
		return false
	}
	g.trimmed = false
	s.free.giveBack(g, segFree, &s.free.written, len(s.free.written))
	return true
}

// zeroFill writes zeros over a segment, at half of the speed that the disk has at the
// time: nobody waits for it. marked: it has free marks, which must stay, since old frames may lie between them.
func (s *Store) zeroFill(g *segment, marked bool) error {
	const step = 1 << 20
	from, to := int64(0), int64(s.segSize)
	if marked {
		from, to = blockSize, to-blockSize
	}
	rest := time.NewTimer(0)
	defer rest.Stop()
	for off := from; off < to; off += step {
		began := time.Now()
		if err := g.file.Zero(g.base()+off, min(step, to-off)); err != nil {
			return err
		}
		rest.Reset(time.Since(began))
		select {
		case <-s.stop:
			return errors.New("store is closed")
		case <-rest.C:
		}
	}
	if err := s.do(g.file, engine.Sync, nil, 0); err != nil || marked {
		return err
	}
	return s.markFree(g, false)
}
