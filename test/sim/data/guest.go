package data

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/permit"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// guest is what a mount with a credential has beyond others. It follows client/rule.go and client/credential.go.
type guest struct {
	root      inode.Ino
	rule      *auth.Rule // nil before the first session
	announced *auth.Rule // that holds until the master names the rule again; nil: none
	changing  int        // changes that were admitted and have not ended
	waiting   int        // announcements that wait for them
	// evicted: its lease has run out or its session has ended, and it has not yet found out what that has cost. Only
	// then may it lose anything.
	evicted bool
	ousted  bool // its credential keeps it out, which it may not know yet

	locks locker
}

// awaitKey waits until the host has the file of a credential.
func (m *mount) awaitKey() {
	w := m.w
	for ; m.guest != nil && m.key == nil; w.Sleep(2 * seed.Ms) {
		if k := w.credential(w.credentialOf(m.n)); k != nil {
			m.key = w.access.keys[k.Key]
			return
		}
		w.Sleep(20 * seed.Ms)
	}
}

// ruled takes over what a SessionReply says of the credential.
func (m *mount) ruled(reply *wire.SessionReply, o reconnect.Outcome) {
	g := m.guest
	g.root, g.rule, g.announced = reply.Root, reply.Rule, nil
	g.evicted = g.evicted || !o.Began && !m.alive()
	g.locks.confirm(m, o)
}

// enforced is the rule that the mount goes by.
func (g *guest) enforced() *auth.Rule {
	if g.announced != nil {
		return g.announced
	}
	return g.rule
}

// admit begins a change, which endChange ends; false: the rule forbids it. req is nil for a change of bytes.
func (m *mount) admit(req wire.Message) bool {
	g := m.guest
	if g == nil {
		return true
	}
	for g.rule == nil || g.waiting > 0 && g.changing > 0 { // the product counts those of before an announcement apart
		m.w.Sleep(1 * seed.Ms)
	}
	rule := g.enforced()
	if rule.ReadOnly {
		return false
	}
	bound, limited := rule.Bound()
	if made, ok := req.(*wire.Make); ok {
		as, _ := rule.Map(0, 0)
		made.Uid, made.Gid = as.Uid, as.Gid
	}
	if limited && permit.For(bound, seenBy{m.w.truth.st, m}).Check(req) != nil {
		return false
	}
	g.changing++
	if limited && permit.For(bound, permit.Empty{}).Check(req) != nil {
		m.drainAsync()
	}
	return true
}

func (m *mount) endChange() {
	if m.guest != nil {
		m.guest.changing--
	}
}

// seenBy is the tree as a mount would find it out: with the inodes of which the master does not know yet.
type seenBy struct {
	*state.State
	m *mount
}

// Permissions is permit.Tree's.
func (t seenBy) Permissions(ino inode.Ino) (inode.Attr, inode.ACL, bool) {
	if f := t.m.files[ino]; f != nil && f.proto.Async.Making {
		return f.attr, nil, true
	}
	return t.State.Permissions(ino)
}

// changeRule answers a wire.RuleChange.
func (m *mount) changeRule(r *link.Request) {
	var msg wire.RuleChange
	err := r.Decode(&msg)
	r.Free()
	if err != nil {
		m.w.Failf("%s: %v", m.host, err)
	}
	m.w.Notef("%s: is told %+v", m.host, msg)
	g := m.guest
	if g.announced = nil; !msg.Pending {
		r.Reply(&wire.Empty{}, nil, nil)
		return
	}
	g.announced = &msg.Rule
	g.waiting++
	m.Go(func() {
		for g.changing > 0 {
			m.w.Sleep(1 * seed.Ms)
		}
		g.waiting--
		for slices.ContainsFunc(m.sorted(), func(f *file) bool { return f.data.Stranded() }) {
			m.w.Sleep(1 * seed.Ms)
		}
		m.drainAsync()
		r.Reply(&wire.Empty{}, nil, nil)
	})
}

// lockedOut ends the process of a mount that the masters refuse for good. Its host mounts again later.
func (m *mount) lockedOut(why error) {
	w := m.w
	w.Notef("%s is locked out: %v", m.host, why)
	m.kill()
	w.later(func() { w.mounts[m.n] = w.newMount(m.host, m.n) })
}

// oust is called when the changelog has changed credentials. The master does not wait for a mount that they lock out, so
// from here on its view is its own. Only a revocation may cost it anything.
func (a *access) oust() {
	w := a.w
	for _, m := range w.mounts[1:] {
		g := m.guest
		if m.Dead() || g.root == 0 {
			continue
		}
		k := state.CredentialsOf(w.truth.st).WithKey(m.key.Public())
		if k != nil && w.truth.st.Within(g.root, k.Rule.Root) {
			continue
		}
		if k != nil && m.alive() {
			m.losesAll(status.LockedOut)
		}
		g.ousted, g.evicted = true, true
	}
}

func (m *mount) losesAll(why error) {
	if m.async.queue.Open() > 0 {
		m.loses("async operations", why)
	}
	for _, f := range m.sorted() {
		if f.data.Undelivered() && !f.data.Claimed() {
			m.loses(f.writes(), why)
		}
	}
}

// loses is called when a mount gives up something that it has answered.
func (m *mount) loses(what string, why error) {
	if m.guest != nil && !m.guest.evicted {
		m.w.Failf("%s was not evicted, and loses %s: %v", m.host, what, why)
	}
}

// recovered ends the excuse of an eviction, when nothing of before it is left.
func (m *mount) recovered() {
	g := m.guest
	if g == nil || !g.evicted || m.ses.Conn() == nil || !m.alive() || m.async.queue.Open() > 0 {
		return
	}
	for _, f := range m.files {
		if f.data.Stranded() || f.data.Claimed() {
			return
		}
	}
	g.evicted = false
}
