package fuse

import (
	"cmp"
	"context"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
)

// syncing is the state of the calls that sync more than fsync(2) of a file does.
type syncing struct {
	// sync(2) comes as SYNCFS and ignores the answer, so it must not use up a loss that the root's fsync reports.
	root, syncfs client.SyncCursor

	onClose bool
	minOpen time.Duration // of a file that close(2) syncs
}

// syncfsPatience bounds a SYNCFS, for which sync(2) and the shutdown of the whole host wait.
var syncfsPatience = time.Minute

// SyncFS is syncfs(2) and sync(2). The kernel has written the pages of mappings before.
func (f *fileSystem) SyncFS(h *gofuse.InHeader) (code gofuse.Status) {
	defer f.meters.observe(opSync, time.Now(), &code)
	ctx, stop := context.WithTimeout(f.context(nil, h), syncfsPatience)
	defer stop()
	err := f.syncAll(ctx, &f.syncing.syncfs)
	if err != nil && ctx.Err() == context.DeadlineExceeded {
		f.log.Warn("syncfs fails: the servers have not taken all writes yet; see 'varve status'", "dir", f.dir)
		return gofuse.EIO
	}
	return abi.StatusOf(err)
}

// syncRoot is fsync(2) of the mount's root, which stands in for syncfs(2) on kernels that do not pass that on.
func (f *fileSystem) syncRoot(ctx context.Context, root *client.Dir) error {
	client.Waits(ctx)
	f.writePages(ctx)
	return cmp.Or(f.syncAll(ctx, &f.syncing.root), root.Sync(ctx))
}

func (f *fileSystem) syncAll(ctx context.Context, cursor *client.SyncCursor) error {
	for _, o := range f.mappable() {
		o.Settled(ctx)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return f.client.SyncAll(ctx, cursor)
}

// writeOwnStores hands what a thread's process has stored into its mappings of a file to the client, for the next holder
// of its lock. The kernel writes such pages when it drops them; /proc spares those that the process has not mapped.
func (f *fileSystem) writeOwnStores(ctx context.Context, h *handle, thread uint32) {
	if h.open.MayBeDirty() {
		client.Waits(ctx)
		mappings, err := proc.Mappings(thread, f.store.Mount.Connection)
		if err != nil {
			f.notify.Pages(h.open, cache.WholeInode)
		}
		for _, m := range mappings {
			if f.numbering.MayShow(h.Ino, m.Ino) {
				f.notify.Pages(h.open, cache.Span{Off: m.Off, End: m.End})
			}
		}
	}
	h.open.Stored(context.WithoutCancel(ctx)) // an interrupted SETLKW gives the lock up all the same
}

// writeStores hands what any process has stored into mappings of a file to the client, ahead of a new name.
func (f *fileSystem) writeStores(ctx context.Context, ino inode.Ino) {
	o := f.inodes.Get(ino)
	if o == nil {
		return
	}
	if o.MayBeDirty() {
		client.Waits(ctx)
		f.notify.Pages(o, cache.WholeInode)
	}
	o.Stored(context.WithoutCancel(ctx))
}

// writeStoresByName is writeStores for a file that is about to be renamed.
func (f *fileSystem) writeStoresByName(ctx context.Context, name state.EntryName) {
	if f.open.mappable.Load() == 0 {
		return
	}
	if n, err := f.client.Lookup(ctx, name.Dir, name.Name); err == nil { // else the rename fails, too
		f.writeStores(ctx, n.Attr.Ino)
	}
}

// flushFile is what close(2) does for the writes of a file.
func (f *fileSystem) flushFile(ctx context.Context, h *handle) error {
	if !f.client.Defers() || f.syncing.onClose && time.Since(h.opened) >= f.syncing.minOpen {
		return h.file.FlushDurable(ctx)
	}
	return h.file.Flush(ctx)
}
