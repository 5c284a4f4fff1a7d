package client

import (
	"sync/atomic"
	"syscall"
)

// The kernel fills its page cache under the file's lock, which bounds the rate of one file. That pays only if this host
// reads the bytes again. So the mount counts how often programs open a file for reading that was last written here.

// The score rises by two for a file that is read back, and falls by one for each that is written.
const (
	readBackHabit = 3 // from here on files are expected to be read back
	readBackMost  = 8
)

// readBacks has that score.
type readBacks struct{ score atomic.Int32 }

// add may lose one of two changes that come at once.
func (r *readBacks) add(n int32) { r.score.Store(min(max(r.score.Load()+n, 0), readBackMost)) }

// writesOnly reports whether f can neither read, nor is a log.
func (f *File) writesOnly() bool {
	return f.flags&(syscall.O_ACCMODE|syscall.O_APPEND) == syscall.O_WRONLY
}

// noteWrite follows a write through f. n.mu is held.
func (f *File) noteWrite() {
	if f.writesOnly() && !f.n.writeOnly {
		f.n.writeOnly = true
		f.c.readBacks.add(-1)
	}
}

// noteOpen follows the open of f. n.mu is held.
func (f *File) noteOpen() {
	if f.n.writeOnly && f.flags&syscall.O_ACCMODE != syscall.O_WRONLY {
		f.n.writeOnly = false
		f.c.readBacks.add(2)
	}
}

// ExpectsStream reports whether f, which was just opened, is likely to write a large file that this host will not read
// soon. It is false if the kernel may have pages of the file that a program has read.
func ExpectsStream(f *File) bool {
	if !f.writesOnly() || f.c.readBacks.score.Load() >= readBackHabit || f.c.newFiles.wereSmall() {
		return false
	}
	n := f.n
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.attr.Size == 0 || !f.keep || n.writeOnly
}
