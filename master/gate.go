package master

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/internal/daemon/watchdog"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// gate is where the requests of one role come in. Its methods run on the read goroutines of the connections; each
// connection of a mount has a gate of its own.
type gate struct {
	in   *inbox
	role allow // mounts, tools or chunkservers
	// share is that of a mount's connection; nil: the gate never waits for the loop.
	share *share

	// health is Master.Health, for tools; nil: it is not asked.
	health func() error

	vetted  bool // a credential has the key of the connection
	applied bool // a wire.Enrol has come

	claims []wire.HeldLock // for the next SessionOpen
}

// vet has the loop look at the key of a credential until that is known. So nothing of a stranger's is decoded or queued,
// but for one wire.Enrol.
func (g *gate) vet(c *link.Conn, kind wire.Kind) error {
	switch _, confined := c.Credential(); {
	case kind == wire.KindEnrol && g.applied:
		return status.Errorf(status.Invalid, "a connection asks to be enrolled only once")
	case kind == wire.KindEnrol:
		g.applied = true
		return nil
	case !confined || g.vetted:
		return nil
	}
	verdict := make(chan error, 1)
	if g.in.post(func(l *loop) { verdict <- l.refuseStranger(&request{conn: c}) }) {
		select {
		case err := <-verdict:
			g.vetted = err == nil
			return err
		case <-c.Done():
		}
	}
	return status.Closed
}

// refuseInStall answers the first question of a tool in place of a loop that stands still.
func (g *gate) refuseInStall(kind wire.Kind) error {
	if kind != wire.KindWho || g.health == nil {
		return nil
	}
	if stall := g.health(); errors.Is(stall, watchdog.Stall{Part: loopPart}) {
		text, remedy := checks.Failure{Kind: checks.Stall, Cause: stall.Error()}.Explain()
		return status.Errorf(status.Busy, "it %s. %s", text, strings.TrimSuffix(remedy, "."))
	}
	return nil
}

// Serve decodes a request and hands it to the loop, which sees it when the inbox is rung: by Pause.
func (g *gate) Serve(c *link.Conn, r *link.Request) {
	if err := cmp.Or(g.refuseInStall(r.Kind), g.vet(c, r.Kind)); err != nil {
		r.Free()
		r.Fail(err)
		return
	}
	q := &request{r: r, conn: c, role: g.role, start: time.Now(), row: requests[r.Kind]}
	switch {
	case r.Notice:
	case r.Kind == wire.KindAdmin && g.role != chunkservers:
		q.m = &wire.Admin{}
	case q.row == nil || q.row.allow&g.role == 0:
	case q.credentialed() && !q.row.confined.Open():
	case q.row.handler.direct != nil:
		q.row.handler.direct(r)
		return
	default:
		q.m = q.row.handler.message()
	}
	if q.m == nil {
		r.Free()
		r.Fail(status.Errorf(status.Unsupported, "request of kind %#x", uint16(r.Kind)))
		return
	}
	err := r.Decode(q.m)
	r.Free()
	if open, ok := q.m.(*wire.SessionOpen); ok && err == nil {
		if err = g.gather(open); err == nil && open.More {
			r.Reply(&wire.Empty{}, nil, nil)
			return
		}
	}
	if err == nil && !g.in.put(g.share, q.enter) {
		err = status.Errorf(status.Closed, "the master stops")
	}
	if err != nil {
		r.Fail(err)
	}
}

// gather joins the locks that a mount claims in several messages, so that the loop decides on all of them at once.
func (g *gate) gather(m *wire.SessionOpen) error {
	if len(g.claims)+len(m.Locks) > locks.MaxClaims {
		return status.Errorf(status.Invalid, "a session claims more than %d locks", locks.MaxClaims)
	}
	if g.claims = append(g.claims, m.Locks...); !m.More {
		m.Locks, g.claims = g.claims, nil
	}
	return nil
}

// Pause has the loop serve what has come.
func (g *gate) Pause(*link.Conn) { g.in.ring() }

// Opened looks only at the key of a credential: a mount begins with SessionOpen, a chunkserver with Register.
func (g *gate) Opened(c *link.Conn) {
	if key, confined := c.Credential(); confined {
		g.in.post(func(l *loop) { l.watchStranger(c, key) })
	}
}

// Closed reports the end of a connection to the loop.
func (g *gate) Closed(c *link.Conn, _ error) {
	switch g.role {
	case mounts:
		g.in.post(func(l *loop) { l.detach(c) })
	case chunkservers:
		g.in.post(func(l *loop) { l.chunks.Registry.Disconnected(peerOf(c)) })
	}
}

// noRow stands for a question that this role may not ask, or that this version does not know. The leader may.
var noRow = &row{}

// enter checks a request against its row, on the loop, and then serves it, refuses it or lets it wait.
func (q *request) enter(l *loop) {
	if m, ok := q.m.(*wire.Admin); ok {
		if q.row = questions[m.What]; q.row == nil || q.row.allow&q.role == 0 ||
			q.credentialed() && !q.row.confined.Open() {
			q.row = noRow
		}
	}
	q.again = func() {
		if q.s != nil && q.s.state >= sessionClosing {
			l.refuse(q, status.Errorf(status.Stale, "session %d has ended", q.s.id))
			return
		}
		if err := cmp.Or(q.checkProcess(), q.check()); err != nil {
			l.refuse(q, err)
			return
		}
		q.row.handler.serve(l, q)
	}
	switch {
	case !l.helm.Leading():
		q.enterStandby(l)
		return
	case !l.helm.Ready():
		l.waits.Until(wait.For(wait.Ready), func() { q.enter(l) })
		return
	}
	if err := q.admit(l); err != nil {
		l.refuse(q, err)
	} else if !q.throttled(l) {
		q.proceed(l)
	}
}

// proceed serves an admitted request, or lets it wait for the mounts that have not returned.
func (q *request) proceed(l *loop) {
	switch {
	case !l.beginCommand(q):
	case l.inGrace() && q.allowed&inGrace == 0 && (q.row.also != nil || !l.repeats(q)):
		l.waits.Until(graceFor(q), q.again)
	case len(l.grace.missing) > 0 && q.allowed&inGrace == 0 && isQuestion(q):
		l.waits.Until(graceFor(q), q.again)
	default:
		q.again()
	}
}

// credentialed reports whether the request came on a connection that has proved a credential, not the cluster key.
func (q *request) credentialed() bool {
	if q.conn == nil {
		return false
	}
	_, ok := q.conn.Credential()
	return ok
}

// admit finds the session of a mount's request and the request's permissions, or returns why it is refused.
func (q *request) admit(l *loop) error {
	q.allowed, q.mirrors = q.row.allow, l.mirrorGate
	if q.role == mounts && q.allowed&noSession == 0 {
		s, _ := q.conn.Value().(*session)
		if s == nil || s.conn != q.conn || s.state != sessionAttached {
			return status.Errorf(status.Stale, "there is no session on this connection")
		}
		q.s, q.process, s.seen, s.unheard = s, s.process, l.now, false
		s.ops++
	}
	if q.row.also != nil {
		q.allowed |= q.row.also(l, q)
	}
	switch {
	case q.row == noRow:
		return status.Errorf(status.Unsupported, "question %q", q.m.(*wire.Admin).What)
	case q.s != nil && q.s.readOnly && q.allowed&readOnly == 0 && !q.s.access().KeepsSnaps(q.m):
		return status.ReadOnly
	case changesSnap(q.m):
		return errInSnap
	case q.row.allow&mounts != 0 && q.allowed&readOnly == 0 && l.chunks.Rollback.Behind():
		return status.Errorf(status.ReadOnly, "the master's directory is older than the data; see 'varve status'")
	case q.row.needs != 0 && !l.mastersHave(q.row.needs):
		return status.Errorf(status.Unsupported,
			"a master of an earlier version does not know this; 'varve status' says which: upgrade it first, "+
				"or remove it from the voters if it is lost")
	case q.credentialed():
		return q.admitConfined()
	}
	return nil
}

// enterStandby is enter while another master leads, or none. The leader answers all questions of this process.
func (q *request) enterStandby(l *loop) {
	switch {
	case q.credentialed() && q.row.allow&noSession == 0: // only the leader knows whether it may have a session
		l.refuse(q, notLeading)
	case q.row.allow&anyMaster != 0:
		q.again()
	case q.row.allow&forward != 0 || q.local != nil:
		l.passOn(q, q.m.(*wire.Admin))
	default:
		l.refuse(q, notLeading)
	}
}
