package fuse

import (
	"math"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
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
	owned bool          // a program gets the answer itself: it has O_DIRECT, perhaps by fcntl(2) on a handle that is not direct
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
	r.owned = in.ReadFlags&gofuse.READ_LOCKOWNER != 0
	if !r.h.Direct || !r.owned { // without an owner it is for a page
		r.page = r.h.open.BeginRead(cache.Span{Off: r.off, End: r.off + int64(len(buf))}, r.ctx.Waits)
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
	r.fresh = r.page != nil && r.page.Fetched()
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
		if n == 0 && r.off > 0 && !r.owned { // see cache/shortened.go
			if r.page.Refuse() {
				r.page.Arrived()
				return 0, gofuse.EAGAIN
			}
			f.calls.AwaitBegun(r.ctx.Unique)
			r.page.AwaitEarlier(r.ctx)
		}
		if r.fresh = r.page.Fetched(); !r.fresh {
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
	if n < len(r.buf) {
		r.h.open.Ends(r.off + int64(n))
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
	defer f.meters.observe(opWrite, time.Now(), &code)
	h := f.open.file(in.Fh)
	if h == nil {
		return 0, gofuse.EBADF
	}
	ctx, at := f.context(cancel, &in.InHeader), int64(0)
	mapped := in.WriteFlags&gofuse.WRITE_CACHE != 0
	if mapped && f.notify.Postpone(f.ctx, h.open, h, data, int64(in.Offset)) {
		f.dropCleared(h, int64(in.Offset)+int64(in.Size))
		f.carried(&in.InHeader, 0, int(in.Size))
		return in.Size, gofuse.OK
	}
	if !mapped && (h.Direct || in.Flags&(unix.O_APPEND|unix.O_DIRECT) != 0) {
		h.open.Bypass(int64(in.Size))
		defer h.open.Bypass(-int64(in.Size))
	}
	before, shared := h.file.KnownSize()
	if h.Direct && !mapped {
		h.open.Settled(ctx)
		at, written, code = f.write(ctx, h, in, data)
		f.followReads(ctx, h)
		f.wroteAround(h, in, &at)
		f.wrote(in.Unique, h, int64(in.Offset), int64(written))
	} else {
		io := h.open.BeginWrite(cache.Span{Off: int64(in.Offset), End: int64(in.Offset) + int64(in.Size)}, mapped)
		h.open.Settled(ctx)
		at, written, code = f.write(ctx, h, in, data)
		refused := written < in.Size
		if mapped && !refused {
			f.dropCleared(h, io.End)
		}
		stale := io.CarriedOut()
		switch {
		case mapped && refused: // the kernel keeps the pages until it has the answer, and then takes them for clean
			f.notify.Drop(h.open, io.Rounded(cache.PageSize))
		case refused:
			f.calls.Yield(in.Unique)
			f.notify.DropRefused(io, data, written)
		}
		if !mapped {
			f.followReads(ctx, h)
			f.wroteThrough(h, in.Unique, io, &at, stale)
			f.wrote(in.Unique, h, int64(in.Offset), int64(written)) // while it is known which page the kernel holds
		}
		io.Answered()
	}
	if !mapped && written > 0 && (h.Direct || in.Flags&unix.O_DIRECT != 0) {
		if end := int64(in.Offset) + int64(written); in.Flags&unix.O_APPEND != 0 || !shared && end > before {
			f.notify.RaiseForWrite(ctx, h.open, end)
		}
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

// wroteAround drops pages after a write around the page cache: the kernel has
// dropped them before the write, but a reader may have fetched them again
// meanwhile. Even one that has failed, in its sync, may have changed the file.
// appended is where an append went, else nil.
func (f *fileSystem) wroteAround(h *handle, in *gofuse.WriteIn, appended *int64) {
	if in.Size == 0 || !h.open.PageCached() {
		return
	}
	s := cache.Span{Off: int64(in.Offset), End: int64(in.Offset) + int64(in.Size)}
	if *appended != s.Off {
		s = cache.Span{Off: min(s.Off, *appended), End: math.MaxInt64}
	}
	f.calls.Yield(in.Unique)
	f.notify.Pages(h.open, s)
}

// wroteThrough drops pages after a write through the page cache where it may
// hold something else than the file:
//
// When a page of the write was dropped before the WRITE was carried out, and was
// read again without its bytes (see cache/pages.go).
//
// When an append by a file whose O_APPEND was set after it was opened did not
// go where the kernel believed the end of the file to be.
//
// The kernel may hold the lock of the last page until it has our answer. Then
// nobody can have read it, and it is dropped behind the answer.
func (f *fileSystem) wroteThrough(h *handle, request uint64, io *cache.PageIO, appended *int64, stale bool) {
	s := io.Span
	if appended != nil && *appended != s.Off {
		s = cache.Span{Off: min(s.Off, *appended), End: math.MaxInt64}
	} else if !stale {
		return
	}
	f.calls.Yield(request)
	f.notify.Pages(h.open, s)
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
	most := int64(min(in.Len, copyMost))
	to.open.Bypass(most)
	defer to.open.Bypass(-most)
	n, err := f.client.CopyRange(ctx, from.file, int64(in.OffIn), to.file, int64(in.OffOut), most)
	f.followReads(ctx, to)
	if n > 0 && to.open.PageCached() { // the kernel drops them only after the answer, and a read may raise the size first
		f.notify.Pages(to.open, cache.Span{Off: int64(in.OffOut), End: int64(in.OffOut) + int64(n)})
	}
	f.wrote(in.Unique, to, int64(in.OffOut), n)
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
	code = abi.StatusOf(h.file.Allocate(ctx, in.Mode, int64(in.Offset), int64(in.Length)))
	if f.followReads(ctx, h); code == gofuse.OK && in.Mode&client.AllocKeepSize == 0 {
		h.open.Extends(int64(in.Offset + in.Length))
	}
	f.reached(in.Unique, h.open, math.MaxInt64) // also within the page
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

// reached is for a request that may have made the file longer by a change at off, before it is answered.
func (f *fileSystem) reached(request uint64, o *cache.Inode, off int64) {
	if s, may := o.Cleared(off); may {
		f.calls.Yield(request)
		f.notify.Pages(o, s)
	}
}

// dropCleared drops the page in which a write-back has ended before the file does: the kernel has cleared its rest.
func (f *fileSystem) dropCleared(h *handle, end int64) {
	if end%cache.PageSize == 0 {
		return
	}
	if size, _ := h.file.KnownSize(); end < size {
		f.notify.DropCleared(h.open, end)
	}
}

// followReads keeps a change from overtaking the READ by which the kernel learns that the file has become shorter.
func (f *fileSystem) followReads(ctx *transport.Request, h *handle) {
	if size, _ := h.file.KnownSize(); h.open.MayBeShortened(size) && h.open.PageCached() {
		f.calls.AwaitBegun(ctx.Unique)
		h.open.AwaitShortReads(ctx, size)
	}
}

// wrote follows a write or a copy of n bytes, before it is answered.
func (f *fileSystem) wrote(request uint64, h *handle, off, n int64) {
	if f.reached(request, h.open, off); n > 0 {
		h.open.Extends(off + n)
	}
	if size, shared := h.file.KnownSize(); shared && h.open.MayBeLongerThan(size) {
		f.calls.Yield(request)
		f.notify.DropReadable(h.open)
	}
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
