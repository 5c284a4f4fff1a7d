package segment

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/status"
)

// The space of a container is reserved when it is made, and a write to it may find none all
// the same: a file system that copies on write needs new space for every overwrite (btrfs
// without the attribute C, ZFS, any that has been snapshotted), and a thin volume has promised
// more than there is. Nothing is wrong with the disk then. The frames stay in memory and are
// written again to the same place until the host takes them, free segments give their space
// back, and only what is quite dead is cleaned. New data waits for a moment and is refused when
// that did not help. A ballast file lies ready to be removed, so that deletions, which make room,
// find some themselves; the shortage is over when there is space for another one.

const (
	ballastName  = "ballast"
	smallFrame   = 64 << 10               // bytes of a frame that may take the last space
	ballastLeast = 1 << 20                // bytes; a smaller one is not worth a file
	roomEvery    = 250 * time.Millisecond // between two attempts
	roomTries    = 4                      // attempts after which new data is refused
	roomPatience = 5 * time.Second        // after which those who wait are told that there is no space
)

// shortage is what is known of the host's want of space. Guarded by Store.mu.
type shortage struct {
	on       bool
	tries    int       // to end it
	why      string    // the last refusal
	refused  []*frame  // to be written again
	since    time.Time // nothing was written since then; zero: something was
	hopeless bool      // for longer than roomPatience

	began chan struct{} // wakes roomLoop
}

// noRoom tells whether a write failed because the host has no space for it. A write that ends
// early met the end of the space on its way.
func noRoom(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, io.ErrShortWrite)
}

// refuses tells whether new data is refused.
func (p *shortage) refuses() bool { return p.on && p.tries >= roomTries }

// Short tells whether new data is refused because the host has no space even for what was
// reserved, and the last write that it refused.
func (s *Store) Short() (why string, short bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.short.why, s.short.refuses()
}

// runShort notes that the host has refused a write for want of space. mu is held.
func (s *Store) runShort(err error) {
	p := &s.short
	if !p.on {
		s.log.Warn("the file system has no space for a write to space that was reserved", "disk", fmt.Sprintf("%016x", s.diskID), "error", err)
	}
	p.on, p.why = true, err.Error()
	select {
	case p.began <- struct{}{}:
	default:
	}
	if p.since.IsZero() {
		p.since = time.Now()
	}
	s.changed.Broadcast()
}

// postpone keeps a frame that the host has no space for, to be written again. mu is held.
func (s *Store) postpone(f *frame, err error) {
	s.runShort(err)
	if s.closing { // nobody would write it
		s.failed = s.noSpaceBelow()
		s.frames.giveUp()
		return
	}
	f.launched, f.written = false, false
	s.short.refused = append(s.short.refused, f)
	s.frames.retire(f.head)
}

// writeAgain hands the frames to the engine that the host has refused, small ones only unless
// there is room, and tells whether there were any. What little space there is must do for
// deletions and for a restart. mu is held.
func (s *Store) writeAgain(room bool) bool {
	frames := s.short.refused
	s.short.refused = nil
	for _, f := range frames {
		switch {
		case f.launched || f.finished: // it has gone to another segment
		case room || f.size <= smallFrame:
			s.frames.launch(f)
		default:
			s.short.refused = append(s.short.refused, f)
		}
	}
	return len(frames) > 0
}

// persist takes the error of a durable write of b. When the host has no space for it, it is written again until the
// host has, the store closes or, while it opens, nothing more can be done. mu is not held.
func (s *Store) persist(f engine.File, b []byte, off int64, err error) error {
	for ; ; err = s.do(f, engine.WriteSync, b, off) {
		if !noRoom(err) {
			return err
		}
		s.mu.Lock()
		s.runShort(err)
		s.unlock()
		if s.dropBallast() || s.step != nil {
			continue
		}
		if !s.running {
			return err
		}
		select {
		case <-s.stop:
			return err
		case <-time.After(roomEvery):
		}
	}
}

// roomLoop does what is to be done while the host is short of space, and sleeps while it is not.
func (s *Store) roomLoop() {
	defer s.workers.Done()
	s.mu.Lock()
	began := s.short.began
	s.mu.Unlock()
	for {
		select {
		case <-s.stop:
			return
		case <-began:
		}
		for s.pause(roomEvery) && s.relieve() {
		}
	}
}

// relieve makes an attempt to end the shortage, and tells whether there is one.
func (s *Store) relieve() bool {
	s.mu.Lock()
	on, held := s.short.on, len(s.short.refused) > 0
	if on {
		s.short.tries++
		s.changed.Broadcast()
	}
	s.unlock()
	if !on {
		return false
	}
	if held {
		s.dropBallast()
	}
	for s.discardOne() {
	}
	if held {
		size, free := s.ballastSize()
		s.mu.Lock()
		s.writeAgain(free >= 2*uint64(size))
		if p := &s.short; !p.since.IsZero() && time.Since(p.since) > roomPatience && s.step == nil {
			p.hopeless = true
			s.frames.giveNotice(s.noSpaceBelow())
		}
		s.unlock()
		return true
	}
	if s.makeBallast() {
		s.mu.Lock()
		if len(s.short.refused) == 0 {
			s.short = shortage{began: s.short.began}
			s.log.Info("the file system has space again", "disk", fmt.Sprintf("%016x", s.diskID))
		}
		s.changed.Broadcast()
		s.unlock()
		if err := s.measure(); err != nil {
			s.log.Warn("free space", "disk", s.diskID, "error", err)
		}
		s.wakeKeeper()
	}
	return true
}

// discardOne gives the space of a free segment back to the host, but for the marks at its ends,
// and tells whether there was one that had any. What takes its place finds the space there, or
// none is left.
func (s *Store) discardOne() bool {
	s.mu.Lock()
	defer s.unlock()
	if s.usable() != nil {
		return false
	}
	for _, list := range []*[]*segment{&s.free.written, &s.free.blank, &s.free.spare} {
		i := slices.IndexFunc(*list, func(g *segment) bool { return !g.hollow })
		if i < 0 {
			continue
		}
		g := (*list)[i]
		d, ok := g.file.(engine.Discarder)
		if !ok {
			return false
		}
		state := g.state
		s.free.lend(list, i)
		s.unlock()
		err := d.Discard(g.base()+blockSize, int64(s.segSize)-2*blockSize)
		s.mu.Lock()
		g.hollow, s.free.hollow = true, s.free.hollow+1 // after an error, too: it would only fail again
		s.free.giveBack(g, state, list, 0)
		s.changed.Broadcast()
		if err != nil {
			s.log.Warn("the space of a free segment is not given back", "segment", g.n, "error", err)
		}
		return true
	}
	return false
}

// noSpaceBelow is the error of what the host has no space for. mu is held.
func (s *Store) noSpaceBelow() error {
	return status.Errorf(status.NoSpace, "disk %016x: its file system or volume is full: %s", s.diskID, s.short.why)
}

// ballastSize is what is set aside on the host, in bytes; 0: nothing, as on a device, which is
// all ours. free is what the host has left.
func (s *Store) ballastSize() (size int64, free uint64) {
	total, free, err := s.disk.Space()
	size = int64(min(uint64(s.segSize), total/100)) &^ (blockSize - 1)
	if err != nil || size < ballastLeast || strings.HasSuffix(s.disk.Backend(), "-raw") {
		return 0, free
	}
	return size, free
}

// makeBallast sets space aside on the host, and tells whether it is there.
func (s *Store) makeBallast() bool {
	size, _ := s.ballastSize()
	if size == 0 {
		return true
	}
	f, err := s.disk.Create(ballastName, size)
	if err != nil {
		return errors.Is(err, fs.ErrExist)
	}
	return f.Close() == nil
}

// dropBallast gives the space back that was set aside, and tells whether there was any. When there
// is none it takes a checkpoint's: without one the next start takes longer.
func (s *Store) dropBallast() bool {
	if s.disk.Remove(ballastName) == nil {
		return true
	}
	s.mu.Lock()
	directory := directoryName(s.super.root.generation)
	s.unlock()
	for _, name := range []string{legacyName(0), legacyName(1), directory} {
		if s.disk.Remove(name) == nil {
			s.log.Warn("checkpoint removed, the file system has no other space", "disk", fmt.Sprintf("%016x", s.diskID))
			return true
		}
	}
	return false
}

// reclaimLevel is the cost of live extents up to which a store of some capacity takes a Write with Reclaim.
func reclaimLevel(capacity int64) int64 { return capacity + int64(chunk.ReclaimRoom(uint64(capacity))) }
