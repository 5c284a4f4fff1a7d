package fuse

import (
	"context"
	"slices"
	"sync"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/transport"
)

// drainAppends precedes a pause. A successor does not inherit W, so other mounts could write between the parts of an
// append that straddles a reload. The calls that are under way are therefore finished, and later appends that may have
// several parts are held for the successor. It reports whether those calls have ended within limit.
func (f *fileSystem) drainAppends(ctx context.Context, pause *transport.Pause, limit time.Duration) bool {
	// They begin after HoldWrites, and so cover every WRITE that it has missed.
	underWay := sync.OnceValue(func() map[uint64]barrier {
		byNode := map[uint64]barrier{}
		for _, h := range f.open.all() {
			if _, has := byNode[uint64(h.Ino)]; !has && h.writable() {
				byNode[uint64(h.Ino)] = f.barriers.begin(uint64(h.Ino))
			}
		}
		return byNode
	})
	pause.HoldWrites(func(in *gofuse.WriteIn) bool {
		b, has := underWay()[in.NodeId]
		return mayBeSplitAppend(in) && (!has || b.passed())
	})
	ctx, stop := context.WithTimeout(ctx, limit)
	defer stop()
	for _, b := range underWay() {
		select {
		case <-b.Done:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func mayBeSplitAppend(in *gofuse.WriteIn) bool {
	switch {
	case in.WriteFlags&gofuse.WRITE_CACHE != 0:
		return false
	case in.Flags&unix.O_APPEND != 0:
		return !proc.WritesExactly(in.Pid, in.Size)
	}
	writes, locked := proc.WritesOf(in.Pid)
	return locked || slices.ContainsFunc(writes, func(w proc.Write) bool { return w.Flags&unix.RWF_APPEND != 0 })
}
