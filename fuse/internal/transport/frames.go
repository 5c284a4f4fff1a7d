package transport

import (
	"slices"
	"sync"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/state"
)

const (
	headroom    = 4096 // beyond the data: headers, the fixed part of an answer
	smallFrame  = 8192 // holds two names, or a symbolic link's target
	writeHeader = int(unsafe.Sizeof(gofuse.WriteIn{}))
)

// Frame is room for a request and its answer. Only a large request or answer has a large buffer: a request may have to
// wait long, with many others.
type Frame struct {
	in, Out      []byte
	room, little []byte // in and Out, for most requests
	held         int64  // bytes in large buffers, by frames.gate

	// Data has the bytes of a large WRITE, which are then not in Request. It begins a buffer of abi.MaxRequest bytes from
	// package buffer. A handler that keeps that sets Data to nil.
	Data []byte

	// Of the request that is in it, as the kernel sent it: who carries it out need not leave in as it is.
	fd, n  int // where it came from and the answer goes; its length
	unique uint64
	thread uint32
	opcode uint32
	saved  *state.Request
	places *state.Places // to which saved returns
	lost   bool          // an earlier process has read it, and it cannot be repeated
	direct bool          // it is in Calls.order

	m      int                // length of the answer; 0: there is none
	Read   PendingRead        // of a READ that waits for a disk or a chunkserver
	Remote *client.RemoteRead // what it wants from a chunkserver, until that is asked
	View   client.View        // not empty: the bytes of the answer, of which out has only the header
	Disk   *client.DiskRead   // what it wants from there; nil: it does not
}

// Request is the request that is in b.
func (b *Frame) Request() []byte { return b.in[:b.n] }

// join puts Data behind the request's header.
func (b *Frame) join() {
	if b.Data != nil {
		b.in = slices.Concat(b.Request(), b.Data)
		buffer.Put(b.Data)
		b.n, b.Data = len(b.in), nil
	}
}

// frames are those of all requests. The next request is read later while those in work have
// much memory.
type frames struct {
	free sync.Pool    // *Frame
	gate *buffer.Gate // for large buffers of requests in work
}

func (f *frames) init(memory func() int64) {
	f.free.New = func() any { return &Frame{room: make([]byte, smallFrame), little: make([]byte, smallFrame)} }
	f.gate = buffer.NewGate(memory)
}

// inbox is where a loop reads a request to. Its beginning goes into the Store, and the rest to where the bytes of a WRITE
// fill block from its start. So a large WRITE is never copied.
type inbox struct {
	place *state.Request // nil: none is taken yet
	block []byte         // likewise
}

// rest is the part of block for what does not fit into place.
func (x *inbox) rest() []byte {
	if x.block == nil {
		x.block = buffer.Get(abi.MaxRequest)
	}
	return x.block[state.RequestSize-writeHeader:]
}

// take returns the frame for the request of n bytes in x.
func (f *frames) take(x *inbox, n int) *Frame {
	b := f.free.Get().(*Frame)
	head, rest := x.place.Bytes[:min(n, state.RequestSize)], x.rest()[:max(n-state.RequestSize, 0)]
	b.in, b.Out, b.n, b.m, b.lost, b.held = b.room, b.little, n, 0, false, 0
	switch {
	case n <= smallFrame:
		copy(b.in[copy(b.in, head):], rest)
	case abi.Header(head).Opcode == abi.OpWrite:
		b.n = copy(b.in, head[:writeHeader])
		copy(x.block, head[writeHeader:])
		b.Data, b.held, x.block = x.block[:n-writeHeader], abi.MaxRequest, nil
	default:
		b.in, b.held = slices.Concat(head, rest), int64(n)
	}
	b.saved, x.place = x.place, nil
	b.unique, b.thread, b.opcode = 0, 0, 0
	if n >= abi.HeaderSize {
		h := abi.Header(b.in)
		b.unique, b.thread, b.opcode = h.Unique, h.Pid, h.Opcode
	}
	if need := answerSize(b.Request()) + headroom; need > smallFrame {
		b.Out = buffer.Get(need) // a disk writes to it, so that it lies in huge pages
		b.held += int64(cap(b.Out))
	}
	if b.held > 0 {
		f.gate.Take(b.held)
	}
	return b
}

// put takes the frame of a request back that was answered.
func (f *frames) put(b *Frame) {
	if !b.View.Empty() {
		b.View.Release()
	}
	if b.held > 0 {
		f.gate.Leave(b.held)
	}
	if len(b.Out) > smallFrame {
		buffer.Put(b.Out)
	}
	buffer.Put(b.Data)
	b.in, b.Out, b.Data = nil, nil, nil
	f.free.Put(b)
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
