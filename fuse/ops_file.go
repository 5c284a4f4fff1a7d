package fuse

import (
	"math"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/transport"
)

// read reads into the buffer from which the answer is written.
func (f *fileSystem) read(in *gofuse.ReadIn, buf []byte) (n int, code gofuse.Status) {
	r, code := f.startRead(in, buf)
	if code != gofuse.OK {
		return 0, code
	}
	return f.finishRead(&r, nil)
}

// reading is a READ that has begun.
type reading struct {
	f     *fileSystem
	since time.Time
	head  gofuse.InHeader
	ctx   *transport.Request
	h     *handle
	buf   []byte
	off   int64
	bytes client.Reading
	page  *cache.PageIO // nil: it goes around the page cache
	fresh bool          // page.fetched has said so
}

// startRead begins a READ. If that is OK finishRead must follow.
func (f *fileSystem) startRead(in *gofuse.ReadIn, buf []byte) (r reading, code gofuse.Status) {
	r = reading{f: f, since: time.Now(), head: in.InHeader, h: f.open.file(in.Fh), buf: buf, off: int64(in.Offset)}
	if r.h == nil {
		code = gofuse.EBADF
		f.meters.observe(opRead, r.since, &code)
		return r, code
	}
	r.ctx = f.context(nil, &in.InHeader)
	if in.ReadFlags&gofuse.READ_LOCKOWNER == 0 { // else a program gets the answer itself
		r.page = r.h.open.BeginRead(cache.Span{Off: r.off, End: r.off + int64(len(buf))}, in, r.ctx.Waits)
		if state.InTrash(in.NodeId) {
			r.h.open.ReadInTrash()
		}
	}
	if len(buf) > transport.InlineMost {
		f.calls.Yield(in.Unique)
	}
	r.h.open.Settled(r.ctx)
	if r.page != nil {
		r.page.Fetching()
	}
	begin := r.h.file.BeginRead
	if r.page == nil {
		begin = r.h.file.BeginUncachedRead
	}
	var err error
	if r.bytes, err = begin(r.ctx, buf, r.off); err != nil {
		if r.page != nil {
			r.page.Arrived()
		}
		code = abi.StatusOf(err)
		f.meters.observe(opRead, r.since, &code)
	}
	return r, code
}

// Took says how many bytes a disk has brought, and returns whether finishRead need not wait.
func (r *reading) Took(n int) bool {
	return r.bytes.Took(n) && r.Arrived()
}

// Arrived says that the bytes are there, and returns whether finishRead need not wait.
func (r *reading) Arrived() bool {
	if r.bytes.Arrived(); !r.bytes.Whole() {
		return false
	}
	r.fresh = r.page != nil && r.page.Fetched(r.bytes.Len())
	return r.fresh || r.page == nil
}

// finishRead ends a READ. The pages of one for the page cache stay locked until the kernel has the
// answer. If they are dropped meanwhile, the bytes may be older than what
// dropped them, and are fetched again. In between other mounts had their turn.
//
// With a view the bytes may be left there and not in r.buf. The caller releases it in any case.
func (f *fileSystem) finishRead(r *reading, view *client.View) (n int, code gofuse.Status) {
	defer f.meters.observe(opRead, r.since, &code)
	var err error
	if view != nil {
		n, *view, err = r.bytes.EndInView(r.ctx)
	} else {
		n, err = r.bytes.End(r.ctx)
	}
	if r.page == nil {
		f.carried(&r.head, n, 0)
		return n, abi.StatusOf(err)
	}
	for err == nil && !r.fresh {
		var ok bool
		if r.fresh, ok = f.notify.PrepareRead(r.ctx, r.page, n); !ok {
			r.page.Arrived()
			return 0, gofuse.EINTR // the kernel asks again if it was reading ahead, and else the program does
		}
		if !r.fresh {
			if view != nil {
				view.Release()
			}
			r.page.Fetching()
			n, err = r.h.file.ReadAt(r.ctx, r.buf, r.off)
		}
	}
	if err != nil {
		r.page.Arrived() // there are no bytes whose arrival could matter
		return 0, abi.StatusOf(err)
	}
	f.carried(&r.head, n, 0)
	f.replies.Await(r.ctx.Unique, r.page)
	return n, gofuse.OK
}

// Read is read for go-fuse, which is asked when every request is logged.
func (f *fileSystem) Read(_ <-chan struct{}, in *gofuse.ReadIn, buf []byte) (gofuse.ReadResult, gofuse.Status) {
	n, code := f.read(in, buf)
	if code != gofuse.OK {
		return nil, code // with a result go-fuse would forget the error
	}
	return inPlace(buf[:n]), gofuse.OK
}

// Writev is what go-fuse calls for a WRITE. From /dev/fuse data is one piece.
func (f *fileSystem) Writev(cancel <-chan struct{}, in *gofuse.WriteIn, data [][]byte) (written uint32, code gofuse.Status) {
	return f.writev(f.context(cancel, &in.InHeader), in, data)
}

func (f *fileSystem) writev(ctx *transport.Request, in *gofuse.WriteIn, data [][]byte) (written uint32, code gofuse.Status) {
	defer f.meters.observe(opWrite, time.Now(), &code)
	h := f.open.file(in.Fh)
	if h == nil {
		return 0, gofuse.EBADF
	}
	mapped := in.WriteFlags&gofuse.WRITE_CACHE != 0
	if mapped {
		written, code = f.writeBack(ctx, h, in, data)
	} else {
		written, code = f.writeThrough(ctx, h, in, data)
	}
	if in.WriteFlags&gofuse.WRITE_KILL_SUIDGID != 0 && !mapped && written > 0 && h.file.Mode()&unix.S_ISGID != 0 {
		if err := f.killSgid(ctx, h.Ino, &in.InHeader); err != nil {
			f.log.Warn("a write has left the sgid bit", "inode", h.Ino, "err", err)
		}
	}
	if ctx.Killed() {
		f.notify.Forget(h.Ino)
	}
	f.wroteBesideTrash(ctx, h.open)
	f.carried(&in.InHeader, 0, int(written))
	return written, code
}

// writeThrough is for the bytes of a write(2). If they went through the page cache, the kernel may hold the lock of the
// last page until it has the answer. Then no program can have read that page, and a drop takes it after the answer.
func (f *fileSystem) writeThrough(ctx *transport.Request, h *handle, in *gofuse.WriteIn, data [][]byte) (uint32, gofuse.Status) {
	all := cache.Span{Off: int64(in.Offset), End: int64(in.Offset) + int64(in.Size)}
	bypass := isDirect(in)
	h.open.BeginChange(bypass)
	var io *cache.PageIO
	if !bypass {
		io = h.open.BeginWrite(all, false)
		defer io.Answered()
	}
	h.open.Settled(ctx)
	at, written, code := f.write(ctx, h, in, data)
	stale := !bypass && io.CarriedOut() // see cache/pages.go
	if written < in.Size {
		if ctx.Waits(); bypass { // one that has failed in its sync has changed the file
			f.notify.Pages(h.open, cache.Span{Off: min(at, all.Off), End: math.MaxInt64})
		} else {
			f.notify.DropRefused(io, data, written)
		}
	}
	async := bypass && in.Flags&unix.O_APPEND == 0 // the kernel waits for an append
	f.endChange(ctx, h, isize.Change{Off: all.Off, End: all.Off + int64(written), At: at, Bypass: bypass || stale, Async: async})
	return written, code
}

// endChange ends what cache.Inode.BeginChange has begun.
func (f *fileSystem) endChange(ctx *transport.Request, h *handle, c isize.Change) {
	c.Thread = ctx.Thread
	c.Size, _ = h.file.KnownSize()
	f.notify.EndChange(ctx, h.open, c)
}

// writeBack is for pages that were changed through a mapping.
func (f *fileSystem) writeBack(ctx *transport.Request, h *handle, in *gofuse.WriteIn, data [][]byte) (written uint32, code gofuse.Status) {
	io := h.open.BeginWrite(cache.Span{Off: int64(in.Offset), End: int64(in.Offset) + int64(in.Size)}, true)
	defer io.Answered()
	if written = in.Size; !f.notify.Postpone(f.ctx, h.open, h, data, io.Off) {
		h.open.Settled(ctx)
		_, written, code = f.write(ctx, h, in, data)
	}
	if io.CarriedOut(); written < in.Size { // the kernel keeps the pages until it has the answer, and then takes them for clean
		f.notify.Drop(h.open, io.Rounded(cache.PageSize))
	}
	size, _ := h.file.KnownSize()
	f.notify.WroteBack(ctx, io, size)
	return written, code
}

// Lseek answers SEEK_DATA and SEEK_HOLE; the kernel does the rest itself.
func (f *fileSystem) Lseek(cancel <-chan struct{}, in *gofuse.LseekIn, out *gofuse.LseekOut) (code gofuse.Status) {
	defer f.meters.observe(opSeek, time.Now(), &code)
	h := f.open.file(in.Fh)
	if h == nil {
		return gofuse.EBADF
	}
	if in.Whence != client.SeekData && in.Whence != client.SeekHole {
		return gofuse.EINVAL
	}
	ctx := f.context(cancel, &in.InHeader)
	h.open.Settled(ctx)
	off, err := h.file.Seek(ctx, int64(in.Offset), int(in.Whence))
	if err != nil {
		return abi.StatusOf(err)
	}
	out.Offset = uint64(off)
	return gofuse.OK
}

// copyMost bounds one copy, so that the copying program can be interrupted.
const copyMost = 256 << 20

// CopyFileRange copies within the file system. It may copy less than asked for.
func (f *fileSystem) CopyFileRange(cancel <-chan struct{}, in *gofuse.CopyFileRangeIn) (written uint32, code gofuse.Status) {
	defer f.meters.observe(opCopy, time.Now(), &code)
	from, to := f.open.file(in.FhIn), f.open.file(in.FhOut)
	if from == nil || to == nil {
		return 0, gofuse.EBADF
	}
	if in.Flags != 0 || in.OffIn > math.MaxInt64 || in.OffOut > math.MaxInt64 {
		return 0, gofuse.EINVAL
	}
	ctx := f.context(cancel, &in.InHeader)
	from.open.Settled(ctx)
	to.open.Settled(ctx)
	if err := f.killIDs(ctx, to.Ino, &in.InHeader); err != nil {
		return 0, abi.StatusOf(err)
	}
	off := int64(in.OffOut)
	to.open.BeginChange(true) // the kernel drops its pages only after the answer, and a read may raise the size first
	n, err := f.client.CopyRange(ctx, from.file, int64(in.OffIn), to.file, off, int64(min(in.Len, copyMost)))
	f.endChange(ctx, to, isize.Change{Off: off, End: off + n, At: off, Bypass: true})
	// Before Linux 5.16 a copy does not raise the kernel's size. No flag tells that, so one of a later kernel stands in.
	if n > 0 && !f.mapsDirect {
		_, _ = f.updateSize(ctx, to.Ino, new(f.inodes.Question(to.Ino, isize.Locked, &in.InHeader))) // the next call meets an error
	}
	f.wroteBesideTrash(ctx, to.open)
	if ctx.Killed() {
		f.notify.Forget(to.Ino)
	}
	if err != nil && n == 0 {
		return 0, abi.StatusOf(err)
	}
	return uint32(n), gofuse.OK
}

// Fallocate allocates, punches holes and zeroes; the kernel lets no other modes pass.
func (f *fileSystem) Fallocate(cancel <-chan struct{}, in *gofuse.FallocateIn) (code gofuse.Status) {
	defer f.meters.observe(opAllocate, time.Now(), &code)
	h := f.open.file(in.Fh)
	if h == nil {
		return gofuse.EBADF
	}
	if in.Mode&^(client.AllocKeepSize|client.AllocPunchHole|client.AllocZeroRange) != 0 {
		return notSupported
	}
	if in.Offset > math.MaxInt64 || in.Length > math.MaxInt64 {
		return gofuse.EINVAL
	}
	ctx := f.context(cancel, &in.InHeader)
	h.open.Settled(ctx)
	if err := f.killIDs(ctx, h.Ino, &in.InHeader); err != nil {
		return abi.StatusOf(err)
	}
	extends := in.Mode&client.AllocKeepSize == 0
	h.open.BeginChange(false)
	code = abi.StatusOf(h.file.Allocate(ctx, in.Mode, int64(in.Offset), int64(in.Length)))
	var change isize.Change
	if end := int64(in.Offset + in.Length); code == gofuse.OK && extends { // to the size it is a write of the last byte
		change = isize.Change{Off: end - 1, End: end, At: end - 1}
		f.raiseLocked(ctx, h.Ino, &in.InHeader)
	}
	f.endChange(ctx, h, change)
	f.wroteBesideTrash(ctx, h.open)
	if code != gofuse.OK && in.Mode&(client.AllocPunchHole|client.AllocZeroRange) != 0 {
		f.calls.Yield(in.Unique) // some bytes may be zeros by now, but the kernel drops its pages only after a success
		f.notify.Data(h.Ino)
	}
	if ctx.Killed() {
		f.notify.Forget(h.Ino)
	}
	return code
}

// fsyncData is the flag of an fdatasync(2) (FUSE_FSYNC_FDATASYNC).
const fsyncData = 1

// Fsync returns when the file is durable on all replicas.
func (f *fileSystem) Fsync(cancel <-chan struct{}, in *gofuse.FsyncIn) (code gofuse.Status) {
	defer f.meters.observe(opSync, time.Now(), &code)
	h := f.open.file(in.Fh)
	if h == nil {
		return gofuse.EBADF
	}
	ctx := f.context(cancel, &in.InHeader)
	h.open.Settled(ctx)
	return abi.StatusOf(h.file.Sync(ctx, in.FsyncFlags&fsyncData != 0))
}

// inPlace is the result of a READ whose bytes lie in the buffer that go-fuse gave:
// its answer needs no copy.
type inPlace []byte

// Size, Bytes and Done make it a gofuse.ReadResult.
func (b inPlace) Size() int { return len(b) }

// Bytes is gofuse.ReadResult's.
func (b inPlace) Bytes([]byte) ([]byte, gofuse.Status) { return b, gofuse.OK }

// Done is gofuse.ReadResult's.
func (inPlace) Done() {}
