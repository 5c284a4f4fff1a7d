package confine

import (
	"path"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A confined session came with a credential, and reaches only what is inside the root of its rule:
//
//   - the root, and what has a name below it, whatever other names that has;
//   - what was removed below the root while the credential had it (state.TrashView);
//   - files that have lost their last name there while the session had them open;
//   - what a snapshot has that was below the root at its time (state.State.Within), unless it is a former
//     tenant's (state.Snaps.Hides).
//
// All else is status.Stale, like an inode that does not exist. A session gets capabilities only on what it reaches, and
// loses them when that leaves the root (moveout.go). So a capability stands for the walk up the tree.

// Session is a confined session. A nil Session stands for a holder of the cluster key, whom nothing confines: the
// methods that report, check or filter take it, and allow everything.
type Session struct {
	m          *Manager
	mount      Mount
	id         uint64
	credential string
	rule       *auth.Rule

	barriers   []*barrier
	sweep      sweepState
	overdue    overdue
	unshown    overdue   // the glimpse that it has not answered
	flushed    time.Time // see Flushing
	leaseFails bucket
	announced  *announcement // of a change of the rule; nil: there was none
	lateLogged time.Time     // see refusedLate
}

// Credential is the name of the session's credential; "": it has the cluster key.
func (s *Session) Credential() string {
	if s == nil {
		return ""
	}
	return s.credential
}

// Rule is the rule under which the session is served; nil: it has the cluster key.
func (s *Session) Rule() *auth.Rule {
	if s == nil {
		return nil
	}
	return s.rule
}

// ruleOf is the rule of a session's credential. If that was revoked, the session is about to end, and has a rule that
// allows nothing.
func ruleOf(st *state.State, credential string) *auth.Rule {
	if k := state.CredentialsOf(st).Named(credential); k != nil {
		return &k.Rule
	}
	return &auth.Rule{ReadOnly: true}
}

// Confined reports whether s came with a credential.
func (s *Session) Confined() bool { return s != nil }

// Fenced reports whether s is confined to a part of the file system.
func (s *Session) Fenced() bool { return s.Confined() && s.rule.Root != inode.Root }

// Reaches reports whether s may use an inode that exists.
func (s *Session) Reaches(ino inode.Ino) bool {
	if s.Mirror() && !ino.ReadOnly() {
		return ino == s.rule.Root
	}
	checked := s.Fenced() || s.Confined() && ino.ReadOnly() // a made-up number may find what its snapshot does not have
	return !checked || s.sweep == swept && s.m.caps.Holds(ino, s.id) != 0 || s.contains(ino)
}

// contains is Reaches by the changelog alone, for a fenced session.
func (s *Session) contains(ino inode.Ino) bool {
	if ino.ReadOnly() {
		return s.m.st.Within(ino, s.rule.Root) && !s.hidesSnap(ino.Snap())
	}
	return InTree(s.m.st, ino, s.rule.Root) && !s.Hidden(ino) || s.holdsOrphan(ino)
}

func (s *Session) hidesSnap(id inode.SnapID) bool {
	return state.SnapsOf(s.m.st).Hides(s.credential, id)
}

// InTree reports whether an inode is top, or has a name below top or in its trash.
func InTree(st *state.State, ino, top inode.Ino) bool {
	return st.Within(ino, top) || st.Within(ino, st.TrashOf(top))
}

// Hidden reports whether an inode was removed while s had no right to its place. From a mirror all living ones are
// hidden.
func (s *Session) Hidden(ino inode.Ino) bool {
	if s.Mirror() {
		return !ino.ReadOnly() && ino != s.rule.Root
	}
	if !s.Fenced() {
		return false
	}
	t := s.m.st.Trash()
	return s.m.st.InTrash(ino) && t.Hides(t.ViewOf(s.id), ino)
}

// holdsOrphan reports whether s keeps an inode without a name alive.
func (s *Session) holdsOrphan(ino inode.Ino) bool { return slices.Contains(s.m.st.Holds(ino), s.id) }

func errOutside(ino inode.Ino) error { return status.Errorf(status.Stale, "inode %d", ino) }

// Claimable returns those of the claimed capabilities that the rule of a session allows.
func (s *Session) Claimable(ino inode.Ino, claimed inode.Rights) inode.Rights {
	if s.Confined() && s.rule.ReadOnly {
		claimed &^= inode.W
	}
	return s.mayClaim(ino, claimed)
}

// mayLock reports whether the rule of a session allows a lock of this type.
func (s *Session) mayLock(kind uint8) bool {
	return !s.Confined() || !s.rule.ReadOnly || kind != wire.LockWrite && !s.rule.Mirror
}

// Shown is state.Trash.Shown for a session: a removed hard link does not lead to a file in the trash of others.
func (m *Manager) Shown(s *Session, ino inode.Ino) inode.Ino {
	if file := m.st.Trash().Shown(ino); file != ino && s.Reaches(file) {
		return file
	}
	return ino
}

// Censor returns an error without what it says of directories outside the root of a session.
func (s *Session) Censor(err error) error {
	if s.Fenced() && status.CodeOf(err) == status.QuotaExceeded {
		return status.QuotaExceeded // the text has the path of the quota
	}
	return err
}

// MountRoot finds the root of a mount with a credential: that of the rule, unless the mount names a directory below
// it. Of a path outside, the mount does not learn whether it exists. walk finds a directory by its path.
func (m *Manager) MountRoot(
	open *wire.SessionOpen, rule *auth.Rule, walk func(string) (inode.Ino, error),
) (inode.Ino, error) {
	top, want := m.st.PathOf(rule.Root), path.Clean("/"+open.Path)
	root := open.Root
	switch {
	case top == "":
		return 0, status.Errorf(status.NotFound,
			"the directory of the credential was removed ('varve client change NAME --path DIR' gives it another)")
	case rule.Mirror && (root != 0 && root != rule.Root || want != "/" && want != top):
		return 0, status.Access
	case root != 0:
	case want == "/":
		root = rule.Root
	case !strings.HasPrefix(want+"/", strings.TrimSuffix(top, "/")+"/"):
		return 0, status.Access
	default:
		var err error
		if root, err = walk(want); err != nil {
			return 0, err
		}
	}
	if !m.st.Within(root, rule.Root) || m.attr(root).Kind != inode.Dir {
		return 0, status.Access
	}
	return root, nil
}
