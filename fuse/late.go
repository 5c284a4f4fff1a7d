package fuse

import (
	"context"
	"slices"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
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
	file  *client.File
	flags client.WriteFlags
}

// late are those of an inode. Guarded by openInode.mu.
type late struct {
	queue []lateWrite
	done  chan struct{} // closed when all are carried out; nil: there are none
	err   error         // of one that failed, until somebody is told

	refused []*piece // bytes of write(2) calls that pages have and the file must not get: see refused.go
}

// postpone takes over a WRITE of mapped pages if they are being dropped, or behind others.
func (f *fileSystem) postpone(o *openInode, file *client.File, data [][]byte, off int64, flags client.WriteFlags) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pages.pending == 0 && o.late.done == nil && len(o.late.refused) == 0 {
		return false
	}
	for _, p := range data {
		for _, own := range o.unrefused(piece{off, slices.Clone(p)}) {
			o.late.queue = append(o.late.queue, lateWrite{own, file, flags})
		}
		off += int64(len(p))
	}
	if o.late.done == nil {
		o.late.done = make(chan struct{})
		go f.writeLate(o)
	}
	return true
}

// writeLate carries out what was postponed.
func (f *fileSystem) writeLate(o *openInode) {
	for {
		o.mu.Lock()
		queue := o.late.queue
		o.late.queue = nil
		if len(queue) == 0 {
			close(o.late.done)
			o.late.done = nil
			o.mu.Unlock()
			return
		}
		o.mu.Unlock()
		for _, w := range queue {
			if _, err := w.file.WriteAt(f.ctx, w.data, w.off, w.flags); err != nil {
				o.mu.Lock()
				o.late.err = err
				o.mu.Unlock()
				f.forget(o.ino) // the kernel takes the pages for clean, and may not have been dropping them
			}
		}
	}
}

// settled returns when nothing is postponed, or ctx ends.
func (o *openInode) settled(ctx context.Context) {
	o.mu.Lock()
	done := o.late.done
	o.mu.Unlock()
	if done == nil {
		return
	}
	client.Waits(ctx)
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// lateError is settled for those who want to know whether all went well. One of them is told.
func (o *openInode) lateError(ctx context.Context) error {
	o.settled(ctx)
	o.mu.Lock()
	defer o.mu.Unlock()
	err := o.late.err
	o.late.err = nil
	return err
}

// mapped counts handles through which pages can be changed in memory.
func (o *openInode) mapped(d int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mappable += d
}

// writeMapped has pages written that were changed through a mapping: a time that is about to be
// set is to stay if nobody changes them again. The kernel does not say whether there are any.
func (f *fileSystem) writeMapped(ctx *request, ino inode.Ino) {
	o := f.inodes.get(ino)
	if o == nil {
		return
	}
	o.mu.Lock()
	some := o.mappable > 0
	o.mu.Unlock()
	if some {
		f.turns.yield(ctx.unique)
		f.notify.Data(ino)
		o.settled(ctx)
	}
}

// settled is openInode.settled for an inode that may be open.
func (t *inodes) settled(ctx context.Context, ino inode.Ino) {
	if o := t.get(ino); o != nil {
		o.settled(ctx)
	}
}
