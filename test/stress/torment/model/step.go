package model

import (
	"fmt"
	"strings"
	"time"

	"github.com/varvefs/varve/test/stress/calls"
)

// Op is what a step does.
type Op string

// The steps that are made by some row of the table of calls.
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
	Chmod     = Op(calls.Permit) // its answer has the size
)

// The other steps.
const (
	Replace   Op = "rename-over"  // another file with Data takes the place of this one
	Recreate  Op = "unlink-write" // remove it while it is open, and make it anew with Data
	Holes     Op = "holes"        // SEEK_DATA and SEEK_HOLE over all of the file
	Fsync     Op = "fsync"
	Fdatasync Op = "fdatasync"
	Syncfs    Op = "syncfs" // of which FUSE does not tell the mount: it writes mapped pages to it, no more
	List      Op = "list"   // opens the directory, or reads the one that is open
	Close     Op = "close"  // all descriptors of a mount
	Pause     Op = "pause"
)

// Via says whether a step is to go around the page cache.
type Via string

const (
	Plain  Via = ""
	Direct Via = "O_DIRECT"
)

// Step is one thing that is done to a file.
type Step struct {
	Op     Op
	Via    Via
	Row    *calls.Row // nil: the most common one, or none
	On     int        // the mount
	Off, N int64      // N is len(Data) where there is Data
	From   int64      // what is copied begins there
	Data   []byte
	Msync  bool // of a Store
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

// Apply is what a file holds after the step.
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

// Changes says whether the step is one of those that can change bytes or the size.
func (s Step) Changes() bool {
	switch s.Op {
	case Write, Append, Store, Copy, Resize, Empty, Allocate, Punch, ZeroRange, Replace, Recreate:
		return true
	}
	return false
}

// Renames says whether the step gives the file's name to another one.
func (s Step) Renames() bool { return s.Op == Replace || s.Op == Recreate }

// SyncsAll says whether all that was done through the mount is durable after the step. The programs
// that replace a file sync the new one, and its directory.
func (s Step) SyncsAll() bool {
	switch s.Op {
	case Fsync, Fdatasync, Replace, Recreate:
		return true
	}
	return false
}

// SyncsRange gives the bytes that are durable after a step that does not sync all.
func (s Step) SyncsRange() (off, n int64) {
	if s.Msync || s.Row != nil && s.Row.Has(calls.Durable) {
		return s.Off, s.N
	}
	return 0, 0
}
