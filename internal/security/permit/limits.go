package permit

import (
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Enabled returns an error if the rule, which may be nil, disables any of ops.
func Enabled(r *auth.Rule, ops auth.Operations) error {
	if !r.Disables(ops) {
		return nil
	}
	names := (ops & r.Limits.Disabled).Names()
	return status.Errorf(status.Perm, "the export of this mount has disable=%s", strings.Join(names, ":"))
}

var makes = map[inode.Kind]auth.Operations{
	inode.File: auth.Create, inode.Dir: auth.Mkdir, inode.Symlink: auth.Symlink, inode.FIFO: auth.Mkfifo,
	inode.Socket: auth.Mksock, inode.CharDev: auth.Mkdev, inode.BlockDev: auth.Mkdev,
}

// Operations returns the operations that a request carries out whatever the state of the tree; see Effects.
func Operations(req wire.Message) auth.Operations {
	switch m := req.(type) {
	case *wire.ReadDir:
		return auth.Readdir
	case *wire.Lease, *wire.AcquireChunk:
		return auth.Write
	case *wire.Make:
		return makes[m.What]
	case *wire.Link:
		return auth.Link
	case *wire.Remove:
		return removal(m.Dir)
	case *wire.Rename:
		return opIf(m.Name != m.NewName, auth.Rename) | opIf(m.Parent != m.NewParent, auth.Move) |
			opIf(m.Flags&wire.RenameWhiteout != 0, auth.Mkdev)
	case *wire.SetAttr:
		return opIf(m.Valid&inode.SetMode != 0, auth.Chmod) |
			opIf(m.Valid&(inode.SetUid|inode.SetGid) != 0, auth.Chown) |
			opIf(m.Valid&inode.SetGoal != 0, auth.Setsclass) | opIf(m.Valid&inode.SetTrash != 0, auth.Settrash)
	case *wire.SetXattr:
		return xattrChange(m.Name)
	case *wire.RemoveXattr:
		return opIf(m.Name != inode.XattrCaps, xattrChange(m.Name)) // any write may remove file capabilities
	}
	return 0
}

// Effects returns the operations of a request that depend on the state of the tree, such as the unlink by a rename. It
// looks only if the rule disables any of them.
func Effects(r *auth.Rule, t Tree, req wire.Message) auth.Operations {
	switch m := req.(type) {
	case *wire.Rename:
		if m.Flags&(wire.RenameExchange|wire.RenameNoReplace) != 0 || !r.Disables(auth.Unlink|auth.Rmdir) {
			return 0
		}
		if ino, found := t.Lookup(m.NewParent, m.NewName); found {
			victim, _, _ := t.Permissions(ino)
			return removal(victim.Kind == inode.Dir)
		}
	case *wire.SetAttr:
		if m.Valid&inode.SetSize == 0 || !r.Disables(auth.Truncate|auth.Setlength) {
			return 0
		}
		if a, _, found := t.Permissions(m.Ino); found {
			return opIf(m.Size < a.Size, auth.Truncate) | opIf(m.Size > a.Size, auth.Setlength)
		}
	}
	return 0
}

func removal(dir bool) auth.Operations { return opIf(dir, auth.Rmdir) | opIf(!dir, auth.Unlink) }

func xattrChange(name string) auth.Operations {
	return opIf(inode.IsACL(name), auth.Setfacl) | opIf(!inode.IsACL(name), auth.Setxattr)
}

func opIf(on bool, op auth.Operations) auth.Operations {
	if on {
		return op
	}
	return 0
}

// Request returns an error if the limits of a rule forbid a request whatever the state of the tree. r.Limits must not
// be nil.
func Request(r *auth.Rule, req wire.Message) error {
	err := Enabled(r, Operations(req))
	if m, ok := req.(*wire.SetAttr); ok {
		if err == nil && m.Valid&inode.SetGoal != 0 && m.Goal <= inode.GoalMax {
			err = Goal(r.Limits, Change{To: uint32(m.Goal)})
		}
		if err == nil && m.Valid&inode.SetTrash != 0 {
			err = TrashTime(r.Limits, Change{To: m.Trash})
		}
	}
	return err
}

// Change sets a value to To, but only where the old value is from Least to Most; a nil bound is no limit.
type Change struct {
	To          uint32
	Least, Most *uint32
}

// leaves reports whether the change may lower a value to less than low, or raise one to more than high.
func (c Change) leaves(low, high uint32) bool {
	return c.To < low && (c.Most == nil || *c.Most > c.To) || c.To > high && (c.Least == nil || *c.Least < c.To)
}

// Goal checks a change of goals.
func Goal(l *auth.Limits, c Change) error {
	if c.leaves(uint32(l.MinGoal), uint32(l.MaxGoal)) {
		return status.Errorf(status.Perm, "the export of this mount allows goals from %d to %d", l.MinGoal, l.MaxGoal)
	}
	return nil
}

// TrashTime checks a change of trash times.
func TrashTime(l *auth.Limits, c Change) error {
	if c.leaves(l.MinTrash, l.MaxTrash) {
		return status.Errorf(status.Perm, "the export of this mount allows trash times from %d to %d seconds",
			l.MinTrash, l.MaxTrash)
	}
	return nil
}
