package master

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/confine"
	"github.com/varvefs/varve/master/internal/conflict"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Requests for R or W on an inode take turns (grants.Turn). One whose turn is due revokes what is in its way, waits for
// the changes that have marked the inode, and is granted what it wants. New changes queue behind it (giveWay), and W
// goes to no other session meanwhile. So it waits for one hand-over for each request ahead of it.

// acquire answers wire.Acquire. A mount that is itself under revocation on the inode is answered at once with what it
// has, since its answer to the revocation may wait for this.
func (l *loop) acquire(q *request, m *wire.Acquire) {
	_, exists := l.st.Attr(m.Ino)
	switch writes := !confine.AcquiresNoWrite(m); {
	case !exists:
		l.refuse(q, status.Errorf(status.Stale, "inode %d", m.Ino))
	case writes && !l.st.Exclusive(m.Ino):
		l.refuse(q, status.Errorf(status.Perm, "inode %d is %v", m.Ino, l.st.Extra(m.Ino)))
	case m.IfFree && (l.caps.Queued(m.Ino) || len(l.caps.Holders(nil, m.Ino, q.s.id, caps.All)) > 0):
		l.refuse(q, status.Busy)
	case l.caps.Revoking(m.Ino, q.s.id):
		l.acquired(q, m)
	case l.repaying(q, m.Ino):
	case l.caps.Shares(q.s.id, m.Ino):
		if m.Rights&inode.S == 0 {
			l.caps.Revoke(nil, q.s.id, m.Ino, 0) // no other capability is held beside it
		}
		l.acquired(q, m)
	case writes:
		l.acquireW(q, m)
	case m.Rights&inode.D != 0:
		l.acquireDir(q, m)
	default:
		l.acquireR(q, m)
	}
}

func acquiresNoWrite(_ *loop, q *request) bool { return confine.AcquiresNoWrite(q.m.(*wire.Acquire)) }

// acquireDir grants what is free on a directory, as after a change of a name there. The mount can do without.
func (l *loop) acquireDir(q *request, m *wire.Acquire) {
	if !l.settled(q, m.Ino) {
		return
	}
	if !l.caps.Contended(q.s.id, m.Ino) {
		l.caps.GrantNames(q.s.id, m.Ino)
	}
	l.caps.GrantAlone(q.s.id, m.Ino, m.Rights&inode.W != 0)
	l.reply(q, l.attrReply(q.s, m.Ino))
}

func (l *loop) acquireR(q *request, m *wire.Acquire) {
	lacks := l.caps.Held(m.Ino, q.s.id)&(inode.R|inode.W) == 0
	if lacks && !l.inTurn(q, m.Ino, true) {
		return
	}
	l.caps.RevokeWriter(nil, q.s.id, m.Ino)
	switch {
	case !l.flushed(q, grants.Latest, m.Ino):
	case lacks && l.conflicts.MarkedByOthers(m.Ino, q.s.id):
		l.waits.Until(conflict.Unmarked(m.Ino), q.again)
	default:
		l.acquired(q, m)
	}
}

func (l *loop) acquireW(q *request, m *wire.Acquire) {
	if l.awaitBarrier(q, m.Ino) || !l.inTurn(q, m.Ino, false) {
		return
	}
	c, rivalry := l.change(q, wire.Once{}), grants.Alone
	if m.Rights&inode.S != 0 {
		rivalry = l.caps.Rivalry(c.s.id, m.Ino)
	}
	shares := func() bool { return rivalry == grants.Contested && l.mayShare(c.s, m) }
	joins := func() bool { return shares() && l.caps.Joinable(m.Ino) }
	c.touch = func() []inode.Ino {
		if joins() {
			return nil
		}
		return []inode.Ino{m.Ino}
	}
	c.op = func() (state.Op, error) {
		if err := l.trash.CheckWritable(c.s.id, m.Ino); err != nil {
			return nil, err
		}
		if err := cmp.Or(c.s.checkAttempt(l.st, m), l.checkVersion(c.s, m.Ino)); err != nil {
			return nil, err
		}
		if l.caps.Revoking(m.Ino, c.s.id) {
			return nil, nil
		}
		if err := l.chunks.Recovery.MayResize(waitingChange{c}, m.Ino, math.MaxUint64); err != nil {
			return nil, err
		}
		if !joins() && l.chunks.Recovery.AwaitTail(waitingChange{c}, m.Ino) { // else the leases there have writers
			return nil, wait.ErrWaiting
		}
		if l.conflicts.MarkedByOthers(m.Ino, c.s.id) && (!shares() || l.conflicts.MarkedForSharer(m.Ino, c.s.id)) {
			l.waits.Until(conflict.Unmarked(m.Ino), c.Retry)
			return nil, wait.ErrWaiting
		}
		return nil, nil
	}
	c.done = func(state.Result) {
		if _, exists := l.st.Attr(m.Ino); !exists || !l.st.Exclusive(m.Ino) {
			q.again() // which refuses it
		} else if l.caps.Revoking(m.Ino, c.s.id) || !l.awaitBarrier(q, m.Ino) {
			switch {
			case shares():
				l.caps.GrantShared(c.s.id, m.Ino)
			case rivalry == grants.Alone:
				l.caps.Grant(c.s.id, m.Ino, inode.R|inode.W)
			default:
				l.caps.GrantTaken(c.s.id, m.Ino)
			}
			l.acquired(q, m)
		}
	}
	l.begin(c)
}

// mayShare reports whether a session can be granted inode.SharedW on a file. Under it no write could take back an mtime
// that was set to the future, and no mount knows the size by which flags allow a write.
func (l *loop) mayShare(s *session, m *wire.Acquire) bool {
	a := l.attr(m.Ino)
	return a.Kind == inode.File && a.Mtime <= a.Ctime && a.Extra&inode.Guards == 0 && m.Attempt == 0 &&
		l.caps.Held(m.Ino, s.id) == 0 && l.mastersHave(wire.Release5)
}

// awaitBarrier reports whether q has to wait because a barrier withholds W. Other requests pass it meanwhile.
func (l *loop) awaitBarrier(q *request, ino inode.Ino) bool {
	switch {
	case l.barriers.Behind(ino):
		l.waits.Until(wait.For(wait.SnapshotTaken), q.again)
	case q.s.access().Barred(ino):
		l.waits.UntilDeadline(wait.For(wait.BarrierLifted), l.nanos()+int64(confine.BarrierPoll), q.again)
	default:
		return false
	}
	q.yieldTurn()
	return true
}

// acquired answers with what the session holds. If that is too little the mount asks again, and keeps its place. No
// event ends a veto that is left at this point, such as that of a mirror, so the answer then waits for a tick.
func (l *loop) acquired(q *request, m *wire.Acquire) {
	reply := l.attrReply(q.s, m.Ino)
	if want := m.Rights & (inode.R | inode.W); reply.Rights&want != want && reply.Rights&inode.W == 0 {
		if q.yieldTurn(); !q.paced && !l.caps.Revoking(m.Ino, q.s.id) {
			q.paced = true
			l.waits.UntilDeadline(wait.For(wait.Never), l.nanos(), q.again)
			return
		}
	}
	reply.Unchanged = l.caps.Unchanged(q.s.id, &reply.Attr)
	reply.Overtaken, reply.Written = q.s.changedSince(l, m)
	l.reply(q, reply)
}

// inTurn reports whether it is q's turn on ino. If not, q is served again. The turn ends with the answer.
func (l *loop) inTurn(q *request, ino inode.Ino, shared bool) bool {
	if q.turn == nil {
		q.turn = l.caps.Queue(q.s.id, ino, shared, q.again)
	}
	return q.turn.Due()
}

// inDirSlice reports whether q may look at a directory now. If it has to wait for its mount's time slice, it is served
// again. One that has gone on before does not wait a second time.
func (l *loop) inDirSlice(q *request, dir inode.Ino) bool {
	if q.arrived != 0 {
		return true
	}
	left := l.caps.AwaitSlice(q.s.id, dir)
	if left == 0 {
		return true
	}
	over := wait.Condition{Event: wait.SliceOver, Key: uint64(dir)}
	if l.waits.Count(over) == 0 {
		host{l}.After(time.Duration(left), func() { l.waits.Wake(over) })
	}
	l.waits.Until(over, q.again)
	return false
}

func (q *request) yieldTurn() {
	q.turn.Yield()
	q.turn = nil
}

// queuesAhead lists the inodes of a new change on which requests wait for capabilities. It lists none for a change that
// the revocation of W may wait for.
func (l *loop) queuesAhead(c *change) (inos []inode.Ino) {
	if !l.caps.AnyQueued() || c.s == nil || c.q == nil || c.q.turn != nil || isAsync(c.q.m) {
		return nil
	}
	for _, name := range c.claim.Names {
		inos = append(inos, name.Dir)
	}
	if c.touch != nil {
		inos = append(inos, c.touch()...)
	}
	if slices.ContainsFunc(inos, func(ino inode.Ino) bool { return l.caps.Held(ino, c.s.id)&inode.W != 0 }) {
		return nil
	}
	return slices.DeleteFunc(inos, func(ino inode.Ino) bool { return !l.caps.Queued(ino) })
}

// isAsync reports whether a mount has answered its program before it sent m.
func isAsync(m wire.Message) bool {
	switch m := m.(type) {
	case *wire.Make:
		return m.Time != 0
	case *wire.Remove:
		return m.Time != 0
	case *wire.Rename:
		return m.Time != 0
	case *wire.SetAttr:
		return m.Time != 0
	case *wire.SetXattr:
		return m.Queued != 0
	case *wire.RemoveXattr:
		return m.Queued != 0
	}
	return false
}

// giveWay has a change pass through the queues of inos before it locks its names. Otherwise the marks of changes that
// overlap could keep R and W from a waiting request for ever.
func (l *loop) giveWay(c *change, inos []inode.Ino) {
	if len(inos) == 0 {
		l.lockNames(c)
		return
	}
	var turn *grants.Turn
	try := func() {
		if turn.Due() || l.caps.Revoking(inos[0], c.s.id) {
			turn.End()
			l.giveWay(c, inos[1:])
		}
	}
	turn = l.caps.Queue(c.s.id, inos[0], false, try)
	try()
}
