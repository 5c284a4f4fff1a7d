package isize_test

import (
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/notify"
)

// The world of the model: one file of at most two pages, one kernel with its mount, and what must not happen.

const (
	pageSize = 4
	pages    = 2
	fileMax  = pages * pageSize
)

type world struct {
	schedule
	host
	file     file
	kernel   kernel
	revoking bool // another mount is about to change the file

	known   int64 // the size that the client has last seen
	mount   *cache.Invalidator
	inode   *cache.Inode
	sending map[*notify.Sender]*thread
	opened  int // descriptors of the mount's own

	shown  [fileMax]uint8 // a bit for each value that programs have read there
	faults fault
}

// file is the truth. Each program writes a value of its own.
type file struct {
	bytes [fileMax]uint8
	ever  [fileMax]uint8 // a bit for each value that it has had there
	size  int64
	done  int64 // up to there the calls that have written it have returned
	mode  uint32
}

// call is what the model knows of a thread's system call.
type call struct {
	pid         uint32 // in its requests
	disguised   bool   // it holds the inode's lock, and /proc shows a call that does not
	least, most int64  // of the file's size since it began
	oldMode     uint32

	overtaken bool             // attr_version has grown since its request was made
	holds     *[pageSize]uint8 // the bytes of a page, which may have been dropped since
}

func (t *thread) value() uint8 { return uint8(t.id) + 1 }

func (w *world) resize(size int64) {
	f := &w.file
	for i := f.size; i < size; i++ {
		f.ever[i] |= 1 << f.bytes[i]
	}
	f.size, f.done = size, min(f.done, size)
	clear(f.bytes[size:])
	for _, t := range w.threads {
		t.least, t.most = min(t.least, size), max(t.most, size)
	}
}

func (w *world) put(at int64, value uint8) {
	w.file.bytes[at] = value
	w.file.ever[at] |= 1 << value
	w.resize(max(w.file.size, at+1))
}

// begin begins a call whose result is checked.
func (w *world) begin(t *thread) { t.least, t.most, t.oldMode = w.file.done, w.file.size, w.file.mode }

// fault is a set of things that must not happen.
type fault uint16

const (
	zeros       fault = 1 << iota // a program has read zeros that the file never had there
	wrongRecord                   // likewise other bytes
	wrongSize                     // a call has gone by a size that the file has not had during it
	oldMode                       // likewise a mode
	stalePage                     // when all is over, a page that can be read differs from the file
	wrongStore                    // a write-back has changed other bytes than the stored one
	interrupted                   // a read has failed with EINTR
	wrongBounds                   // the kernel's size is outside the bounds that the mount has for it
	leak                          // when all is over, the mount is busy
	deadlock
)

func (f fault) String() (s string) {
	for i, name := range []string{
		"zeros", "wrongRecord", "wrongSize", "oldMode", "stalePage", "wrongStore", "interrupted", "wrongBounds", "leak", "deadlock",
	} {
		if f&(1<<i) != 0 {
			s += " " + name
		}
	}
	return s
}

func (w *world) check(ok bool, otherwise fault) {
	if !ok {
		w.faults |= otherwise
		w.trace = append(w.trace, event{w.self, "FAULT:" + otherwise.String(), w.now})
	}
}

// verdict runs the world to its end, and judges it.
func (w *world) verdict(stall bool) fault {
	if !w.run(stall) {
		w.faults = deadlock
		return deadlock
	}
	for i := range int64(fileMax) {
		wrong := w.shown[i] &^ w.file.ever[i]
		w.check(wrong&1 == 0, zeros)
		w.check(wrong>>1 == 0, wrongRecord)
		if p := w.page(i); p.uptodate && i < max(w.kernel.size, w.file.size) {
			w.check(i < w.file.size && p.bytes[i%pageSize] == w.file.bytes[i], stalePage)
		}
	}
	low, high := w.inode.Size().Bounds()
	w.check(low <= w.kernel.size && w.kernel.size <= high, wrongBounds)
	w.mount.Inodes.Close(w.inode)
	w.check(w.opened == 0 && w.mount.Idle() && !w.mount.Calling() && w.mount.Inodes.Get(ino) == nil, leak)
	return w.faults
}
