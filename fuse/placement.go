package fuse

import (
	"slices"
	"sync"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/status"
)

// placement decides which WRITEs of a handle append. They have the flags of the descriptor, but not RWF_APPEND or
// RWF_NOAPPEND of the call, and the offset of an append is the kernel's size. While that is right the offset tells all.
// So /proc is asked only:
//
//   - with O_APPEND, if the offset is not the size of the file;
//   - for the first write after another mount may have changed the size;
//   - for later ones, if their offset can come from the kernel's size, and the file may have another size;
//   - for every write, once the handle was seen with one of those flags.
type placement struct {
	mu      sync.Mutex // held while /proc is asked, since the answer counts for the other parts of that call
	top     int64      // the greatest end of a WRITE in this epoch; the kernel's size is no less, or right
	changes uint32     // of the file's epoch, as last seen
	first   bool       // no write of this epoch has succeeded
	flagged bool
	submits bool // it has had the flags in io_submit(2), where they cannot always be read
}

// wrote notes that n bytes of a WRITE for off have been written.
func (p *placement) wrote(off int64, n uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.first, p.top = false, max(p.top, off+int64(n))
}

// doubts reports whether a WRITE's offset and flags may mislead. mu is held.
func (p *placement) doubts(h *handle, in *gofuse.WriteIn, appends bool) bool {
	off := int64(in.Offset)
	switch {
	case p.flagged, p.first:
		return true
	case !appends && (p.changes == 0 || off < p.top):
		return false
	}
	size, shared := h.file.KnownSize()
	if appends {
		return shared || off != size
	}
	low, high := h.open.Size().LockedBounds()
	if off < low || off > high && !isDirect(in) { // the parts of a direct write come in any order
		return false
	}
	return shared || off != size && (low != size || high != size)
}

// appends reports whether a WRITE appends. That holds within the client's epoch, or in any if that is 0. It fails
// rather than guess for a handle that is known to use the flags.
func (p *placement) appends(h *handle, in *gofuse.WriteIn, data [][]byte) (appends bool, epoch uint32, _ error) {
	opposite := uint32(unix.RWF_APPEND)
	if appends = in.Flags&unix.O_APPEND != 0; appends {
		opposite = unix.RWF_NOAPPEND
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if epoch = h.file.Epoch(); epoch-1 != p.changes {
		p.changes, p.first, p.top = epoch-1, true, 0
	}
	if !p.doubts(h, in, appends) {
		return appends, epoch, nil
	}
	writes, locked := proc.WritesOf(in.Pid)
	// The thread of an asynchronous write may have gone on to another call, and an io_submit(2) may have other writes.
	sure := !isDirect(in) && !slices.ContainsFunc(writes, func(w proc.Write) bool { return w.Flags&opposite == 0 })
	for _, w := range writes {
		if w.Flags&opposite != 0 && (sure || w.Has(uint64(h.Ino), data[0])) {
			p.flagged, p.submits = true, p.submits || w.Submitted
			return !appends, 0, nil
		}
	}
	if locked && p.submits { // no wait would help: the holder of the lock may be waiting for this request
		return false, 0, status.Interrupted
	}
	return appends, 0, nil
}
