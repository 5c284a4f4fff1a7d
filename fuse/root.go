package fuse

import (
	"context"
	"os"
	"sync"
	"sync/atomic"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/self"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// umount(8) asks for the root's attributes, and must work while the masters are away. All callers share the kernel's
// inode, so it gets an echo: the attributes that the kernel already has. An echo still voids the answers to earlier
// requests, whose callers would be checked by the old mode. So the mount has the kernel ask again before it sends these.

// echoes counts them.
type echoes struct {
	sent, corrected atomic.Uint64
	correcting      sync.Mutex
}

// needsNoMaster says whether the caller of a GETATTR may get an echo. Before the first answer of a master the kernel's
// root has mode 0, which would refuse other users than the one who has mounted.
func (f *fileSystem) needsNoMaster(h *gofuse.InHeader) bool {
	return h.NodeId == gofuse.FUSE_ROOT_ID && ofMount(h.Pid) &&
		(h.Uid == 0 || int(h.Uid) == os.Geteuid() || f.store.Mount.Root.Load() != 0)
}

// cachedRoot makes an echo. It fails if the mount has left its mount point; umount(8) goes on after an error.
func (f *fileSystem) cachedRoot() (inode.Attr, error) {
	var st unix.Statx_t
	root, err := self.Mount{Dir: f.dir, Connection: f.store.Mount.Connection}.Open(gofuse.FUSE_ROOT_ID, false)
	if err == nil {
		defer root.Close()
		st, err = root.Stat(unix.AT_STATX_DONT_SYNC)
	}
	if err != nil {
		return inode.Attr{}, status.IO
	}
	f.echoes.sent.Add(1)
	ns := func(t unix.StatxTimestamp) int64 { return abi.JoinTime(uint64(t.Sec), t.Nsec) }
	return inode.Attr{
		Ino: inode.Ino(max(f.store.Mount.Root.Load(), gofuse.FUSE_ROOT_ID)), Kind: inode.Dir, Nlink: st.Nlink,
		Mode: uint32(st.Mode) & 0o7777, Uid: st.Uid, Gid: st.Gid, Size: st.Size, Blocks: st.Blocks,
		Atime: ns(st.Atime), Mtime: ns(st.Mtime), Ctime: ns(st.Ctime),
	}, nil
}

// getRoot is getAttr for a caller who may get an echo.
func (f *fileSystem) getRoot(ctx context.Context, ino inode.Ino) (client.Node, error) {
	ctx, stop := context.WithTimeout(ctx, awayPatience)
	defer stop()
	n, err := f.client.GetAttr(ctx, ino)
	if err != nil && ctx.Err() == context.DeadlineExceeded {
		a, err := f.cachedRoot()
		return client.Node{Attr: a}, err
	}
	return n, err
}

// correctEchoes precedes an answer with the root's current attributes.
func (f *fileSystem) correctEchoes(ctx *transport.Request, h *gofuse.InHeader) {
	e := &f.echoes
	if e.sent.Load() == e.corrected.Load() {
		return
	}
	ctx.Waits()
	e.correcting.Lock()
	defer e.correcting.Unlock()
	if sent := e.sent.Load(); sent != e.corrected.Load() {
		f.notify.RevalidateRoot(h)
		e.corrected.Store(sent)
	}
}
