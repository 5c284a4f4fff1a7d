package transport

import (
	"sync"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/state"
)

const (
	headroom   = 4096 // beyond the data: headers, the fixed part of a request or answer
	smallFrame = 8192 // holds two names, or a symbolic link's target
)

// Frame is room for a request and its answer. Only a request that is being read, or that
// is large, has room for the largest, and only a large answer has a large out: a request
// may have to wait long, with many others.
type Frame struct {
	in, Out []byte
	little  []byte // out, for most answers

	// Of the request that is in it, as the kernel sent it: who carries it out need not leave in as it is.
	fd, n  int // where it came from and the answer goes; its length
	unique uint64
	thread uint32
	opcode uint32
	saved  *state.Request
	lost   bool // an earlier process has read it, and it cannot be repeated
	direct bool // it is in Calls.order

	m      int                // length of the answer; 0: there is none
	Read   PendingRead        // of a READ that waits for a disk or a chunkserver
	Remote *client.RemoteRead // what it wants from a chunkserver, until that is asked
	View   client.View        // not empty: the bytes of the answer, of which out has only the header
	Disk   *client.DiskRead   // what it wants from there; nil: it does not
}

// Request is the request that is in b.
func (b *Frame) Request() []byte { return b.in[:b.n] }

// begin takes note of a request of n bytes.
func (b *Frame) begin(fd, n int) {
	b.fd, b.n, b.m, b.lost = fd, n, 0, false
	b.unique, b.thread, b.opcode = 0, 0, 0
	if n >= abi.HeaderSize {
		h := abi.Header(b.in)
		b.unique, b.thread, b.opcode = h.Unique, h.Pid, h.Opcode
	}
}

func newFrame(size int) *Frame {
	f := &Frame{in: make([]byte, size), little: make([]byte, smallFrame)}
	f.Out = f.little
	return f
}

// frames are those of all requests. The next request is read later while those in work have
// much memory.
type frames struct {
	large sync.Pool    // *frame, with a large in
	small sync.Pool    // *frame
	gate  *buffer.Gate // for large buffers of requests in work
}

func (f *frames) init(memory func() int64) {
	f.large.New = func() any { return newFrame(abi.MaxRequest + headroom) }
	f.small.New = func() any { return newFrame(smallFrame) }
	f.gate = buffer.NewGate(memory)
}

// next returns the frame for the next request. Only who has the right to read calls it.
func (f *frames) next() *Frame {
	f.gate.Enter(0)
	return f.large.Get().(*Frame)
}

// fit gives a request of n bytes, which b was read into, the frame that it needs.
func (f *frames) fit(b *Frame, n int) *Frame {
	if n <= smallFrame {
		s := f.small.Get().(*Frame)
		copy(s.in, b.in[:n])
		f.large.Put(b)
		b = s
	}
	if need := answerSize(b.in[:n]) + headroom; need > smallFrame {
		// A disk writes to it, so that it lies in huge pages; in was measured to take small
		// requests a little slower there.
		b.Out = buffer.Get(need)
	}
	if size := b.size(); size > 0 {
		f.gate.Take(size)
	}
	return b
}

// size is how many bytes b has in large buffers.
func (b *Frame) size() (n int64) {
	if len(b.in) > smallFrame {
		n = int64(len(b.in))
	}
	if len(b.Out) > smallFrame {
		n += int64(cap(b.Out))
	}
	return n
}

// put takes the frame of a request back that was answered.
func (f *frames) put(b *Frame) {
	if !b.View.Empty() {
		b.View.Release()
	}
	if size := b.size(); size > 0 {
		f.gate.Leave(size)
	}
	if len(b.Out) > smallFrame {
		buffer.Put(b.Out)
		b.Out = b.little
	}
	if len(b.in) > smallFrame {
		f.large.Put(b)
	} else {
		f.small.Put(b)
	}
}

// answerSize is how many bytes the answer to a request may have beyond its fixed part. The layouts
// are those of linux/fuse.h.
func answerSize(in []byte) int {
	if len(in) < abi.HeaderSize {
		return 0
	}
	p := unsafe.Pointer(&in[0])
	size := uint32(0)
	switch op := abi.Header(in).Opcode; {
	case (op == abi.OpRead || op == abi.OpReadDir || op == abi.OpReadDirPlus) && len(in) >= int(unsafe.Sizeof(gofuse.ReadIn{})):
		size = (*gofuse.ReadIn)(p).Size
	case (op == abi.OpGetXattr || op == abi.OpListXattr) && len(in) >= int(unsafe.Sizeof(gofuse.GetXAttrIn{})):
		size = (*gofuse.GetXAttrIn)(p).Size
	case op == abi.OpIoctl && len(in) >= int(unsafe.Sizeof(gofuse.IoctlIn{})):
		size = (*gofuse.IoctlIn)(p).OutSize
	}
	return int(min(size, abi.MaxRequest)) // the kernel asks for no more
}
