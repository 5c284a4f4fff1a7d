package confine

import (
	"fmt"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// overdue is the revocation that a confined session has left unanswered longest. A new connection begins all
// revocations anew, but not this time.
type overdue struct {
	ino   inode.Ino // 0: none
	since time.Time
}

// Answered notes the answer to a revocation. s may be nil.
func (s *Session) Answered(ino inode.Ino) {
	if s.Confined() && s.overdue.ino == ino {
		s.overdue = overdue{}
	}
}

// AskedToShow notes that a wire.Glimpse leaves. One that is sent again on a new connection keeps its time. s may be nil.
func (s *Session) AskedToShow(ino inode.Ino) {
	if s.Confined() && s.unshown.ino == 0 {
		s.unshown = overdue{ino, s.m.host.Now()}
	}
}

// Shown notes the end of a wire.Glimpse. s may be nil.
func (s *Session) Shown() {
	if s.Confined() {
		s.unshown = overdue{}
	}
}

// sendingLimit is how many times Config.RecallLimit a session has that reports progress. Only the mount says so, and
// it is not trusted to hold others up for ever.
const sendingLimit = 15

// Flushing notes that chunkservers have accepted data of files that the mount is giving back. s may be nil.
func (s *Session) Flushing() {
	if s.Confined() {
		s.flushed = s.m.host.Now()
	}
}

// isOverdue reports whether others have waited too long for the session, if they have since a moment.
func (s *Session) isOverdue(since time.Time) bool {
	now, limit := s.m.host.Now(), s.m.cfg.RecallLimit
	return now.Sub(since) > limit && (now.Sub(s.flushed) > limit || now.Sub(since) > sendingLimit*limit)
}

// CheckOverdue evicts a confined session that has neither answered a revocation or a glimpse nor made progress for
// Config.RecallLimit.
func (s *Session) CheckOverdue() {
	if !s.Confined() || s.mount.Gone() {
		s.Shown()
		return
	}
	if o := &s.overdue; !s.m.caps.Revoking(o.ino, s.id) {
		ino, waited := s.m.caps.Longest(s.id, s.m.host.Nanos())
		o.ino, o.since = ino, s.m.host.Now().Add(-time.Duration(waited))
	}
	if s.overdue.ino != 0 && s.isOverdue(s.overdue.since) {
		s.evictOverdue(s.overdue.ino)
	} else if s.unshown.ino != 0 && s.isOverdue(s.unshown.since) {
		s.evictOverdue(s.unshown.ino)
	}
}

// evictOverdue evicts a session that keeps others from an inode.
func (s *Session) evictOverdue(ino inode.Ino) {
	if s.mount.Ending() {
		return
	}
	who := s.mount.Info()
	why := fmt.Sprintf("evicted: it has not given a file back in %v", s.m.cfg.RecallLimit)
	s.m.cfg.Log.Warn("a mount holds others up and is evicted",
		"session", s.id, "host", who.Host, "mount", who.Mount, "addr", who.Addr, "path", s.m.st.PathOf(ino))
	s.m.host.Record(wire.Event{
		Kind: wire.EventSessionEnded, Subject: who.Host + ":" + who.Mount, Text: fmt.Sprintf("session %d, %s", s.id, why),
	})
	s.mount.Evict(why)
}

// Each wire.LeaseFail costs an entry of the changelog, and mostly a repair. The burst covers all leases that a mount
// has on a chunkserver that dies.
const (
	LeaseFailBurst = 8192
	LeaseFailEvery = 10 * time.Millisecond
)

// PaceLeaseFail counts a wire.LeaseFail of a confined session, and returns how long it has to wait.
func (s *Session) PaceLeaseFail() time.Duration { return s.leaseFails.take(s.m.host.Now()) }

// bucket limits the rate of a session's wire.LeaseFail. The zero value is full.
type bucket struct{ fullAt time.Time }

// take takes a token, and returns how long it is until that is due.
func (b *bucket) take(now time.Time) time.Duration {
	if b.fullAt.Before(now) {
		b.fullAt = now
	}
	b.fullAt = b.fullAt.Add(LeaseFailEvery)
	return max(0, b.fullAt.Sub(now)-LeaseFailBurst*LeaseFailEvery)
}
