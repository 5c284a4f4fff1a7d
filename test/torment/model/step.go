package model

import (
	"fmt"
	"strings"
	"time"
)

// Op is what a step does.
type Op string

// The steps that change the file.
const (
	Write       Op = "write"        // pwrite(2)
	Vector      Op = "pwritev"      // in three pieces
	Append      Op = "append"       // write(2) through a descriptor with O_APPEND
	Store       Op = "store"        // through a shared mapping
	Resize      Op = "ftruncate"    // to Off
	ResizePath  Op = "truncate"     // to Off, by name
	Empty       Op = "O_TRUNC"      // by open(2)
	Allocate    Op = "fallocate"    // may make the file longer
	AllocateIn  Op = "falloc-keep"  // changes no byte and no size
	Punch       Op = "punch-hole"   //
	ZeroRange   Op = "zero-range"   // may make the file longer
	ZeroRangeIn Op = "zero-keep"    // keeps the size
	Copy        Op = "copy-range"   // copy_file_range(2) from From in the same file
	CopyIn      Op = "copy-in"      // copy_file_range(2) of Data from another file
	Sendfile    Op = "sendfile"     // from From in the same file
	Splice      Op = "splice"       // from a pipe
	Replace     Op = "rename-over"  // another file with Data takes the place of this one
	Recreate    Op = "unlink-write" // remove it while it is open, and make it anew with Data
)

// The steps that read and compare, or have bytes written or forgotten.
const (
	Read      Op = "read" // pread(2)
	Load      Op = "load" // through a mapping
	SpliceOut Op = "splice-out"
	Holes     Op = "holes" // SEEK_DATA and SEEK_HOLE over all of the file
	Stat      Op = "stat"
	End       Op = "SEEK_END"

	Fsync     Op = "fsync"
	Fdatasync Op = "fdatasync"
	Syncfs    Op = "syncfs"     // of which FUSE does not tell the mount: it writes mapped pages to it, no more
	SyncRange Op = "sync-range" // sync_file_range(2): starts to write and promises nothing
	Forget    Op = "dontneed"   // posix_fadvise(2)
	WillNeed  Op = "willneed"
	Chmod     Op = "fchmod" // its answer has the size
	List      Op = "list"   // opens the directory, or reads the one that is open
	Close     Op = "close"  // all descriptors of a mount
	Pause     Op = "pause"
)

// Via is the descriptor that a step uses; each has open flags of its own.
type Via string

const (
	Plain     Via = ""
	Direct    Via = "O_DIRECT"
	Appending Via = "O_APPEND"
	Sync      Via = "O_SYNC"
	Dsync     Via = "O_DSYNC"
	Directory Via = "directory" // that of the file
	Held      Via = "held"      // a mapping that stays until the descriptors are closed
)

// Step is one thing that is done to a file.
type Step struct {
	Op     Op
	Via    Via
	On     int   // the mount
	Off, N int64 // N is len(Data) where there is Data
	From   int64 // what is copied begins there
	Data   []byte
	Msync  bool // of a Store
	Pause  time.Duration
}

func (s Step) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "mount %d: %s", s.On+1, s.Op)
	switch s.Op {
	case Pause:
		return fmt.Sprintf("pause %v", s.Pause)
	case Resize, ResizePath:
		fmt.Fprintf(&b, " to %#x", s.Off)
	case Copy, Sendfile:
		fmt.Fprintf(&b, " %#x+%#x to %#x", s.From, s.N, s.Off)
	default:
		if s.N > 0 {
			fmt.Fprintf(&b, " %#x+%#x", s.Off, s.N)
		}
	}
	if s.Via != Plain {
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
	case Write, Vector, Append, Store, Splice, CopyIn:
		return m.Write(s.Off, s.Data)
	case Resize, ResizePath:
		return m.Resize(s.Off)
	case Empty:
		return Image{}
	case Allocate:
		return m.Resize(max(m.size, s.Off+s.N))
	case Punch, ZeroRangeIn:
		return m.Zero(s.Off, s.N)
	case ZeroRange:
		return m.Zero(s.Off, s.N).Resize(max(m.size, s.Off+s.N))
	case Copy, Sendfile:
		return m.Write(s.Off, m.Read(s.From, s.N))
	case Replace, Recreate:
		return Image{}.Write(0, s.Data)
	}
	return m
}

// Changes says whether the step is one of those that can change bytes or the size.
func (s Step) Changes() bool {
	switch s.Op {
	case Write, Vector, Append, Store, Splice, CopyIn, Copy, Sendfile, Resize, ResizePath, Empty, Allocate, AllocateIn, Punch, ZeroRange, ZeroRangeIn, Replace, Recreate:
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
	if s.Msync || s.Via == Sync || s.Via == Dsync {
		return s.Off, s.N
	}
	return 0, 0
}
