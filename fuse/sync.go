package fuse

import (
	"cmp"
	"context"
	"maps"
	"os"
	"sync"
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
func (f *fileSystem) syncRoot(ctx context.Context, root *client.Dir, thread uint32) error {
	client.Waits(ctx)
	f.writePages(ctx, f.mapped(thread))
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

// mapped lists the files that may have dirty pages. Writing those costs a file its page cache, so /proc narrows the
// list, unless it hides the processes of other users or of the caller's namespace.
func (f *fileSystem) mapped(thread uint32) map[inode.Ino]*cache.Inode {
	visible := thread != 0 && os.Geteuid() == 0
	mapped := sync.OnceValue(func() map[uint64]bool { return proc.MappedForWriting(f.store.Mount.Connection) })
	files := f.mappable()
	maps.DeleteFunc(files, func(ino inode.Ino, o *cache.Inode) bool {
		pages, _ := o.Unwritten()
		return !pages || visible && !mapped()[uint64(ino)]
	})
	return files
}

// writeStores hands what a thread's process has stored into its mappings of a file to the client: for the next holder of
// its lock, or ahead of a new name. The kernel writes such pages only when it drops them, and does not say whether a file
// is mapped.
func (f *fileSystem) writeStores(ctx context.Context, ino inode.Ino, thread uint32) {
	o := f.inodes.Get(ino)
	if o == nil {
		return
	}
	if o.MayBeMapped() {
		client.Waits(ctx)
		mappings, err := proc.Mappings(thread, f.store.Mount.Connection)
		if err != nil { // as in another namespace of processes
			f.notify.Pages(o, cache.WholeInode)
		}
		for _, m := range mappings {
			if m.Ino == uint64(ino) {
				f.notify.Pages(o, cache.Span{Off: m.Off, End: m.End})
			}
		}
	}
	o.Stored(context.WithoutCancel(ctx)) // an interrupted SETLKW gives the lock up all the same
}

// writeStoresByName is writeStores for a file that is about to be renamed.
func (f *fileSystem) writeStoresByName(ctx context.Context, name state.EntryName, thread uint32) {
	if f.open.mappable.Load() == 0 {
		return
	}
	if n, err := f.client.Lookup(ctx, name.Dir, name.Name); err == nil { // else the rename fails, too
		f.writeStores(ctx, n.Attr.Ino, thread)
	}
}

// flushFile is what close(2) does for the writes of a file.
func (f *fileSystem) flushFile(ctx context.Context, h *handle) error {
	if !f.client.Defers() || f.syncing.onClose && time.Since(h.opened) >= f.syncing.minOpen {
		return h.file.FlushDurable(ctx)
	}
	return h.file.Flush(ctx)
}
