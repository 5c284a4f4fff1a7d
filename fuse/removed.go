package fuse

import (
	"context"
	"errors"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// The kernel refers to inodes that are not open: by O_PATH, a working directory or a bind mount, and between the LOOKUP
// of a system call and its next request. It reports none of that. When such an inode loses its last name:
//
//   - If this mount removes it, and the trash does not take it, the client holds it until the kernel has dropped it.
//   - If it is in the trash, or another mount holds it, the client begins to hold it when a request needs that. A path
//     through the trash must not get so far, and so leads to another node of the file, which is read-only.
//   - Otherwise the master has freed it. The request gets ESTALE, on which the kernel looks the path up once more, and
//     the mount holds what that second attempt finds until the call is over.
//
// So a call acts on a file that had the name during the call, and an inode that is merely cached costs nothing.

// Answered is transport.Handler's.
func (f *fileSystem) Answered(h *gofuse.InHeader, code gofuse.Status) {
	if code == errStale {
		f.retries.Begin(h.Pid)
		return
	}
	switch h.Opcode {
	case abi.OpOpen, abi.OpOpenDir, abi.OpCreate, abi.OpSetAttr, abi.OpSetXattr, abi.OpLink, abi.OpUnlink, abi.OpRmdir,
		abi.OpRename, abi.OpRename2, abi.OpMkdir, abi.OpMknod, abi.OpSymlink:
		f.retries.End(h.Pid)
	}
}

// lookup finds the inode of a name, and holds it for a thread in its second attempt.
func (f *fileSystem) lookup(ctx *transport.Request, parent inode.Ino, name string) (client.Node, error) {
	if !f.retries.Repeats(ctx.Thread) || parent.ReadOnly() || name == inode.TrashName || f.inTrash(ctx, parent) {
		return f.client.Lookup(ctx, parent, name)
	}
	n, release, err := client.LookupAndHold(ctx, f.client, parent, name)
	if err == nil {
		f.retries.AtEnd(ctx.Thread, release)
	}
	return n, err
}

func (f *fileSystem) inTrash(ctx context.Context, ino inode.Ino) bool {
	n, err := f.client.GetAttr(ctx, ino)
	return err == nil && n.Attr.Flags&inode.Trashed != 0
}

// removedFile reports whether an inode is in the trash, and has a node of its own for the paths there.
func removedFile(a *inode.Attr) bool {
	return a.Flags&inode.Trashed != 0 && a.Kind != inode.Dir && state.HasTrashNode(a.Ino)
}

// fillFound is fillEntry for a name that the mount has looked up or listed.
func (f *fileSystem) fillFound(
	ctx context.Context, out *gofuse.EntryOut, h *gofuse.InHeader, n *client.Node, cacheable bool,
) {
	if removedFile(&n.Attr) { // it may also have lost its name just now
		if dir, err := f.client.GetAttr(ctx, f.nodes.Ino(h.NodeId)); err != nil || dir.Attr.Flags&inode.Trashed != 0 {
			out.NodeId, out.Generation = state.TrashNode(n.Attr.Ino), abi.Generation
			abi.FillAttr(&out.Attr, f.shown(h, &n.Attr), f.numbering)
			return
		}
	}
	f.fillEntry(out, h, n, cacheable)
}

// change is use for a request that changes its node.
func (f *fileSystem) change(ctx *transport.Request, node uint64, do func() error) error {
	if state.InTrash(node) {
		return status.ReadOnly
	}
	return f.use(ctx, node, do)
}

// use calls do. If that fails because the node's inode has lost its last name, it holds the inode and calls do again.
func (f *fileSystem) use(ctx *transport.Request, node uint64, do func() error) error {
	refused := do()
	if !errors.Is(refused, status.ReadOnly) && !errors.Is(refused, status.Stale) {
		return refused
	}
	ino := f.nodes.Ino(node)
	if state.InTrash(node) || !state.HasTrashNode(ino) {
		return refused
	}
	if n, err := f.client.GetAttr(ctx, ino); err != nil {
		return err
	} else if (n.Attr.Nlink == 0 || n.Attr.Flags&inode.Trashed != 0) && opensByHandle(ctx, ctx.Thread) {
		return status.Stale
	}
	release, err := client.HoldRemoved(ctx, f.client, ino)
	switch {
	case err == nil:
		defer release()
		return do()
	case errors.Is(err, status.ReadOnly):
		return refused
	case errors.Is(err, status.Unsupported): // a master of an earlier version, or an export that forbids it
		return status.Stale
	}
	return err
}

// wroteBesideTrash follows a change of the bytes of a file, which a program may have mapped in the trash.
func (f *fileSystem) wroteBesideTrash(ctx *transport.Request, o *cache.Inode) {
	if o.TrashPaged() {
		ctx.Waits()
		f.notify.DropTrashPages(o)
	}
}
