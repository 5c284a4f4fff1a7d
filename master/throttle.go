package master

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/conflict"
	"github.com/varvefs/varve/master/internal/throttle"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Package throttle holds credentials to their limits. This file connects it to the loop.

// throttleHost is the loop as a throttle.Host.
type throttleHost struct{ host }

func (h throttleHost) Nanos() int64 { return h.l.nanos() }

func (h throttleHost) Announce(credential string, r auth.Rates, done func()) {
	left := 1
	answered := func() {
		if left--; left == 0 {
			done()
		}
	}
	for _, s := range h.l.ordered {
		if s.credential() == credential && s.conn.Has(wire.Release5) {
			left++
			h.l.announceRates(s, r, answered)
		}
	}
	answered()
}

// announceRates sends a connected mount its limits. done runs on the loop.
func (l *loop) announceRates(s *session, r auth.Rates, done func()) {
	h := host{l}
	s.replies.flush(l.met, true)
	s.conn.Start(&wire.Throttle{Rates: r}, nil, func(reply *link.Reply) {
		reply.Free()
		h.Post(done)
	})
}

func (s *session) forThrottle() throttle.Mount {
	return throttle.Mount{Session: s.id, Credential: s.credential(), Old: !s.peer.Has(wire.Release5)}
}

// throttleAttached follows a new connection of a session.
func (l *loop) throttleAttached(s *session) {
	l.throttle.Flush(s.forThrottle())
	if r := l.throttle.Rates(s.credential()); r != (auth.Rates{}) && s.conn.Has(wire.Release5) {
		l.announceRates(s, r, func() {})
	}
}

// throttled reports whether an admitted request waits for the limit of its credential. Those that may overtake are the
// same as in the grace time.
func (q *request) throttled(l *loop) bool {
	if !q.s.confined() || !l.throttle.Limits(q.s.credential()) {
		return false
	}
	who := q.s.forThrottle()
	held := l.throttle.Hold(who, q.r.Kind, q.allowed&inGrace != 0, func() {
		if q.s.conn != q.conn {
			l.refuse(q, status.Closed)
			return
		}
		q.proceed(l)
	})
	if l.throttle.Held(who) > throttle.MaxHeld {
		l.slog.Warn("a mount sends more requests than may wait for its limit", "session", q.s.id, "addr", q.s.addr)
		l.disconnect(q.s)
	}
	return held
}

// repaying reports whether a request for a file waits until its credential has earned what was exempt. It waits once,
// before it queues, and not while that would hold up a revocation.
func (l *loop) repaying(q *request, ino inode.Ino) bool {
	if !q.s.confined() {
		return false
	}
	return l.awaitsEarned(q, ino, l.throttle.Repaid(q.s.forThrottle()))
}

// overReadLimit is repaying for a read that a file's writer serves, and that no chunkserver holds back.
func (l *loop) overReadLimit(q *request, ino inode.Ino) bool {
	return q.s.confined() && l.awaitsEarned(q, ino, l.throttle.ReadsEarned(q.s.forThrottle()))
}

func (l *loop) awaitsEarned(q *request, ino inode.Ino, earned int64) bool {
	if q.repaid == 0 {
		q.repaid = math.MaxInt64
	}
	q.repaid = max(min(q.repaid, earned), 1) // a later debt is not this request's
	if q.repaid <= max(l.nanos(), 1) || l.caps.Revoking(ino, q.s.id) || l.attr(ino).Kind != inode.File {
		q.repaid = 1
		return false
	}
	l.waits.UntilDeadline(conflict.Unmarked(ino), l.nanos(), q.again) // the next tick may find the mount exempt
	return true
}

// mayRunAhead reports whether the limit of a session's operations allows W on ino.
func (l *loop) mayRunAhead(s *session, ino inode.Ino) bool {
	return !s.confined() || l.throttle.MayRunAhead(s.credential()) || l.attr(ino).Kind != inode.Dir
}

// charge answers wire.Charge.
func (l *loop) charge(q *request, m *wire.Charge) { l.reply(q, l.throttle.Charge(q.conn, m)) }

// limited lists the credentials with limits, by name.
func (l *loop) limited() (list []wire.Limited) {
	all := l.throttle.All()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, wire.Limited{Credential: name, RateLimits: *all[name]})
	}
	return list
}

// showLimits replaces the series of all limits. Only a leader has any.
func (g *gaugeSet) showLimits(list []wire.Limited) {
	values := map[string]float64{}
	for _, k := range list {
		for of, limit := range k.All() {
			labels := fmt.Sprintf(`{credential="%s",limit="%s"}`, labelEscaper.Replace(k.Credential), of)
			values["varve_master_credential_limit"+labels] = float64(limit.Limit)
			values["varve_master_credential_rate"+labels] = float64(limit.Rate)
			values["varve_master_credential_throttled"+labels] = oneIf(limit.Throttled)
		}
	}
	g.replace(values)
}
