package master

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/lockset"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// lock answers wire.Lock. Locks live in the loop's memory only. They end with
// their session; to a master that begins to lead every mount tells its own, and
// until all have done so no lock is given that one of them may have.
func (l *loop) lock(q *request, m *wire.Lock) {
	outlives := m.Ino.ReadOnly() && unlocks(l, q) // the removal of a snapshot ends no lock
	if _, ok := l.st.Attr(m.Ino); !ok && !outlives {
		l.refuse(q, status.Errorf(status.Stale, "inode %d", m.Ino))
		return
	}
	r := l.lockRequest(q, m)
	if m.Test {
		l.turns.Clear(&r)
	} else if l.turns.Take(&r, l.nanos()) {
		l.expireTurn(q.s.id)
		l.reply(q, &wire.LockReply{Type: m.Type, Start: m.Start, End: m.End, Pid: m.Pid})
		return
	}
	if m.Type != wire.LockFree {
		w := l.waits.Group(func() {
			if l.sessions[q.s.id] != q.s || q.s.conn != q.conn { // the term or the connection has ended
				l.refuse(q, notLeading)
				return
			}
			q.again()
		})
		l.awaitMissingLocks(w, m.Ino)
		l.logUnknownLocks(w)
		if l.wakeLocks(l.locks.Yield(&r, l.yieldsLock(w))); w.Waiting() {
			return
		}
	}
	if m.Test {
		l.reply(q, l.testLock(q.s, &r))
		return
	}
	if m.Type != wire.LockFree {
		l.caps.Locks(q.s.id, m.Ino)
	}
	code, woken := l.locks.Set(r)
	l.wakeLocks(woken)
	switch code {
	case status.OK:
		l.reply(q, &wire.LockReply{Type: m.Type, Start: m.Start, End: m.End, Pid: m.Pid})
	case status.Again: // waits
		l.probeRoundTrip(q)
	case status.NoSpace:
		l.refuse(q, status.Limitf(code, "too many locks on this file, of this client or in the cluster; release some"))
	default:
		l.refuse(q, code)
	}
}

func (l *loop) lockRequest(q *request, m *wire.Lock) locks.Request {
	return locks.Request{
		Ino: m.Ino, Flock: m.Flock, Wait: m.Wait, Token: m.Token, Tag: q, Tenant: q.s.lockTenant(l),
		Lock: locks.Lock{
			Owner: locks.Owner{Session: q.s.id, Number: m.Owner}, Pid: m.Pid,
			Type: locks.Type(m.Type), Start: m.Start, End: m.End,
		},
	}
}

// expireTurn has an unlock in a session's turn carried out if the session stays away.
func (l *loop) expireTurn(id uint64) {
	if left := l.turns.Expire(id, l.nanos()); left > 0 {
		due := l.nanos() + left // the loop may have read its clock just before the timer fires
		host{l}.After(time.Duration(left), func() { l.turns.Expire(id, max(l.nanos(), due)) })
	}
}

// probeRoundTrip measures how soon a mount that waits for a lock can follow an answer with a request.
func (l *loop) probeRoundTrip(q *request) {
	measured, in, sent := l.turns.Probe(q.s.id), l.in, l.nanos()
	if measured == nil {
		return
	}
	q.conn.Start(&wire.Ping{}, nil, func(r *link.Reply) { // any answer will do, even that it does not know the request
		r.Free()
		in.post(func(l *loop) { measured(l.nanos() - sent) })
	})
}

// testLock names the lock in r's way; another mount's process numbers mean
// nothing here.
func (l *loop) testLock(s *session, r *locks.Request) *wire.LockReply {
	held, found := l.locks.Test(r)
	if !found {
		return &wire.LockReply{Type: wire.LockFree}
	}
	reply := &wire.LockReply{Type: uint8(held.Type), Start: held.Start, End: held.End, Pid: held.Pid}
	if held.Owner.Session != s.id {
		reply.Pid = 0
	}
	return reply
}

// lockCancel answers wire.LockCancel.
func (l *loop) lockCancel(q *request, m *wire.LockCancel) {
	if tag, found := l.locks.Cancel(q.s.id, m.Token); found {
		l.wakeLocks([]locks.Woken{{Tag: tag, Code: status.Interrupted}})
	}
	l.reply(q, &wire.Empty{})
}

// wakeLocks answers requests whose wait for a lock is over.
func (l *loop) wakeLocks(woken []locks.Woken) {
	for _, w := range woken {
		q := w.Tag.(*request)
		if w.Code != status.OK {
			l.refuse(q, w.Code)
			continue
		}
		l.turns.Granted(new(l.lockRequest(q, q.m.(*wire.Lock))), l.nanos())
		l.reply(q, &wire.LockReply{})
	}
}

// takeUpLocks takes over the locks that a mount claims on a new connection, and says whether it still has them. Those
// in unlocked it has lost in any case, by its rule or to another mount.
func (l *loop) takeUpLocks(s *session, m *wire.SessionOpen) (kept bool, unlocked []wire.HeldLock) {
	type holder struct {
		ino   inode.Ino
		owner uint64
		flock bool
	}
	lost := map[holder]bool{} // an owner loses all its locks on a file
	swept := map[inode.Ino]bool{}
	for i, h := range m.Locks {
		if i > 0 && len(lost) == 0 && h.Ino == m.Locks[i-1].Ino && h.Type == m.Locks[i-1].Type && l.locks.Expects(s.id) {
			continue // it fares as the one before
		}
		if k := (holder{h.Ino, h.Owner, h.Flock}); (s.confined() || s.yielded[h.Ino]) && !lost[k] && s.lostLock(l, &h) {
			lost[k], unlocked = true, append(unlocked, h)
			if !swept[h.Ino] {
				swept[h.Ino] = true
				l.confine.EndLocks(h.Ino) // if the sweeper has not come to it
			}
		}
	}
	tenant, late := s.lockTenant(l), s.mayHaveLost(l, m.Lapsed, state.LostLock)
	if len(lost) == 0 && !late && l.locks.Expects(s.id) && l.locks.Postpone(s.id, tenant, asLockset(m.Locks)) {
		return true, nil
	}
	claims := make([]locks.Request, 0, len(m.Locks))
	for _, h := range m.Locks {
		if !lost[holder{h.Ino, h.Owner, h.Flock}] {
			claim := s.lockClaim(&h)
			claim.Tenant = tenant
			claims = append(claims, claim)
		}
	}
	kept, woken := l.locks.Reclaim(s.id, claims, late)
	l.wakeLocks(woken)
	if len(unlocked) > wire.MaxHeldLocks { // no reply could name them
		l.locks.Lose(s.id)
		kept, unlocked = false, nil
	}
	if !kept && s.gone() {
		for _, h := range m.Locks {
			l.caps.Seize(s.id, h.Ino, 0) // see yieldsLock
		}
	}
	if !kept {
		l.slog.Error("a mount has lost its locks: it came back after the grace period, and others may have held them",
			"session", s.id, "host", s.host, "mount", s.mount, "locks", len(claims))
	}
	return kept, unlocked
}

func asLockset(claims []wire.HeldLock) []lockset.Lock {
	list := make([]lockset.Lock, len(claims))
	for i, h := range claims {
		list[i] = lockset.Lock{Ino: h.Ino, Owner: h.Owner, Start: h.Start, End: h.End, Pid: h.Pid, Type: h.Type, Flock: h.Flock}
	}
	return list
}

// lostLock reports whether the rule of a confined session forbids a lock that it claims, or that has ended meanwhile.
func (s *session) lostLock(l *loop, h *wire.HeldLock) bool {
	if !s.access().MayHoldLock(h.Ino, h.Type) {
		return true
	}
	return !l.locks.Expects(s.id) && !l.locks.Holds(new(s.lockClaim(h)))
}

func (s *session) lockClaim(h *wire.HeldLock) locks.Request {
	return locks.Request{Ino: h.Ino, Flock: h.Flock, Lock: locks.Lock{
		Owner: locks.Owner{Session: s.id, Number: h.Owner}, Pid: h.Pid, Type: locks.Type(h.Type),
		Start: h.Start, End: h.End,
	}}
}

// lockTenant names the sessions with which s shares its limit of locks: those of its credential, or of its address if
// the exports admit it, since each such mount makes a key of its own.
func (s *session) lockTenant(l *loop) string {
	if k := state.CredentialsOf(l.st).Named(s.credential()); k != nil && k.Export != nil {
		return "address " + k.Export.Addr.String()
	}
	return s.credential()
}
