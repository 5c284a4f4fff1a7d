package confine

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/classes"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A Scope says what confined sessions may do with one kind of request. A kind without one is closed to them.
type Scope struct {
	admin bool // the rule must have the admin right
	// inodes lists those that a request names. Each must be inside the root.
	inodes func(wire.Message) ([]inode.Ino, error)
	// also refuses what else the rule does not allow.
	also func(*Session, Request) error
}

// Open reports whether confined connections may ask at all.
func (s *Scope) Open() bool { return s != nil && s != KeyOnly }

// Inodes lists those that a request names, if it can be decoded.
func (s *Scope) Inodes(m wire.Message) (list []inode.Ino) {
	if s != nil && s.inodes != nil {
		list, _ = s.inodes(m)
	}
	return list
}

var (
	// NoInodes is for requests that are about nothing but the session and what it holds.
	NoInodes = &Scope{}
	// Filtered is for requests whose handler passes over each inode that the session does not reach.
	Filtered = &Scope{}
	// KeyOnly is for requests that need the cluster key.
	KeyOnly = &Scope{}
)

// names is the scope of a message, given the inodes that it names.
func names[P wire.Message](list func(P) []inode.Ino) *Scope {
	return &Scope{inodes: func(m wire.Message) ([]inode.Ino, error) { return list(m.(P)), nil }}
}

// asksAbout is the scope of a question, given the inodes that its arguments name.
func asksAbout[Args any](list func(*Args) []uint64) *Scope {
	return &Scope{inodes: func(m wire.Message) (named []inode.Ino, err error) {
		var args Args
		if err := DecodeArgs(m.(*wire.Admin).Args, &args); err != nil {
			return nil, err
		}
		for _, ino := range list(&args) {
			if ino != 0 {
				named = append(named, inode.Ino(ino))
			}
		}
		return named, nil
	}}
}

// and adds a check to a scope.
func (s Scope) and(also func(*Session, Request) error) *Scope {
	s.also = also
	return &s
}

// ForAdmins makes a scope need the admin right.
func (s Scope) ForAdmins() *Scope {
	s.admin = true
	return &s
}

func inos(list ...inode.Ino) []inode.Ino { return list }

// OfLocateChunks has the file of each chunk.
var OfLocateChunks = names(func(m *wire.LocateChunks) (list []inode.Ino) {
	for _, k := range m.Chunks {
		list = append(list, k.Ino)
	}
	return list
})

// The inodes of messages.
var (
	OfAcquire     = names(func(m *wire.Acquire) []inode.Ino { return inos(m.Ino) })
	OfChunk       = names(func(m *wire.AcquireChunk) []inode.Ino { return inos(m.Ino) })
	OfHold        = names(func(m *wire.Hold) []inode.Ino { return inos(m.Ino) })
	OfLookup      = names(func(m *wire.Lookup) []inode.Ino { return inos(m.Parent) })
	OfReadDir     = names(func(m *wire.ReadDir) []inode.Ino { return inos(m.Ino) })
	OfReadlink    = names(func(m *wire.Readlink) []inode.Ino { return inos(m.Ino) })
	OfGetAttr     = names(func(m *wire.GetAttr) []inode.Ino { return inos(m.Ino) })
	OfGetXattr    = names(func(m *wire.GetXattr) []inode.Ino { return inos(m.Ino) })
	OfListXattr   = names(func(m *wire.ListXattr) []inode.Ino { return inos(m.Ino) })
	OfMake        = names(func(m *wire.Make) []inode.Ino { return inos(m.Parent) })
	OfLink        = names(func(m *wire.Link) []inode.Ino { return inos(m.Ino, m.Parent) })
	OfSetAttr     = names(func(m *wire.SetAttr) []inode.Ino { return inos(m.Ino) }).and((*Session).checkPolicies)
	OfSetXattr    = names(func(m *wire.SetXattr) []inode.Ino { return inos(m.Ino) })
	OfRemoveXattr = names(func(m *wire.RemoveXattr) []inode.Ino { return inos(m.Ino) })
	OfRemove      = names(func(m *wire.Remove) []inode.Ino { return inos(m.Parent) })
	OfRename      = names(func(m *wire.Rename) []inode.Ino { return inos(m.Parent, m.NewParent) })
	OfLayout      = names(func(m *wire.Layout) []inode.Ino { return inos(m.Ino) })
	OfFirstChunks = names(func(m *wire.FirstChunks) []inode.Ino { return m.Files })
	OfReadTail    = names(func(m *wire.ReadTail) []inode.Ino { return inos(m.Ino) })
	OfNextChunk   = names(func(m *wire.NextChunk) []inode.Ino { return inos(m.Ino) })
	OfListDelta   = names(func(m *wire.ListDelta) []inode.Ino { return inos(m.Root) })
	OfLease       = names(func(m *wire.Lease) []inode.Ino { return inos(m.Ino) })
	OfLeaseFail   = names(func(m *wire.LeaseFail) []inode.Ino { return inos(m.Ino) })
	OfNewParts    = names(func(m *wire.NewParts) []inode.Ino { return inos(m.Ino) })
	OfSealStripe  = names(func(m *wire.SealStripe) []inode.Ino { return inos(m.Ino) })
	OfHide        = names(func(m *wire.Hide) []inode.Ino { return inos(m.Ino) })
	OfVerify      = names(func(m *wire.VerifyStripe) []inode.Ino { return inos(m.Ino) })
	OfStatDir     = names(func(m *wire.StatDir) []inode.Ino { return inos(m.Ino) })
	OfBorrow      = NoInodes.and((*Session).checkBorrow)
	OfLock        = names(func(m *wire.Lock) []inode.Ino {
		if m.Type == wire.LockFree && !m.Test {
			return nil // the file may have left the root since it was locked
		}
		return inos(m.Ino)
	}).and((*Session).checkLock)
)

// The inodes of questions. Each also names the root of its mount. The handlers check what a walk meets, entries of the
// trash, and the root of a bind mount.
var (
	OfMount     = asksAbout(func(*struct{}) []uint64 { return nil })
	OfInode     = asksAbout(func(a *wire.InoArgs) []uint64 { return []uint64{a.Ino} })
	OfTree      = asksAbout(func(a *wire.GoalArgs) []uint64 { return []uint64{a.Ino} })
	OfPaths     = asksAbout(inodesOfPaths)
	OfRepair    = asksAbout(func(a *wire.RepairArgs) []uint64 { return []uint64{a.Ino} })
	OfCopy      = asksAbout(func(a *wire.CopyArgs) []uint64 { return []uint64{a.Source, a.Parent} }).and((*Session).checkClone)
	OfCompare   = asksAbout(func(a *wire.CompareArgs) []uint64 { return []uint64{a.Dir, a.Old} })
	OfShare     = asksAbout(func(a *wire.ShareArgs) []uint64 { return []uint64{a.From, a.To} })
	OfDrop      = asksAbout(func(a *wire.DropArgs) []uint64 { return []uint64{a.Parent} })
	OfFind      = asksAbout(func(a *wire.FindArgs) []uint64 { return []uint64{a.Ino, a.Parent} })
	OfSnaps     = asksAbout(func(a *wire.SnapArgs) []uint64 { return []uint64{a.Ino} })
	OfQuota     = asksAbout(func(a *wire.QuotaArgs) []uint64 { return []uint64{a.Ino} })
	OfTrashList = asksAbout(func(a *wire.TrashListArgs) []uint64 { return []uint64{a.Ino} })
	OfTrashWork = asksAbout(func(a *wire.TrashWorkArgs) []uint64 { return []uint64{a.Ino} })
)

// checkLock refuses an exclusive lock to a read-only rule.
func (s *Session) checkLock(q Request) error {
	if m := q.Message.(*wire.Lock); !m.Test && !s.mayLock(m.Type) {
		return status.Errorf(status.ReadOnly, "a read-only credential takes no exclusive locks")
	}
	return nil
}

// checkBorrow also lets a mount name the directories above its root: their quotas count what it writes.
func (s *Session) checkBorrow(q Request) error {
	switch m := q.Message.(*wire.Borrow); {
	case !s.MayBorrow(m.Ino) && s.m.exists(m.Ino):
		return errOutside(m.Ino)
	case s.rule.ReadOnly && (m.Need != inode.Usage{} || m.Held != inode.Usage{} || m.End != 0):
		return status.ReadOnly
	}
	return nil
}

// MayBorrow reports whether s may borrow from the quotas of an inode.
func (s *Session) MayBorrow(ino inode.Ino) bool {
	return s.Reaches(ino) || s.m.st.Within(s.rule.Root, ino)
}

// checkPolicies holds the goal and the trash time in a wire.SetAttr to what tools may set.
func (s *Session) checkPolicies(q Request) error {
	m := q.Message.(*wire.SetAttr)
	if m.Valid&(inode.SetGoal|inode.SetTrash) == 0 {
		return nil
	}
	if m.Valid&inode.SetTrash != 0 {
		if err := s.m.host.CheckTrashTime(s.Limited(nil), m.Trash); err != nil {
			return err
		}
	}
	table := state.ClassesOf(s.m.st)
	for _, c := range []*state.StorageClass{table.Of(m.Ino), table.Get(m.Goal)} {
		if c != nil && m.Valid&inode.SetGoal != 0 {
			if err := classes.MayUse(s.m.Caller(s, s.mount.Info().View, nil), c); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkClone refuses to clone a directory of the trash for a fenced session: the clone would have the hidden entries.
func (s *Session) checkClone(q Request) error {
	isTrashDir := func(ino inode.Ino) bool { return s.m.st.InTrash(ino) && s.m.attr(ino).Kind == inode.Dir }
	if s.Fenced() && isTrashDir(q.Inodes[0]) {
		return status.Errorf(status.Perm, "a credential for a directory clones no directory of the trash; restore it, or use cp -a")
	}
	return nil
}

// inodesOfPaths leaves out a typed number, which the handler checks when it has found the inode.
func inodesOfPaths(a *wire.PathsArgs) []uint64 {
	if a.Typed {
		return []uint64{a.Below}
	}
	return []uint64{a.Ino, a.Below}
}
