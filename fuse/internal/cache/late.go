package cache

import (
	"context"
	"slices"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/memtable"
)

// Before the kernel drops a page that was changed through a mapping it writes it, with a WRITE,
// and waits for the answer before it looks at the next page. But mostly pages are dropped because
// another mount wants to write, and may do so when all are gone: our WRITE would have to wait for
// that one, which waits for the drop, once for each changed page, and those behind them would be
// there for all this time, old. So such a WRITE is answered first and carried out when its turn
// comes, and whoever wants something of the same inode waits for it.
// The kernel bounds how much there can be: it holds up programs that change many mapped pages.

// lateWrite is a WRITE that was answered and has still to be carried out.
type lateWrite struct {
	piece
	file PageWriter
}

// PageWriter is an open file that takes pages which were changed through a mapping.
type PageWriter interface {
	WritePages(ctx context.Context, data []byte, off int64) error
	Fail(err error) // has the programs told that such pages are lost
}

// late are those of an inode. Guarded by Inode.mu.
type late struct {
	queue []lateWrite
	done  chan struct{} // closed when all are carried out; nil: there are none

	key   memtable.Key
	saved *state.LateWrites // nil: there never were any

	refused []*piece // bytes of write(2) calls that pages have and the file must not get: see refused.go
}

// Postpone takes over a WRITE of mapped pages if they are being dropped, or behind others.
func (n *Invalidator) Postpone(ctx context.Context, o *Inode, file PageWriter, data [][]byte, off int64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pages.pending == 0 && o.late.done == nil && len(o.late.refused) == 0 {
		return false
	}
	for _, p := range data {
		for _, own := range o.unrefused(piece{off, slices.Clone(p)}) {
			o.late.queue = append(o.late.queue, lateWrite{own, file})
		}
		off += int64(len(p))
	}
	if o.late.saved == nil {
		o.late.key, o.late.saved = n.Inodes.Store.LateWrites.Add(state.LateWrites{Ino: o.ino})
	}
	if o.late.done == nil {
		o.late.saved.Pending = true
		n.background.Add(1)
		o.late.done = make(chan struct{})
		go n.writeLate(ctx, o)
	}
	return true
}

// writeLate carries out what was postponed.
func (n *Invalidator) writeLate(ctx context.Context, o *Inode) {
	defer n.background.Add(-1)
	for {
		o.mu.Lock()
		queue := o.late.queue
		o.late.queue = nil
		if len(queue) == 0 {
			o.late.saved.Pending = ctx.Err() != nil // there may be no client to keep a failure
			close(o.late.done)
			o.late.done = nil
			o.mu.Unlock()
			return
		}
		o.mu.Unlock()
		var lost error
		for _, w := range queue {
			if err := w.file.WritePages(ctx, w.data, w.off); err != nil {
				lost = err
				n.Forget(o.ino) // the kernel takes the pages for clean, and may not have been dropping them
			}
		}
		if lost != nil {
			queue[0].file.Fail(lost)
		}
	}
}

// Settled returns when nothing is postponed, or ctx ends.
func (o *Inode) Settled(ctx context.Context) {
	o.mu.Lock()
	done := o.late.done
	o.mu.Unlock()
	if done != nil {
		awaitClosed(ctx, done)
	}
}

func awaitClosed(ctx context.Context, done <-chan struct{}) {
	caller.Waits(ctx)
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// Stored returns when the client has all mapped pages that the kernel has sent, or ctx ends.
func (o *Inode) Stored(ctx context.Context) {
	o.mu.Lock()
	inWork := slices.DeleteFunc(slices.Clone(o.pages.writes), func(w *PageIO) bool { return !w.mapped })
	o.mu.Unlock()
	for _, w := range inWork {
		awaitClosed(ctx, w.done)
	}
	o.Settled(ctx)
}

// Settled is Inode.Settled for an inode that may be open.
func (t *Inodes) Settled(ctx context.Context, ino inode.Ino) {
	if o := t.Get(ino); o != nil {
		o.Settled(ctx)
	}
}

// MayBeMapped says whether pages can be changed in memory.
func (o *Inode) MayBeMapped() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.size.Mappable > 0
}

// MayBeDirty says whether the kernel may have pages that were changed through a mapping. It does not tell which.
func (o *Inode) MayBeDirty() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, size := o.size.Bounds()
	return o.size.Mappable > 0 && size > 0 && !o.saved.empty && (o.handles.cached > 0 || o.pages.used)
}

// Unwritten says whether the kernel may have pages, and whether it has written some that the client does not have.
func (o *Inode) Unwritten() (pages, postponed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.saved.empty, o.late.saved != nil && o.late.saved.Pending
}
