package master

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/activity"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/report"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// sessionState is what the master knows of a mount.
type sessionState uint8

const (
	// sessionReturning: known from the changelog, not yet heard of since this
	// master leads. It may hold any right.
	sessionReturning sessionState = iota
	sessionAttached               // connected
	sessionLost                   // not connected; its lease has not run out
	// sessionExpired: its lease has run out. It keeps what nobody else wants
	// until it comes back or is closed.
	sessionExpired
	sessionAbsent  // and for so long that others may take its locks, too
	sessionClosing // its end is on the way to the changelog
	sessionClosed
)

var sessionStates = [...]string{"returning", "connected", "lost", "expired", "absent", "closing", "closed"}

func (s sessionState) String() string { return sessionStates[s] }

// session is one mount. What must survive the master is in state; this is the rest.
type session struct {
	id       uint64
	host     string
	mount    string
	path     string
	readOnly bool
	mode     string    // see wire.SessionOpen
	root     inode.Ino // 0: not resolved yet

	rootLogged bool // see recordRoot
	absence
	summary   summarizing
	delays    delays
	shedding  *link.Conn // on which a wire.Shed has no answer yet
	listing   cacheListing
	tailReads []*request // that it serves now

	recorder *report.Recorder // nil: it records no feed of changes

	// A mount that came with a credential is confined by its rule.
	confinement *confine.Session // nil: the mount has the cluster key
	key         auth.PublicKey   // that its latest connection has proven

	state    sessionState
	unheard  bool       // no request has followed its latest SessionOpen
	expiring bool       // see logExpiry
	conn     *link.Conn // while attached
	replies  replyQueue
	addr     string
	version  string        // of its program
	peer     *link.Conn    // its latest connection, also when that has ended: for its features
	seen     time.Time     // last word of the mount
	ahead    time.Duration // its host's clock, of this one
	ops      uint64
	activity *activity.Sample    // what it said last of its programs; nil: nothing
	pending  map[uint64]*change  // changing requests under way, by Seq
	commands map[uint64]*command // likewise
	try      uint64              // of the last SessionOpen
	forks    uint64              // see wire.Timeline
	process  uint64              // counts the successors that have come
	codes    map[uint64][]uint32 // of Commits that were refused in part, by Seq; until the mount has them

	unreserved uint64 // bytes that it may accept without a reservation, as it was last told
	small      chunks.SmallFiles

	named      time.Time // when the log last named it for being slow
	filesNamed bool      // an event has named the files that it was writing when it went away
}

// gone tells whether the session can no longer be asked for anything.
func (s *session) gone() bool { return s.state >= sessionExpired }

func sessionID(s *session) uint64 {
	if s == nil {
		return 0
	}
	return s.id
}

// newSession makes the volatile part of a session that the state has.
func (l *loop) newSession(info state.SessionInfo) *session {
	s := &session{
		id: info.ID, host: info.Host, mount: info.Mount, path: info.Path, readOnly: info.ReadOnly,
		seen: l.now, root: state.RootOf(l.st, info.ID),
		pending: map[uint64]*change{}, commands: map[uint64]*command{},
	}
	s.summary.narrowed, s.summary.looked = l.now, l.now
	s.inherited, s.unchanged = state.OutageOf(l.st, s.id), map[inode.Ino]int64{}
	if info.Credential != "" {
		s.root, s.confinement = info.Root, l.confine.Join(s.id, info.Credential, confinedMount{l, s})
	}
	l.caps.Join(s.id, grantee{l, s})
	l.sessions[s.id] = s
	at, _ := slices.BinarySearchFunc(l.ordered, s, func(a, b *session) int { return cmp.Compare(a.id, b.id) })
	l.ordered = slices.Insert(l.ordered, at, s)
	return s
}

// sessionOpen begins a session or takes one up again.
func (l *loop) sessionOpen(q *request, m *wire.SessionOpen) {
	if old, _ := q.conn.Value().(*session); old != nil && old.conn == q.conn {
		l.refuse(q, status.Errorf(status.Invalid, "this connection has session %d already", old.id))
		return
	}
	if m.Session != 0 {
		l.sessionTakeUp(q, m)
		return
	}
	var root inode.Ino
	opened := func(res state.Result, err error) {
		if err = pipeline.Err(&res, err); err != nil {
			l.refuse(q, err)
			return
		}
		info, _ := l.st.Session(res.Session)
		s := l.newSession(info)
		s.root = cmp.Or(s.root, root)
		s.mode = m.Mode
		l.attach(s, q)
		forked := s.takeTimeline(l, m)
		kept := l.confirm(s, m, false, false)
		l.slog.Info("mount connected", "session", s.id, "host", s.host, "mount", s.mount, "path", s.path, "addr", s.addr,
			"credential", s.credential())
		l.reply(q, l.sessionReply(s, kept, forked))
	}
	k, err := l.admitMount(q, m)
	if k != nil {
		l.openConfined(q, m, k, opened)
		return
	}
	if err == nil {
		root, err = l.walkDir(q, m.Path)
	}
	switch {
	case err == wait.ErrWaiting:
	case err != nil:
		l.refuse(q, err)
	default:
		l.log1(&state.SessionOpen{Host: m.Host, Mount: m.Mount, Path: m.Path, ReadOnly: m.ReadOnly}, opened)
	}
}

// sessionTakeUp continues a session on a new connection. What the mount names in
// Held is confirmed where nobody else has taken it meanwhile; all else is gone.
func (l *loop) sessionTakeUp(q *request, m *wire.SessionOpen) {
	if l.confine.RulePending() && q.credentialed() {
		l.waits.Until(wait.For(wait.RuleApplied), q.again)
		return
	}
	s := l.sessions[m.Session]
	k, err := l.admitMount(q, m)
	switch {
	case err != nil:
	case s == nil || s.state >= sessionClosing:
		err = status.Errorf(status.Stale, "session %d has ended", m.Session)
	case k == nil && s.confined(), k != nil && k.Name != s.credential():
		err = status.Errorf(status.Perm, "session %d was opened with another credential", m.Session)
	}
	if err != nil || m.Probe {
		l.respond(q, &wire.SessionReply{}, err)
		return
	}
	if s.conn != nil && s.conn.Err() == nil && !chunks.SameHost(peerOf(s.conn), peerOf(q.conn)) {
		l.ifGone(q, s.conn, func() { l.sessionTakeUp(q, m) }, func() {
			l.slog.Error("a mount wants the session of another one, which lives: its state directory (mount.state) is a copy", "session", s.id, "host", s.host, "addr", s.addr, "other", m.Host)
			l.refuse(q, status.Errorf(status.Stale, "session %d is that of %s on %s, which lives; mount.state here is a copy of its", s.id, s.mount, s.host))
		})
		return
	}
	if m.Try < s.try {
		l.refuse(q, status.Errorf(status.Again, "session %d was taken up by a later request", m.Session))
		return
	}
	if m.Successor && s.fencePredecessor(l, q, m) {
		return
	}
	if s.logReturn(l, q, m) {
		return
	}
	s.followRoot(l)
	s.try, s.mode, s.readOnly = m.Try, m.Mode, m.ReadOnly || k != nil && k.Rule.ReadOnly
	if s.root == 0 {
		if s.root, err = l.walkDir(nil, m.Path); err != nil {
			l.refuse(q, err)
			return
		}
	}
	if old := s.conn; old != nil {
		l.detach(old)
		old.Close()
	}
	if m.Finish {
		l.nameUnsynced(s)
	}
	s.filesNamed = m.Finish
	if m.Lapsed > 0 && !s.tracked(l) && l.mastersHave(wire.LongSessions) {
		l.log1(&state.SessionExpiry{ID: s.id}, nil) // it is about to be tracked, and this answer may be lost
	}
	returning, late := s.state == sessionReturning && l.inGrace(), s.mayHaveLost(l, m.Lapsed, state.LostWrite)
	locked, unlocked := l.takeUpLocks(s, m) // which may disconnect
	l.attach(s, q)
	forked := s.takeTimeline(l, m)
	kept := l.confirm(s, m, returning, late)
	l.slog.Info("mount is back", "session", s.id, "host", s.host, "mount", s.mount, "addr", s.addr, "held", len(m.Held), "kept", len(kept))
	reply := l.sessionReply(s, kept, forked)
	reply.LocksLost, reply.Unlocked, reply.KeptCached = !locked, unlocked, l.caps.KeepsCached(s.id)
	if m.Successor {
		s.welcomeSuccessor(l, q, reply)
	} else {
		l.reply(q, reply)
	}
	l.caps.Resume(s.id, m.Successor)
	l.checkGrace()
}

// confirm makes s hold and have open just what it claims and may have. late: no capability.
func (l *loop) confirm(s *session, m *wire.SessionOpen, returning, late bool) []wire.Held {
	if l.now.Sub(l.grace.since) > l.cfg.SessionLease { // else a mount could renew its filter for ever
		m.Cached = nil
	}
	kept := l.caps.Confirm(s.id, grants.Claims{
		Held: m.Held, Cached: m.Cached, Returning: returning, Late: late, Successor: m.Successor,
	})
	s.listing = cacheListing{}
	if m.Session != 0 {
		l.releaseStale(s)
	}
	return kept
}

// releaseStale gives up holds on orphans that the mount no longer has open.
func (l *loop) releaseStale(s *session) {
	held := state.OrphansOf(l.st, s.id)
	if stale := slices.DeleteFunc(held, func(ino inode.Ino) bool { return l.caps.IsOpen(s.id, ino) }); len(stale) > 0 {
		l.logFor(s, &state.ReleaseHold{Inos: stale}, nil)
	}
}

// attach ties a session to the connection of q.
func (l *loop) attach(s *session, q *request) {
	s.conn, s.state, s.seen, s.peer, s.unheard = q.conn, sessionAttached, l.now, q.conn, true
	_, s.addr = q.conn.Peer()
	s.key, _ = q.conn.Credential()
	s.version = strings.TrimPrefix(q.conn.PeerVersion(), "varve ")
	q.conn.SetValue(s)
	q.s = s
	l.later(func() { l.throttleAttached(s) }) // behind the reply
	s.recordRoot(l)
	l.chunks.Servers.MountConnected(peerOf(q.conn))
}

func (l *loop) sessionReply(s *session, kept []wire.Held, forked bool) *wire.SessionReply {
	return &wire.SessionReply{
		Session: s.id, Root: s.root, LeaseMillis: uint32(l.cfg.SessionLease.Milliseconds()),
		Epoch: l.epoch, Cluster: l.st.Cluster(), Kept: kept, Rule: s.rule(), Forked: forked,
	}
}

// walk finds an inode by its path from the root. wait.ErrWaiting: a mount may have changes on the way
// that the master does not know, and q is served again when it has told them. A nil q asks nobody.
func (l *loop) walk(q *request, path string) (inode.Ino, error) {
	ino := inode.Root
	for name := range strings.SplitSeq(path, "/") {
		if name == "" || name == "." {
			continue
		}
		if q != nil && !l.settled(q, ino) {
			return 0, wait.ErrWaiting
		}
		next, ok := l.st.Lookup(ino, name)
		if !ok && q != nil && q.role == tools {
			next, ok = q.s.lookupSnap(l.st, ino, name)
		}
		if !ok {
			return 0, status.Errorf(status.NotFound, "%s", path)
		}
		ino = next
	}
	return ino, nil
}

// walkDir finds a directory by its path.
func (l *loop) walkDir(q *request, path string) (inode.Ino, error) {
	ino, err := l.walk(q, path)
	if err != nil {
		return 0, err
	}
	if ino.ReadOnly() {
		return 0, status.Errorf(status.Invalid, "%s is in a snapshot; name a directory of the living tree", path)
	}
	if root := state.MirrorsOf(l.st).Over(ino); q != nil && q.role == mounts && root != 0 && root != ino {
		return 0, errBelowMirror
	}
	if l.attr(ino).Kind != inode.Dir {
		return 0, status.Errorf(status.NotDir, "%s", path)
	}
	return ino, nil
}

// detach notes that a connection has ended.
func (l *loop) detach(c *link.Conn) {
	s, _ := c.Value().(*session)
	if s == nil || s.conn != c {
		return
	}
	s.conn = nil
	for _, tag := range l.locks.DropWaits(s.id) {
		l.refuse(tag.(*request), status.Closed)
	}
	l.turns.Leave(s.id)
	if s.state == sessionAttached {
		s.state = sessionLost
		l.slog.Info("mount lost", "session", s.id, "host", s.host, "mount", s.mount, "err", c.Err())
	}
}

// sessionClose ends a session at the mount's wish.
func (l *loop) sessionClose(q *request, _ *wire.SessionClose) {
	l.closeSession(q.s, "at its wish", func(err error) {
		if err != nil {
			l.refuse(q, err)
			return
		}
		l.reply(q, &wire.Empty{})
	})
}

// closeSession takes all rights from a session and logs its end.
func (l *loop) closeSession(s *session, why string, done func(error)) {
	if s.state == sessionReturning && l.inGrace() { // requests go on before its end is logged, and must wait for its notes
		l.caps.Inherit(s.id, false)
	}
	s.state = sessionClosing
	l.caps.DropUnlisted(s.id)
	l.caps.SeizeRevoked(s.id)
	l.checkGrace()
	l.log1(&state.SessionClose{ID: s.id}, func(_ state.Result, err error) {
		if err == nil {
			l.ended(s)
			l.slog.Info("session closed", "session", s.id, "host", s.host, "mount", s.mount, "why", why)
		}
		if done != nil {
			done(err)
		}
	})
}

// ended forgets a session that the state no longer has. Its leases are reconciled.
func (l *loop) ended(s *session) {
	s.state = sessionClosed
	l.caps.Leave(s.id)
	l.quota.EndSession(s.id)
	l.confine.Leave(s.id)
	s.setUnreserved(l, 0)
	delete(l.sessions, s.id)
	l.ordered = slices.DeleteFunc(l.ordered, func(other *session) bool { return other == s })
	l.wakeLocks(l.locks.CloseSession(s.id))
	l.turns.Leave(s.id)
	if s.conn != nil {
		s.conn.SetValue((*session)(nil))
	}
}

// wasDeaf notes that this process stood still, perhaps with its whole machine: nobody was
// silent in that time, and mounts that stood still with it need theirs to speak.
func (l *loop) wasDeaf(pause time.Duration) {
	for _, s := range l.sessions {
		s.seen = s.seen.Add(pause)
		if s.seen.After(l.now) {
			s.seen = l.now
		}
	}
}

// checkSessions expires and closes sessions that have been silent. A holder of the cluster key that pings is
// never expelled: it may be waiting for chunkservers to take what it has written, and would lose it.
func (l *loop) checkSessions() {
	all := l.sortedSessions()
	anyAbsent := slices.ContainsFunc(all, (*session).absent)
	for _, s := range all {
		s.access().CheckOverdue()
		s.followRoot(l)
		silent := l.now.Sub(s.seen)
		s.countDelays(l, silent)
		switch s.state {
		case sessionAttached:
			l.nameSlow(s)
			l.endSlowTailReads(s)
			l.keepToBudget(s)
			s.recordRoot(l)
			if anyAbsent {
				s.yieldToWaiters(l)
			}
			// A living connection proves that the process lives, but rights end
			// when it has not pinged: the mount itself counts from its last ping.
			if silent > l.cfg.SessionLease && !l.cfg.keepAttached {
				s.conn.Close()
				l.detach(s.conn)
				l.logExpiry(s)
			}
		case sessionReturning, sessionLost:
			if silent > l.cfg.SessionLease {
				l.logExpiry(s)
			}
		case sessionExpired, sessionAbsent:
			s.checkSilent(l, silent)
		}
	}
}

// logExpiry expires a silent session as soon as the changelog has an entry of this moment. By that entry the next
// master knows that others may have got its capabilities (mayHaveLost).
func (l *loop) logExpiry(s *session) {
	if s.expiring {
		return
	}
	if now := l.wall(); !s.tracked(l) && l.steps.ForEntries(now) != now { // the entry would have too early a time
		l.closeSession(s, "silent while a step of the clock cannot be logged", nil)
		return
	}
	s.expiring = true
	seen := s.seen
	l.log1(s.expiryOp(l, true, state.AsyncOp{}), func(_ state.Result, err error) {
		s.expiring = false
		if err == nil && s.seen.Equal(seen) && !s.gone() {
			l.expire(s)
		}
	})
}

// expire makes a session's rights anybody's who asks for them.
func (l *loop) expire(s *session) {
	l.slog.Warn("mount has not been heard of; others may take its capabilities", "session", s.id, "host", s.host, "mount", s.mount)
	if s.state == sessionReturning && l.inGrace() { // else it holds what it was presumed to
		l.caps.Inherit(s.id, s.tracked(l) && s.inherited.Lost&state.LostWrite == 0)
	}
	s.state, s.conn = sessionExpired, nil
	l.quota.EndSession(s.id)
	l.caps.DropUnlisted(s.id)
	l.caps.SeizeRevoked(s.id)
	l.grace.locksLogged = false
	l.checkGrace()
}

// nameSlow tells the operator of a mount that others have been waiting for.
func (l *loop) nameSlow(s *session) {
	ino, ns := l.caps.Longest(s.id, l.nanos())
	waited := time.Duration(ns)
	if waited < l.cfg.RecallLimit || l.now.Sub(s.named) < l.cfg.RecallLimit {
		return
	}
	s.named = l.now
	l.slog.Warn("others wait for a mount that has not given a file back; it may be waiting for chunkservers; if it hangs, end its process",
		"session", s.id, "host", s.host, "mount", s.mount, "addr", s.addr, "path", l.st.PathOf(ino), "for", waited.Round(time.Second))
}

func (l *loop) sortedSessions() []*session { return slices.Clone(l.ordered) }

// ifGone goes on with a request with gone when the process at the other end of c is dead, or
// with alive when it answers. One of both comes: a connection on which nothing is heard ends.
func (l *loop) ifGone(q *request, c *link.Conn, gone, alive func()) {
	in, room := l.in, l.chunks
	c.Start(&wire.Ping{}, nil, func(r *link.Reply) { // whatever the answer is, even that it does not know the question
		r.Free()
		in.post(func(l *loop) {
			switch {
			case room != l.chunks: // this master has begun or ceased to lead
				l.refuse(q, notLeading)
			case c.Err() != nil:
				gone()
			default:
				alive()
			}
		})
	})
}

// sessionNamed finds a session by its number.
func (l *loop) sessionNamed(text string) (*session, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return nil, status.Errorf(status.Invalid, "session %q: 'varve status --json' has their numbers", text)
	}
	s := l.sessions[id]
	if s == nil {
		return nil, status.Errorf(status.Stale, "there is no session %d", id)
	}
	return s, nil
}
