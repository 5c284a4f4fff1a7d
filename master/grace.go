package master

import (
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// grace is the time after a takeover. Capabilities are not in the changelog, so a new leader waits until every session
// that the changelog knows has returned and reported what it holds, or has expired. Until then, requests that might
// conflict with one of them wait for wait.GraceOver. It ends earlier if the changelog says enough about those that are
// late: see presumeMissing.
type grace struct {
	since       time.Time  // when this master began to lead
	lastBack    time.Time  // when a mount has last returned
	missing     []*session // not heard of since
	exact       bool       // the changelog has lost no entry, so that its summaries hold
	presumed    bool       // they hold what their summaries allow
	lastEntry   int64      // the time of the last entry before this master led
	locksLogged bool       // see logUnknownLocks
}

// Claims are narrower than summaries, so a new leader waits for them for a moment. A thousand mounts take longer.
const presumeAfter = 200 * time.Millisecond

// inGrace tells whether some mount may hold what this leader does not know of.
func (l *loop) inGrace() bool { return len(l.grace.missing) > 0 && !l.grace.presumed }

func (l *loop) summariesHold() bool { return l.grace.exact && !l.chunks.Rollback.Behind() }

// checkGrace follows the return or the expiry of a mount, and ends the grace time with the last one.
func (l *loop) checkGrace() {
	g, lasted := &l.grace, l.inGrace()
	before := len(g.missing)
	if g.missing = slices.DeleteFunc(g.missing, func(s *session) bool { return s.state != sessionReturning }); len(g.missing) == before {
		return
	}
	g.lastBack = l.now
	l.waits.Wake(wait.For(wait.MountBack))
	if len(g.missing) > 0 {
		return
	}
	l.slog.Info("all mounts are back or have expired", "waiting requests", l.waits.Count(wait.For(wait.GraceOver)))
	if lasted {
		l.endGrace()
	}
	l.waits.Wake(wait.For(wait.NoneMissing))
}

// presumeMissing ends the grace time although mounts are missing, unless one of them may write anywhere.
func (l *loop) presumeMissing() {
	g := &l.grace
	if !l.inGrace() || !l.summariesHold() || l.now.Sub(g.since) < presumeAfter {
		return
	}
	var ids []uint64
	wide := 0
	for _, s := range g.missing {
		if ids = append(ids, s.id); l.caps.MayWriteAny(s.id) {
			return
		}
		if l.caps.MayCacheAny(s.id) {
			wide++
		}
	}
	l.slog.Info("mounts are missing; only what they may hold waits for them", "mounts", len(ids), "may cache anything", wide)
	g.presumed = true
	l.caps.Presume(ids)
	l.endGrace()
}

func (l *loop) endGrace() {
	roots := state.SnapsOf(l.st).Roots() // among them mirrors that were just promoted
	for _, m := range state.MirrorsOf(l.st).All() {
		roots = append(roots, m.Root)
	}
	for _, root := range roots {
		if mayHaveSwitched(l.st, root) { // a former leader may not have revoked what it has shown before
			l.caps.Holders(nil, root, 0, inode.D)
		}
	}
	l.waits.Wake(wait.For(wait.GraceOver))
	l.later(l.clones.Resume)
	l.later(l.chunks.Recovery.Retry)
}

// graceFor is what a request waits for that its row does not allow in the grace time. Questions wait for the mounts
// themselves, since a summary does not say which version or key they have.
func graceFor(q *request) wait.Condition {
	if isQuestion(q) {
		return wait.For(wait.NoneMissing)
	}
	return wait.For(wait.GraceOver)
}

func isQuestion(q *request) bool {
	_, ok := q.m.(*wire.Admin)
	return ok
}

// awaitMissingLocks makes w wait if a mount that is missing may have a lock on ino.
func (l *loop) awaitMissingLocks(w *wait.Group, ino inode.Ino) {
	if slices.ContainsFunc(l.grace.missing, func(s *session) bool { return l.caps.MayHaveLocked(s.id, ino) }) {
		l.waits.Until(wait.For(wait.MountBack), w.Add())
	}
}

// The conditions below let a request through while mounts are missing.

// repeats reports whether a request was executed before the leader changed, so that only its answer is due. It does
// not count for a row with a condition of its own: those answers name leases.
func (l *loop) repeats(q *request) bool {
	m, ok := q.m.(interface{ OnceOf() *wire.Once })
	if ok {
		_, ok = l.st.Replied(q.s.id, m.OnceOf().Seq)
	}
	return ok
}

// unlocks reports whether a wire.Lock only releases. For all else the locks of the missing mounts would have to be known.
func unlocks(_ *loop, q *request) bool {
	m := q.m.(*wire.Lock)
	return m.Type == wire.LockFree && !m.Test
}

// holdsAttr reports whether the session of a wire.GetAttr has confirmed R on the inode, so that no other holds W.
func (l *loop) holdsAttr(q *request) bool {
	return l.caps.Held(q.m.(*wire.GetAttr).Ino, q.s.id)&inode.R != 0
}

// holdsFiles reports whether the session has confirmed W on all files that a request writes to.
func (l *loop) holdsFiles(q *request) bool {
	holds := func(ino inode.Ino) bool { return l.caps.Held(ino, q.s.id)&inode.W != 0 }
	switch m := q.m.(type) {
	case *wire.Lease:
		return holds(m.Ino)
	case *wire.LeaseFail:
		return holds(m.Ino)
	case *wire.NewParts:
		return holds(m.Ino)
	case *wire.SealStripe:
		return holds(m.Ino)
	case *wire.Hide:
		return holds(m.Ino)
	case *wire.Commit:
		for i := range m.Files {
			if !holds(m.Files[i].Ino) {
				return false
			}
		}
		return true
	}
	return false
}
