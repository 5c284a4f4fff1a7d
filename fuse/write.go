package fuse

import (
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/transport"
)

// write hands the bytes of a WRITE to the client. at is where they went, which for an append need not be its offset.
func (f *fileSystem) write(ctx *transport.Request, h *handle, in *gofuse.WriteIn, data [][]byte) (at int64, written uint32, code gofuse.Status) {
	w := f.writeFlags(h, in)
	if written, code = f.writePieces(ctx, h, in, data, w); w.Where != nil {
		return *w.Where, written, code
	}
	return int64(in.Offset), written, code
}

// writePieces writes until an error; one behind the first piece is not told.
func (f *fileSystem) writePieces(ctx *transport.Request, h *handle, in *gofuse.WriteIn, data [][]byte, w client.WriteFlags) (written uint32, code gofuse.Status) {
	for _, p := range data {
		n, err := h.file.WriteAt(ctx, p, int64(in.Offset)+int64(written), w)
		w.Where = nil // the first piece's counts
		written += uint32(n)
		if err != nil && (written == 0 || w.Sync) { // a sync reports its failure only once
			return 0, abi.StatusOf(err)
		}
		if n < len(p) {
			break
		}
	}
	return written, gofuse.OK
}

// writeFlags translates the kernel's flags. Data from the page cache
// (WRITE_CACHE: pages written through a mapping) has its place and comes with
// the flags of any open file. Sync is only for what goes around the page cache:
// for the rest the kernel sends an FSYNC of its own.
func (f *fileSystem) writeFlags(h *handle, in *gofuse.WriteIn) client.WriteFlags {
	w := client.WriteFlags{Kill: in.WriteFlags&gofuse.WRITE_KILL_SUIDGID != 0}
	if in.WriteFlags&gofuse.WRITE_CACHE != 0 {
		w.Mapped = true
		return w
	}
	w.Sync = h.Direct && in.Flags&unix.O_DSYNC != 0
	if in.Flags&unix.O_APPEND != 0 {
		w.Append = true
		w.Where = new(int64)
		// Through the page cache, a write that begins inside a page which is not cached is cut at the end of that page.
		inside := int64(in.Offset) % cache.PageSize
		w.More = !h.Direct && in.Flags&unix.O_DIRECT == 0 && inside > 0 && inside+int64(in.Size) == cache.PageSize
		if h.split.Store(nil); w.More {
			h.split.Store(new(time.Now()))
		}
	}
	return w
}
