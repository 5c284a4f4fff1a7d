package master

import (
	"net/netip"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Package confine decides what a session with a credential may do. This file connects it to the loop.

func newConfineManager(l *loop) *confine.Manager {
	return confine.New(confineHost{host{l}}, confine.Config{
		RecallLimit: l.cfg.RecallLimit, MaxRevoked: grants.MaxRevoked, Log: l.slog, KindNames: kindNames,
	})
}

// confineHost is the loop as a confine.Host.
type confineHost struct{ host }

func (h confineHost) Nanos() int64                              { return h.l.nanos() }
func (h confineHost) WakeLocks(woken []locks.Woken)             { h.l.wakeLocks(woken) }
func (h confineHost) AwaitRestore(w *wait.Group, ino inode.Ino) { h.l.trash.AwaitRestore(w, ino) }

func (h confineHost) AwaitVoided(top, to inode.Ino, retry func()) error {
	return h.l.awaitVoided(top, to, retry)
}

func (h confineHost) CheckTrashTime(uid *uint32, seconds uint32) error {
	return h.l.trash.CheckTrashTime(uid, seconds)
}

// confinedMount is a session as a confine.Mount.
type confinedMount struct {
	l *loop
	s *session
}

func (m confinedMount) Info() confine.Info {
	return confine.Info{View: m.s.view(), Host: m.s.host, Mount: m.s.mount, Addr: m.s.addr}
}

func (m confinedMount) Conn() confine.Conn {
	if m.s.conn == nil {
		return nil
	}
	return confinedConn{m, m.s.conn}
}

func (m confinedMount) IP() netip.Addr   { return hostOf(m.s.addr) }
func (m confinedMount) Gone() bool       { return m.s.gone() }
func (m confinedMount) Absent() bool     { return m.s.absent() }
func (m confinedMount) Ending() bool     { return m.s.state >= sessionClosing }
func (m confinedMount) LogLostLock()     { m.s.logLoss(m.l, nil, state.LostLock) }
func (m confinedMount) Disconnect()      { m.l.disconnect(m.s) }
func (m confinedMount) Evict(why string) { m.l.evict(m.s, why, nil) }

func (m confinedMount) Seize(ino inode.Ino, keep inode.Rights) { m.l.caps.Seize(m.s.id, ino, keep) }

func (m confinedMount) Drop(ino inode.Ino) { m.l.caps.Release(m.s.id, ino, 0) }

func (m confinedMount) Revoke(w *wait.Group, ino inode.Ino, keep inode.Rights) {
	m.l.caps.Revoke(w, m.s.id, ino, keep)
}

// confinedConn is a connection as a confine.Conn.
type confinedConn struct {
	of   confinedMount
	conn *link.Conn
}

func (c confinedConn) Tell(m *wire.RuleChange, accepted func()) {
	h, answered := host{c.of.l}, c.of.l.throttle.Await(c.of.s.forThrottle())
	c.of.l.inOrder(c.of.s, func() {
		c.conn.Start(m, nil, func(reply *link.Reply) {
			h.Post(answered)
			ok := accepted != nil && reply.Decode(&wire.Empty{}) == nil
			if reply.Free(); ok {
				accepted()
			}
		})
	})
}

// A change that has begun is a confine.Change.

func (c *change) Logged() bool { return c.logged }

func (c *change) DrainingSince(first time.Time) time.Time {
	if c.draining.IsZero() {
		c.draining = first
	}
	return c.draining
}

// access decides what s may do. It is nil, and allows everything, if s is nil or has the cluster key.
func (s *session) access() *confine.Session {
	if s == nil {
		return nil
	}
	return s.confinement
}

func (s *session) confined() bool     { return s.access().Confined() }
func (s *session) fenced() bool       { return s.access().Fenced() }
func (s *session) rule() *auth.Rule   { return s.access().Rule() }
func (s *session) credential() string { return s.access().Credential() }

func (s *session) view() confine.View { return confine.View{Root: s.root, ReadOnly: s.readOnly} }

// admitConfined ends admit for a connection that has proved a credential. The row is open to it.
func (q *request) admitConfined() (err error) {
	switch {
	case q.s == nil: // the row needs no session
		return nil
	case !q.s.confined():
		return status.Errorf(status.Stale, "session %d is not that of this credential", q.s.id)
	}
	q.inodes, err = q.s.access().Admit(q.row.confined, q.m)
	return err
}

func (q *request) forConfine() confine.Request {
	return confine.Request{Message: q.m, Scope: q.row.confined, Inodes: q.inodes, Reads: q.allowed&readOnly != 0}
}

// mayList reports whether the session's rule would allow a wire.ReadDir.
func (s *session) mayList(dir inode.Ino) bool {
	if !s.confined() {
		return true
	}
	m, scope := &wire.ReadDir{Ino: dir}, confine.OfReadDir
	inodes, err := s.access().Admit(scope, m)
	return err == nil && s.access().Check(confine.Request{Message: m, Scope: scope, Inodes: inodes, Reads: true}) == nil
}

// check refuses a request that the rule of its session or a mirror does not allow now.
func (q *request) check() error {
	if q.s.confined() {
		if err := q.s.access().Check(q.forConfine()); err != nil {
			return err
		}
	}
	return q.mirrors.check(q)
}

// caller is the process for which a tool asks, on the mount that the request came through. Without a user it is the
// superuser; without a mount it has the cluster key, and the whole file system. It is good until the state is replaced.
func (l *loop) caller(q *request, user *wire.Asker) *access.Caller {
	if q == nil || q.s == nil {
		return l.confine.Caller(nil, confine.View{}, user)
	}
	return l.confine.Caller(q.s.access(), q.s.view(), user)
}

// owner is caller for the questions in which mounts of earlier versions name only the user. Since his groups are not
// known, restricted is false for those: what depends on modes cannot be checked.
func (l *loop) owner(q *request, user *wire.Asker, uid *uint32) (c *access.Caller, restricted bool) {
	if user == nil && uid != nil {
		return l.caller(q, confine.AskerOf(uid, nil)), q.s.confined()
	}
	return l.caller(q, user), user != nil || q.s.confined()
}
