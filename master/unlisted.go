package master

import (
	"time"

	"github.com/varvefs/varve/wire"
)

// A new leader serves before it knows what mounts have cached (see package grants), and before all their locks are in its
// table. This file catches up with both, in steps that leave most of the loop's time to requests.

const (
	listedPerTick = 4 * wire.MaxCachedPage // capabilities
	leastPage     = 64                     // what a page costs at least, in capabilities
	locksPerTick  = 8192

	listAfter   = 10 // the lease, divided by this, passes after the return of a mount before lists are fetched: requests come first
	strayLeases = 2  // see grants.Manager.EndStrays
)

// cacheListing is how far the leader has fetched the list of a mount's cached capabilities.
type cacheListing struct {
	from  uint32
	took  time.Duration // for the earlier pages
	asked time.Time     // for the page that has not come; zero: there is none
}

// catchUpWithMounts takes one step.
func (l *loop) catchUpWithMounts() {
	l.locks.Settle(locksPerTick)
	for _, id := range l.locks.TakeRefused() {
		if s := l.sessions[id]; s != nil && s.conn != nil {
			s.conn.Close() // the next SessionReply tells it
		}
	}
	if l.now.Sub(l.grace.since) > strayLeases*l.cfg.SessionLease {
		l.caps.EndStrays()
	}
	if !l.caps.AnyUnlisted() || l.inGrace() || l.now.Sub(l.grace.lastBack) < min(time.Second, l.cfg.SessionLease/listAfter) {
		return
	}
	left := listedPerTick
	for _, fenced := range []bool{true, false} { // those first that may have strays
		for _, s := range l.ordered {
			n := l.caps.Unlisted(s.id)
			switch {
			case n == 0 || s.conn == nil || s.fenced() != fenced:
			case !s.listing.asked.IsZero():
				if s.listing.took+l.now.Sub(s.listing.asked) > l.cfg.SessionLease {
					s.conn.Close() // on the next connection it names all that it holds
				}
			case left > 0:
				left -= min(max(n-int(s.listing.from), leastPage), wire.MaxCachedPage)
				l.listCached(s)
			}
		}
	}
}

// listCached fetches one page.
func (l *loop) listCached(s *session) {
	conn, page := s.conn, new(wire.CachedPage)
	s.listing.asked = l.now
	l.startCall(s, &wire.ListCached{From: s.listing.from}, page, func(err error) {
		if s.conn != conn {
			return
		}
		if err != nil || int(s.listing.from) > maxListedLimits*l.cfg.RightsLimit {
			conn.Close()
			return
		}
		was := s.listing
		s.listing = cacheListing{from: was.from + uint32(len(page.Inos)), took: was.took + l.now.Sub(was.asked)}
		l.caps.List(l.snapSweeper.answers, s.id, page.Inos, len(page.Inos) < wire.MaxCachedPage)
	})
}

// maxListedLimits is how many times Config.RightsLimit a list may be long.
const maxListedLimits = 2
