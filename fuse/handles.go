package fuse

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/internal/mount/memtable"
	"github.com/varvefs/varve/status"
)

// handle is what the kernel's fh names: an open file or directory.
type handle struct {
	state.Handle
	fh   memtable.Key
	tool state.ToolState

	dir *client.Dir

	file      *client.File
	open      *cache.Inode
	connected <-chan struct{} // an inherited handle has no file before that
	opened    time.Time       // with fsync_on_close; zero for an inherited one

	placement placement
}

func (h *handle) setDir(d *client.Dir) {
	if h.dir = d; h.Flags&unix.O_NOATIME != 0 {
		d.KeepAtime()
	}
}

func (h *handle) writable() bool { return h.Flags&unix.O_ACCMODE != unix.O_RDONLY }

// mappable says whether pages can be changed through a mapping.
func (h *handle) mappable() bool { return h.Flags&unix.O_ACCMODE == unix.O_RDWR }

// WritePages is cache.PageWriter's.
func (h *handle) WritePages(ctx context.Context, data []byte, off int64) error {
	select {
	case <-h.connected:
	case <-ctx.Done():
	}
	if h.file == nil {
		return status.Closed
	}
	_, err := h.file.WriteAt(ctx, data, off, client.WriteFlags{Mapped: true})
	return err
}

// Fail is cache.PageWriter's.
func (h *handle) Fail(err error) {
	if h.file != nil {
		h.file.Fail(err)
	}
}

// newHandle makes a handle that is not in the table yet.
func (f *fileSystem) newHandle(saved state.Handle) *handle {
	h := &handle{Handle: saved, connected: f.gate.connected}
	if f.syncing.onClose && f.gate.passed() {
		h.opened = time.Now()
	}
	if !h.Dir {
		h.open = f.inodes.Open(h.Ino)
	}
	return h
}

// closeHandle takes a handle out of the table and closes it.
func (f *fileSystem) closeHandle(h *handle) (err error) {
	if h.Dir {
		if f.open.remove(h); h.dir != nil {
			err = h.dir.Close()
		}
		return err
	}
	h.open.Settled(context.Background())
	if f.open.remove(h); h.file != nil {
		err = h.file.Close()
	}
	h.open.Remove(&h.Handle)
	f.inodes.Close(h.open)
	return err
}

// handles is the table of what is open. An fh has a generation, so that a RELEASE can be repeated.
type handles struct {
	saved    *memtable.Table[state.Handle]
	mappable atomic.Int32 // how many are

	mu    sync.Mutex                               // of changes; each request reads the table
	slots atomic.Pointer[[]atomic.Pointer[handle]] // by the index of their fh; replaced when it grows
}

func (t *handles) table() []atomic.Pointer[handle] {
	if slots := t.slots.Load(); slots != nil {
		return *slots
	}
	return nil
}

func (t *handles) add(h *handle) (fh uint64) {
	key, _ := t.saved.Add(h.Handle)
	t.put(key, h)
	return uint64(key)
}

// put enters a handle that is saved.
func (t *handles) put(fh memtable.Key, h *handle) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.table(); len(old) <= fh.Index() {
		slots := make([]atomic.Pointer[handle], 2*fh.Index()+1)
		for i := range old {
			slots[i].Store(old[i].Load())
		}
		t.slots.Store(&slots)
	}
	h.fh = fh
	t.table()[fh.Index()].Store(h)
	if h.mappable() {
		t.mappable.Add(1)
	}
}

// get finds what fh names, nil when it names nothing.
func (t *handles) get(fh uint64) *handle {
	if i, slots := memtable.Key(fh).Index(), t.table(); i < len(slots) {
		if h := slots[i].Load(); h != nil && uint64(h.fh) == fh {
			return h
		}
	}
	return nil
}

// file is get for an open file.
func (t *handles) file(fh uint64) *handle {
	if h := t.get(fh); h != nil && h.file != nil {
		return h
	}
	return nil
}

// dir is get for an open directory.
func (t *handles) dir(fh uint64) *handle {
	if h := t.get(fh); h != nil && h.dir != nil {
		return h
	}
	return nil
}

func (t *handles) remove(h *handle) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.table()[h.fh.Index()].Store(nil)
	t.saved.Remove(h.fh)
	if h.mappable() {
		t.mappable.Add(-1)
	}
}

// len is the number of open handles.
func (t *handles) len() int { return t.saved.Len() }

// all lists the handles that are open.
func (t *handles) all() []*handle {
	t.mu.Lock()
	defer t.mu.Unlock()
	var hs []*handle
	for i := range t.table() {
		if h := t.table()[i].Load(); h != nil {
			hs = append(hs, h)
		}
	}
	return hs
}
