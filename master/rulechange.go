package master

import (
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// A mount answers changes before the master sees them. So a new rule is logged only when each mount of the credential
//
//  1. has been told what holds meanwhile (auth.Rule.Towards), and has answered that its async operations have arrived;
//  2. has given back each W that it had then, and with it its dirty data.
//
// Nothing of this is in the changelog: a mount goes by the announcement until its connection ends, and its next
// SessionReply has the rule that holds then, whichever master sends it.

const (
	ruleChangeLimit = 30 * time.Second      // that a new rule waits for the mounts, or Config.RecallLimit
	ruleChangePoll  = 10 * time.Millisecond // between two looks at them
)

// announcement is what a mount was told on one connection.
type announcement struct {
	conn     *link.Conn
	rule     *auth.Rule
	root     inode.Ino // of the new rule
	answered bool      // step 1 is done
	drained  bool      // and step 2
	expiry   bool      // no new rule follows: the credential is about to expire
}

// writingOut reports whether a mount was told on its present connection to write out before an expiry.
func (s *session) writingOut() bool {
	a := s.announced
	return a != nil && a.expiry && a.conn == s.conn
}

// WriteOut is credentials.Host's.
func (h credentialHost) WriteOut(id uint64) {
	if s := h.l.sessions[id]; s.conn != nil {
		next := *s.rule
		next.ReadOnly = true
		announceRule(h.l, s, &next).expiry = true
	}
}

// enforced is the rule by which the users of a confined session are mapped now.
func (s *session) enforced() *auth.Rule {
	if a := s.announced; a != nil && a.answered && a.conn == s.conn {
		return a.rule
	}
	return s.rule
}

// nextRoot is the root that an announced rule has in place of the present one; 0: none. A mount knows nothing of roots,
// so the master grants it no W outside.
func (s *session) nextRoot() inode.Ino {
	if a := s.announced; a != nil && a.answered && a.conn == s.conn && a.root != s.rule.Root {
		return a.root
	}
	return 0
}

// ruleChange is a new rule on its way to the mounts.
type ruleChange struct {
	l    *loop
	next func(credential string) *auth.Rule // nil: it keeps its rule
	told map[*session]*announcement
}

// Drain is credentials.Host's.
func (h credentialHost) Drain(next func(credential string) *auth.Rule, done func(late []string)) {
	c := &ruleChange{l: h.l, next: next, told: map[*session]*announcement{}}
	deadline := h.l.now.Add(min(ruleChangeLimit, h.l.cfg.RecallLimit))
	var look func()
	look = func() {
		late := c.step()
		if len(late) > 0 && h.l.now.Before(deadline) {
			h.After(ruleChangePoll, look)
			return
		}
		var names []string
		for _, s := range late {
			if !s.rule.ReadOnly {
				names = append(names, s.host+":"+s.mount)
			}
			h.l.slog.Warn("a mount was not ready for a new rule; what it has not written may be lost",
				"credential", s.credential, "session", s.id, "addr", s.addr)
		}
		done(names)
		awaitRule(h.l)
		h.After(ruleChangeLimit, c.withdraw)
	}
	look()
}

// awaitRule follows a new rule through the pipeline. Meanwhile a mount would be told the old one, and hear of no
// announcement: so no confined session is taken up, and one that begins is behind a barrier.
func awaitRule(l *loop) {
	c := &change{loop: l, logged: true, done: func(state.Result) {}, fail: func(error) {}}
	c.Defer(func() {
		if l.newRule == c {
			l.newRule = nil
			l.waits.Wake(wait.For(wait.RuleApplied))
		}
	})
	l.newRule = c
	l.append(c, &state.Commit{})
}

// step tells the mounts that have not been told on their present connection, and returns those that are not ready.
func (c *ruleChange) step() (late []*session) {
	for _, s := range c.l.sortedSessions() {
		next := c.next(s.credential)
		if next == nil || s.absent() {
			continue
		}
		if a := c.told[s]; s.conn != nil && (a == nil || a.conn != s.conn) {
			c.told[s] = announceRule(c.l, s, next)
		}
		if a := c.told[s]; a == nil || a.conn != s.conn || !a.drained {
			late = append(late, s)
		}
	}
	return late
}

// announceRule begins step 1 for a mount that is connected.
func announceRule(l *loop, s *session, next *auth.Rule) *announcement {
	a := &announcement{conn: s.conn, rule: s.rule.Towards(next), root: next.Root}
	if !l.st.Within(s.root, next.Root) || !next.Admits(hostOf(s.addr)) { // the session will end
		a.rule.ReadOnly = true
	}
	s.announced = a
	in := l.in
	a.conn.Start(&wire.RuleChange{Rule: *a.rule, Pending: true}, nil, func(reply *link.Reply) {
		err := reply.Decode(&wire.Empty{})
		reply.Free()
		if err == nil {
			in.post(func(l *loop) { a.drain(l, s) })
		}
	})
	return a
}

// drain takes the answer of a mount, and revokes W. What the mount does under a W that it gets later, both rules allow.
func (a *announcement) drain(l *loop, s *session) {
	if s.conn != a.conn {
		return
	}
	a.answered = true
	s.barUntil(l.moves.last)
	w := l.waits.Group(func() { a.drained = true })
	for _, ino := range slices.Collect(l.caps.Written(s.id)) {
		l.revoke(w, s, ino, l.caps.Held(ino, s.id)&^inode.W)
	}
	a.drained = !w.Waiting()
}

// withdraw ends the announcements that no new connection has ended: the rule was not logged.
func (c *ruleChange) withdraw() {
	for _, s := range c.l.sortedSessions() {
		if a := c.told[s]; a != nil && s.announced == a && s.conn == a.conn {
			s.announced = nil
			a.conn.Start(&wire.RuleChange{Rule: *s.rule}, nil, (*link.Reply).Free)
		}
	}
}
