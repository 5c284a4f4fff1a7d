package segment

import (
	"time"

	"github.com/varvefs/varve/segment/internal/iosched"
)

// The cleaner and those who write share the disk and the room. While there is room, the
// cleaner steps back when frames take longer than they do without it. When room gets short
// it does not, and data is let in as fast as it makes room, so that nobody has to wait
// for a whole segment.

// pacing is guarded by Store.mu.
type pacing struct {
	cleaning bool // a segment is being emptied
	promised int  // free segments that this will add
	held     bool // a write has waited for the cleaner in this tick
	wear     wear
	credit   int64         // bytes of data that may come in while room is short
	gain     float64       // bytes of room that a moved byte gives
	latency  time.Duration // of a frame with small writes, lately
	calm     time.Duration // the same while nothing was being cleaned
	last     time.Time     // when such a frame was done
	small    int           // the small frames of the small head lately, less its large ones
	rest     time.Duration // for each time that cleaning takes: how often that long it rests
}

const (
	gainShare = 15.0 / 16              // of the room that goes to writers, so that it grows
	gainLeast = 1.0 / 20               // from the fullest segment that is worth emptying
	gainMost  = 64                     // from one that is nearly dead
	restMost  = 16                     // times
	restLong  = 50 * time.Millisecond  // at a time, at most
	idleAfter = 100 * time.Millisecond // without a frame nobody is disturbed
)

// emptying notes that some segments begin to be emptied, in which so much is alive. mu is held.
func (s *Store) emptying(victims int, live int64) {
	p, freed := &s.pacing, int64(victims)*s.payload()-live
	p.cleaning, p.promised = true, int(freed/s.payload())
	p.gain = max(gainLeast, min(gainMost, float64(freed)/float64(max(live, 1))*gainShare))
	p.credit = max(0, p.credit)
}

// rested notes that no segment is being emptied. mu is held.
func (s *Store) rested() {
	s.pacing.cleaning, s.pacing.promised = false, 0
	s.changed.Broadcast()
}

// creditMost is the bytes that may come in at a time. On a hard disk writers and cleaner take long turns.
func (s *Store) creditMost() int64 {
	if s.sched.hdd {
		return 32 << 20
	}
	return 4 << 20
}

// earn lets data in for n bytes that were moved. mu is held.
func (s *Store) earn(n uint32) {
	p := &s.pacing
	poor := p.credit <= 0
	p.credit = min(p.credit+int64(float64(n)*p.gain), s.creditMost())
	if poor && p.credit > 0 {
		s.changed.Broadcast()
	}
}

// paced tells whether room is short and the cleaner at work. mu is held.
func (s *Store) paced() bool {
	return s.pacing.cleaning && s.step == nil && s.freeSegments() <= s.pressed()
}

// mayEnter tells whether data may come in now. mu is held.
func (s *Store) mayEnter() bool { return s.pacing.credit > 0 || !s.paced() }

// enter takes n bytes of data into account. mu is held.
func (s *Store) enter(n uint32) {
	if s.paced() {
		s.pacing.credit -= int64(n)
	}
}

// timed notes how long a frame of small writes took. mu is held.
func (s *Store) timed(f *frame) {
	if f.seal || f.head.n != headSmall || f.count == 0 {
		return
	}
	p := &s.pacing
	if f.size > bulkSize {
		p.small = max(p.small-1, -prepareAfter)
	} else if p.small = min(p.small+1, 2*prepareAfter); p.small == 0 || p.small == prepareAfter {
		s.wakePreparer()
	}
	p.last = time.Now()
	took := p.last.Sub(f.began)
	p.latency += (took - p.latency) / 16
	if !p.cleaning {
		p.calm += (took - p.calm) / 64
	}
}

// ease rests after a piece of cleaning that began at the given time, if there is room enough
// and somebody is disturbed. mu is not held.
func (s *Store) ease(began time.Time) {
	if s.step != nil {
		return
	}
	took := time.Since(began)
	s.provide() // writers may use up what is at hand during a pass
	s.mu.Lock()
	if s.sched.hdd {
		pressed := s.freeSegments() <= s.pressed()
		if s.unlock(); !pressed {
			s.rest(iosched.Clean)
		}
		return
	}
	p := &s.pacing
	switch {
	case s.freeSegments() <= s.pressed() || time.Since(p.last) > idleAfter:
		p.rest = 0
	case p.latency > 2*p.calm:
		p.rest = min(max(1, 2*p.rest), restMost)
	default:
		p.rest /= 2
	}
	pause := min(took*p.rest, restLong)
	s.unlock()
	if pause > 0 {
		select {
		case <-s.stop:
		case <-time.After(pause):
		}
	}
}

// HasRoom reports whether a large write would most likely be taken without a wait. On a hard disk one may have to log
// the writes that were gathered before it, so the answer is no.
func (s *Store) HasRoom() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	heads := &s.frames.heads
	return !s.sched.hdd && !s.short.on && !s.pacing.cleaning && s.mayEnter() &&
		!s.frames.full(&heads[headBulk]) && !s.frames.full(&heads[headSmall])
}
