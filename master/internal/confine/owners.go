package confine

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/permit"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Requests name no caller. So where a rule maps users the master refuses what none of them could do (auth.Rule.Bound).
// The client has checked the same before it answered, and what it may do under W is checked when W is granted: no mode
// changes while W is held, but by the holder.

// judge judges for the bound of a session's rule; nil: there is none.
func (s *Session) judge() *permit.Judge {
	if !s.Confined() {
		return nil
	}
	bound, limited := s.enforced().Bound()
	if !limited {
		return nil
	}
	return permit.For(bound, s.m.st)
}

// checkOwners refuses a request of a confined session that no user of its rule could make.
func (s *Session) checkOwners(q Request) error {
	j := s.judge()
	if m, ok := q.Message.(*wire.SetAttr); ok && m.Valid&wire.SetCtime != 0 {
		return status.Errorf(status.Perm, "the ctime cannot be set") // and flags would not hold that change back
	}
	if j == nil {
		return nil
	}
	switch m := q.Message.(type) {
	case *wire.Lease, *wire.LeaseFail, *wire.NewParts, *wire.SealStripe, *wire.Hide, *wire.WasRead:
		return nil // under W, or of no harm
	case *wire.Commit:
		s.dropForbiddenSets(j, m)
		return nil
	case *wire.Layout:
		if s.m.caps.Held(m.Ino, s.id)&inode.W != 0 {
			return nil
		}
		return s.MayFetch(m.Ino)
	case *wire.Acquire:
		if !AcquiresNoWrite(m) && !s.MayWrite(m.Ino) {
			return status.Access
		}
	}
	for _, ino := range q.Inodes {
		if !s.vouched(ino) && !s.finds(j, ino) {
			return status.Access
		}
	}
	err := j.Check(q.Message)
	if m, ok := q.Message.(interface{ EarlyOf() *wire.Early }); ok && err != nil && m.EarlyOf().Time != 0 {
		s.refusedLate(q.Message.Kind(), err)
	}
	return err
}

// vouched reports whether a capability stands for the search of an inode. One without W that is being revoked does not: a
// new leader enters it on the mount's word.
func (s *Session) vouched(ino inode.Ino) bool {
	return s.m.caps.Holds(ino, s.id) != 0 || s.m.caps.Held(ino, s.id)&inode.W != 0
}

// dropForbiddenSets takes from a Commit the modes and owners that the rule forbids. The rest of it counts.
func (s *Session) dropForbiddenSets(j *permit.Judge, m *wire.Commit) {
	for i := range m.Files {
		f := &m.Files[i]
		if f.Sets == 0 || s.m.caps.Held(f.Ino, s.id)&inode.W == 0 {
			continue
		}
		if err := j.MaySet(j.Inode(f.Ino), f.Sets, &inode.Attr{Mode: f.Mode, Uid: f.Uid, Gid: f.Gid}); err != nil {
			f.Sets = 0
			s.refusedLate(m.Kind(), err)
		}
	}
}

// refusedLate logs that an async operation is lost, once a minute for each session.
func (s *Session) refusedLate(kind wire.Kind, err error) {
	if s.m.host.Now().Sub(s.lateLogged) >= time.Minute {
		s.lateLogged = s.m.host.Now()
		s.m.cfg.Log.Error("the rule of a credential forbids a change that its mount has already answered; the change is lost",
			"credential", s.credential, "session", s.id, "addr", s.mount.Info().Addr,
			"request", s.m.cfg.KindNames[kind], "err", err)
	}
}

// MayWrite reports whether the mapping of a session allows W on an inode.
func (s *Session) MayWrite(ino inode.Ino) bool {
	j := s.judge()
	return j == nil || j.Permits(j.Inode(ino), inode.MayWrite)
}

// MayGetXattr reports whether the mapping of a session allows it to read an extended attribute.
func (s *Session) MayGetXattr(ino inode.Ino, name string) bool {
	j := s.judge()
	return j == nil || j.MayGetXattr(j.Inode(ino), name) == nil
}

// MayFetch checks that the rule of a session allows tokens for the chunks of a file.
func (s *Session) MayFetch(ino inode.Ino) error {
	switch j := s.judge(); {
	case s.Rule().Disables(auth.Read):
		return status.Perm
	case j == nil:
		return nil
	case !s.finds(j, ino):
		return status.Access
	default:
		return j.MayFetch(j.Inode(ino))
	}
}

// mayClaim returns those of some capabilities that the mapping of a session allows it to claim when it connects.
func (s *Session) mayClaim(ino inode.Ino, claimed inode.Rights) inode.Rights {
	switch j := s.judge(); {
	case j == nil:
	case !s.vouched(ino) && !s.finds(j, ino):
		return 0
	case !s.MayWrite(ino):
		return claimed &^ inode.W
	}
	return claimed
}

// finds reports whether no directory that j cannot search lies between the root of a session's rule, or its trash, and
// an inode. Numbers are easy to guess, and would otherwise open every readable file in a private directory.
func (s *Session) finds(j *permit.Judge, ino inode.Ino) bool {
	anyUser := access.Actor{Cred: inode.Cred{Uid: 1}}
	c := access.Caller{Tree: searchedBy{s.m.st, j}, Actor: anyUser, Root: s.rule.Root, Fence: s.rule.Root}
	err := c.Reach(ino)
	if ino.ReadOnly() {
		return err == nil || !s.m.exists(ino)
	}
	if err == status.NotFound {
		if c.Root = s.m.st.TrashOf(c.Root); c.Root != 0 {
			err = c.Reach(ino)
		}
	}
	return err != status.Access || s.holdsOrphan(ino)
}

// searchedBy is a tree in which everybody may search just the directories that a judge's actor may.
type searchedBy struct {
	*state.State
	j *permit.Judge
}

// Permissions is access.Tree's.
func (t searchedBy) Permissions(ino inode.Ino) (inode.Attr, inode.ACL, bool) {
	n := t.j.Inode(ino)
	a := inode.Attr{Kind: n.Kind}
	if t.j.Permits(n, inode.MayExec) {
		a.Mode = 0o111
	}
	return a, nil, true
}
