package confine

import (
	"cmp"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/permit"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The limits of an export (auth.Limits) are checked here again, after the client has. They are those of the rule in the
// changelog: while another is announced, the client keeps to both.

// checkLimits refuses a request of a confined session that the limits of its rule forbid.
func (s *Session) checkLimits(q Request) error {
	rule := s.rule
	if rule.Limits == nil {
		return nil
	}
	if rule.Limits.Meta && !s.isForMeta(q) {
		return status.Errorf(status.Perm, "the export of this mount has only the removed files")
	}
	switch m := q.Message.(type) {
	case *wire.Admin:
		return checkQuestionLimits(rule, m)
	case *wire.Make:
		m.Umask |= rule.Umask()
		m.Lease = m.Lease && !rule.Disables(auth.Write)
	case *wire.Layout:
		if rule.Disables(auth.Write) || s.m.caps.Held(m.Ino, s.id)&inode.W == 0 {
			return permit.Enabled(rule, auth.Read)
		}
	}
	return permit.Request(rule, q.Message)
}

// checkEffects is checkLimits for what depends on the tree. It runs when a change is about to be logged: only then has
// the tree all that the mount has done before to the same names.
func (s *Session) checkEffects(q Request) error {
	rule := s.rule
	if rule.Limits == nil {
		return nil
	}
	ops := permit.Effects(rule, s.m.st, q.Message)
	if !rule.Disables(auth.Write) {
		ops &^= auth.Setlength // the mount may have written more than it has committed
	}
	if m, ok := q.Message.(*wire.Commit); ok {
		s.dropDisabled(m)
	}
	return permit.Enabled(rule, ops)
}

// dropDisabled takes from a Commit the modes, owners and sizes that only disabled operations could have made.
func (s *Session) dropDisabled(m *wire.Commit) {
	const killed = 0o6000 // by a write, or a change of owner
	for i := range m.Files {
		f := &m.Files[i]
		a, ok := s.m.st.Attr(f.Ino)
		if !ok || s.m.caps.Held(f.Ino, s.id)&inode.W == 0 {
			continue
		}
		var ops auth.Operations
		if f.Sets&inode.SetMode != 0 && f.Mode != a.Mode&^(killed&^f.Mode) {
			ops |= auth.Chmod
		}
		if f.Sets&inode.SetUid != 0 && f.Uid != a.Uid || f.Sets&inode.SetGid != 0 && f.Gid != a.Gid {
			ops |= auth.Chown
		}
		if err := permit.Enabled(s.rule, ops); err != nil {
			f.Sets = 0
			s.refusedLate(m.Kind(), err)
		}
		if f.Size < a.Size && s.rule.Disables(auth.Truncate) ||
			f.Size > a.Size && s.rule.Disables(auth.Write) && s.rule.Disables(auth.Setlength) {
			f.Size = a.Size
		}
	}
}

// questionOperations are those that a question carries out, whatever its arguments are.
var questionOperations = map[string]auth.Operations{
	wire.AskSetFlags: auth.Seteattr, wire.AskSetArchive: auth.Setsclass, wire.AskSetClass: auth.Setsclass,
	wire.AskRepair: auth.Write, wire.AskShare: auth.Appendchunks | auth.Write,
	wire.AskCopyTree: auth.Snapshot, wire.AskDropCopy: auth.Snapshot | auth.Unlink | auth.Rmdir,
	wire.AskSnapCreate: auth.Snapshot, wire.AskSnapRemove: auth.Snapshot, wire.AskSnapHold: auth.Snapshot,
	wire.AskSnapPolicy: auth.Snapshot, wire.AskSnapDiff: auth.Readdir,
	wire.AskFind: auth.Readdir, wire.AskDelete: auth.Readdir, // each removal is checked as a wire.Remove
	wire.AskTrashRestore: auth.Move, wire.AskTrashRestoreSome: auth.Move,
	wire.AskTrashPurge: auth.Unlink, wire.AskTrashPurgeSome: auth.Unlink,
}

func checkQuestionLimits(rule *auth.Rule, m *wire.Admin) error {
	err := permit.Enabled(rule, questionOperations[m.What])
	switch m.What {
	case wire.AskSet, wire.AskSetGoal:
		var a wire.TreeArgs
		if err := DecodeArgs(m.Args, &a); err != nil {
			return err
		}
		if a.Trash != nil {
			change := permit.Change{To: *a.Trash, Least: a.Least, Most: a.Most}
			return cmp.Or(permit.Enabled(rule, auth.Settrash), permit.TrashTime(rule.Limits, change))
		}
		change := permit.Change{To: uint32(a.Goal), Least: a.Least, Most: a.Most}
		return cmp.Or(permit.Enabled(rule, auth.Setsclass), permit.Goal(rule.Limits, change))
	case wire.AskCopyTree:
		var a wire.CopyArgs
		if err = cmp.Or(err, DecodeArgs(m.Args, &a)); err == nil && a.Replace {
			return permit.Enabled(rule, auth.Unlink)
		}
	}
	return err
}

// CheckClassLimits holds a class that stands for a goal to the limits of a session, which may be nil.
func (s *Session) CheckClassLimits(number uint8) error {
	if !s.Confined() || s.rule.Limits == nil || number > inode.GoalMax {
		return nil
	}
	return permit.Goal(s.rule.Limits, permit.Change{To: uint32(number)})
}

// isForMeta reports whether a request is one that a mount of the removed files makes. It restores a file to any path,
// for which it finds and makes directories.
func (s *Session) isForMeta(q Request) bool {
	switch m := q.Message.(type) {
	case *wire.Admin:
		switch m.What {
		case wire.AskTrashFiles, wire.AskSustained,
			wire.AskTrashRestore, wire.AskTrashRestoreSome, wire.AskTrashPurge, wire.AskTrashPurgeSome:
			return true
		}
		return false
	case *wire.Rename:
		return m.Flags == wire.RenameNoReplace && s.m.st.Within(m.Parent, s.m.st.TrashTop())
	case *wire.Acquire:
		return AcquiresNoWrite(m)
	case *wire.Lookup, *wire.GetAttr, *wire.Make, *wire.Borrow:
		return true
	case *wire.GetXattr:
		return inode.IsACL(m.Name) // a new directory inherits them
	}
	return q.Scope == NoInodes
}
