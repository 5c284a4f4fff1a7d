package cache

import (
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
)

// handles counts those of an inode. Guarded by Inode.mu.
type handles struct {
	all     int
	cached  int // go through the page cache
	readers int // read through it
	writers int // append or write a stream around it
}

// count adds d handles like h. mu is held.
func (o *Inode) count(h *state.Handle, d int) {
	mode := h.Flags & unix.O_ACCMODE
	add := func(n *int, counts bool) {
		if counts {
			*n += d
		}
	}
	o.handles.all += d
	add(&o.handles.cached, !h.Direct)
	add(&o.handles.readers, !h.Direct && mode != unix.O_WRONLY)
	appends, streams := mode != unix.O_RDONLY && h.Flags&unix.O_APPEND != 0, mode == unix.O_WRONLY && h.Flags&unix.O_DIRECT == 0
	add(&o.handles.writers, h.Direct && (appends || streams))
	add(&o.size.Writers, !h.Direct && mode != unix.O_RDONLY)
	add(&o.size.Direct, h.Direct && mode != unix.O_RDONLY)
	add(&o.size.Mappable, mode == unix.O_RDWR)
}

// Opening is what is known of a file at an open.
type Opening struct {
	Attr         *inode.Attr
	Thread       uint32
	Grew, Shrank bool // by other mounts, lately
	BesideWriter bool // another mount is writing it
	Fresh        bool // pages from earlier opens are still good
	MayBypass    bool // the program loses nothing if the handle is direct
	Stream       bool // see client.ExpectsStream
}

// bypasses says whether a new handle goes around the page cache.
//
// For O_DIRECT that lets several writers work at once. An append does, because the kernel puts it into its pages at the
// size that it last saw. A stream does, because filling pages would cost more than all else. But each such write
// outdates the last page, so one mount does not mix the two ways: the later handle follows the earlier one. Beside a
// writer on another mount a reader is direct, so that the end of the file can come from that mount.
func (h *handles) bypasses(flags uint32, open *Opening) bool {
	switch mode := flags & unix.O_ACCMODE; {
	case flags&unix.O_DIRECT != 0:
		return true
	case mode != unix.O_RDONLY && flags&unix.O_APPEND != 0:
		return h.readers == 0 || open.Grew || open.Shrank
	case mode == unix.O_RDONLY:
		return h.writers > 0 || open.BesideWriter
	case mode == unix.O_WRONLY:
		return open.Stream && h.cached == 0
	default:
		return h.writers > 0
	}
}

// Add counts a new handle, and sets its Direct. It says whether the kernel is to keep its pages.
func (o *Inode) Add(h *state.Handle, open *Opening) (first, keep bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h.Direct = h.Direct || open.MayBypass && o.handles.bypasses(h.Flags, open)
	first, keep = o.handles.all == 0, o.handles.cached > 0 || open.Fresh && !h.Direct
	if first {
		revoked := o.grants.notices > 0
		o.size.Open(attrOf(open.Attr), open.Grew, open.Shrank)
		if revoked {
			o.size.Disturb()
		}
	}
	if !h.Direct && h.Flags&unix.O_ACCMODE != unix.O_WRONLY {
		o.readers.add(open.Thread)
	}
	o.count(h, 1)
	return first, keep
}

// Inherit counts a handle that an earlier process has opened.
func (o *Inode) Inherit(h *state.Handle) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.count(h, 1)
}

// HasHandles says whether programs have it open. The inode is nil if it is not in the table.
func (o *Inode) HasHandles() bool {
	if o == nil {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.handles.all > 0
}

// Remove takes a handle away.
func (o *Inode) Remove(h *state.Handle) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.count(h, -1)
}
