package master

import (
	"cmp"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A confined session came with a credential, and reaches only what is inside the root of its rule:
//
//   - the root, and what has a name below it, whatever other names that has;
//   - what was removed below the root while the credential had it (state.TrashView);
//   - files that have lost their last name there while the session had them open.
//
// All else is status.Stale, like an inode that does not exist. A session gets capabilities only on what it reaches, and
// loses them when that leaves the root (moveout.go). So a capability stands for the walk up the tree.

// confinement is what the loop keeps for a confined session beside its rule.
type confinement struct {
	barriers   []*barrier
	sweep      sweepState
	overdue    overdue
	leaseFails bucket
	announced  *announcement // of a change of the rule; nil: there was none
	lateLogged time.Time     // see refusedLate
}

// confined reports whether s, which may be nil, came with a credential.
func (s *session) confined() bool { return s != nil && s.rule != nil }

// fenced reports whether s is confined to a part of the file system.
func (s *session) fenced() bool { return s.confined() && s.rule.Root != inode.Root }

// reaches reports whether s may use an inode that exists.
func (s *session) reaches(l *loop, ino inode.Ino) bool {
	return !s.fenced() || s.sweep == swept && l.caps.Holds(ino, s.id) != 0 || s.contains(l, ino)
}

// contains is reaches by the changelog alone, for a fenced session.
func (s *session) contains(l *loop, ino inode.Ino) bool {
	return inTree(l.st, ino, s.rule.Root) && !s.hidden(l, ino) || l.holdsOrphan(s, ino)
}

// inTree reports whether an inode is top, or has a name below top or in its trash.
func inTree(st *state.State, ino, top inode.Ino) bool {
	return st.Within(ino, top) || st.Within(ino, st.TrashOf(top))
}

func exists(st *state.State, ino inode.Ino) bool {
	_, ok := st.Attr(ino)
	return ok
}

func errOutside(ino inode.Ino) error { return status.Errorf(status.Stale, "inode %d", ino) }

// confine checks what does not depend on the tree, when the request of a confined connection comes in, and notes the
// inodes that it names. The row is open to it.
func (q *request) confine() (err error) {
	scope := q.row.confined
	switch {
	case q.s == nil: // the row needs no session
		return nil
	case q.s.rule == nil:
		return status.Errorf(status.Stale, "session %d is not that of this credential", q.s.id)
	case scope.admin && !q.s.rule.Admin:
		return status.Errorf(status.Perm, "this needs the cluster key, or a credential with --admin")
	case scope.inodes == nil:
		return nil
	}
	q.inodes, err = scope.inodes(q.m)
	if q.m.Kind() == wire.KindAdmin { // tools begin at the root of the mount, which may have left that of the rule
		q.inodes = append(q.inodes, q.s.root)
	}
	return err
}

// check refuses a request that the rule of its session does not allow now. It runs each time the request is served,
// and again before each change that it logs. Inodes that do not exist are left to the handler.
func (q *request) check(l *loop) error {
	s := q.s
	if !s.confined() {
		return nil
	}
	if s.state >= sessionClosing {
		return status.Errorf(status.Stale, "session %d has ended", s.id)
	}
	for _, ino := range q.inodes {
		if !s.reaches(l, ino) && exists(l.st, ino) {
			return errOutside(ino)
		}
	}
	if s.rule.ReadOnly && q.allowed&readOnly == 0 { // the rule may have changed while q waited
		return status.ReadOnly
	}
	if err := checkLimits(l, q); err != nil {
		return err
	}
	if also := q.row.confined.also; also != nil {
		if err := also(l, q); err != nil {
			return err
		}
	}
	return checkOwners(l, q)
}

// checkChange is check for a change of q that is about to be logged, and so will meet the tree as the entries before it
// leave it. It returns wait.ErrWaiting while one of those takes an inode of q out of the root.
func (q *request) checkChange(l *loop, c *change) error {
	s := q.s
	if err := cmp.Or(q.check(l), checkEffects(l, q)); err != nil || !s.fenced() {
		return err
	}
	for _, ino := range q.inodes {
		switch {
		case slices.ContainsFunc(s.barriers, func(b *barrier) bool { return b.of.logged && b.covers(l, ino) }):
			l.waits.Until(wait.For(wait.BarrierLifted), c.Retry)
			return wait.ErrWaiting
		case !exists(l.st, ino) && !state.ReservedBy(l.st, ino, s.id): // another mount may be making it
			return status.Errorf(status.NotFound, "inode %d", ino)
		}
	}
	return nil
}

// repeat answers a change that was executed before with its stored result. Nothing says that it was the same request.
func (c *change) repeat(l *loop, res *state.Result) {
	q, s := c.q, c.s
	if !s.fenced() {
		c.done(*res)
		return
	}
	outside := func(ino inode.Ino) bool { return !s.reaches(l, ino) && exists(l.st, ino) }
	if outside(res.Gone) {
		res.Gone = 0
	}
	if outside(res.Ino) {
		if kind := q.m.Kind(); kind != wire.KindRemove && kind != wire.KindCommit {
			c.fail(errOutside(res.Ino))
			return
		}
		res.Ino = 0 // it has removed the last name inside or written the file, and learns nothing more of it
	}
	c.done(*res)
	for _, ino := range q.inodes {
		if !exists(l.st, ino) { // another mount may make it yet
			l.caps.Keep(ino, s.id, 0)
		}
	}
}

// claimable returns those of the claimed capabilities that the rule of a session allows.
func (s *session) claimable(l *loop, ino inode.Ino, claimed inode.Rights) inode.Rights {
	if s.confined() && s.rule.ReadOnly {
		claimed &^= inode.W
	}
	return s.mayClaim(l, ino, claimed)
}

// mayLock reports whether the rule of a session allows a lock of this type.
func (s *session) mayLock(kind uint8) bool {
	return !s.confined() || !s.rule.ReadOnly || kind != wire.LockWrite
}

// shown is state.Trash.Shown for a session: a removed hard link does not lead to a file in the trash of others.
func (s *session) shown(l *loop, ino inode.Ino) inode.Ino {
	if file := l.st.Trash().Shown(ino); file != ino && s.reaches(l, file) {
		return file
	}
	return ino
}

// censor returns an error without what it says of directories outside the root of a session.
func (s *session) censor(err error) error {
	if s.fenced() && status.CodeOf(err) == status.QuotaExceeded {
		return status.QuotaExceeded // the text has the path of the quota
	}
	return err
}
