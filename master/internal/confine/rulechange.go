package confine

import (
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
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
	conn     Conn
	rule     *auth.Rule
	root     inode.Ino // of the new rule
	answered bool      // step 1 is done
	drained  bool      // and step 2
	expiry   bool      // no new rule follows: the credential is about to expire
}

// WritingOut reports whether a mount was told on its present connection to write out before an expiry.
func (s *Session) WritingOut() bool {
	if !s.Confined() {
		return false
	}
	a := s.announced
	return a != nil && a.expiry && a.conn == s.mount.Conn()
}

// WriteOut has the mount write what it has accepted, and refuse changes for as long as its connection lasts.
func (s *Session) WriteOut() {
	if s.mount.Conn() != nil {
		next := *s.rule
		next.ReadOnly = true
		s.announceRule(&next).expiry = true
	}
}

// SetRule gives a session the rule that the changelog has now, and closes its connection.
func (s *Session) SetRule(rule *auth.Rule) {
	moved := s.rule.Root != rule.Root
	s.rule, s.m.roots = rule, nil
	s.mount.Disconnect()
	if moved {
		s.barUntil(s.m.moves.last)
		s.DropOutside(Everywhere)
	}
	if rule.ReadOnly {
		s.m.sweepLocks()
	}
}

// RestoredRule is the rule of the credential if the root of the session's rule was removed, and has come back from the
// trash with a new number; else nil.
func (s *Session) RestoredRule() *auth.Rule {
	if s.Fenced() && s.m.attr(s.rule.Root).Nlink == 0 {
		if rule := ruleOf(s.m.st, s.credential); s.m.attr(rule.Root).Nlink != 0 {
			return rule
		}
	}
	return nil
}

// enforced is the rule by which the users of a confined session are mapped now.
func (s *Session) enforced() *auth.Rule {
	if a := s.announced; a != nil && a.answered && a.conn == s.mount.Conn() {
		return a.rule
	}
	return s.rule
}

// nextRoot is the root that an announced rule has in place of the present one; 0: none. A mount knows nothing of roots,
// so the master grants it no W outside.
func (s *Session) nextRoot() inode.Ino {
	if a := s.announced; a != nil && a.answered && a.conn == s.mount.Conn() && a.root != s.rule.Root {
		return a.root
	}
	return 0
}

// ruleChange is a new rule on its way to the mounts.
type ruleChange struct {
	m    *Manager
	next func(credential string) *auth.Rule // nil: it keeps its rule
	told map[*Session]*announcement
}

// Drain calls done, which logs the new rules, when no mount has a change on its way that the next rule of its
// credential would refuse. done gets the names of the mounts that were not ready in time.
func (m *Manager) Drain(next func(credential string) *auth.Rule, done func(late []string)) {
	c := &ruleChange{m: m, next: next, told: map[*Session]*announcement{}}
	deadline := m.host.Now().Add(min(ruleChangeLimit, m.cfg.RecallLimit))
	var look func()
	look = func() {
		late := c.step()
		if len(late) > 0 && m.host.Now().Before(deadline) {
			m.host.After(ruleChangePoll, look)
			return
		}
		var names []string
		for _, s := range late {
			who := s.mount.Info()
			if !s.rule.ReadOnly {
				names = append(names, who.Host+":"+who.Mount)
			}
			m.cfg.Log.Warn("a mount was not ready for a new rule; what it has not written may be lost",
				"credential", s.credential, "session", s.id, "addr", who.Addr)
		}
		done(names)
		m.awaitRule()
		m.host.After(ruleChangeLimit, c.withdraw)
	}
	look()
}

// awaitRule follows a new rule through the pipeline. Meanwhile a mount would be told the old one, and hear of no
// announcement: so no confined session is taken up, and one that begins is behind a barrier.
func (m *Manager) awaitRule() {
	k := &marker{}
	m.newRule = k
	m.host.Log(&state.Commit{}, func(state.Result, error) {
		if m.newRule == k {
			m.newRule = nil
			m.host.Waits().Wake(wait.For(wait.RuleApplied))
		}
		for _, release := range k.deferred {
			release()
		}
	})
}

// RulePending reports whether a new rule is in the pipeline. wait.RuleApplied follows.
func (m *Manager) RulePending() bool { return m.newRule != nil }

// marker is an empty entry of the changelog as an attempt.
type marker struct{ deferred []func() }

func (k *marker) Logged() bool         { return true }
func (k *marker) Defer(release func()) { k.deferred = append(k.deferred, release) }

// step tells the mounts that have not been told on their present connection, and returns those that are not ready.
func (c *ruleChange) step() (late []*Session) {
	for _, s := range c.m.sortedSessions() {
		next := c.next(s.credential)
		if next == nil || s.mount.Absent() {
			continue
		}
		if a := c.told[s]; s.mount.Conn() != nil && (a == nil || a.conn != s.mount.Conn()) {
			c.told[s] = s.announceRule(next)
		}
		if a := c.told[s]; a == nil || a.conn != s.mount.Conn() || !a.drained {
			late = append(late, s)
		}
	}
	return late
}

// announceRule begins step 1 for a mount that is connected.
func (s *Session) announceRule(next *auth.Rule) *announcement {
	a := &announcement{conn: s.mount.Conn(), rule: s.rule.Towards(next), root: next.Root}
	if !s.m.st.Within(s.mount.Info().Root, next.Root) || !next.Admits(s.mount.IP()) { // the session will end
		a.rule.ReadOnly = true
	}
	s.announced, s.m.roots = a, nil
	host := s.m.host
	a.conn.Tell(&wire.RuleChange{Rule: *a.rule, Pending: true}, func() { host.Post(func() { s.drain(a) }) })
	return a
}

// drain takes the answer of a mount, and revokes W. What the mount does under a W that it gets later, both rules allow.
func (s *Session) drain(a *announcement) {
	if s.mount.Conn() != a.conn {
		return
	}
	a.answered = true
	s.barUntil(s.m.moves.last)
	w := s.m.host.Waits().Group(func() { a.drained = true })
	for _, ino := range slices.Collect(s.m.caps.Written(s.id)) {
		s.mount.Revoke(w, ino, s.m.caps.Held(ino, s.id)&^inode.W)
	}
	a.drained = !w.Waiting()
}

// withdraw ends the announcements that no new connection has ended: the rule was not logged.
func (c *ruleChange) withdraw() {
	for _, s := range c.m.sortedSessions() {
		if a := c.told[s]; a != nil && s.announced == a && s.mount.Conn() == a.conn {
			s.announced = nil
			a.conn.Tell(&wire.RuleChange{Rule: *s.rule}, nil)
		}
	}
}
