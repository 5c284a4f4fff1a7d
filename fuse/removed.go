package fuse

import (
	"context"
	"errors"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// A system call finds an inode by LOOKUP or in the kernel's cache, and uses it by a later request. In between the inode
// may lose its last name, and be freed or go to the trash. The rule: such a request gets ESTALE, on which the kernel
// looks the path up once more, and what that second attempt finds the mount holds open until the call is over. So the
// call acts on a file that had the name during the call, and an inode that is merely cached costs nothing.
//
// A second attempt that arrives at the same inode has come through the trash, a descriptor or a file handle, and gets
// the trash's own answer.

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

// justRemoved reports whether a request has found its inode in the trash, and is to get ESTALE for that.
func (f *fileSystem) justRemoved(ctx *transport.Request, ino inode.Ino) bool {
	n, err := f.client.GetAttr(ctx, ino)
	if err != nil {
		return errors.Is(err, status.Stale)
	}
	return n.Attr.Flags&inode.Trashed != 0 && f.retries.First(ctx.Thread, ino)
}

// changeFailed is the answer to a change of an inode. The kernel does not repeat a call on a descriptor, so an open
// inode gets the trash's answer at once.
func (f *fileSystem) changeFailed(ctx *transport.Request, ino inode.Ino, err error) gofuse.Status {
	if errors.Is(err, status.ReadOnly) && !f.open.has(ino) && f.justRemoved(ctx, ino) {
		return errStale
	}
	return abi.StatusOfInode(err)
}
