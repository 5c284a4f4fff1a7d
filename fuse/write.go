package fuse

import (
	"errors"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/transport"
)

// write hands the bytes of a WRITE to the client. at is where they went, which for an append need not be its offset.
//
// Pages that were changed through a mapping (WRITE_CACHE) have their place, and come with the flags of any open file.
// Sync is only for what goes around the page cache: for the rest the kernel sends an FSYNC of its own.
func (f *fileSystem) write(ctx *transport.Request, h *handle, in *gofuse.WriteIn, data [][]byte) (at int64, written uint32, code gofuse.Status) {
	if isDirect(in) {
		ctx.WritesDirectly()
	}
	w := client.WriteFlags{Kill: in.WriteFlags&gofuse.WRITE_KILL_SUIDGID != 0}
	if in.WriteFlags&gofuse.WRITE_CACHE != 0 {
		w.Mapped = true
		written, err := writePieces(ctx, h, in, data, w)
		return int64(in.Offset), written, abi.StatusOf(err)
	}
	w.Sync, w.Buffer = h.Direct && in.Flags&unix.O_DSYNC != 0, ctx.Data
	if at, written, code = f.placeAndWrite(ctx, h, in, data, w); code != gofuse.OK && isDirect(in) {
		f.calls.Yield(in.Unique)
		f.writeFailed(in.NodeId, in.Offset+uint64(in.Size), code)
	}
	return at, written, code
}

// isDirect reports whether a WRITE goes around the page cache. Only such a one can be asynchronous.
func isDirect(in *gofuse.WriteIn) bool { return in.WriteFlags&gofuse.WRITE_LOCKOWNER != 0 }

// placeAndWrite writes at the offset or at the end of the file, as the program has asked.
func (f *fileSystem) placeAndWrite(
	ctx *transport.Request, h *handle, in *gofuse.WriteIn, data [][]byte, w client.WriteFlags,
) (at int64, written uint32, code gofuse.Status) {
	if in.Flags&unix.O_APPEND != 0 { // first, so that it finds the size that it expects
		f.calls.AwaitEarlierWrites(ctx)
	}
	at = int64(in.Offset)
	err := client.ErrEpoch
	for errors.Is(err, client.ErrEpoch) {
		if w.Append, w.Epoch, err = h.placement.appends(h, in, data); err != nil {
			break
		}
		if !w.Append {
			w.PartOf = f.unseenAppend(h, in)
			written, err = writePieces(ctx, h, in, data, w)
			continue
		}
		if in.Flags&unix.O_APPEND == 0 {
			f.calls.AwaitEarlierWrites(ctx)
		}
		if last := f.failed.get(in.NodeId); last != nil && last.end == in.Offset && f.inCallOf(last, in.NodeId) {
			return at, 0, last.code // the record would lack its middle
		}
		w.PartOf = nil
		at, written, err = f.appendPart(ctx, h, in, data, w)
	}
	if written > 0 {
		h.placement.wrote(int64(in.Offset), written)
	}
	return at, written, abi.StatusOf(err)
}

// unseenAppend returns the call of a WRITE at the end of the file of which more may follow, or nil. It may have RWF_APPEND.
func (f *fileSystem) unseenAppend(h *handle, in *gofuse.WriteIn) client.Syscall {
	off, size := int64(in.Offset), int64(in.Size)
	if isDirect(in) && size < transport.RequestPages() || !isDirect(in) && (off+size)%cache.PageSize != 0 {
		return nil
	}
	if end, shared := h.file.KnownSize(); shared || end != off {
		return nil
	}
	return &appendCall{barriers: &f.barriers, node: in.NodeId, thread: in.Pid, size: in.Size, at: off}
}

// appendPart appends the bytes of a WRITE. More of the same call may follow: the kernel ends a request after so many
// pages or buffers, behind a folio that is not filled, and where it has to fault the program's memory in.
func (f *fileSystem) appendPart(
	ctx *transport.Request, h *handle, in *gofuse.WriteIn, data [][]byte, w client.WriteFlags,
) (at int64, written uint32, err error) {
	off, size := int64(in.Offset), int64(in.Size)
	call := &appendCall{barriers: &f.barriers, node: in.NodeId, thread: in.Pid, size: in.Size, at: off}
	switch w.Where = &call.at; {
	case isDirect(in) && size < transport.RequestPages(): // it is the last part
	case f.barriers.work(in.NodeId):
		w.PartOf = call
	default:
		w.More = !isDirect(in) && off%cache.PageSize != 0 && (off+size)%cache.PageSize == 0
	}
	written, err = writePieces(ctx, h, in, data, w)
	return call.at, written, err
}

// endAppend tells the client of a request for which the kernel holds the inode's lock. No append is under way then,
// and no barrier can pass.
func (f *fileSystem) endAppend(h *gofuse.InHeader) {
	switch h.Opcode {
	case abi.OpSetAttr, abi.OpFallocate, abi.OpSetXattr, abi.OpRemoveXattr:
		f.client.EndAppend(f.nodes.Ino(h.NodeId))
	}
}

// appendCall is the client.Syscall of a WRITE that appends.
type appendCall struct {
	barriers     *barriers
	node         uint64
	thread, size uint32
	at           int64
}

// Whole is client.Syscall's.
func (c *appendCall) Whole() bool { return proc.WritesExactly(c.thread, c.size) }

// Watch is client.Syscall's.
func (c *appendCall) Watch() (done <-chan struct{}, ended func() bool) {
	b := c.barriers.begin(c.node)
	return b.Done, b.passed
}

// writePieces writes until an error; one behind the first piece is not told.
func writePieces(ctx *transport.Request, h *handle, in *gofuse.WriteIn, data [][]byte, w client.WriteFlags) (written uint32, _ error) {
	for _, p := range data {
		n, err := h.file.WriteAt(ctx, p, int64(in.Offset)+int64(written), w)
		w.Where, w.Epoch = nil, 0 // they are about the first piece
		written += uint32(n)
		if err != nil && (written == 0 || w.Sync) { // a sync reports its failure only once
			return 0, err
		}
		if n < len(p) {
			break
		}
	}
	return written, nil
}
