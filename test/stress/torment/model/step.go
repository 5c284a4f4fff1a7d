package model

import (
	"fmt"
	"strings"
	"time"

	"github.com/varvefs/varve/test/stress/calls"
)

// Op is what a step does.
type Op string

// The ops that are effects of test/stress/calls, and are executed by one of its rows.
const (
	Write     = Op(calls.Write)
	Append    = Op(calls.Append)
	Store     = Op(calls.Store)
	Resize    = Op(calls.Truncate)
	Empty     = Op(calls.Empty)
	Allocate  = Op(calls.Allocate)
	Punch     = Op(calls.Punch)
	ZeroRange = Op(calls.Zero)
	Copy      = Op(calls.Copy)
	Read      = Op(calls.Read)
	Load      = Op(calls.Load)
	Stat      = Op(calls.Stat)
	End       = Op(calls.SeekEnd)
	Keep      = Op(calls.Keep)
	Fail      = Op(calls.Fail)
	Chmod     = Op(calls.Permit) // the reply to chmod carries the file's size
)

// The ops that are no effects of test/stress/calls.
const (
	Replace   Op = "rename-over"  // another file with Data takes the place of this one
	Recreate  Op = "unlink-write" // unlink the file while it is open, and create it again with Data
	Holes     Op = "holes"        // SEEK_DATA and SEEK_HOLE over all of the file
	Fsync     Op = "fsync"
	Fdatasync Op = "fdatasync"
	Syncfs    Op = "syncfs" // FUSE does not pass syncfs on; the kernel only writes mapped pages to the mount
	List      Op = "list"   // opens the directory, or reads the one that is open
	Close     Op = "close"  // closes all descriptors of the file on one mount
	Pause     Op = "pause"
)

// Via says whether a step bypasses the page cache.
type Via string

const (
	Plain  Via = ""
	Direct Via = "O_DIRECT"
)

// Step is one thing that is done to a file.
type Step struct {
	Op     Op
	Via    Via
	Row    *calls.Row // the call to use; nil: the most common one for Op, if Op uses a row
	On     int        // index of the mount
	Off, N int64      // N is len(Data) where there is Data
	From   int64      // source offset of a Copy
	Data   []byte
	Msync  bool // msync follows the Store
	Pause  time.Duration
}

func (s Step) String() string {
	var b strings.Builder
	name := string(s.Op)
	if s.Row != nil {
		name = s.Row.Name
	}
	fmt.Fprintf(&b, "mount %d: %s", s.On+1, name)
	switch s.Op {
	case Pause:
		return fmt.Sprintf("pause %v", s.Pause)
	case Resize:
		fmt.Fprintf(&b, " to %#x", s.Off)
	case Copy:
		fmt.Fprintf(&b, " %#x+%#x to %#x", s.From, s.N, s.Off)
	default:
		if s.N > 0 {
			fmt.Fprintf(&b, " %#x+%#x", s.Off, s.N)
		}
	}
	if s.Via != Plain && s.Row == nil {
		fmt.Fprintf(&b, " %s", s.Via)
	}
	if s.Msync {
		b.WriteString(" msync")
	}
	return b.String()
}

// Apply returns the contents of the file m after the step.
func (s Step) Apply(m Image) Image {
	switch s.Op {
	case Write, Append, Store:
		return m.Write(s.Off, s.Data)
	case Resize:
		return m.Resize(s.Off)
	case Empty:
		return Image{}
	case Allocate:
		return m.Resize(max(m.size, s.Off+s.N))
	case Punch:
		return m.Zero(s.Off, s.N)
	case ZeroRange:
		return m.Zero(s.Off, s.N).Resize(max(m.size, s.Off+s.N))
	case Copy:
		return m.Write(s.Off, m.Read(s.From, s.N))
	case Replace, Recreate:
		return Image{}.Write(0, s.Data)
	}
	return m
}

// Changes reports whether the step can change the file's bytes or size.
func (s Step) Changes() bool {
	switch s.Op {
	case Write, Append, Store, Copy, Resize, Empty, Allocate, Punch, ZeroRange, Replace, Recreate:
		return true
	}
	return false
}

// Renames reports whether the step gives the file's name to a new file.
func (s Step) Renames() bool { return s.Op == Replace || s.Op == Recreate }

// SyncsAll reports whether all changes of the file through the step's mount are durable after the step. Replace and
// Recreate count, because they sync the new file and its directory.
func (s Step) SyncsAll() bool {
	switch s.Op {
	case Fsync, Fdatasync, Replace, Recreate:
		return true
	}
	return false
}

// SyncsRange returns the range that the step itself makes durable, by msync or a synchronous write. n is 0 if none.
func (s Step) SyncsRange() (off, n int64) {
	if s.Msync || s.Row != nil && s.Row.Has(calls.Durable) {
		return s.Off, s.N
	}
	return 0, 0
}
