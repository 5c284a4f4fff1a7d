package segment

import (
	"fmt"
	"time"

	"github.com/varvefs/varve/segment/internal/iosched"
)

// A disk that answers, but far too late, is worse than one that fails: everybody waits
// for it. The watcher looks every second at the operations in flight and at those that
// ended since, and calls the disk slow when that happens again and again. An operation
// that does not end at all makes the disk a failed one. A disk that is merely busy is not
// slow: an operation may take longer by what was pending when it began, as the kind of the
// disk explains it. That is no excuse while no operation ends at all.

const (
	slowAfter = 2 * time.Second  // an operation that takes longer is slow
	failAfter = 60 * time.Second // an operation that takes longer never ends
	slowSlack = 4                // times the estimate that pending work may take
	slowEnter = 3                // slow seconds of the last slowWindow that make a disk slow
	slowSpan  = 10               // seconds
	slowLeave = 30               // seconds without a slow one that make it a good one again
)

// health is how quick the disk is. Guarded by Store.mu.
type health struct {
	slow   bool
	why    string         // what was slow last
	worst  time.Duration  // the longest operation that was slow and ended since the last look
	moved  time.Time      // when an operation ended last
	recent [slowSpan]bool // the last looks: was one slow
	at     int            // next of recent
	good   int            // looks since the last slow one
	reads  []*reader      // under way
	enter  time.Duration  // slowAfter
	giveUp time.Duration  // failAfter
}

// late reports whether an operation is slow that has taken so long by now, with so much pending when it began.
func (h *health) late(now time.Time, took time.Duration, ahead iosched.Nanos) bool {
	return took > h.enter && (took > h.enter+slowSlack*time.Duration(ahead) || now.Sub(h.moved) > h.enter)
}

// ended notes the end of an operation.
func (h *health) ended(began time.Time, took time.Duration, ahead iosched.Nanos) {
	now := began.Add(took)
	if h.late(now, took, ahead) {
		h.worst = max(h.worst, took)
	}
	h.moved = now
}

// readBegins notes that the I/O of a read begins; letGo that it has ended. mu is held.
func (s *Store) readBegins(r *reader) {
	h := &s.health
	r.began, r.slot, r.watched = time.Now(), len(h.reads), true
	if r.cost = 0; len(r.list) > 0 && r.list[0].from == nil && !r.list[0].cached { // a prefetch counts by itself
		r.cost = s.sched.model.Cost(len(r.buf))
	}
	s.sched.pending += r.cost
	if !r.repeated {
		s.sched.demand += s.sched.model.Cost(len(r.buf))
	}
	r.ahead = s.sched.pending
	h.reads = append(h.reads, r)
	r.queue = s.queues && len(h.reads) > readsAlone
}

// readEnded takes a read off. mu is held.
func (s *Store) readEnded(r *reader, took time.Duration) {
	h := &s.health
	if len(r.ops) > 0 { // else it says nothing of the disk
		h.ended(r.began, took, r.ahead)
	}
	s.sched.pending -= r.cost
	last := len(h.reads) - 1
	h.reads[r.slot], h.reads[last].slot = h.reads[last], r.slot
	h.reads[last] = nil
	h.reads = h.reads[:last]
	r.watched = false
}

// Slow tells whether the disk takes unusually long for what it does, and what it was that
// took so long. Such a disk is best left alone by those who can choose.
func (s *Store) Slow() (why string, slow bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.health.why, s.health.slow
}

// Abandon fails the store for a reason that only its owner can see. It writes nothing more, nor when it is closed.
func (s *Store) Abandon(why error) {
	s.mu.Lock()
	defer s.unlock()
	s.fail(why)
}

// Oldest is how long the oldest operation that is under way has taken so far.
func (s *Store) Oldest() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, _, _ := s.oldest(time.Now())
	return d
}

// watch is the watcher.
func (s *Store) watch() {
	defer s.workers.Done()
	tick := alignedTicker(min(time.Second, s.health.enter/2))
	defer tick.Stop()
	for {
		select {
		case <-s.stop:
			return
		case now := <-tick.C:
			s.mu.Lock()
			s.look(now)
			s.second()
			if !s.sched.hdd {
				s.frames.push() // the write that was to follow may hang at another disk
			}
			s.unlock()
		}
	}
}

// oldest is the longest time that an operation in flight has taken so far; late: one of them is slow. mu is held.
func (s *Store) oldest(now time.Time) (d time.Duration, what string, late bool) {
	note := func(t time.Duration, ahead iosched.Nanos, kind string) {
		if late = late || s.health.late(now, t, ahead); t > d {
			d, what = t, kind
		}
	}
	for i := range s.frames.heads {
		for _, f := range s.frames.heads[i].flight {
			if f.launched && !f.written {
				note(now.Sub(f.began), f.ahead, "write")
			}
		}
	}
	for _, r := range s.health.reads {
		note(now.Sub(r.began), r.ahead, "read")
	}
	if t := time.Duration(s.sched.queue.Running(s.sched.now())); t > d+time.Millisecond { // a read that no caller waits for
		note(t, s.sched.pending, "read")
	}
	return d, what, late
}

// look judges the time since the last look. mu is held.
func (s *Store) look(now time.Time) {
	h := &s.health
	took, what, late := s.oldest(now)
	if s.containers.starved() {
		s.frames.giveNotice(errStarved)
		return // the disk is not to blame
	}
	if took > h.giveUp && s.failed == nil {
		s.fail(fmt.Errorf("a %s has not ended for %v; the disk or its driver hangs", what, took.Round(time.Second)))
		return
	}
	if what = "a " + what + " that is under way"; h.worst > took || !late {
		took, what = h.worst, "an operation"
	}
	bad := late || h.worst > 0
	h.worst = 0
	h.recent[h.at] = bad
	h.at = (h.at + 1) % slowSpan
	if h.good++; bad {
		h.good = 0
		h.why = fmt.Sprintf("%s took %v", what, took.Round(time.Millisecond))
		s.stat.slowTicks.Inc()
	}
	n := 0
	for _, b := range h.recent {
		if b {
			n++
		}
	}
	switch {
	case !h.slow && n >= slowEnter:
		h.slow = true
		s.log.Warn("disk is slow, nothing new is placed on it", "disk", fmt.Sprintf("%016x", s.diskID), "why", h.why)
	case h.slow && h.good >= slowLeave:
		h.slow, h.why = false, ""
		s.log.Info("disk is as quick as before", "disk", fmt.Sprintf("%016x", s.diskID))
	}
}
