package fuse

import (
	"sync"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/client"
)

const (
	headroom   = 4096 // beyond the data: headers, the fixed part of a request or answer
	smallFrame = 8192 // holds two names, or a symbolic link's target
)

// frame is room for a request and its answer. Only a request that is being read, or that
// is large, has room for the largest, and only a large answer has a large out: a request
// may have to wait long, with many others.
type frame struct {
	in, out []byte
	little  []byte // out, for most answers

	// Of the request that is in it, as the kernel sent it: who carries it out need not leave in as it is.
	fd, n  int // where it came from and the answer goes; its length
	unique uint64
	thread uint32
	opcode uint32

	m      int                // length of the answer; 0: there is none
	read   reading            // of a READ that waits for a disk or a chunkserver
	remote *client.RemoteRead // what it wants from a chunkserver, until that is asked
	view   client.View        // not empty: the bytes of the answer, of which out has only the header
	disk   *client.DiskRead   // what it wants from there; nil: it does not
}

// begin takes note of a request of n bytes.
func (b *frame) begin(fd, n int) {
	b.fd, b.n, b.m = fd, n, 0
	b.unique, b.thread, b.opcode = 0, 0, 0
	if n >= headerSize {
		h := header(b.in)
		b.unique, b.thread, b.opcode = h.Unique, h.Pid, h.Opcode
	}
}

func newFrame(size int) *frame {
	f := &frame{in: make([]byte, size), little: make([]byte, smallFrame)}
	f.out = f.little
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
	f.large.New = func() any { return newFrame(maxRequest + headroom) }
	f.small.New = func() any { return newFrame(smallFrame) }
	f.gate = buffer.NewGate(memory)
}

// next returns the frame for the next request. Only who has the right to read calls it.
func (f *frames) next() *frame {
	f.gate.Enter(0)
	return f.large.Get().(*frame)
}

// fit gives a request of n bytes, which b was read into, the frame that it needs.
func (f *frames) fit(b *frame, n int) *frame {
	if n <= smallFrame {
		s := f.small.Get().(*frame)
		copy(s.in, b.in[:n])
		f.large.Put(b)
		b = s
	}
	if need := answerSize(b.in[:n]) + headroom; need > smallFrame {
		// A disk writes to it, so that it lies in huge pages; in was measured to take small
		// requests a little slower there.
		b.out = buffer.Get(need)
	}
	if size := b.size(); size > 0 {
		f.gate.Take(size)
	}
	return b
}

// size is how many bytes b has in large buffers.
func (b *frame) size() (n int64) {
	if len(b.in) > smallFrame {
		n = int64(len(b.in))
	}
	if len(b.out) > smallFrame {
		n += int64(cap(b.out))
	}
	return n
}

// put takes the frame of a request back that was answered.
func (f *frames) put(b *frame) {
	if !b.view.Empty() {
		b.view.Release()
	}
	if size := b.size(); size > 0 {
		f.gate.Leave(size)
	}
	if len(b.out) > smallFrame {
		buffer.Put(b.out)
		b.out = b.little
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
	if len(in) < headerSize {
		return 0
	}
	p := unsafe.Pointer(&in[0])
	size := uint32(0)
	switch op := header(in).Opcode; {
	case (op == opcodeRead || op == opcodeReadDir || op == opcodeReadDirPlus) && len(in) >= int(unsafe.Sizeof(gofuse.ReadIn{})):
		size = (*gofuse.ReadIn)(p).Size
	case (op == opcodeGetXattr || op == opcodeListXattr) && len(in) >= int(unsafe.Sizeof(gofuse.GetXAttrIn{})):
		size = (*gofuse.GetXAttrIn)(p).Size
	case op == opcodeIoctl && len(in) >= int(unsafe.Sizeof(gofuse.IoctlIn{})):
		size = (*gofuse.IoctlIn)(p).OutSize
	}
	return int(min(size, maxRequest)) // the kernel asks for no more
}
