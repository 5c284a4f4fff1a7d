package auth

import (
	"math"
	"slices"

	"github.com/varvefs/varve/codec"
)

// Limits are what a line of the exports forbids beyond the rest of a Rule.
type Limits struct {
	Disabled Operations `json:"disabled"`
	Umask    uint32     `json:"umask"`    // added to the umask of every process
	MinGoal  uint8      `json:"min_goal"` // the lowest goal that may be set
	MaxGoal  uint8      `json:"max_goal"`
	MinTrash uint32     `json:"min_trash_time"` // the shortest trash time that may be set, in seconds
	MaxTrash uint32     `json:"max_trash_time"`
	Meta     bool       `json:"meta"` // the mount gets nothing but the removed files: mfsmount -m
}

// NoLimits forbids nothing.
var NoLimits = Limits{MinGoal: 1, MaxGoal: 9, MaxTrash: math.MaxUint32}

// Fields encodes or decodes the limits.
func (l *Limits) Fields(c *codec.Codec) {
	codec.Uint(c, &l.Disabled)
	c.U32(&l.Umask)
	c.U8(&l.MinGoal)
	c.U8(&l.MaxGoal)
	c.U32(&l.MinTrash)
	c.U32(&l.MaxTrash)
	c.Bool(&l.Meta)
}

// and returns limits that forbid what l or o forbids. Both may be nil.
func (l *Limits) and(o *Limits) *Limits {
	switch {
	case l == nil:
		return o
	case o == nil:
		return l
	}
	return &Limits{
		Disabled: l.Disabled | o.Disabled, Umask: l.Umask | o.Umask, Meta: l.Meta || o.Meta,
		MinGoal: max(l.MinGoal, o.MinGoal), MaxGoal: min(l.MaxGoal, o.MaxGoal),
		MinTrash: max(l.MinTrash, o.MinTrash), MaxTrash: min(l.MaxTrash, o.MaxTrash),
	}
}

// Disables reports whether the rule, which may be nil, disables any of these operations.
func (r *Rule) Disables(ops Operations) bool {
	return r != nil && r.Limits != nil && r.Limits.Disabled&ops != 0
}

// Umask is what the rule, which may be nil, adds to the umask of every process.
func (r *Rule) Umask() uint32 {
	if r == nil || r.Limits == nil {
		return 0
	}
	return r.Limits.Umask
}

// Operations is a set of the operations that an export's option disable= can name. The bits are those that mfscli
// shows, and are on disk.
type Operations uint32

// The operations.
const (
	Chown Operations = 1 << iota
	Chmod
	Symlink
	Mkfifo
	Mkdev
	Mksock
	Mkdir
	Unlink
	Rmdir
	Rename // to another name
	Move   // to another directory
	Link
	Create
	Readdir
	Read
	Write
	Truncate  // to a smaller size
	Setlength // to a greater size
	Appendchunks
	Snapshot
	Settrash
	Setsclass
	Seteattr
	Setxattr
	Setfacl

	AllOperations Operations = 1<<iota - 1
)

var operationNames = []string{
	"chown", "chmod", "symlink", "mkfifo", "mkdev", "mksock", "mkdir", "unlink", "rmdir", "rename", "move", "link",
	"create", "readdir", "read", "write", "truncate", "setlength", "appendchunks", "snapshot", "settrash", "setsclass",
	"seteattr", "setxattr", "setfacl",
}

// OperationNamed finds an operation; 0: there is none of this name.
func OperationNamed(name string) Operations {
	if i := slices.Index(operationNames, name); i >= 0 {
		return 1 << i
	}
	return 0
}

// Names lists the operations of the set.
func (ops Operations) Names() []string {
	names := []string{}
	for i, name := range operationNames {
		if ops&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}
