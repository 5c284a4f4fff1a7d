package wire

import (
	"iter"
	"strings"

	"github.com/varvefs/varve/inode"
)

// Questions that search a tree. Each is answered in parts: the next one begins where FindReply.Rest says. The master
// keeps nothing between two parts, and any part may be repeated.
const (
	AskFind   = "find"   // FindArgs; FindReply
	AskDelete = "delete" // the same, but what matches is removed
)

// FindArgs describes a search. It begins with the inode Ino, the top, which has the depth 0 and the path "".
type FindArgs struct {
	FindTests
	Name     string   `json:"name"` // of the top
	MinDepth int      `json:"min_depth,omitempty"`
	MaxDepth *int     `json:"max_depth,omitempty"`
	Exclude  []string `json:"exclude,omitempty"` // patterns of names that are passed over, with all below them
	// Mounts are the mount points below the top. The search sees their attributes, and neither enters nor removes them.
	// The mount adds those that the tool has left out, as directories.
	Mounts []FindMount `json:"mounts,omitempty"`

	Paths bool `json:"paths,omitempty"` // the reply lists what was found, or removed
	Attrs bool `json:"attrs,omitempty"` // with its attributes
	// Permanent allows a removal that the trash would not keep.
	Permanent bool `json:"permanent,omitempty"`
	// Now is the time from which the tool has computed ages, if it has. A master removes nothing if that is in its future.
	Now int64 `json:"now,omitempty"`

	// The mount fills in the rest.

	Ino    uint64      `json:"ino,omitempty"`
	Parent uint64      `json:"parent,omitempty"` // the directory in which the top has Name; 0: see FindReply.RemoveTop
	User   *Asker      `json:"user,omitempty"`
	Real   *Asker      `json:"real,omitempty"` // who the user is, where all users are mapped to one
	By     *Remover    `json:"by,omitempty"`
	From   []FindPlace `json:"from,omitempty"` // Rest of the last part. A tool sends any one element
}

// FindTests is what an inode must have to match. The zero value matches all.
type FindTests struct {
	Names  []string     `json:"names,omitempty"`  // patterns of fnmatch(3), all of which must match
	INames []string     `json:"inames,omitempty"` // the same, without case
	UTF8   bool         `json:"utf8,omitempty"`   // all patterns match characters, and not bytes
	Kinds  []inode.Kind `json:"kinds,omitempty"`  // one of these
	Size   *Span        `json:"size,omitempty"`
	Atime  *Span        `json:"atime,omitempty"` // nanoseconds since 1970
	Mtime  *Span        `json:"mtime,omitempty"`
	Ctime  *Span        `json:"ctime,omitempty"`
	Uid    *uint32      `json:"uid,omitempty"`
	Gid    *uint32      `json:"gid,omitempty"`
	Class  string       `json:"class,omitempty"`
}

// Span is the numbers from Min to Max, both included.
type Span struct {
	Min int64 `json:"min"`
	Max int64 `json:"max"`
}

// Has reports whether n is in the span. A nil Span has all numbers.
func (s *Span) Has(n int64) bool { return s == nil || s.Min <= n && n <= s.Max }

// FindAttr is what stat(2) shows of an inode, and its storage class.
type FindAttr struct {
	Kind  inode.Kind `json:"kind"`
	Mode  uint32     `json:"mode,omitempty"`
	Nlink uint32     `json:"nlink,omitempty"`
	Uid   uint32     `json:"uid,omitempty"`
	Gid   uint32     `json:"gid,omitempty"`
	Size  int64      `json:"size,omitempty"`
	Atime int64      `json:"atime,omitempty"`
	Mtime int64      `json:"mtime,omitempty"`
	Ctime int64      `json:"ctime,omitempty"`
	Class string     `json:"class,omitempty"`
}

// FindMount is a mount point of the tool's host.
type FindMount struct {
	FindAttr
	Path string `json:"path"`
}

// FindPlace is a directory that a search has entered and not left.
type FindPlace struct {
	Ino     uint64 `json:"ino"`
	Name    string `json:"name,omitempty"`
	Cookie  uint64 `json:"cookie,omitempty"`  // of the last name that was visited
	Matched bool   `json:"matched,omitempty"` // before anything in it was removed
	Left    bool   `json:"left,omitempty"`    // something stays in it, for a reason that the user knows
}

// FindReply is one part of a search. Its paths begin at the top.
type FindReply struct {
	Found    []FindNames   `json:"found,omitempty"`
	Attrs    []FindAttr    `json:"attrs,omitempty"` // one for each name
	Failures []FindFailure `json:"failures,omitempty"`
	Mounts   []string      `json:"mounts,omitempty"` // those that the search would have entered

	Seen    uint64 `json:"seen"`
	Removed uint64 `json:"removed,omitempty"`
	// Spared counts what stays because FindArgs.Permanent is not set.
	Spared uint64 `json:"spared,omitempty"`
	// RemoveTop: the top is an empty directory that is to go, too. Only the tool's kernel knows whether it may.
	RemoveTop bool `json:"remove_top,omitempty"`
	// Time is when the part began, by the clock of the trash. The first part removes nothing below the top.
	Time int64 `json:"time"`

	Rest []FindPlace `json:"rest,omitempty"` // the top first; empty: the search has ended
}

// FindNames are names that were found in a row in one directory. They are one string, which JSON passes many times
// faster than a list.
type FindNames struct {
	Dir   string `json:"dir"`   // its path with a slash at the end, or "" for the top
	Names string `json:"names"` // with slashes between them. That of the top itself is empty
}

// Paths yields what was found: the two halves of each path.
func (r *FindReply) Paths() iter.Seq2[string, string] {
	return func(yield func(dir, name string) bool) {
		for _, row := range r.Found {
			for name := range strings.SplitSeq(row.Names, "/") {
				if !yield(row.Dir, name) {
					return
				}
			}
		}
	}
}

// FindFailure is a path that could not be searched or removed.
type FindFailure struct {
	Path  string `json:"path"`
	Error string `json:"error"`
	// NotEmpty: it is a directory that matches, and has names that do not.
	NotEmpty bool `json:"not_empty,omitempty"`
}
