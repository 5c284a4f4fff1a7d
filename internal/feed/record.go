// Package feed is the format of a feed of changes, and its reader. A feed is a directory of ordinary files, to which
// package recorder appends; FORMAT.md describes them. 'varve changes' reads them through a mount.
//
// One goroutine owns a Reader. The package has no other state.
package feed

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/internal/json"
)

// Cursor names a record, or with Seq 0 the beginning of a feed. A restored backup makes a feed give numbers again; Time
// tells such records apart.
type Cursor struct {
	Seq  uint64 // counts the records of the feed
	Time int64  // of the record, in nanoseconds since 1970
}

func (c Cursor) String() string {
	return strconv.FormatUint(c.Seq, 10) + "-" + strconv.FormatUint(uint64(c.Time), 16)
}

// MarshalText is String.
func (c Cursor) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText reads what String has written.
func (c *Cursor) UnmarshalText(text []byte) error {
	first, second, _ := strings.Cut(string(text), "-")
	seq, err1 := strconv.ParseUint(first, 10, 63)
	at, err2 := strconv.ParseUint(second, 16, 64)
	if err1 != nil || err2 != nil {
		return fmt.Errorf("%q is not a cursor, which looks like 52-1908f2c3a1b4d5e6", text)
	}
	*c = Cursor{seq, int64(at)}
	return nil
}

// Kind says what a record reports.
type Kind string

// The kinds. docs/operating/changes.md says what they mean.
const (
	Create   Kind = "create"
	Link     Kind = "link"
	Clone    Kind = "clone"
	Restore  Kind = "restore"
	Remove   Kind = "remove"
	Rename   Kind = "rename"
	Exchange Kind = "exchange"
	Write    Kind = "write"
	Attrib   Kind = "attrib"
	Gap      Kind = "gap"
)

// Record is one change.
type Record struct {
	Cursor Cursor    `json:"cursor"`
	Time   time.Time `json:"time,omitzero"`
	Kind   Kind      `json:"kind,omitempty"`
	Path   string    `json:"path,omitempty"`
	From   string    `json:"from,omitempty"`
	Reason string    `json:"reason,omitempty"` // of a Gap

	// A path that is too long is left out. These then have the deepest directory above it whose path is not.
	Below     string `json:"below,omitempty"`
	FromBelow string `json:"from_below,omitempty"`

	Type  string  `json:"type,omitempty"`
	Inode uint64  `json:"inode,omitempty"` // st_ino
	Size  *uint64 `json:"size,omitempty"`  // of a file
	Mode  string  `json:"mode,omitempty"`  // four octal digits
	Owner *uint32 `json:"owner,omitempty"`
	Group *uint32 `json:"group,omitempty"`

	Host       string  `json:"host,omitempty"`
	Mount      string  `json:"mount,omitempty"`
	Credential string  `json:"credential,omitempty"`
	Uid        *uint32 `json:"uid,omitempty"`
	Pid        uint32  `json:"pid,omitempty"`
	Command    string  `json:"command,omitempty"`
}

// Format is the version of the files that this program writes and reads.
const Format = 1

// Checkpoint says where a recorder resumes: the changelog up to Index has given the records up to Seq.
type Checkpoint struct {
	Format int    `json:"format"`
	Of     string `json:"of"` // the directory whose changes the feed has
	Seq    uint64 `json:"seq"`
	Index  uint64 `json:"index"`
	Time   int64  `json:"time"` // of the tree behind that entry. Another history has another one
	Leap   uint64 `json:"leap"` // the epoch in which the changelog last began anew; 0: never
}

// Line is a record, or a checkpoint with the cursor of the record before it.
type Line struct {
	Record
	Checkpoint *Checkpoint `json:"checkpoint,omitempty"`
}

// Append encodes a line behind b.
func Append(b []byte, l *Line) []byte {
	text, err := json.Marshal(l)
	if err != nil {
		panic(fmt.Sprintf("BUG: a line of a feed has no JSON: %v", err))
	}
	return append(append(b, text...), '\n')
}
