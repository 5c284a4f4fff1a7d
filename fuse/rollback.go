package fuse

import (
	"sync"
	"sync/atomic"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// When an asynchronous or direct write fails behind the size that the kernel knows, fuse_direct_IO truncates the file to
// that size, and so would undo other mounts' appends and truncations. Its SETATTR equals that of an ftruncate(2) in
// every bit, and after EFAULT or a signal no WRITE precedes it. So the mount asks /proc what the thread does. Where that
// does not tell, a SETATTR is a rollback if the call of a failed WRITE is not known to be over, or if it names the
// kernel's size, and the file has another.
//
// A rollback gets EINTR, which the kernel ignores. A program that got it by mistake would know, and can try again.

// refuseRollback fails if a SETATTR is such a rollback. If it may be one but the file has that size, set loses the
// size: a moment later a truncation might cut off an append.
func (f *fileSystem) refuseRollback(ctx *transport.Request, in *gofuse.SetAttrIn, set *wire.SetAttr) error {
	if in.Valid&^(gofuse.FATTR_LOCKOWNER|gofuse.FATTR_KILL_SUIDGID) != gofuse.FATTR_SIZE|gofuse.FATTR_FH {
		return nil
	}
	failed := f.failed.get(in.NodeId)
	f.failed.remove(in.NodeId, failed)
	switch writes, known := proc.TruncatesInWrite(in.Pid); {
	case known && !writes:
		return nil
	case writes, f.inCallOf(failed, in.NodeId), proc.FateOfThread(in.Pid) == proc.Killed:
		return status.Interrupted
	}
	return f.refuseOldSize(ctx, in, set)
}

// refuseOldSize fails if a truncation may be to the kernel's size, while the file has another.
func (f *fileSystem) refuseOldSize(ctx *transport.Request, in *gofuse.SetAttrIn, set *wire.SetAttr) error {
	h := f.open.file(in.Fh)
	if h == nil {
		return nil
	}
	bounds := (*isize.State).LockedBounds
	if f.barriers.work(in.NodeId) {
		bounds = (*isize.State).Passed
	}
	if low, high := bounds(h.open.Size()); int64(in.Size) < low || int64(in.Size) > high {
		return nil
	}
	n, err := f.client.GetAttr(ctx, h.Ino)
	if err != nil || n.Attr.Size == in.Size {
		set.Valid = set.Valid&^wire.SetSize | wire.SetMtimeNow
		return err
	}
	// For a second attempt: the SETATTR before this one is over, and the kernel gets the size.
	f.inodes.Question(h.Ino, isize.Truncate, &in.InHeader)
	if n.Attr.Size > in.Size {
		_, _ = f.updateSize(ctx, h.Ino, new(f.inodes.Question(h.Ino, isize.Locked, &in.InHeader)))
	} else if !f.notify.QueueRefresh(ctx, h.open, &in.InHeader) {
		return status.IO // a second attempt would fare no better
	}
	return status.Interrupted
}

// beforeTruncation keeps an ftruncate(2) that /proc does not show from being taken for a rollback: the kernel gets
// the current size, and no write that has read an earlier one is left.
func (f *fileSystem) beforeTruncation(ctx *transport.Request, h *gofuse.InHeader, a *inode.Attr) {
	o := f.inodes.Get(a.Ino)
	if !o.HasHandles() || h.Pid != 0 && proc.SeesCallers() {
		return
	}
	low, high := o.Size().Passed()
	if low >= int64(a.Size) && high <= int64(a.Size) {
		return
	}
	if _, known := proc.TruncatesInWrite(h.Pid); known {
		return
	}
	free := func() bool { return f.barriers.begin(h.NodeId).passed() }
	if ctx.Waits(); o.Pass(free, f.barriers.block.Load()) {
		f.catchUp(ctx, a.Ino, h)
		o.Pass(free, false)
	} else if high > int64(a.Size) { // a write asks, or one is in work. No write lowers the size, so each would come here
		f.notify.QueueRefresh(ctx, o, h)
	}
}

// failedWrite is a direct WRITE that has failed.
type failedWrite struct {
	call barrier // passes when its call is over
	end  uint64  // where the next WRITE of that call would begin
	code gofuse.Status
}

// failedWrites has the last failedWrite of each node, until shortly after its call.
type failedWrites struct {
	count atomic.Int32

	mu sync.Mutex
	m  map[uint64]*failedWrite
}

// failedFor is how long a failedWrite outlasts its barrier, for kernels on which those do not wait.
const failedFor = time.Second

func (t *failedWrites) add(node uint64, w *failedWrite) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.m == nil {
		t.m = map[uint64]*failedWrite{}
	}
	t.m[node] = w
	t.count.Store(int32(len(t.m)))
	w.call.Then(func() { time.AfterFunc(failedFor, func() { t.remove(node, w) }) })
}

func (t *failedWrites) get(node uint64) *failedWrite {
	if t.count.Load() == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.m[node]
}

func (t *failedWrites) remove(node uint64, w *failedWrite) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.m[node] == w {
		delete(t.m, node)
		t.count.Store(int32(len(t.m)))
	}
}

// over reports whether all their calls are over.
func (t *failedWrites) over() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.m {
		if !w.call.Over() {
			return false
		}
	}
	return true
}

// writeFailed notes a failed direct WRITE before it is answered.
func (f *fileSystem) writeFailed(node, end uint64, code gofuse.Status) {
	w := &failedWrite{end: end, code: code}
	if last := f.failed.get(node); last != nil && !last.call.passed() { // each barrier takes a thread
		w.call = last.call
	} else {
		w.call = f.barriers.begin(node)
	}
	f.failed.add(node, w)
}

// inCallOf reports whether a request for which the kernel holds the node's lock may belong to the call of w.
func (f *fileSystem) inCallOf(w *failedWrite, node uint64) bool {
	return w != nil && (!f.barriers.work(node) || !w.call.passed())
}

// awaitFailed keeps an ftruncate(2) from overtaking the barrier of a failed write. The kernel asks for the file's
// capabilities before it takes the lock.
func (f *fileSystem) awaitFailed(ctx *transport.Request, node uint64) {
	if w := f.failed.get(node); w != nil {
		f.calls.Yield(ctx.Unique)
		w.call.passed()
	}
}
