package fuse

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/timeout"
	"github.com/varvefs/varve/fuse/internal/transport"
)

// drainAppends precedes a pause. A successor does not inherit W, so other mounts could write between the parts of an
// append that straddles a reload. The calls that are under way are therefore finished, and later appends that may have
// several parts are held for the successor. It reports whether those calls have ended within limit.
func (f *fileSystem) drainAppends(ctx context.Context, pause *transport.Pause, limit time.Duration) bool {
	// The barriers begin after HoldWrites, and so cover every WRITE that it has missed.
	files := sync.OnceValue(func() map[uint64]*drainedFile {
		byNode := map[uint64]*drainedFile{}
		for _, h := range f.open.all() {
			if node := uint64(h.Ino); byNode[node] == nil && h.writable() {
				byNode[node] = &drainedFile{call: f.barriers.begin(node)}
			}
		}
		return byNode
	})
	pause.HoldWrites(func(in *gofuse.WriteIn) bool {
		file := files()[in.NodeId]
		switch split, waits := inspectWrite(in); {
		case split && (file == nil || file.otherCall.Load() || file.call.passed()):
			f.client.EndAppend(f.nodes.Ino(in.NodeId))
			return true
		case !split && waits && file != nil:
			file.otherCall.Store(true)
		}
		return false
	})
	deadline := time.Now().Add(limit)
	for _, file := range files() {
		for !file.otherCall.Load() && !timeout.Within(time.Millisecond, file.call.Done) {
			if ctx.Err() != nil || time.Now().After(deadline) {
				return false
			}
		}
	}
	return true
}

// drainedFile has two signs, each of which shows that a file's appends from before the drain are over.
type drainedFile struct {
	call      barrier
	otherCall atomic.Bool // a write that is no split append has had the inode's lock; it may keep that for minutes
}

// inspectWrite reports whether a WRITE may be one of several parts of an append, and if not, whether its call surely
// waits for it under the inode's lock.
func inspectWrite(in *gofuse.WriteIn) (split, waits bool) {
	switch {
	case in.WriteFlags&gofuse.WRITE_CACHE != 0:
		return false, false
	case in.Flags&unix.O_APPEND != 0:
		return !proc.WritesExactly(in.Pid, in.Size), true
	}
	writes, locked := proc.WritesOf(in.Pid)
	split = locked || slices.ContainsFunc(writes, func(w proc.Write) bool { return w.Flags&unix.RWF_APPEND != 0 })
	return split, in.Flags&unix.O_DIRECT == 0 || len(writes) > 0 && !writes[0].Submitted
}
