package fuse

import (
	"bytes"
	"runtime/debug"
	"unsafe"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/transport"
)

// The requests that programs make by the thousand are taken apart here, all others by
// go-fuse. It makes an object of 900 bytes and a channel for each, which was half of all
// memory that the mount took to create files; on a large heap, where it is fresh memory,
// the page faults alone were a fifth of the time of a create.

// hotOp answers one kind of request: in is all of it, out room for what comes behind the
// header of the answer. It returns how long that is. Not ok: in is not as it should be or
// the answer does not fit, which is go-fuse's to tell.
type hotOp func(f *fileSystem, in, out []byte) (n int, code gofuse.Status, ok bool)

// hotOps are the kinds, by opcode. The layouts are those of linux/fuse.h.
var hotOps = [...]hotOp{
	abi.OpLookup: fixed(func(f *fileSystem, in *gofuse.InHeader, rest []byte, out *gofuse.EntryOut) gofuse.Status {
		return f.Lookup(nil, in, abi.FirstName(rest), out)
	}),
	abi.OpGetAttr: fixed(func(f *fileSystem, in *gofuse.GetAttrIn, _ []byte, out *gofuse.AttrOut) gofuse.Status {
		return f.GetAttr(nil, in, out)
	}),
	abi.OpSetAttr: fixed(func(f *fileSystem, in *gofuse.SetAttrIn, _ []byte, out *gofuse.AttrOut) gofuse.Status {
		return f.SetAttr(nil, in, out)
	}),
	abi.OpMkdir: fixed(func(f *fileSystem, in *gofuse.MkdirIn, rest []byte, out *gofuse.EntryOut) gofuse.Status {
		return f.Mkdir(nil, in, abi.FirstName(rest), out)
	}),
	abi.OpUnlink: fixed(func(f *fileSystem, in *gofuse.InHeader, rest []byte, _ *struct{}) gofuse.Status {
		return f.Unlink(nil, in, abi.FirstName(rest))
	}),
	abi.OpRmdir: fixed(func(f *fileSystem, in *gofuse.InHeader, rest []byte, _ *struct{}) gofuse.Status {
		return f.Rmdir(nil, in, abi.FirstName(rest))
	}),
	abi.OpRename: fixed(func(f *fileSystem, in *plainRename, rest []byte, _ *struct{}) gofuse.Status {
		from := abi.FirstName(rest)
		return f.Rename(nil, &gofuse.RenameIn{InHeader: in.InHeader, Newdir: in.newDir}, from, abi.FirstName(rest[min(len(from)+1, len(rest)):]))
	}),
	abi.OpOpen: fixed(func(f *fileSystem, in *gofuse.OpenIn, _ []byte, out *gofuse.OpenOut) gofuse.Status {
		return f.Open(nil, in, out)
	}),
	abi.OpRead:     hotRead,
	abi.OpGetXattr: hotGetXattr,
	abi.OpWrite: fixed(func(f *fileSystem, in *gofuse.WriteIn, data []byte, out *gofuse.WriteOut) (code gofuse.Status) {
		out.Size, code = f.Writev(nil, in, [][]byte{data})
		return code
	}),
	abi.OpRelease: fixed(func(f *fileSystem, in *gofuse.ReleaseIn, _ []byte, _ *struct{}) gofuse.Status {
		f.Release(nil, in)
		return gofuse.OK
	}),
	abi.OpFsync: fixed(func(f *fileSystem, in *gofuse.FsyncIn, _ []byte, _ *struct{}) gofuse.Status {
		return f.Fsync(nil, in)
	}),
	abi.OpSyncFS: fixed(func(f *fileSystem, in *gofuse.InHeader, _ []byte, _ *struct{}) gofuse.Status {
		return f.SyncFS(in) // it is rare, but go-fuse lacks it
	}),
	abi.OpFlush: fixed(func(f *fileSystem, in *gofuse.FlushIn, _ []byte, _ *struct{}) gofuse.Status {
		return f.Flush(nil, in)
	}),
	abi.OpCreate: fixed(func(f *fileSystem, in *gofuse.CreateIn, rest []byte, out *gofuse.CreateOut) gofuse.Status {
		return f.Create(nil, in, abi.FirstName(rest), out)
	}),
}

// plainRename is a RENAME; gofuse.RenameIn is a RENAME2, which has flags.
type plainRename struct {
	gofuse.InHeader
	newDir uint64
}

// fixed is for a request that begins with an In and an answer that is an Out.
func fixed[In, Out any](do func(f *fileSystem, in *In, rest []byte, out *Out) gofuse.Status) hotOp {
	inSize, outSize := int(unsafe.Sizeof(*new(In))), int(unsafe.Sizeof(*new(Out)))
	return func(f *fileSystem, in, out []byte) (int, gofuse.Status, bool) {
		if len(in) < inSize || len(out) <= outSize {
			return 0, 0, false
		}
		clear(out[:outSize])
		code := do(f, (*In)(unsafe.Pointer(&in[0])), in[inSize:], (*Out)(unsafe.Pointer(&out[0])))
		return outSize, code, true
	}
}

// hotGetXattr is a GETXATTR, with which the kernel asks for a file's capabilities before it is written. One without room
// for the value asks for its length.
func hotGetXattr(f *fileSystem, in, out []byte) (n int, code gofuse.Status, ok bool) {
	q := abi.As[gofuse.GetXAttrIn](in)
	if len(in) < int(unsafe.Sizeof(q)) || uint64(len(out)) < uint64(q.Size) {
		return 0, 0, false
	}
	size, code := f.GetXAttr(nil, abi.Header(in), abi.FirstName(in[unsafe.Sizeof(q):]), out[:q.Size])
	if q.Size > 0 || size == 0 && code != gofuse.OK {
		return int(size), code, true
	}
	*(*gofuse.GetXAttrOut)(unsafe.Pointer(&out[0])) = gofuse.GetXAttrOut{Size: size}
	return int(unsafe.Sizeof(gofuse.GetXAttrOut{})), gofuse.OK, true
}

// hotRead is a READ, whose answer are the bytes.
func hotRead(f *fileSystem, in, out []byte) (n int, code gofuse.Status, ok bool) {
	q, ok := readOf(in, out)
	if !ok {
		return 0, 0, false
	}
	n, code = f.read(q, out[:q.Size])
	return n, code, true
}

// readOf is the READ in a message, if that is one and the answer fits.
func readOf(in, out []byte) (q *gofuse.ReadIn, ok bool) {
	if len(in) < int(unsafe.Sizeof(gofuse.ReadIn{})) {
		return nil, false
	}
	q = (*gofuse.ReadIn)(unsafe.Pointer(&in[0]))
	return q, uint64(len(out)) >= uint64(q.Size)
}

// BeginRead is AnswerHot for a READ. When nothing is left to do but to read a disk of this host, and the batch may do that, it sets
// b.Disk instead. When one request to a chunkserver is left of a small one it sets b.Remote.
// The bytes of a large one may be in b.View.
func (f *fileSystem) BeginRead(b *transport.Frame, batched bool) (n int, ok bool) {
	return f.answerBy(func(f *fileSystem, in, out []byte) (n int, code gofuse.Status, ok bool) {
		q, ok := readOf(in, out)
		if !ok {
			return 0, 0, false
		}
		r, code := f.startRead(q, out[:q.Size])
		if code != gofuse.OK {
			return 0, code, true
		}
		if q.Size > transport.InlineMost {
			n, code = f.finishRead(&r, &b.View)
			return n, code, true
		}
		if b.Remote = r.bytes.Remote(); b.Remote == nil && batched {
			b.Disk = r.bytes.Disk()
		}
		if b.Disk != nil || b.Remote != nil {
			if b.Read == nil {
				b.Read = new(reading) // it stays with the frame
			}
			*b.Read.(*reading) = r
			r.ctx.Begin()
			return 0, gofuse.OK, true
		}
		n, code = f.finishRead(&r, nil)
		return n, code, true
	}, b.Request(), b.Out)
}

// AnswerWrite is transport.Handler's.
func (f *fileSystem) AnswerWrite(b *transport.Frame) (n int, ok bool) {
	return f.answerBy(fixed(func(f *fileSystem, in *gofuse.WriteIn, _ []byte, out *gofuse.WriteOut) (code gofuse.Status) {
		ctx := f.context(nil, &in.InHeader)
		ctx.Data = &b.Data
		out.Size, code = f.writev(ctx, in, [][]byte{b.Data})
		return code
	}), b.Request(), b.Out)
}

// Finish is transport.PendingRead's.
func (r *reading) Finish() (n int, code gofuse.Status) {
	n, code, _ = r.f.carryOut(func(f *fileSystem, _, _ []byte) (n int, code gofuse.Status, ok bool) {
		n, code = f.finishRead(r, nil)
		return n, code, true
	}, nil, nil)
	*r = reading{}
	return n, code
}

// Sent is transport.Handler's.
func (f *fileSystem) Sent(opcode, thread uint32, request uint64) {
	switch opcode {
	case abi.OpRead:
		f.replies.Sent(request)
	case abi.OpLookup, abi.OpReadDirPlus, abi.OpCreate, abi.OpMkdir, abi.OpMknod, abi.OpSymlink, abi.OpLink,
		abi.OpUnlink, abi.OpRmdir, abi.OpRename, abi.OpRename2:
		f.dirs.Sent(thread, request)
	}
}

// AnswerHot carries out a request, if it is one of hotOps, and writes the answer to out.
// It returns the length of the answer. in and out begin at multiples of eight.
func (f *fileSystem) AnswerHot(in, out []byte) (n int, ok bool) {
	h := abi.Header(in)
	if h.Opcode >= uint32(len(hotOps)) || hotOps[h.Opcode] == nil {
		return 0, false
	}
	return f.answerBy(hotOps[h.Opcode], in, out)
}

// answerBy is AnswerHot by a hotOp.
func (f *fileSystem) answerBy(op hotOp, in, out []byte) (n int, ok bool) {
	h := abi.Header(in)
	if h.TotalExtlen != 0 || isPollFile(h, in) {
		return 0, false
	}
	unique := h.Unique
	f.calls.Hot(unique)
	n, code, ok := f.carryOut(op, in, out[abi.OutHeaderSize:])
	if !ok {
		f.calls.Over(unique)
		return 0, false
	}
	return abi.Seal(out, unique, n, code), true
}

// pollFile is a name that go-fuse answers in the root, with the last of all nodes: see Server.refusePoll.
const pollFile = ".go-fuse-epoll-hack"

// isPollFile says whether a request is about that.
func isPollFile(h *gofuse.InHeader, in []byte) bool {
	return h.NodeId == ^uint64(0) ||
		h.NodeId == gofuse.FUSE_ROOT_ID && h.Opcode == abi.OpLookup && bytes.HasPrefix(in[abi.HeaderSize:], []byte(pollFile+"\x00"))
}

// carryOut is op; for a panic see panicked.
func (f *fileSystem) carryOut(op hotOp, in, out []byte) (n int, code gofuse.Status, ok bool) {
	defer func() {
		if reason := recover(); reason != nil {
			n, code, ok = 0, f.panicked(reason), true
		}
	}()
	return op(f, in, out)
}

// panicked is the answer to a request whose handler has panicked. The handler may have left an inode locked. So a worker
// that can have a successor dies instead, and its parent starts another one.
func (f *fileSystem) panicked(reason any) gofuse.Status {
	f.log.Error("BUG: panic while answering the kernel", "reason", reason, "stack", string(debug.Stack()))
	if f.replaceable {
		panic(reason)
	}
	return gofuse.EIO
}
