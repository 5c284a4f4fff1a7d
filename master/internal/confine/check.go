package confine

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Request is what the checks need of a request.
type Request struct {
	Message wire.Message
	Scope   *Scope
	Inodes  []inode.Ino // as Admit has listed them
	Reads   bool        // it changes nothing, so a read-only mount may ask
}

// Admit checks what does not depend on the tree, when a request of a confined session comes in, and lists the inodes
// that it names. s is not nil, and the scope is open.
func (s *Session) Admit(scope *Scope, m wire.Message) ([]inode.Ino, error) {
	switch {
	case s.rule.Mirror && !s.isForMirror(m):
		return nil, errOnlySnaps
	case scope.admin && !s.rule.Admin && !s.KeepsSnaps(m):
		return nil, status.Errorf(status.Perm, "this needs the cluster key, or a credential with --admin")
	case scope.inodes == nil:
		return nil, nil
	}
	inodes, err := scope.inodes(m)
	if m.Kind() == wire.KindAdmin { // tools begin at the root of the mount, which may have left that of the rule
		inodes = append(inodes, s.mount.Info().Root)
	}
	return inodes, err
}

// Check refuses a request that the rule of its session does not allow now. It runs each time the request is served,
// and again before each change that it logs. Inodes that do not exist are left to the handler.
func (s *Session) Check(q Request) error {
	if !s.Confined() {
		return nil
	}
	if s.mount.Ending() {
		return status.Errorf(status.Stale, "session %d has ended", s.id)
	}
	for _, ino := range q.Inodes {
		if !s.Reaches(ino) && s.m.exists(ino) || state.SnapsOf(s.m.st).IsVersion(ino) {
			return errOutside(ino)
		}
	}
	if s.rule.ReadOnly && !q.Reads && !s.KeepsSnaps(q.Message) { // the rule may have changed while q waited
		return status.ReadOnly
	}
	if err := s.checkLimits(q); err != nil {
		return err
	}
	if also := q.Scope.also; also != nil {
		if err := also(s, q); err != nil {
			return err
		}
	}
	return s.checkOwners(q)
}

// CheckChange is Check for a change of q that is about to be logged, and so will meet the tree as the entries before it
// leave it. It returns wait.ErrWaiting while one of those takes an inode of q out of the root.
func (s *Session) CheckChange(q Request, c Change) error {
	if !s.Confined() {
		return nil
	}
	if err := cmp.Or(s.Check(q), s.checkEffects(q)); err != nil || !s.Fenced() {
		return err
	}
	for _, ino := range q.Inodes {
		switch {
		case slices.ContainsFunc(s.barriers, func(b *barrier) bool { return b.of.Logged() && b.covers(s.m.st, ino) }):
			s.m.host.Waits().Until(wait.For(wait.BarrierLifted), c.Retry)
			return wait.ErrWaiting
		case !s.m.exists(ino) && !state.ReservedBy(s.m.st, ino, s.id): // another mount may be making it
			return status.Errorf(status.NotFound, "inode %d", ino)
		}
	}
	return nil
}

// Applied follows the reply to a change of q, whose result names ino. That may have granted what an earlier entry has
// taken from the root.
func (s *Session) Applied(q Request, ino inode.Ino) {
	if !s.Fenced() {
		return
	}
	for _, named := range q.Inodes {
		s.dropInode(named)
	}
	s.dropInode(ino)
}

// Repeat answers a change that was executed before with its stored result. Nothing says that it was the same request.
func (s *Session) Repeat(q Request, res state.Result, done func(state.Result), fail func(error)) {
	if !s.Fenced() {
		done(res)
		return
	}
	outside := func(ino inode.Ino) bool { return !s.Reaches(ino) && s.m.exists(ino) }
	if outside(res.Gone) {
		res.Gone = 0
	}
	if outside(res.Ino) {
		if kind := q.Message.Kind(); kind != wire.KindRemove && kind != wire.KindCommit {
			fail(errOutside(res.Ino))
			return
		}
		res.Ino = 0 // it has removed the last name inside or written the file, and learns nothing more of it
	}
	done(res)
	for _, ino := range q.Inodes {
		if !s.m.exists(ino) { // another mount may make it yet
			s.mount.Drop(ino)
		}
	}
}

// AcquiresNoWrite reports whether m does not insist on W: with D, it takes W only if that is free.
func AcquiresNoWrite(m *wire.Acquire) bool { return m.Rights&inode.W == 0 || m.Rights&inode.D != 0 }

// DecodeArgs decodes the arguments of a question. Handlers use it, too, and so act on just what was checked.
func DecodeArgs(text []byte, args any) error {
	if len(text) == 0 {
		return nil
	}
	if err := json.Unmarshal(text, args); err != nil {
		return status.Errorf(status.BadMessage, "arguments: %v", err)
	}
	return nil
}
