package master

import (
	"fmt"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/credentials"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// credentialHost is the loop as a credentials.Host.
type credentialHost struct{ host }

func (h credentialHost) Mounts() (list []credentials.Mount) {
	for _, s := range h.l.sortedSessions() {
		if s.confined() && s.state < sessionClosing {
			list = append(list, credentials.Mount{
				Session: s.id, Credential: s.credential(), Name: s.host + ":" + s.mount, Absent: s.absentFor(h.l),
				Key: s.key, Addr: hostOf(s.addr), Root: h.l.coveredRoot(s.root), Rule: s.rule(),
				WritingOut: s.access().WritingOut(),
			})
		}
	}
	return list
}

func (h credentialHost) End(id uint64, why string) { h.l.endConfined(h.l.sessions[id], why) }

func (h credentialHost) Reconnect(id uint64, rule *auth.Rule) {
	s := h.l.sessions[id]
	s.readOnly = s.readOnly || rule.ReadOnly
	s.access().SetRule(rule)
}

func (h credentialHost) Drain(next func(credential string) *auth.Rule, done func(late []string)) {
	h.l.confine.Drain(next, done)
}

func (h credentialHost) WriteOut(id uint64) { h.l.sessions[id].access().WriteOut() }

func (h credentialHost) UpcomingTime() int64 { return h.l.steps.Upcoming(h.l.wall()) }

func (h credentialHost) Changed() {
	h.l.throttle.Update(state.CredentialsOf(h.l.st))
	h.l.chunks.Revocations.Update()
}

func (h credentialHost) Limits(credential string) *wire.RateLimits {
	limits := h.l.throttle.Describe(credential)
	if limits != nil && (limits.Read != nil || limits.Write != nil) {
		limits.Unenforced = h.OldServer(wire.Release5)
	}
	return limits
}

func (h credentialHost) OldServer(f wire.Features) string {
	for _, s := range h.l.chunks.Servers.Sorted() {
		if s.Connected && !s.Features.Has(f) {
			return s.Addr
		}
	}
	return ""
}

// endConfined ends a session against the mount's will.
func (l *loop) endConfined(s *session, why string) {
	l.closeSession(s, why, nil)
	l.disconnect(s)
}

// disconnect closes the connection of a session, if it has one. Nothing that has come on it is served any more.
func (l *loop) disconnect(s *session) {
	if conn := s.conn; conn != nil {
		s.replies.flush(l.met, false)
		conn.Close()
		l.detach(conn)
	}
}

// admitMount finds the credential with which a SessionOpen has come; nil: the mount has the cluster key.
func (l *loop) admitMount(q *request, m *wire.SessionOpen) (*state.Credential, error) {
	key, confined := q.conn.Credential()
	if !confined {
		return nil, nil
	}
	_, addr := q.conn.Peer()
	root := m.Root
	if m.Session != 0 {
		root = l.coveredRoot(root)
	}
	k, err := l.credentials.Admit(credentials.Mount{Key: key, Addr: hostOf(addr), Root: root})
	if err == nil && k.Rule.Mirror && !q.conn.Has(wire.Mirrors) {
		return nil, l.credentials.Refuse(k.Name, hostOf(addr), status.LockedOut, "is for 'varve mirror', which this version lacks")
	}
	return k, err
}

// strangerPatience is how long a connection lasts whose key no credential accepts: time enough to be told so, and for a
// standby to apply the entry that has added the key.
const strangerPatience = 3 * time.Second

// watchStranger closes a new connection if no credential accepts its key after a while.
func (l *loop) watchStranger(c *link.Conn, key auth.PublicKey) {
	host{l}.After(strangerPatience, func() {
		if state.CredentialsOf(l.st).WithKey(key) == nil {
			c.Close()
		}
	})
}

// refuseStranger is the error for a request with a key that no credential accepts; else nil. Only the leader's word is
// final: another master may be behind.
func (l *loop) refuseStranger(q *request) error {
	key, confined := q.conn.Credential()
	switch {
	case !confined || state.CredentialsOf(l.st).WithKey(key) != nil:
		return nil
	case !l.helm.Ready():
		return notLeading
	}
	_, err := l.admitMount(q, &wire.SessionOpen{})
	return err
}

// openConfined logs a new session of a mount with a credential.
func (l *loop) openConfined(q *request, m *wire.SessionOpen, k *state.Credential, done func(state.Result, error)) {
	_, addr := q.conn.Peer()
	root, err := l.confine.MountRoot(m, &k.Rule, func(path string) (inode.Ino, error) { return l.walkDir(q, path) })
	switch {
	case err == wait.ErrWaiting:
	case err == status.Access, state.SnapsOf(l.st).Hides(k.Name, root.Snap()):
		why := fmt.Sprintf("does not cover this path, %.200q; without a path it mounts its own directory", m.Path)
		done(state.Result{}, l.credentials.Refuse(k.Name, hostOf(addr), status.Access, why))
	case err != nil:
		done(state.Result{}, err)
	case q.s.mirrorRights(l.st, root) == 0:
		done(state.Result{}, errBelowMirror)
	default:
		op := &state.ConfinedOpen{Root: root, SessionOpen: state.SessionOpen{
			Host: m.Host, Mount: m.Mount, Path: shortPath(l.st.PathOf(root)), ReadOnly: m.ReadOnly || k.Rule.ReadOnly,
		}}
		op.Key, _ = q.conn.Credential()
		l.credentials.Open(k, hostOf(addr), op, done)
	}
}

// shortPath cuts a path to what a session can hold.
func shortPath(p string) string { return p[:min(len(p), 1024)] }

// credentialOrder makes a request an order about a credential.
func (l *loop) credentialOrder(q *request) credentials.Order {
	return credentials.Order{By: q.by(), Done: func(info *wire.CredentialInfo, err error) {
		if err != nil {
			l.refuse(q, err)
			return
		}
		l.answer(q, &wire.CredentialReply{
			Credential: *info, Cluster: l.st.Cluster(), Masters: l.masters(q),
			Pin: l.cfg.Keys.Now().InUse().Pin.String(),
		}, nil)
	}}
}

// withRoot is the handler of an order that may name a directory.
func withRoot(order func(*credentials.Manager, *wire.CredentialArgs, inode.Ino, credentials.Order)) handler {
	return askLater(func(l *loop, q *request, args *wire.CredentialArgs) {
		var root inode.Ino
		var err error
		if args.Path != nil {
			root, err = l.walkDir(q, *args.Path)
		}
		switch {
		case err == wait.ErrWaiting:
		case err != nil:
			l.refuse(q, err)
		default:
			order(l.credentials, args, root, l.credentialOrder(q))
		}
	})
}

func (l *loop) askRevokeCredential(q *request, args *wire.CredentialArgs) {
	l.credentials.Revoke(args.Name, l.credentialOrder(q))
}

func (l *loop) askRotateCredential(q *request, args *wire.RotateArgs) {
	l.credentials.Rotate(args, l.credentialOrder(q))
}

// askCredentials answers wire.AskCredentials, beside the loop.
func (l *loop) askCredentials(q *request, _ []byte) {
	list := l.credentials.List()
	q.packed = q.local == nil
	l.answerLater(q, func() (any, error) { return list, nil })
}
