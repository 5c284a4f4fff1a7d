package session

import (
	"context"
	"time"

	"github.com/varvefs/varve/clock"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// A host may sleep, and its clock may be wrong. Neither may make it answer or stamp
// anything as no awake host with the right time would.

// watch notices the end of the lease, and that the host has slept: clocks by which others believe what they were
// promised for a time may stand still meanwhile. slept is clock.Slept.
func (s *Session) watch(alarm *clock.Alarm, slept func() time.Duration) {
	for last, lapsed := slept(), time.Duration(0); ; {
		// What was answered until now is good until the end of the present lease at most.
		end := time.Duration(s.core.Lease.Load())
		if now := clock.Boot(); end <= now {
			if end != lapsed && s.cfg.Lapsed != nil {
				s.cfg.Lapsed()
			}
			lapsed, end = end, now+s.idleLook()
		}
		if alarm.Wait(end) != nil {
			return
		}
		if now := slept(); now-last > time.Millisecond {
			s.log.Info("the host has slept", "for", (now - last).Round(time.Millisecond))
			last = now
			s.woke()
		}
	}
}

// idleLook is how long watch may sleep without a lease: less than any lease that may begin meanwhile.
func (s *Session) idleLook() time.Duration {
	return min(max(s.Lease()/4, 50*time.Millisecond), time.Second)
}

// woke tells the Owner. If the lease has run out, the master has hung up: nobody waits until that shows.
func (s *Session) woke() {
	alive := s.Alive()
	if !alive {
		s.hangUp()
	}
	s.owner.Woke(alive)
}

// askTime learns what time it is at the master. One of an older version does not tell.
func (s *Session) askTime(conn *link.Conn, done func()) {
	sent := clock.Boot()
	conn.Start(&wire.Clock{Time: time.Now().UnixNano()}, nil, func(r *link.Reply) {
		defer r.Free()
		var there wire.Clock
		if r.Err == nil && r.Decode(&there) == nil {
			s.time.Heard(time.Unix(0, there.Time), (sent+clock.Boot())/2)
		}
		done()
	})
}

// firstTime is askTime, and waits, so that no file is stamped before.
func (s *Session) firstTime(ctx context.Context, conn *link.Conn) {
	ctx, cancel := context.WithTimeout(ctx, connectTime)
	defer cancel()
	done := make(chan struct{})
	s.askTime(conn, func() { close(done) })
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// clockSlack is how far this host's clock may be from the master's until files are stamped with
// the master's time. Below it programs see the very clock that they read themselves.
const clockSlack = time.Second

// WallTime is what files are stamped with.
func (s *Session) WallTime() int64 {
	here := time.Now()
	if there, ok := s.time.Now(); ok && there.Sub(here.Round(0)).Abs() > clockSlack {
		return there.UnixNano()
	}
	return here.UnixNano()
}
