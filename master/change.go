package master

import (
	"cmp"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/conflict"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A change is a request, or work of the master itself, that ends as an entry of the changelog. It passes these stages,
// all on the loop:
//
//  1. giveWay, lockNames: it lets earlier requests for capabilities go first, and locks its names (package conflict).
//  2. step: the inodes that it touches are marked, so that no other session is granted capabilities on them. Those
//     that other sessions hold are revoked, and the change waits for the answers.
//  3. op makes its operation, or refuses, or waits for something else, after which step runs again.
//  4. append: the operation joins the batch, which becomes a log entry.
//  5. applied: the entry is committed and applied, and done makes the reply from the state right after it.
//
// Between 2 and 5 other sessions read the old state, without capabilities. No change queues behind a mark, only behind
// names, and a mount answers a revocation whatever requests of its own wait. The exception are its async metadata
// operations: those overtake the locks of others, and wait only for capabilities that are given back without a change
// of names. A change that they have overtaken waits only for those that are logged. So nothing waits in a circle.
type change struct {
	q    *request  // what to answer; done and fail must take it from here. nil: the master's own
	s    *session  // who asks; nil: nobody
	once wire.Once // Seq 0: not remembered

	// author is the session that the entry names if s is nil; 0: none.
	author uint64

	claim conflict.Claim
	// touch lists the inodes whose attributes or bytes will change. It is asked
	// each time the change goes on.
	touch func() []inode.Ino
	// keepsBytes reports whether the bytes of one of them stay as they are; nil: those of all may change.
	keepsBytes func(inode.Ino) bool
	// op makes the entry's operation when nobody stands in the way any more; nil:
	// there is nothing to log. It may return wait.ErrWaiting when it has arranged for
	// step to run again.
	op func() (state.Op, error)
	// then, unless nil, runs when the operation has joined the batch. What it logs is the next entry.
	then func()
	// done gets the result, OK or not, right after the entry was applied; also
	// when the request had been executed before (Repeat).
	done func(state.Result)
	// fail is told when the change will not happen.
	fail func(error)

	// confined is the request of a confined session that the change began with; nil: there is none.
	confined *request
	draining time.Time // when it first had to drain confined writers
	logged   bool      // its operation is in the pipeline
	batch    *batch    // that has its operation

	heard bool // chunkservers were asked for news of copies

	// For pipeline.Pending.
	request  pipeline.Request // in place of s and once
	loop     *loop
	deferred []func()
	deadline time.Time

	namesRevoked bool
}

// outsideTrash is change.keepsBytes for names and attributes. In the trash a removed link can take over chunks.
func (l *loop) outsideTrash(ino inode.Ino) bool { return !l.st.InTrash(ino) }

// begin sets a change going.
func (l *loop) begin(c *change) {
	c.loop, c.claim.Session = l, cmp.Or(c.claim.Session, sessionID(c.s))
	if c.q != nil && c.q.s.confined() {
		c.confined = c.q
	}
	if c.s != nil && c.once.Seq != 0 && l.repeated(c) {
		return
	}
	l.giveWay(c, l.queuesAhead(c))
}

// repeated deals with a request that was sent before: it was executed, or it is
// still under way and the new request takes the place of the old one, whose
// connection is gone.
func (l *loop) repeated(c *change) bool {
	if res, ok := l.st.Replied(c.s.id, c.once.Seq); ok {
		res.Repeat = true
		c.s.access().Repeat(c.q.forConfine(), res, c.done, c.fail)
		return true
	}
	if old := c.s.pending[c.once.Seq]; old != nil {
		l.refuse(old.q, status.Errorf(status.Again, "the request was sent again"))
		old.q = c.q
		return true
	}
	c.s.pending[c.once.Seq] = c
	return false
}

// lockNames takes all of c's names and goes on, or waits for one that is taken.
func (l *loop) lockNames(c *change) {
	if until, ok := l.conflicts.Lock(&c.claim); !ok {
		l.waits.Until(until, func() { l.lockNames(c) })
		return
	}
	l.step(c)
}

// step goes on with a change: recalls what stands in its way, or logs it.
func (l *loop) step(c *change) {
	if c.s != nil && c.s.state == sessionClosed {
		l.drop(c, status.Errorf(status.Stale, "session %d has ended", c.s.id))
		return
	}
	w := l.waits.Group(func() { l.step(c) })
	if !c.namesRevoked {
		c.namesRevoked = true
		for _, k := range c.claim.Names {
			l.caps.RevokeName(w, sessionID(c.s), k.Dir, k.Name)
		}
	}
	if c.touch != nil {
		for _, ino := range c.touch() {
			l.conflicts.Mark(&c.claim, ino)
		}
	}
	for _, ino := range c.claim.Marked() {
		switch {
		case c.claim.Session == conflict.Sharers:
		case c.keepsBytes != nil && c.keepsBytes(ino):
			l.caps.RevokeAttrs(w, sessionID(c.s), ino, l.keepsPages)
		default:
			l.caps.RevokeOthers(w, sessionID(c.s), ino, inode.R|inode.W)
		}
	}
	if w.Waiting() {
		return
	}
	if until, overtaken := l.conflicts.Overtaken(&c.claim); overtaken { // a name may be about to mean another inode
		l.waits.Until(until, func() { l.step(c) })
		return
	}
	c.release()
	op, err := c.checkedOp()
	if err == wait.ErrWaiting {
		return
	}
	if err != nil {
		l.drop(c, err)
		return
	}
	if op == nil {
		l.applied(c, state.Result{})
		return
	}
	c.logged = true
	l.conflicts.Log(&c.claim)
	if l.append(c, op); c.then != nil {
		c.then()
	}
}

// awaitApplied is for an operation that is computed from an inode's attributes. While the state lacks a logged change
// of the inode it returns wait.ErrWaiting, and retries c later.
func (l *loop) awaitApplied(c pipeline.Pending, ino inode.Ino) error {
	if !l.conflicts.Logged(ino) {
		return nil
	}
	l.waits.Until(conflict.Unmarked(ino), c.Retry)
	return wait.ErrWaiting
}

// checkedOp is op for a change that its session may still make.
func (c *change) checkedOp() (state.Op, error) {
	if q := c.confined; q != nil {
		if err := q.s.access().CheckChange(q.forConfine(), c); err != nil {
			return nil, err
		}
	}
	if q := c.q; q != nil {
		if err := q.checkProcess(); err != nil {
			return nil, err
		}
		if err := q.mirrors.check(q); err != nil {
			return nil, err
		}
	}
	if err := c.checkOvertaken(); err != nil {
		return nil, err
	}
	return c.op()
}

// applied ends a change whose entry was applied.
func (l *loop) applied(c *change, res state.Result) {
	l.over(c)
	c.done(res)
	if q := c.confined; q != nil {
		q.s.access().Applied(q.forConfine(), res.Ino)
	}
	l.conflicts.Unlock(&c.claim)
}

// drop ends a change that will not happen.
func (l *loop) drop(c *change, err error) {
	l.over(c)
	c.fail(err)
	l.conflicts.Unlock(&c.claim)
}

// over takes c's marks back before the reply is made, so that the reply can
// grant rights, and forgets its number: from now on the state remembers it.
func (l *loop) over(c *change) {
	l.conflicts.Unmark(&c.claim)
	c.release()
	if c.s != nil && c.once.Seq != 0 && c.s.pending[c.once.Seq] == c {
		delete(c.s.pending, c.once.Seq)
	}
}
