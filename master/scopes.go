package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/classes"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A scope is the part of a row that concerns confined sessions. A row without one is closed to them.
type scope struct {
	admin bool // the rule must have the admin right
	// inodes lists those that a request names. Each must be inside the root.
	inodes func(wire.Message) ([]inode.Ino, error)
	// also refuses what else the rule does not allow.
	also func(*loop, *request) error
}

// open reports whether confined connections may ask at all.
func (s *scope) open() bool { return s != nil }

var (
	// noInodes is for requests that are about nothing but the session and what it holds.
	noInodes = &scope{}
	// filtered is for requests whose handler passes over each inode that the session does not reach.
	filtered = &scope{}
)

// names is the scope of a message, given the inodes that it names.
func names[M any, P pointer[M]](list func(P) []inode.Ino) *scope {
	return &scope{inodes: func(m wire.Message) ([]inode.Ino, error) { return list(m.(P)), nil }}
}

// asksAbout is the scope of a question, given the inodes that its arguments name.
func asksAbout[Args any](list func(*Args) []uint64) *scope {
	return &scope{inodes: func(m wire.Message) (named []inode.Ino, err error) {
		var args Args
		if err := decodeArgs(m.(*wire.Admin).Args, &args); err != nil {
			return nil, err
		}
		for _, ino := range list(&args) {
			named = append(named, present(inode.Ino(ino))...)
		}
		return named, nil
	}}
}

// and adds a check to a scope.
func (s scope) and(also func(*loop, *request) error) *scope {
	s.also = also
	return &s
}

// forAdmins makes a scope need the admin right.
func (s scope) forAdmins() *scope {
	s.admin = true
	return &s
}

func inos(list ...inode.Ino) []inode.Ino { return list }

// The inodes of messages.
var (
	ofAcquire     = names(func(m *wire.Acquire) []inode.Ino { return inos(m.Ino) })
	ofLookup      = names(func(m *wire.Lookup) []inode.Ino { return inos(m.Parent) })
	ofReadDir     = names(func(m *wire.ReadDir) []inode.Ino { return inos(m.Ino) })
	ofReadlink    = names(func(m *wire.Readlink) []inode.Ino { return inos(m.Ino) })
	ofGetAttr     = names(func(m *wire.GetAttr) []inode.Ino { return inos(m.Ino) })
	ofGetXattr    = names(func(m *wire.GetXattr) []inode.Ino { return inos(m.Ino) })
	ofListXattr   = names(func(m *wire.ListXattr) []inode.Ino { return inos(m.Ino) })
	ofMake        = names(func(m *wire.Make) []inode.Ino { return inos(m.Parent) })
	ofLink        = names(func(m *wire.Link) []inode.Ino { return inos(m.Ino, m.Parent) })
	ofSetAttr     = names(func(m *wire.SetAttr) []inode.Ino { return inos(m.Ino) }).and(checkPolicies)
	ofSetXattr    = names(func(m *wire.SetXattr) []inode.Ino { return inos(m.Ino) })
	ofRemoveXattr = names(func(m *wire.RemoveXattr) []inode.Ino { return inos(m.Ino) })
	ofRemove      = names(func(m *wire.Remove) []inode.Ino { return inos(m.Parent) })
	ofRename      = names(func(m *wire.Rename) []inode.Ino { return inos(m.Parent, m.NewParent) })
	ofLayout      = names(func(m *wire.Layout) []inode.Ino { return inos(m.Ino) })
	ofNextChunk   = names(func(m *wire.NextChunk) []inode.Ino { return inos(m.Ino) })
	ofLease       = names(func(m *wire.Lease) []inode.Ino { return inos(m.Ino) })
	ofLeaseFail   = names(func(m *wire.LeaseFail) []inode.Ino { return inos(m.Ino) })
	ofNewParts    = names(func(m *wire.NewParts) []inode.Ino { return inos(m.Ino) })
	ofSealStripe  = names(func(m *wire.SealStripe) []inode.Ino { return inos(m.Ino) })
	ofHide        = names(func(m *wire.Hide) []inode.Ino { return inos(m.Ino) })
	ofVerify      = names(func(m *wire.VerifyStripe) []inode.Ino { return inos(m.Ino) })
	ofStatDir     = names(func(m *wire.StatDir) []inode.Ino { return inos(m.Ino) })
	ofBorrow      = noInodes.and(checkBorrow)
	ofLock        = names(func(m *wire.Lock) []inode.Ino {
		if m.Type == wire.LockFree && !m.Test {
			return nil // the file may have left the root since it was locked
		}
		return inos(m.Ino)
	}).and(checkLock)
)

// The inodes of questions. Each also names the root of its mount. The handlers check what a walk meets, entries of the
// trash, and the root of a bind mount.
var (
	ofMount     = asksAbout(func(*struct{}) []uint64 { return nil })
	ofInode     = asksAbout(func(a *wire.InoArgs) []uint64 { return []uint64{a.Ino} })
	ofTree      = asksAbout(func(a *wire.GoalArgs) []uint64 { return []uint64{a.Ino} })
	ofPaths     = asksAbout(func(a *wire.PathsArgs) []uint64 { return []uint64{a.Ino, a.Below} })
	ofRepair    = asksAbout(func(a *wire.RepairArgs) []uint64 { return []uint64{a.Ino} })
	ofCopy      = asksAbout(func(a *wire.CopyArgs) []uint64 { return []uint64{a.Source, a.Parent} }).and(checkClone)
	ofShare     = asksAbout(func(a *wire.ShareArgs) []uint64 { return []uint64{a.From, a.To} })
	ofDrop      = asksAbout(func(a *wire.DropArgs) []uint64 { return []uint64{a.Parent} })
	ofQuota     = asksAbout(func(a *wire.QuotaArgs) []uint64 { return []uint64{a.Ino} })
	ofTrashList = asksAbout(func(a *wire.TrashListArgs) []uint64 { return []uint64{a.Ino} })
	ofTrashWork = asksAbout(func(a *wire.TrashWorkArgs) []uint64 { return []uint64{a.Ino} })
)

// checkLock refuses an exclusive lock to a read-only rule.
func checkLock(_ *loop, q *request) error {
	if m := q.m.(*wire.Lock); !m.Test && !q.s.mayLock(m.Type) {
		return status.Errorf(status.ReadOnly, "a read-only credential takes no exclusive locks")
	}
	return nil
}

// checkBorrow also lets a mount name the directories above its root: their quotas count what it writes.
func checkBorrow(l *loop, q *request) error {
	switch m := q.m.(*wire.Borrow); {
	case !q.s.mayBorrow(l, m.Ino) && exists(l.st, m.Ino):
		return errOutside(m.Ino)
	case q.s.rule.ReadOnly && (m.Need != inode.Usage{} || m.Held != inode.Usage{} || m.End != 0):
		return status.ReadOnly
	}
	return nil
}

func (s *session) mayBorrow(l *loop, ino inode.Ino) bool {
	return s.reaches(l, ino) || l.st.Within(s.rule.Root, ino)
}

// checkPolicies holds the goal and the trash time in a wire.SetAttr to what tools may set.
func checkPolicies(l *loop, q *request) error {
	m := q.m.(*wire.SetAttr)
	if m.Valid&(inode.SetGoal|inode.SetTrash) == 0 {
		return nil
	}
	if m.Valid&inode.SetTrash != 0 {
		if err := l.trash.CheckTrashTime(q.limited(nil), m.Trash); err != nil {
			return err
		}
	}
	table := state.ClassesOf(l.st)
	for _, c := range []*state.StorageClass{table.Of(m.Ino), table.Get(m.Goal)} {
		if c != nil && m.Valid&inode.SetGoal != 0 {
			if err := classes.MayUse(l.caller(q, nil), c); err != nil {
				return err
			}
		}
	}
	return nil
}
